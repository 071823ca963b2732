//! Examines the contents of a listed file.

use std::cell::OnceCell;
use std::io::Read;
use std::sync::Arc;

use stoa_files::internal::{decompressed, is_compressed};
use stoa_files::{Cancel, RemoteFile};

use super::fingerprint::{EDGE_BYTES, edges, has_edges, is_head, starts_with};
use super::{Found, Writers};
use crate::Result;
use crate::position::Fingerprint;
use crate::sequential::Sequential;
use crate::source::FileSource;
use crate::source::files::Input;

/// Opens its file on first use. Methods fail if the file cannot be read, and with [`crate::Error::Changed`] if it is no longer there.
pub struct Probe<'a> {
    source: &'a FileSource,
    found: &'a Found,
    cancel: &'a Cancel,
    input: OnceCell<Result<Arc<Input>>>,
    head: OnceCell<Result<Vec<u8>>>,
}

impl<'a> Probe<'a> {
    /// A probe of a file of this source.
    #[must_use]
    pub fn new(source: &'a FileSource, found: &'a Found, cancel: &'a Cancel) -> Probe<'a> {
        Probe { source, found, cancel, input: OnceCell::new(), head: OnceCell::new() }
    }

    fn input(&self) -> Result<&Arc<Input>> {
        let open = || self.source.open(&self.found.file, self.found.id.inode, self.cancel);
        self.input.get_or_init(open).as_ref().map_err(Clone::clone)
    }

    /// Fails if the file has grown or changed since it was listed.
    pub fn check_unchanged(&self) -> Result<()> {
        self.input()?.file.verify(true)
    }

    /// Who has it open.
    pub fn writers(&self) -> Result<Writers> {
        Ok(self.input()?.file.writers())
    }

    /// Whether a part after an offset has not been written, as during a parallel download.
    pub fn has_hole(&self, from: u64) -> Result<bool> {
        Ok(self.input()?.file.next_hole(from).is_some_and(|hole| hole < self.found.file.size))
    }

    /// Its first few thousand bytes.
    pub fn head(&self) -> Result<&[u8]> {
        let read = || self.input()?.checked(|file| file.read(0, EDGE_BYTES as usize));
        self.head.get_or_init(read).as_deref().map_err(Clone::clone)
    }

    /// The last byte of its text, also in UTF-16.
    pub fn last_character(&self) -> Result<u8> {
        let last = self.input()?.checked(|file| file.read(file.size().saturating_sub(2), 2))?;
        Ok(last.into_iter().rfind(|byte| *byte != 0).unwrap_or(0))
    }

    /// Whether it is compressed as a whole.
    pub fn is_compressed(&self) -> Result<bool> {
        self.head().map(is_compressed)
    }

    /// Whether it starts like the file of a fingerprint.
    pub fn has_head(&self, prefix: &Fingerprint) -> Result<bool> {
        prefix.edges.filter(|edges| edges.head_bytes > 0).map_or(Ok(false), |edges| Ok(is_head(self.head()?, &edges)))
    }

    /// Whether it is long enough for a prefix, and has any edges that the prefix has.
    pub fn has_edges(&self, prefix: &Fingerprint) -> Result<bool> {
        match prefix.edges {
            _ if self.found.file.size < prefix.bytes => Ok(false),
            None => Ok(true),
            // The head is read only once for all comparisons.
            Some(edges) if edges.head_bytes > 0 && !self.has_head(prefix)? => Ok(false),
            Some(_) => self.input()?.checked(|file| has_edges(&**file, prefix)),
        }
    }

    /// Whether it starts with all bytes of a prefix; `None` if only their edges are known, and match.
    pub fn has_prefix(&self, prefix: &Fingerprint) -> Result<Option<bool>> {
        Ok(match (prefix.edges, prefix.whole) {
            (None, None) => Some(false),
            _ if !self.has_edges(prefix)? => Some(false),
            (Some(edges), _) if u64::from(edges.head_bytes) + EDGE_BYTES >= prefix.bytes => Some(true),
            (_, None) => None,
            (_, Some(_)) => {
                Some(self.input()?.checked(|file| starts_with(&mut Sequential::new(file.clone(), 0..prefix.bytes), prefix))?)
            }
        })
    }

    /// If it is compressed and its contents start with a prefix, whether they continue after it.
    pub fn unpacks_to(&self, prefix: &Fingerprint) -> Result<Option<bool>> {
        if prefix.edges.is_none() && prefix.whole.is_none() || !self.is_compressed()? {
            return Ok(None);
        }
        let compare = |file: &Arc<Input>| {
            let mut contents = decompressed(Box::new(Sequential::new(file.clone(), 0..file.size())), self.cancel).ok()?;
            starts_with(&mut contents, prefix).ok()?.then(|| !matches!(contents.read(&mut [0]), Ok(0)))
        };
        self.input()?.checked(|file| Ok(compare(file)))
    }

    /// The fingerprint of all of it, as far as that takes constant time and no request.
    pub fn fingerprint(&self) -> Result<Fingerprint> {
        let bytes = self.found.file.size;
        let read = || self.input()?.checked(|file| edges(&**file, bytes, EDGE_BYTES));
        Ok(Fingerprint { bytes, edges: (self.source.files_can_grow() && bytes > 0).then(read).transpose()?, whole: None })
    }
}
