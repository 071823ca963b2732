//! Deletion vectors, which both formats store alike: a big-endian length, a magic number, a portable 64-bit Roaring bitmap, and a CRC-32.

use roaring::{RoaringBitmap, RoaringTreemap};

use crate::Result;
use crate::storage::Storage;

const MAGIC: [u8; 4] = 1_681_511_377_u32.to_le_bytes();
/// The length and the checksum.
pub(crate) const FRAME_BYTES: u64 = 8;
pub(crate) const LARGE_POSITION: &str = "deleting rows beyond the first 4,294,967,296 of a file is not supported";

/// Reads the vector in a range of a file, which includes its frame.
pub(crate) fn read(storage: &Storage, location: &str, (offset, length): (u64, u64), cardinality: u64) -> Result<RoaringBitmap> {
    let file = storage.open(location)?;
    let bytes = file.read(offset, length)?;
    let framed = bytes.split_first_chunk().and_then(|(length, rest)| Some((length, rest.split_last_chunk()?)));
    match framed {
        Some((length, (data, checksum)))
            if u32::from_be_bytes(*length) as usize == data.len() && u32::from_be_bytes(*checksum) == crc32fast::hash(data) =>
        {
            decode(data, cardinality).map_err(|what| file.invalid(what))
        }
        _ => Err(file.invalid(format!("the deletion vector at offset {offset} is damaged"))),
    }
}

/// Decodes a vector without its frame.
pub(crate) fn decode(data: &[u8], cardinality: u64) -> std::result::Result<RoaringBitmap, String> {
    let bitmap = data.strip_prefix(&MAGIC).ok_or("the format of the deletion vector is not supported")?;
    let rows = RoaringTreemap::deserialize_from(bitmap).map_err(|error| format!("the deletion vector is damaged: {error}"))?;
    if rows.len() != cardinality {
        return Err(format!("the deletion vector has {} rows, but its metadata says {cardinality}", rows.len()));
    }
    if rows.max().is_some_and(|last| last > u32::MAX.into()) {
        return Err(LARGE_POSITION.to_owned());
    }
    Ok(rows.bitmaps().find(|(high, _)| *high == 0).map(|(_, rows)| rows.clone()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(rows: &[u64]) -> Vec<u8> {
        let mut data = MAGIC.to_vec();
        rows.iter().collect::<RoaringTreemap>().serialize_into(&mut data).unwrap();
        data
    }

    #[test]
    fn a_vector_is_decoded_whole_or_not_at_all() {
        let data = encoded(&[3, 70_000]);
        assert_eq!(decode(&data, 2).unwrap().iter().collect::<Vec<_>>(), [3, 70_000]);
        assert!(decode(&data, 3).is_err() && decode(&encoded(&[1 << 32]), 1).is_err());
        assert!((0..data.len()).all(|end| decode(&data[..end], 2).is_err()));
    }
}
