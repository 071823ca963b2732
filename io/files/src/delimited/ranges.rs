//! Byte ranges of a delimited file, which several processes read.
//!
//! A line break may be inside a quoted field, so the record boundary near an offset is a guess. It depends only on the file, so
//! adjacent readers make the same guess. Each reader fails unless a record ends exactly where its range does. Since the first range
//! starts at a record, all ranges do if no reader fails. Until then, no row may be used.

use std::io::{self, Read};
use std::ops::Range;

use super::records::Records;
use super::rows::Layout;
use super::{Cutter, File, padding};
use crate::input::Seekable;

/// The bytes in which a boundary is sought; a larger window is tried if a smaller one has none.
const WINDOWS: [u64; 3] = [64 << 10, 1 << 20, 8 << 20];
/// The line starts that are tried in a window.
const CANDIDATES: usize = 1 << 12;
/// The well-formed records that confirm a line start.
const RECORDS: usize = 16;

impl File {
    /// Restricts reading to the records between the boundaries near two offsets. False if the file must be read as a whole.
    pub fn restrict(&mut self, range: Range<u64>) -> bool {
        self.range = (self.text.seekable.is_some() && !self.text.whole && self.text.head.contains(&b'\n')).then_some(range);
        self.range.is_some()
    }

    /// The blocks of a range.
    pub(super) fn range_cutter(&self, file: &Seekable, range: &Range<u64>, layout: &Layout) -> io::Result<Cutter> {
        let first_record = self.from as u64 + if self.text.has_bom { 3 } else { 0 };
        let boundary = |offset| if offset <= first_record { Ok(first_record) } else { self.boundary(file, offset, layout) };
        let (from, to) = (boundary(range.start)?, boundary(range.end)?);
        if from > to {
            return Err(no_boundary());
        }
        let (mut input, continues) = (file.range(from..to)?, to < file.size);
        if self.skips_padding && !continues {
            input = Box::new(padding::Unpadded::new(input, self.dialect.syntax.delimiter));
        }
        Ok(Cutter { input, begun: vec![], quote: self.dialect.syntax.quote, newline: b'\n', continues })
    }

    /// The probable start of a record after an offset, or the end of the file.
    fn boundary(&self, file: &Seekable, offset: u64, layout: &Layout) -> io::Result<u64> {
        let mut records = Records::default();
        for size in WINDOWS {
            let (mut window, end) = (vec![], offset.saturating_add(size));
            file.range(offset..end)?.read_to_end(&mut window)?;
            // Padding is recognized only by the reader that reaches the end of the file.
            if self.skips_padding {
                window.truncate(padding::run_start(&window, self.dialect.syntax.delimiter));
            }
            // A parse that starts inside a field usually falls into step, so the end of the records is a better guess than their start.
            let confirmed = |at: usize| Some(at + 1 + layout.skip(&window[at + 1..], RECORDS, &mut records)?);
            let mut ends = memchr::memchr_iter(b'\n', &window).take(CANDIDATES).filter_map(confirmed);
            if let Some(at) = ends.find(|at| window[..*at].ends_with(b"\n")) {
                return Ok(offset + at as u64);
            }
            if end >= file.size {
                return Ok(file.size);
            }
        }
        Err(no_boundary())
    }
}

pub(super) fn no_boundary() -> io::Error {
    io::Error::other("the file cannot be split at record boundaries")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::RecordBatch;
    use arrow::compute::concat_batches;

    use crate::{Files, Filters, Options, Result, SeenFile, SharedTable, read_share, write_share};

    /// The rows of each of so many shares of a text with two columns.
    fn shares(text: &str, options: &[(&str, &str)], count: usize) -> Result<Vec<Vec<RecordBatch>>> {
        let folder = tempfile::tempdir().unwrap();
        let (folders, path) = ([folder.path().to_owned()], folder.path().join("a.csv"));
        std::fs::write(&path, text).unwrap();
        let options: Vec<_> = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let seen = SeenFile::look(&path, &folders).unwrap();
        let files = Arc::new(Files::open(vec![path], &Options::of_table(&options).unwrap())?);
        let table = SharedTable::new("a", &files, &options, vec![seen]).unwrap().splitting_text();
        let read = |share| {
            let rows = read_share(&write_share(&[&table], share, count)?, &folders)?[0].1.stream(&[0, 1], Filters::default(), 1);
            std::iter::from_fn(|| rows.next().transpose()).collect()
        };
        (0..count).map(read).collect()
    }

    fn joined(shares: &[Vec<RecordBatch>]) -> RecordBatch {
        let batches = shares.concat();
        concat_batches(&batches[0].schema(), &batches).unwrap()
    }

    /// More than a megabyte of rows.
    fn rows(before: &str, after: &str) -> String {
        (0..12_000).map(|n| [&n.to_string(), before, &"é".repeat(30 + n % 37), after].concat()).collect()
    }

    #[test]
    fn ranges_have_each_row_once() {
        let escaped = [("quote", ""), ("escape", "\\"), ("delimiter", "\t")];
        for (text, options) in [
            (format!("a,b\n{}7,unterminated", rows(",", "\n")), &[][..]),
            (format!("\u{feff}a,b\r\n{}", rows(",\"x\r\n1,\"\"y\"\"\n", "\"\r\n")), &[]),
            (format!("\u{feff}{}", rows(",5\" ", "\n\n")), &[]),
            (format!("a,b\r\n{}{}", rows(",", "\r\n,\r\n"), ",\r\n".repeat(150_000)), &[]),
            (format!("a,b\n{}", rows(",", "\n# it's \"odd\n")), &[("comment", "#")]),
            (rows("\tx\\\n", "\n"), &escaped),
        ] {
            let whole = joined(&shares(&text, options, 1).unwrap());
            for count in [3, 7] {
                let shares = shares(&text, options, count).unwrap();
                assert!(shares[..3].iter().all(|share| !share.is_empty()), "{text:.40}");
                assert!(joined(&shares) == whole, "{text:.40}");
            }
        }
    }

    #[test]
    fn a_wrong_boundary_is_an_error() {
        let text = format!("a,b\n{0}1,\"{0}\"\n{0}", rows(",", "\n"));
        assert_eq!(joined(&shares(&text, &[], 1).unwrap()).num_rows(), 24_001);
        assert!(shares(&text, &[], 2).is_err_and(|error| error.to_string().contains("cannot be split")));
    }
}
