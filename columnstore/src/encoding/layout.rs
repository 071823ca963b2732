//! Reading and writing the sections of a blob: little-endian numbers, slices without a copy, nothing past the end.

use arrow::buffer::Buffer;

use super::Encoding;
use crate::disk::paged::Section;

/// A cursor over a blob. Each call checks that the bytes are there, and verifies them unless it says otherwise.
pub(super) struct Reader {
    buffer: Section,
    at: usize,
    /// The column loads its bulk sections before it uses them.
    is_lazy: bool,
    /// The parts that were read, each after its offset, if they are recorded.
    parts: Option<Vec<(usize, Part)>>,
}

/// A part of a payload that [`super::cascade`] may replace.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Packed { values: usize },
    Child,
}

impl Reader {
    /// From the first byte.
    pub(super) fn new(buffer: Buffer) -> Self {
        Reader::of_section(buffer.into(), false)
    }

    /// The same for bytes that may not be verified yet.
    pub(super) fn of_section(buffer: Section, is_lazy: bool) -> Self {
        Reader { buffer, at: 0, is_lazy, parts: None }
    }

    /// A lazy reader at the same position.
    pub(super) fn lazy(&self) -> Reader {
        Reader { buffer: self.buffer.clone(), at: self.at, is_lazy: true, parts: None }
    }

    /// The parts that `read` reads, each after its offset.
    pub(super) fn parts_of<T>(
        mut self,
        read: impl FnOnce(&mut Reader) -> Result<T, String>,
    ) -> Result<Vec<(usize, Part)>, String> {
        self.parts = Some(vec![]);
        read(&mut self).map(|_| self.parts.unwrap_or_default())
    }

    /// Marks the start of a part.
    pub(super) fn note(&mut self, part: Part) {
        if let Some(parts) = &mut self.parts {
            parts.push((self.at, part));
        }
    }

    /// The whole blob.
    pub(super) fn source(&self) -> &Section {
        &self.buffer
    }

    /// The offset of the next byte.
    pub(super) fn position(&self) -> usize {
        self.at
    }

    /// Whether the column loads its bulk sections itself.
    pub(super) fn is_lazy(&self) -> bool {
        self.is_lazy
    }

    /// The next bytes, without a copy.
    pub(super) fn take(&mut self, bytes: usize) -> Result<Buffer, String> {
        let slice = self.skip(bytes)?;
        self.buffer.load(&slice).map(|()| slice)
    }

    /// The next bytes, which a lazy reader does not verify.
    pub(super) fn bulk(&mut self, bytes: usize) -> Result<Buffer, String> {
        if self.is_lazy { self.skip(bytes) } else { self.take(bytes) }
    }

    /// Whether the address of the next byte is a multiple of `alignment`.
    pub(super) fn is_aligned(&self, alignment: usize) -> bool {
        (self.buffer.as_ptr().addr() + self.at).is_multiple_of(alignment)
    }

    fn skip(&mut self, bytes: usize) -> Result<Buffer, String> {
        let left = self.buffer.len() - self.at;
        if bytes > left {
            return Err(format!("{bytes} bytes expected at {} of {}", self.at, self.buffer.len()));
        }
        let slice = self.buffer.slice_with_length(self.at, bytes);
        self.at += bytes;
        Ok(slice)
    }

    /// All that is left, as a [bulk](Reader::bulk) section.
    pub(super) fn rest(&mut self) -> Result<Buffer, String> {
        self.bulk(self.buffer.len() - self.at)
    }

    /// Skips to a multiple of `alignment`.
    pub(super) fn align(&mut self, alignment: usize) -> Result<(), String> {
        self.take(self.at.next_multiple_of(alignment) - self.at).map(|_| ())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let bytes = self.take(N)?;
        bytes.as_slice().try_into().map_err(|_| "a number is truncated".to_string())
    }

    /// A byte.
    pub(super) fn u8(&mut self) -> Result<u8, String> {
        self.array::<1>().map(|b| b[0])
    }

    /// A number of 32 bits.
    pub(super) fn u32(&mut self) -> Result<u32, String> {
        self.array().map(u32::from_le_bytes)
    }

    /// A number of 64 bits.
    pub(super) fn u64(&mut self) -> Result<u64, String> {
        self.array().map(u64::from_le_bytes)
    }

    /// A number of 128 bits.
    pub(super) fn i128(&mut self) -> Result<i128, String> {
        self.array().map(i128::from_le_bytes)
    }

    /// Numbers of 32 bits.
    pub(super) fn u32s(&mut self, count: usize) -> Result<Vec<u32>, String> {
        let bytes = self.take(count.checked_mul(4).ok_or("too many numbers")?)?;
        Ok(bytes.as_chunks::<4>().0.iter().map(|b| u32::from_le_bytes(*b)).collect())
    }

    /// Numbers of 64 bits.
    pub(super) fn u64s(&mut self, count: usize) -> Result<Vec<u64>, String> {
        let bytes = self.take(count.checked_mul(8).ok_or("too many numbers")?)?;
        Ok(bytes.as_chunks::<8>().0.iter().map(|b| u64::from_le_bytes(*b)).collect())
    }

    /// A blob within the blob: its encoding, its rows and its bytes.
    pub(super) fn child(&mut self) -> Result<(Encoding, usize, Buffer), String> {
        let (encoding, rows, bytes) = self.child_section()?;
        bytes.load(&bytes).map(|()| (encoding, rows, Buffer::clone(&bytes)))
    }

    /// The same without verification, for a column that loads itself.
    pub(super) fn child_section(&mut self) -> Result<(Encoding, usize, Section), String> {
        self.note(Part::Child);
        let tag = self.u8()?;
        let encoding = Encoding::from_tag(tag).ok_or_else(|| format!("unknown encoding {tag}"))?;
        let (rows, bytes) = (self.u32()? as usize, self.u32()? as usize);
        self.align(16)?;
        self.skip(bytes)?;
        Ok((encoding, rows, self.buffer.part(self.at - bytes, bytes)))
    }
}

/// Fills up to a multiple of `alignment`.
pub(super) fn align(out: &mut Vec<u8>, alignment: usize) {
    out.resize(out.len().next_multiple_of(alignment), 0);
}

/// Writes a blob within the blob.
pub(super) fn child(out: &mut Vec<u8>, encoding: Encoding, rows: usize, bytes: &[u8]) -> crate::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(|_| crate::Error::Invalid("a column exceeds 4 GiB in one segment".into()))?;
    out.push(encoding.tag());
    out.extend((rows as u32).to_le_bytes());
    out.extend(length.to_le_bytes());
    align(out, 16);
    out.extend_from_slice(bytes);
    Ok(())
}
