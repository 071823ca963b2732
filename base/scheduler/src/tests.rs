//! The scheduler with real threads. A failure to make progress shows as a hang.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rayon::prelude::*;

use super::*;

fn scheduler(threads: usize) -> Scheduler {
    let scheduler = Scheduler::default();
    scheduler.start(threads).unwrap();
    scheduler
}

#[test]
fn short_work_finishes_beside_endless_work_which_is_charged() {
    let (scheduler, stop) = (scheduler(2), AtomicBool::new(false));
    let long = scheduler.workers();
    let spin = || {
        while !stop.load(Relaxed) {
            checkpoint();
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| long.install(|| rayon::join(spin, spin)));
        while long.task().cpu_time() < Duration::from_millis(50) {
            let sum: u32 = scheduler.workers().install(|| (0..100u32).into_par_iter().inspect(|_| checkpoint()).sum());
            assert_eq!(sum, 4950);
        }
        stop.store(true, Relaxed);
    });
}

#[test]
fn workers_that_wait_for_each_other_all_run_and_their_pools_are_retired() {
    let (scheduler, all) = (scheduler(2), Barrier::new(20));
    for _ in 0..2 {
        std::thread::scope(|scope| {
            for _ in 0..20 {
                scope.spawn(|| scheduler.workers().install(|| all.wait()));
            }
        });
        assert_eq!(scheduler.0.pools.lock().idle_threads(), 8 * 2 + 12);
    }
    let mut pools = scheduler.0.pools.lock();
    pools.retire(Instant::now() + pools::IDLE_TIMEOUT);
    assert_eq!(pools.idle_threads(), 2);
}

#[test]
fn one_slot_serves_nested_calls_and_spawned_jobs_of_the_entered_task() {
    let (scheduler, task) = (scheduler(1), Task::default());
    let _scope = task.enter();
    let (sender, receiver) = std::sync::mpsc::channel();
    let nested = || scheduler.workers().spawn(Box::new(move || sender.send(Task::current()).unwrap()));
    let workers = scheduler.workers();
    let charged = task.run(|| {
        workers.install(|| workers.install(nested));
        checkpoint();
        receiver.recv().unwrap()
    });
    assert!(Arc::ptr_eq(&charged.0, &task.0));
}

#[test]
fn small_work_that_takes_long_is_scheduled() {
    let workers = scheduler(1).workers();
    workers.run_small(|| {
        while workers.task().cpu_time().is_zero() {
            checkpoint();
        }
    });
}

#[test]
fn a_panic_returns_the_pool() {
    let workers = scheduler(1).workers();
    let thread = || workers.install(|| std::thread::current().id());
    let before = thread();
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| workers.install(|| panic!("a defect")))).is_err());
    assert_eq!(thread(), before);
}
