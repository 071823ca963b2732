//! Opens the text of a file at a position. Plain UTF-8 is read from there; other text is decoded from the start and discarded up to there.

use std::io::{self, Cursor, Read};

use stoa_files::Options;
use stoa_files::internal::{TextStorage, is_compressed, open_text};

use super::FileInput;
use crate::position::{RecordPosition, State, Stop};
use crate::sequential::Sequential;

/// The longest CSV header.
pub(super) const HEAD_BYTES: u64 = 256 << 10;

/// The records of a file between a position and a size.
#[derive(Clone, Copy)]
pub(super) struct Part<'a> {
    pub name: &'a str,
    pub from: RecordPosition,
    pub size: u64,
    /// Its end also ends a record.
    pub is_complete: bool,
    /// It is only read to find the position after it.
    pub is_prefix: bool,
}

pub(super) struct OpenText {
    /// The start of the whole text, for detection.
    pub head: Vec<u8>,
    /// The text of the part.
    pub text: Box<dyn Read + Send>,
    pub storage: TextStorage,
}

impl Part<'_> {
    /// `None` if no record can be trusted before the file is complete.
    pub fn open_text(&self, input: &FileInput, options: &Options, request: u64) -> io::Result<Option<OpenText>> {
        if !self.is_complete && self.needs_its_end(input)? {
            return Ok(None);
        }
        let bytes = Sequential::new(input.clone(), 0..self.size).limited_to(request);
        let bytes = if self.from.text > 0 { bytes.starting_with(HEAD_BYTES + 4) } else { bytes };
        let ((mut text, storage), mut head) = (open_text(Box::new(bytes), options)?, vec![]);
        if !self.is_complete && storage == TextStorage::Encoded {
            text = Box::new(UpToError(Some(text)));
        }
        (&mut text).take(HEAD_BYTES).read_to_end(&mut head)?;
        if let (TextStorage::Plain(mark), 1..) = (storage, self.from.text) {
            text = Box::new(Sequential::new(input.clone(), self.from.text.saturating_add(mark)..self.size).limited_to(request));
        } else {
            text = Box::new(Cursor::new(head.clone()).chain(text));
            io::copy(&mut (&mut text).take(self.from.text), &mut io::sink())?;
        }
        Ok(Some(OpenText { head, text, storage }))
    }

    /// A compressed file has its checksum at the end. One that ends in zeros was allocated in advance, and may be filled in any order.
    fn needs_its_end(&self, input: &FileInput) -> io::Result<bool> {
        let length = self.size.min(4);
        let (first, last) = (input.read(0, length as usize)?, input.read(self.size - length, length as usize)?);
        Ok(is_compressed(&first) || last.iter().all(|byte| *byte == 0))
    }

    /// The result of reading its text up to a position.
    pub fn stop(&self, storage: TextStorage, next: RecordPosition) -> Stop {
        let bytes = match storage {
            _ if self.is_complete => self.size,
            // If the file ends here, the open array is an error.
            TextStorage::Plain(mark) if next.state == State::InArray => next.text.saturating_add(mark).min(self.size - 1),
            TextStorage::Plain(mark) => next.text.saturating_add(mark).min(self.size),
            // The offset is unknown, so the file is read once more when it is complete.
            TextStorage::Encoded | TextStorage::Compressed => self.size.saturating_sub(1),
        };
        Stop { bytes, next }
    }
}

/// Ends at the first error, because an incomplete file may end within a character.
struct UpToError(Option<Box<dyn Read + Send>>);

impl Read for UpToError {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.0.as_mut().and_then(|text| text.read(out).ok());
        self.0.take_if(|_| read.is_none());
        Ok(read.unwrap_or(0))
    }
}
