//! The time of a record in an archived log: a u64 that follows the message in its body.
//!
//! It is outside the message so that records without one keep their bytes, which the copies of a partition compare.

/// Appends a time to the body of a record.
pub(crate) fn append_time(body: &mut Vec<u8>, time: u64) {
    body.extend(time.to_le_bytes());
}

/// The time in the body of a record, if it has one.
#[must_use]
pub fn record_time(body: &[u8]) -> Option<u64> {
    // The message begins with the number of its segments minus one, and their lengths in words.
    let mut table = body.as_chunks().0.iter().map(|number| u64::from(u32::from_le_bytes(*number)));
    let segments = table.next()? + 1;
    let words = segments / 2 + 1 + table.take(segments as usize).sum::<u64>();
    Some(u64::from_le_bytes(body.get(usize::try_from(8 * words).ok()?..)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Change, decode_changes, encode_changes};

    #[test]
    fn a_time_follows_a_message_of_any_number_of_segments() {
        for views in [0, 1, 40, 3000] {
            let changes = vec![Change::CreateView { name: "v".repeat(views), sql: String::new() }; views];
            let mut body = encode_changes(&changes, usize::MAX).unwrap();
            assert_eq!(record_time(&body), None);
            append_time(&mut body, 77);
            assert_eq!((record_time(&body), decode_changes(&body).unwrap().len()), (Some(77), views));
        }
    }
}
