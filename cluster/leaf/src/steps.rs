//! Independent steps of an exchange, such as encoding chunks. They leave the calling thread only if they can run in parallel.

use rayon::prelude::*;
use stoa_exec::scheduler::{Workers, step};
use stoa_rpc::Result;

/// The result of `each` for all items, in order.
pub(crate) fn map_steps<T: Send, R: Send>(
    workers: &Workers,
    items: Vec<T>,
    each: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    if items.len().min(workers.threads()) <= 1 {
        return items.into_iter().map(|item| workers.run(|| each(item))).collect();
    }
    workers.install(|| items.into_par_iter().map(|item| step(|| each(item))).collect())
}
