//! The stored form of a statement, and of the totals of a digest. `docs/development/format.md` describes it.

use stoa_columnstore::checksum;

/// Begins a record. UTF-8 has no such bytes, so a text cannot pass for a record after damage.
const MAGIC: [u8; 4] = *b"\xffSH\xfe";
const HEADER: usize = 16;

/// See the module. Each kind leaves the fields of the other at their defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Record<'a> {
    /// The start of the statement or period, in microseconds since 1970.
    pub time: u64,
    pub nanos: u64,
    /// Only administrators see its memory, scan counters and profile.
    pub is_restricted: bool,
    pub digest: Option<u64>,
    pub memory: Option<u64>,
    pub returned: u64,
    pub changed: u64,
    pub id: u64,
    /// How many IDs its process had issued.
    pub sequence: u64,
    /// Rows read, bytes read, segments skipped and blocks skipped.
    pub scanned: [Option<u64>; 4],
    pub calls: u64,
    pub errors: u64,
    pub max_nanos: u64,
    pub user: &'a str,
    /// Tells that user from others that have had the name.
    pub account: u64,
    pub database: Option<&'a str>,
    pub text: Option<&'a str>,
    pub client: Option<&'a str>,
    pub error: Option<&'a str>,
    pub profile: Option<&'a str>,
}

impl<'a> Record<'a> {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![0; HEADER];
        let Record { time, nanos, is_restricted, returned, changed, id, sequence, calls, errors, max_nanos, .. } = *self;
        let numbers = [time, nanos, is_restricted.into(), returned, changed, id, sequence, calls, errors, max_nanos].map(Some);
        for number in numbers.into_iter().chain([self.digest, self.memory]).chain(self.scanned) {
            write_number(&mut bytes, number);
        }
        for text in [Some(self.user), self.database, self.text, self.client, self.error, self.profile] {
            write_number(&mut bytes, text.map(|text| text.len() as u64));
            bytes.extend_from_slice(text.unwrap_or_default().as_bytes());
        }
        write_number(&mut bytes, Some(self.account));
        let (header, body) = bytes.split_at_mut(HEADER);
        header[..4].copy_from_slice(&MAGIC);
        header[4..8].copy_from_slice(&(body.len() as u32).to_le_bytes());
        header[8..].copy_from_slice(&checksum(body).to_le_bytes());
        bytes
    }

    /// Ignores further fields, which later releases may append.
    fn decode(mut body: &'a [u8]) -> Option<Record<'a>> {
        let (mut numbers, mut texts) = ([None; 16], [None; 6]);
        for number in &mut numbers {
            *number = read_varint(&mut body)?.checked_sub(1);
        }
        for text in &mut texts {
            let Some(length) = read_varint(&mut body)?.checked_sub(1) else { continue };
            *text = Some(std::str::from_utf8(body.split_off(..usize::try_from(length).ok()?)?).ok()?);
        }
        let [time, nanos, is_restricted, returned, changed, id, sequence, calls, errors, max_nanos, digest, memory, scanned @ ..] =
            numbers;
        let [user, database, text, client, error, profile] = texts;
        Some(Record {
            time: time?,
            nanos: nanos?,
            is_restricted: is_restricted? != 0,
            digest,
            memory,
            returned: returned?,
            changed: changed?,
            id: id?,
            sequence: sequence?,
            scanned,
            calls: calls?,
            errors: errors?,
            max_nanos: max_nanos?,
            user: user?,
            account: read_varint(&mut body).unwrap_or(0).saturating_sub(1),
            database,
            text,
            client,
            error,
            profile,
        })
    }
}

/// The intact records of a file.
pub(super) fn records(mut bytes: &[u8]) -> impl Iterator<Item = Record<'_>> {
    std::iter::from_fn(move || {
        while !bytes.is_empty() {
            if let Some((record, rest)) = first_record(bytes) {
                bytes = rest;
                return Some(record);
            }
            bytes = &bytes[1..];
        }
        None
    })
}

fn first_record(bytes: &[u8]) -> Option<(Record<'_>, &[u8])> {
    let (length, rest) = bytes.strip_prefix(&MAGIC)?.split_first_chunk()?;
    let (sum, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    (checksum(body) == u64::from_le_bytes(*sum)).then_some(())?;
    Some((Record::decode(body)?, rest))
}

fn write_number(bytes: &mut Vec<u8>, number: Option<u64>) {
    let mut rest = number.map_or(0, |number| number.saturating_add(1));
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
}

fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_loses_only_the_record_that_it_hits() {
        fn record<'a>(id: u64) -> Record<'a> {
            Record { id, time: 1 << 60, user: "ada", account: 7, text: Some("é"), memory: Some(0), ..Record::default() }
        }
        let bytes = [0, 1, 2].map(|id| record(id).encode()).concat();
        let length = bytes.len() / 3;
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 4;
            let others = (0..3).filter(|id| *id != (at / length) as u64);
            assert!(records(&damaged).eq(others.map(record)), "{at}");
            assert_eq!(records(&bytes[..at]).count(), at / length);
        }
    }
}
