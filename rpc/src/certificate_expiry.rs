//! The end of a node's certificate: a metric, and a warning when it is read and ends soon.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;

const DAY: i64 = 24 * 60 * 60;
/// Seconds before the end from which it is warned of.
const SOON: i64 = 14 * DAY;

/// Types of values in DER.
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Notes when the certificates of a file end.
pub(crate) fn note(path: &Path, certs: &[CertificateDer<'_>]) {
    // The chain is worth nothing once the first of them has ended.
    let Some(end) = certs.iter().filter_map(|cert| end(cert)).min() else { return };
    metrics::gauge!("stoa_certificate_expiry_timestamp_seconds").set(end as f64);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs() as i64);
    let (path, days) = (path.display(), (end - now) / DAY);
    match end - now {
        ..=0 => tracing::error!(%path, "the certificate of this node has expired: other nodes and clients will reject it"),
        1..=SOON => tracing::warn!(%path, days, "the certificate of this node expires soon"),
        _ => {}
    }
}

/// When a certificate ends, in seconds since 1970. Of RFC 5280's Certificate only what is before that is looked at: `tbsCertificate`
/// begins with version (if it is not 1), serial number, signature, issuer and validity.
fn end(cert: &[u8]) -> Option<i64> {
    let (certificate, _) = value(cert, SEQUENCE)?;
    let (mut fields, _) = value(certificate, SEQUENCE)?;
    if fields.first() == Some(&VERSION) {
        fields = next(fields)?.2;
    }
    for _serial_signature_issuer in 0..3 {
        fields = next(fields)?.2;
    }
    let (validity, _) = value(fields, SEQUENCE)?;
    let (_, _, not_after) = next(validity)?;
    let (tag, text, _) = next(not_after)?;
    seconds(tag, std::str::from_utf8(text).ok()?)
}

/// The content of the next value, which is to be of a type, and what follows it.
fn value(der: &[u8], wanted: u8) -> Option<(&[u8], &[u8])> {
    next(der).filter(|(tag, ..)| *tag == wanted).map(|(_, content, rest)| (content, rest))
}

/// Type and content of the next value, and what follows it.
fn next(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], mut rest) = der.split_first_chunk::<2>()?;
    let mut length = usize::from(first);
    if first >= 0x80 {
        let bytes;
        (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f)).filter(|(bytes, _)| (1..=4).contains(&bytes.len()))?;
        length = bytes.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte));
    }
    let (content, rest) = rest.split_at_checked(length)?;
    Some((tag, content, rest))
}

/// Seconds since 1970 of `YYMMDDhhmmssZ`, whose years are 1950 to 2049, or `YYYYMMDDhhmmssZ`.
fn seconds(tag: u8, text: &str) -> Option<i64> {
    let digits = text.strip_suffix('Z').filter(|digits| digits.bytes().all(|digit| digit.is_ascii_digit()))?;
    let (year, rest) = match (tag, digits.len()) {
        (UTC_TIME, 12) => {
            (digits[..2].parse::<i64>().ok().map(|year| if year < 50 { 2000 + year } else { 1900 + year })?, &digits[2..])
        }
        (GENERALIZED_TIME, 14) => (digits[..4].parse().ok()?, &digits[4..]),
        _ => return None,
    };
    let part = |at: usize| rest[at..at + 2].parse::<i64>().ok();
    let (month, day) = (part(0)?, part(2)?);
    // Days since 1970 in the Gregorian calendar; a year begins in March, so that a leap day is its last.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 1 - 719_468;
    Some(days * DAY + part(4)? * 3600 + part(6)? * 60 + part(8)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_of_the_calendar() {
        assert_eq!(seconds(UTC_TIME, "700101000000Z"), Some(0));
        assert_eq!(seconds(UTC_TIME, "240229235959Z"), Some(1_709_251_199));
        assert_eq!(seconds(UTC_TIME, "000301000000Z"), Some(951_868_800));
        assert_eq!(seconds(GENERALIZED_TIME, "20500101000000Z"), Some(2_524_608_000));
        assert_eq!(seconds(GENERALIZED_TIME, "40960101000000Z"), Some(67_090_118_400));
        for (tag, text) in
            [(UTC_TIME, "20500101000000Z"), (GENERALIZED_TIME, "2050"), (2, "700101000000Z"), (UTC_TIME, "7001010000é")]
        {
            assert_eq!(seconds(tag, text), None, "{text}");
        }
    }

    /// The beginning of a certificate; whatever is cut off or changed, there is an answer.
    #[test]
    fn the_end_is_found_and_damage_is_none() {
        let der = |tag: u8, content: &[u8]| [&[tag, content.len() as u8][..], content].concat();
        let times = [der(UTC_TIME, b"200101000000Z"), der(UTC_TIME, b"240229235959Z")].concat();
        let head = [der(VERSION, &[2, 1, 2]), der(2, &[5]), der(SEQUENCE, &[]), der(SEQUENCE, &[6, 0])].concat();
        let cert = der(SEQUENCE, &der(SEQUENCE, &[head, der(SEQUENCE, &times)].concat()));
        assert_eq!(end(&cert), Some(1_709_251_199));
        for length in 0..cert.len() {
            assert_eq!(end(&cert[..length]), None);
        }
        for at in 0..cert.len() {
            for byte in [0, 0x7f, 0x80, 0x84, 0xff] {
                let mut damaged = cert.clone();
                damaged[at] = byte;
                let _ = end(&damaged);
            }
        }
    }
}
