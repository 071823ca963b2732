//! The bytes of a segment file: header, blobs, footer, trailer; see docs/development/format.md.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use arrow::buffer::Buffer;

use super::FileFingerprint;
use super::aligned::AlignedWriter;
use crate::Result;
use crate::cache::Evictable;
use crate::checksum::checksum;
use crate::disk::paged::{PAGE_BYTES, PagedBlob, page_checksum_bytes, page_checksums};
use crate::disk::{Disk, DiskFile, FileBytes};
use crate::error::{corrupt, io_error};

/// The first bytes of a segment file.
const MAGIC: [u8; 8] = *b"STOASEGM";
/// The last bytes.
const END_MAGIC: [u8; 8] = *b"STOAENDS";
/// Version of the segment format.
pub(crate) const SEGMENT_VERSION: u32 = 1;
/// Blobs start at multiples of this.
pub(crate) const ALIGNMENT: usize = 64;
const HEADER: usize = 64;
const TRAILER: usize = 32;

/// Where a blob is. Length 0: there is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Blob {
    pub(crate) offset: u64,
    pub(crate) length: u64,
    pub(crate) checksum: u64,
    /// The position of its page checksums in the footer, or before that is written, in [`SegmentWriter::page_checksums`].
    pub(crate) pages: Option<u32>,
}

impl Blob {
    pub(super) fn page_checksums(self) -> Option<Range<usize>> {
        self.pages.map(|start| start as usize..start as usize + page_checksum_bytes(self.length))
    }
}

/// A file of a disk as a [`Write`].
pub(crate) struct Appending(pub(crate) Box<dyn DiskFile>);

impl Write for Appending {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.append(bytes)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a segment blob by blob, into a file or into memory.
pub(crate) struct SegmentWriter<W: Write> {
    path: PathBuf,
    to: W,
    position: u64,
    pub(super) page_checksums: Vec<u8>,
}

impl SegmentWriter<AlignedWriter<Appending>> {
    pub(crate) fn create(disk: &dyn Disk, path: &Path) -> Result<Self> {
        let file = disk.create(path).map_err(io_error(path))?;
        SegmentWriter::new(path, AlignedWriter::new(Appending(file)))
    }
}

impl<W: Write> SegmentWriter<W> {
    /// A writer that names `path` in its errors.
    pub(crate) fn new(path: &Path, to: W) -> Result<Self> {
        let mut writer = SegmentWriter { path: path.to_path_buf(), to, position: 0, page_checksums: Vec::new() };
        let mut header = MAGIC.to_vec();
        header.extend(SEGMENT_VERSION.to_le_bytes());
        header.resize(HEADER, 0);
        writer.write(&header)?;
        Ok(writer)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.to.write_all(bytes).map_err(io_error(&self.path))?;
        self.position += bytes.len() as u64;
        Ok(())
    }

    /// Writes a blob, aligned. An empty one takes no place.
    pub(crate) fn blob(&mut self, bytes: &[u8]) -> Result<Blob> {
        if bytes.is_empty() {
            return Ok(Blob::default());
        }
        self.align()?;
        let offset = self.position;
        self.write(bytes)?;
        let pages = (bytes.len() > PAGE_BYTES).then_some(self.page_checksums.len() as u32);
        if pages.is_some() {
            self.page_checksums.extend(page_checksums(bytes));
        }
        Ok(Blob { offset, length: bytes.len() as u64, checksum: checksum(bytes), pages })
    }

    fn align(&mut self) -> Result<()> {
        let gap = (ALIGNMENT - self.position as usize % ALIGNMENT) % ALIGNMENT;
        self.write(&[0; ALIGNMENT][..gap])
    }

