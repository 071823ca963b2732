//! A cache of rayon pools, each used by one task at a time.
//!
//! The first free pool is taken, so a lone client always gets the same warm threads and the pools of a burst age out. Later pools are
//! narrower, which bounds the number of threads without making anybody wait for a pool.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rayon::{ThreadPool, ThreadPoolBuilder};

use crate::Workers;
use crate::thread::Worker;

/// The width halves after this many pools, down to one thread.
const POOLS_PER_WIDTH: usize = 8;
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// As for a main thread, because plans are executed recursively. Only touched pages take memory.
const STACK_BYTES: usize = 8 << 20;

struct Pool {
    threads: ThreadPool,
    workers: Vec<Arc<Worker>>,
}

impl Pool {
    fn start(width: usize) -> io::Result<Arc<Pool>> {
        let workers: Vec<Arc<Worker>> = (0..width).map(|_| Arc::default()).collect();
        let own = workers.clone();
        let builder = ThreadPoolBuilder::new().num_threads(width).stack_size(STACK_BYTES);
        let builder = builder.thread_name(|i| format!("stoa-worker-{i}")).start_handler(move |i| own[i].clone().register());
        Ok(Arc::new(Pool { threads: builder.build().map_err(io::Error::other)?, workers }))
    }
}

enum Entry {
    Vacant,
    Leased,
    Idle(Arc<Pool>, Instant),
}

#[derive(Default)]
pub(crate) struct Pools(Vec<Entry>);

impl Pools {
    fn take(&mut self) -> (usize, Entry) {
        let index = self.0.iter().position(|entry| !matches!(entry, Entry::Leased)).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push(Entry::Vacant);
        }
        (index, std::mem::replace(&mut self.0[index], Entry::Leased))
    }

    /// Ends the threads of idle pools, except for the first.
    pub fn retire(&mut self, now: Instant) {
        for entry in self.0.iter_mut().skip(1) {
            if matches!(entry, Entry::Idle(_, since) if now - *since >= IDLE_TIMEOUT) {
                *entry = Entry::Vacant;
            }
        }
    }

    #[cfg(test)]
    pub fn idle_threads(&self) -> usize {
        self.0.iter().map(|entry| if let Entry::Idle(pool, _) = entry { pool.workers.len() } else { 0 }).sum()
    }
}

/// The exclusive use of a pool. It must outlive the jobs that were started in it.
pub(crate) struct Lease {
    owner: Workers,
    index: usize,
    pool: Arc<Pool>,
}

impl Lease {
    pub fn new(owner: &Workers) -> io::Result<Lease> {
        let pools = &owner.scheduler.0.pools;
        let (index, entry) = pools.lock().take();
        let width = owner.threads().checked_shr((index / POOLS_PER_WIDTH) as u32).unwrap_or(0).max(1);
        let pool = match entry {
            Entry::Idle(pool, _) if pool.workers.len() == width => pool,
            _ => Pool::start(width).inspect_err(|_| pools.lock().0[index] = Entry::Vacant)?,
        };
        for worker in &pool.workers {
            worker.assign(Some(owner));
        }
        Ok(Lease { owner: owner.clone(), index, pool })
    }

    pub fn pool(&self) -> &ThreadPool {
        &self.pool.threads
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let shared = &self.owner.scheduler.0;
        for worker in &self.pool.workers {
            if worker.assign(None) {
                shared.release(worker, &self.owner.task, Duration::ZERO);
            }
        }
        shared.pools.lock().0[self.index] = Entry::Idle(self.pool.clone(), Instant::now());
    }
}
