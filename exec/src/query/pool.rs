//! The threads that a query's operators run on.

use rayon::ThreadPool;
use stoa_scheduler::Workers;

#[derive(Clone, Copy)]
pub(crate) enum Pool<'a> {
    /// A pool of the caller, outside of any scheduler.
    Fixed(&'a ThreadPool),
    /// Scheduled workers, with stack space for a plan of this depth.
    Leased(&'a Workers, usize),
    /// The calling thread, which is scheduled if the work turns out to be long.
    Caller(&'a Workers),
    /// One thread of the query's own, which is scheduled like a worker.
    Serial(&'a ThreadPool, &'a Workers),
}

impl<'a> Pool<'a> {
    /// A single thread that takes the place of a pool.
    pub fn serial(thread: &'a ThreadPool, replaced: Option<Pool<'a>>) -> Pool<'a> {
        if let Some(Pool::Leased(workers, _)) = replaced { Pool::Serial(thread, workers) } else { Pool::Fixed(thread) }
    }

    /// The calling thread instead of this pool.
    pub fn inline(self) -> Option<Pool<'a>> {
        if let Pool::Leased(workers, _) = self { Some(Pool::Caller(workers)) } else { None }
    }

    pub fn install<T: Send>(self, work: impl FnOnce() -> T + Send) -> T {
        let work: Box<dyn FnOnce() -> T + Send + '_> = Box::new(work);
        match self {
            Pool::Fixed(pool) => pool.install(work),
            Pool::Leased(workers, depth) => workers.install(|| stoa_plan::stack::with_depth(depth, work)),
            Pool::Caller(workers) => workers.run_small(work),
            Pool::Serial(thread, workers) => thread.install(|| workers.run(work)),
        }
    }
}