    /// Writes footer and trailer. Returns the file or buffer, which is not synced yet.
    pub(crate) fn finish(mut self, footer: &[u8]) -> Result<(W, FileFingerprint)> {
        self.align()?;
        self.write(footer)?;
        let footer_checksum = checksum(footer);
        let mut trailer = (footer.len() as u64).to_le_bytes().to_vec();
        trailer.extend(footer_checksum.to_le_bytes());
        trailer.extend(SEGMENT_VERSION.to_le_bytes());
        trailer.extend([0; 4]);
        trailer.extend(END_MAGIC);
        self.write(&trailer)?;
        self.to.flush().map_err(io_error(&self.path))?;
        Ok((self.to, FileFingerprint { length: self.position, footer_checksum }))
    }
}

/// A mapped segment file whose header and trailer are right.
pub(crate) struct SegmentFile {
    file: FileBytes,
    footer: (usize, usize),
    fingerprint: FileFingerprint,
}

/// What opening a [`SegmentFile`] has verified.
#[derive(Clone, Copy)]
pub(super) struct FileEnds {
    footer: (usize, usize),
    fingerprint: FileFingerprint,
}

impl Evictable for SegmentFile {
    fn is_in_use(&self) -> bool {
        self.file.is_in_use()
    }
}

impl SegmentFile {
    /// Checks the ends of a segment's bytes, and the footer's checksum against what is expected.
    pub(crate) fn open(path: &Path, file: FileBytes, expected: FileFingerprint) -> Result<SegmentFile> {
        let length = file.bytes.len() as u64;
        if length != expected.length || length < (HEADER + TRAILER) as u64 {
            return Err(corrupt(path, &format!("it has {length} bytes instead of {}", expected.length)));
        }
        let ends = check_ends(&file, expected);
        file.check(path, &(0..length), 0)?;
        Ok(SegmentFile { footer: ends.map_err(|what| corrupt(path, &what))?, file, fingerprint: expected })
    }

    /// Opens a segment that was opened before and is at the start of these bytes. That takes constant time: the footer is not verified
    /// again, because each use of it checks the part that it reads.
    pub(super) fn reopen(path: &Path, mut file: FileBytes, FileEnds { footer, fingerprint }: FileEnds) -> Result<SegmentFile> {
        if (file.bytes.len() as u64) < fingerprint.length {
            return Err(corrupt(path, &format!("it has {} bytes instead of {}", file.bytes.len(), fingerprint.length)));
        }
        file.bytes = file.bytes.slice_with_length(0, fingerprint.length as usize);
        file.prefetch(&file.bytes[footer.1..]);
        let is_same = stated_fingerprint(&file.bytes) == fingerprint;
        file.check(path, &(0..fingerprint.length), 0)?;
        if is_same { Ok(SegmentFile { file, footer, fingerprint }) } else { Err(corrupt(path, &mismatch("its footer"))) }
    }

    pub(super) fn ends(&self) -> FileEnds {
        FileEnds { footer: self.footer, fingerprint: self.fingerprint }
    }

    /// [`crate::Error::Io`] if the disk could not read some of these bytes.
    pub(crate) fn check(&self, path: &Path, extent: &Range<u64>) -> Result<()> {
        self.file.check(path, extent, 0)
    }

    /// [`crate::Error::Io`] if the disk could not read part of the file since that many pages had failed.
    pub(crate) fn check_since(&self, path: &Path, since: u64) -> Result<()> {
        self.file.check(path, &(0..u64::MAX), since)
    }

    pub(crate) fn is_mapped(&self) -> bool {
        self.file.is_mapped()
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.file.bytes
    }

    /// Verifies every byte: the ends, the blobs of each column, and the zeros between them.
    pub(crate) fn verify(&self, columns: impl Iterator<Item = Vec<Blob>>) -> std::result::Result<(), String> {
        let bytes = self.bytes();
        check_ends(&self.file, self.fingerprint)?;
        let padding = |start: usize, end: usize| match bytes.get(start..end).unwrap_or_default().iter().position(|b| *b != 0) {
            Some(at) => Err(format!("its padding at byte {} is not zero", start + at)),
            None => Ok(()),
        };
        let mut end = MAGIC.len() + size_of_val(&SEGMENT_VERSION);
        for (number, blobs) in (1..).zip(columns) {
            for blob in blobs.into_iter().filter(|blob| blob.length > 0) {
                let what = format!("column {number}");
                if !self.paged(blob, &what)?.verify() {
                    return Err(mismatch(&what));
                }
                padding(end, blob.offset as usize)?;
                end = (blob.offset + blob.length) as usize;
            }
        }
        padding(end, self.footer.0)?;
        padding(self.footer.1 + 20, self.footer.1 + 24)
    }

