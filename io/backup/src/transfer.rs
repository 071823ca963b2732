//! Objects on their way: large ones go and come in parts, so that little of them is in memory and no request is long.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use object_store::path::Path;
use object_store::{ObjectStoreExt, WriteMultipart};

use crate::cipher::BLOCK;
use crate::objects::{ALTERED, plain_range};
use crate::{Error, Place, Result};

/// Bytes of a part. S3 takes no smaller ones than 5 MiB.
pub(crate) const PART: u64 = 8 << 20;
/// Parts of an object. S3 takes 10,000.
const MOST_PARTS: u64 = 9_000;
/// Parts on their way at once.
const AT_ONCE: usize = 2;
/// How often a request that is waited for is looked after.
const LOOK: Duration = Duration::from_millis(50);
/// How long the removal of parts of an object that was given up may take.
const GIVE_UP: Duration = Duration::from_secs(10);

impl Place<'_> {
    /// Waits for a request as long as it is wanted.
    pub(crate) fn wait<T>(&self, work: impl Future<Output = object_store::Result<T>>) -> Result<object_store::Result<T>> {
        self.client.runtime.block_on(self.wanted(work))
    }

    /// As [`Place::wait`]; its failure is one of the place.
    pub(crate) fn run<T>(&self, work: impl Future<Output = object_store::Result<T>>) -> Result<T> {
        self.wait(work)?.map_err(|e| self.failed(e))
    }

    async fn wanted<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let mut work = pin!(work);
        loop {
            match tokio::time::timeout(LOOK, work.as_mut()).await {
                Ok(done) => return Ok(done),
                Err(_) if (self.cancelled)() => return Err(Error::Cancelled),
                Err(_) => {}
            }
        }
    }

    /// Writes an object of so many bytes; `next` gives as many of them as it is asked for, in their order. It is there once it is whole.
    pub(crate) fn upload(&self, path: &Path, length: u64, next: &mut dyn FnMut(u64) -> Result<Vec<u8>>) -> Result<()> {
        let (key, mut offset) = (self.key_of(path)?, 0);
        let next = &mut |wanted: u64| {
            let (plain, start) = (next(wanted)?, offset);
            offset += wanted;
            let Some(key) = &key else { return Ok(plain) };
            key.seal(start, &plain).map_err(|why| self.failed(why))
        };
        if length <= PART {
            return self.run(self.client.store.put(path, next(length)?.into())).map(drop);
        }
        self.client.runtime.block_on(async {
            let part = PART.max(length.div_ceil(MOST_PARTS)).next_multiple_of(BLOCK);
            let begun = self.wanted(self.client.store.put_multipart(path)).await?.map_err(|e| self.failed(e))?;
            let mut upload = WriteMultipart::new_with_chunk_size(begun, part as usize);
            let sent = self.send(&mut upload, length, part, next).await;
            match sent {
                Ok(()) => self.wanted(upload.finish()).await?.map(drop).map_err(|e| self.failed(e)),
                Err(error) => {
                    // A store keeps, and charges for, the parts of what was never finished.
                    let _ = tokio::time::timeout(GIVE_UP, upload.abort()).await;
                    Err(error)
                }
            }
        })
    }

    async fn send(
        &self,
        upload: &mut WriteMultipart,
        length: u64,
        part: u64,
        next: &mut dyn FnMut(u64) -> Result<Vec<u8>>,
    ) -> Result<()> {
        let mut left = length;
        while left > 0 {
            self.wanted(upload.wait_for_capacity(AT_ONCE)).await?.map_err(|e| self.failed(e))?;
            upload.put(next(left.min(part))?.into());
            left -= left.min(part);
        }
        self.wanted(upload.wait_for_capacity(0)).await?.map_err(|e| self.failed(e))
    }

    /// Hands the bytes of an object on that has so many.
    pub(crate) fn download(
        &self,
        path: &Path,
        length: u64,
        take: &mut dyn FnMut(&[u8]) -> stoa_columnstore::Result<()>,
    ) -> Result<object_store::Result<()>> {
        let ranges = (0..length).step_by(PART as usize).map(|start| start..length.min(start + PART));
        let key = self.key_of(path)?;
        let parts = futures_util::stream::iter(ranges).map(async |range| {
            self.client.store.get_range(path, Place::stored_range(key.as_ref(), &range)).await.map(|bytes| (range, bytes))
        });
        let altered =
            || stoa_columnstore::Error::Corrupt { path: path.filename().unwrap_or_default().into(), what: ALTERED.into() };
        let mut parts = pin!(parts.buffered(AT_ONCE));
        self.client.runtime.block_on(async {
            while let Some(part) = self.wanted(parts.next()).await? {
                let (range, bytes) = match part {
                    Ok(part) => part,
                    Err(e) => return Ok(Err(e)),
                };
                match key {
                    None => take(&bytes)?,
                    Some(_) => take(&plain_range(key.as_ref(), &range, &bytes).ok_or_else(altered)?)?,
                }
                self.progress.add_done(range.end - range.start);
            }
            Ok(Ok(()))
        })
    }
}
