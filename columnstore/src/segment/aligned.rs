//! Buffering that writes a new file in whole huge pages.
//!
//! Linux sizes the folios of the page cache by the writes that fill them. Only an aligned write of 2 MiB gives a folio that is mapped as a
//! huge page, which saves TLB misses in scans.

use std::io::{self, Write};

const HUGE_PAGE: usize = 2 << 20;
/// A larger buffer grows to a huge page at once, because each doubling copies it and touches new memory.
const SMALL_BUFFER: usize = 256 << 10;

/// Passes on only multiples of a huge page until it is flushed.
pub(crate) struct AlignedWriter<W> {
    to: W,
    pending: Vec<u8>,
}

impl<W: Write> AlignedWriter<W> {
    pub(crate) fn new(to: W) -> AlignedWriter<W> {
        AlignedWriter { to, pending: Vec::new() }
    }

    pub(crate) fn into_inner(mut self) -> io::Result<W> {
        self.flush().map(|()| self.to)
    }
}

impl<W: Write> Write for AlignedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.pending.len() == HUGE_PAGE {
            self.flush()?;
        }
        if self.pending.is_empty() && bytes.len() >= HUGE_PAGE {
            return self.to.write(&bytes[..bytes.len() - bytes.len() % HUGE_PAGE]);
        }
        let (before, taken) = (self.pending.len(), bytes.len().min(HUGE_PAGE - self.pending.len()));
        let capacity = if before + taken > SMALL_BUFFER { HUGE_PAGE } else { (before + taken).next_power_of_two() };
        self.pending.reserve_exact(capacity - before);
        self.pending.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.write_all(&self.pending)?;
        self.pending.clear();
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_whole_huge_pages_until_the_end() {
        let (mut writer, mut expected) = (AlignedWriter::new(Vec::new()), Vec::new());
        for (value, size) in (1u8..).zip([0, 64, HUGE_PAGE - 64, HUGE_PAGE, 1, 3 * HUGE_PAGE + 5, HUGE_PAGE - 1, 7]) {
            writer.write_all(&vec![value; size]).unwrap();
            expected.extend(vec![value; size]);
            assert!(writer.to.len().is_multiple_of(HUGE_PAGE) && writer.pending.capacity() <= HUGE_PAGE);
        }
        assert!(writer.into_inner().unwrap() == expected);
    }
}
