//! A cursor over the bytes of a chunk, with a budget for what is made of them.

use arrow::buffer::Buffer;

/// Every method returns `None` where the chunk lacks bytes, or its budget is used up.
pub(crate) struct Reader {
    chunk: Buffer,
    at: usize,
    /// Bytes that may still be allocated.
    room: usize,
}

impl Reader {
    pub fn new(chunk: Buffer, at: usize, room: usize) -> Reader {
        Reader { chunk, at, room }
    }

    pub fn is_at_end(&self) -> bool {
        self.at == self.chunk.len()
    }

    pub fn has_no_room(&self) -> bool {
        self.room == 0
    }

    /// Takes room for so many values of a size from the budget.
    pub fn allocate(&mut self, values: usize, size: usize) -> Option<()> {
        self.room = self.room.checked_sub(values.checked_mul(size)?)?;
        Some(())
    }

    pub fn bytes(&mut self, length: usize) -> Option<&[u8]> {
        let bytes = self.chunk.get(self.at..)?.get(..length)?;
        self.at += length;
        Some(bytes)
    }

    /// As [`Reader::bytes`], in a buffer that keeps the chunk.
    pub fn buffer(&mut self, length: usize) -> Option<Buffer> {
        self.bytes(length)?;
        Some(self.chunk.slice_with_length(self.at - length, length))
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.bytes(1).map(|bytes| bytes[0])
    }

    pub fn count(&mut self) -> Option<usize> {
        Some(u32::from_le_bytes(*self.bytes(4)?.first_chunk()?) as usize)
    }
}