    pub(crate) fn footer(&self) -> &[u8] {
        &self.file.bytes[self.footer.0..self.footer.1]
    }

    /// A blob, after its place and checksum are checked.
    pub(crate) fn blob(&self, blob: Blob, what: &str) -> std::result::Result<Buffer, String> {
        self.paged(blob, what)?.load_all().ok_or_else(|| mismatch(what))
    }

    /// The position of the footer.
    pub(crate) fn footer_extent(&self) -> Range<u64> {
        self.footer.0 as u64..self.footer.1 as u64
    }

    /// A blob of which no page is verified yet.
    pub(super) fn paged(&self, blob: Blob, what: &str) -> std::result::Result<PagedBlob, String> {
        let wrong = || format!("{what} lies outside of the file");
        let start = usize::try_from(blob.offset).map_err(|_| wrong())?;
        let length = usize::try_from(blob.length).map_err(|_| wrong())?;
        let end = start.checked_add(length).filter(|end| *end <= self.footer.0 && start >= HEADER).ok_or_else(wrong)?;
        if !start.is_multiple_of(ALIGNMENT) {
            return Err(format!("{what} is not aligned"));
        }
        let pages = blob.page_checksums().map(|at| self.file.bytes.slice_with_length(self.footer.0 + at.start, at.len()));
        Ok(PagedBlob::new(&self.file, start..end, blob.checksum, pages))
    }
}

pub(super) fn mismatch(what: &str) -> String {
    format!("{what} does not match its checksum")
}

/// The fingerprint that a file has according to its trailer.
pub(crate) fn stated_fingerprint(bytes: &[u8]) -> FileFingerprint {
    let stated = bytes.last_chunk::<TRAILER>().and_then(|trailer| trailer[8..].first_chunk().copied());
    FileFingerprint { length: bytes.len().max(HEADER + TRAILER) as u64, footer_checksum: stated.map_or(0, u64::from_le_bytes) }
}

impl FileFingerprint {
    /// The fingerprint that a segment file states in its trailer. The file is not verified.
    #[must_use]
    pub fn stated_by(mut file: &std::fs::File) -> Option<FileFingerprint> {
        let (length, mut trailer) = (file.metadata().ok()?.len(), [0; TRAILER]);
        file.seek(SeekFrom::Start(length.checked_sub(TRAILER as u64)?)).ok()?;
        file.read_exact(&mut trailer).ok()?;
        Some(FileFingerprint { length, ..stated_fingerprint(&trailer) })
    }
}

/// The start and end of the footer.
fn check_ends(file: &FileBytes, expected: FileFingerprint) -> std::result::Result<(usize, usize), String> {
    let bytes = file.bytes.as_slice();
    let (header, trailer) = (&bytes[..HEADER], &bytes[bytes.len() - TRAILER..]);
    file.prefetch(header);
    file.prefetch(trailer);
    let number = |at: usize| trailer[at..at + 8].try_into().map_or(0, u64::from_le_bytes);
    if header[..8] != MAGIC || trailer[24..] != END_MAGIC {
        return Err("it is not a segment file".into());
    }
    let version = [header[8], header[9], header[10], header[11]];
    if version != SEGMENT_VERSION.to_le_bytes() || trailer[16..20] != version {
        return Err(format!("it has segment version {}, not {SEGMENT_VERSION}", u32::from_le_bytes(version)));
    }
    let end = bytes.len() - TRAILER;
    let start = usize::try_from(number(0)).ok().and_then(|length| end.checked_sub(length)).filter(|start| *start >= HEADER);
    let start = start.ok_or("its footer has a wrong length")?;
    file.prefetch(&bytes[start..end]);
    if number(8) != expected.footer_checksum || checksum(&bytes[start..end]) != expected.footer_checksum {
        return Err("its footer does not match its checksum".into());
    }
    Ok((start, end))
}
