//! The state of a child process, from `/proc`.

use std::fs;
use std::time::Duration;

use stoa_testing::{let_time_pass, satisfies, wait_until};

/// The state of each thread, as ps(1) shows it.
pub fn thread_states(pid: &str) -> String {
    let state = |task: fs::DirEntry| fs::read_to_string(task.path().join("stat")).ok()?.rsplit_once(") ")?.1.chars().next();
    fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten().filter_map(state).collect()
}

/// Waits for all threads, because the files of a process stay open after its main thread has exited.
pub fn wait_for_exit(pid: &str) {
    // A listing of the threads can miss some while others exit.
    let exited = |status: String| status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n");
    wait_until("the process exits", || fs::read_to_string(format!("/proc/{pid}/status")).ok().is_none_or(exited));
}

/// SIGSTOP takes effect some time after it is sent.
pub fn wait_for_stop(pid: &str) {
    wait_until("the process stops", || {
        satisfies(thread_states(pid), |states| !states.is_empty() && states.chars().all(|state| state == 'T'))
    });
}

/// User and system time, in ticks of 10 ms.
fn cpu_ticks(pid: &str) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    stat.rsplit(')').next().unwrap().split_whitespace().skip(11).take(2).map(|field| field.parse::<u64>().unwrap()).sum()
}

/// Waits until a process has used another 200 ms of CPU time, which is more than it takes to start a query.
pub fn wait_for_work(pid: &str) {
    let before = cpu_ticks(pid);
    wait_until("the process is busy", || cpu_ticks(pid) >= before + 20);
}

/// Whether a process uses less than a third of a core.
pub fn is_idle(pid: &str) -> bool {
    let before = cpu_ticks(pid);
    let_time_pass("CPU usage is measured over an interval", Duration::from_millis(300));
    cpu_ticks(pid) - before < 10
}
