//! The end of a node's certificate: a metric, and a warning when it is read and ends soon.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, Reader, SliceReader, Tag, Tagged};
use rustls::pki_types::CertificateDer;

const DAY: i64 = 24 * 60 * 60;
/// Seconds before the end from which it is warned of.
const SOON: i64 = 14 * DAY;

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
    let signed = fields(AnyRef::from_der(cert).ok()?)?.next()?;
    let validity = fields(signed)?.skip_while(|field| field.tag().is_context_specific()).nth(3)?;
    seconds(fields(validity)?.nth(1)?)
}

/// The fields of a SEQUENCE, up to the first malformed one.
fn fields(sequence: AnyRef<'_>) -> Option<impl Iterator<Item = AnyRef<'_>>> {
    sequence.tag().assert_eq(Tag::Sequence).ok()?;
    let mut reader = SliceReader::new(sequence.value()).ok()?;
    Some(std::iter::from_fn(move || reader.decode().ok()))
}

/// Seconds since 1970 of RFC 5280's Time; `None` for earlier times.
fn seconds(time: AnyRef<'_>) -> Option<i64> {
    let since = match time.tag() {
        Tag::UtcTime => time.decode_as::<UtcTime>().ok()?.to_unix_duration(),
        _ => time.decode_as::<GeneralizedTime>().ok()?.to_unix_duration(),
    };
    i64::try_from(since.as_secs()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Types of values in DER.
    const SEQUENCE: u8 = 0x30;
    const VERSION: u8 = 0xa0;
    const UTC_TIME: u8 = 0x17;
    const GENERALIZED_TIME: u8 = 0x18;

    fn der(tag: u8, content: &[u8]) -> Vec<u8> {
        [&[tag, content.len() as u8][..], content].concat()
    }

    #[test]
    fn times_are_those_of_the_calendar() {
        let seconds = |tag, text: &str| seconds(AnyRef::from_der(&der(tag, text.as_bytes())).unwrap());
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
