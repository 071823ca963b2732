//! The policy on a simulated machine, with a clock that advances in steps.

use super::*;

const SLOTS: usize = 2;
const STEP: Duration = Duration::from_micros(250);

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Runs equal statements on one worker per slot.
#[derive(Default)]
struct Client {
    group: Option<Group>,
    /// CPU time per statement.
    cost: Duration,
    /// Time between statements.
    pause: Duration,
    /// CPU time between checkpoints.
    batch: Duration,
    /// When the current or next statement begins.
    begins: Duration,
    task: Task,
    /// With their uncharged time.
    workers: Vec<(Arc<Worker>, Duration)>,
    total: Duration,
    latencies: Vec<Duration>,
}

fn endless() -> Client {
    Client { cost: ms(1 << 30), batch: STEP, ..Client::default() }
}

fn repeating(cost: u64, pause: u64) -> Client {
    Client { cost: ms(cost), pause: ms(pause), begins: ms(2000), ..endless() }
}

impl Client {
    fn step(&mut self, policy: &mut Policy, running: &[Arc<Worker>], time: Duration, now: Instant) {
        for (worker, used) in self.workers.iter_mut().filter(|(own, _)| running.iter().any(|other| Arc::ptr_eq(own, other))) {
            *used += STEP;
            self.total += STEP;
            if used.as_nanos() % self.batch.as_nanos() == 0 && !worker.may_run.load(Relaxed) {
                policy.remove(worker);
                policy.charge(&self.task, std::mem::take(used));
                policy.enqueue(worker, &self.task, now);
                policy.try_start(worker, now);
            }
        }
        if self.total >= self.cost * (self.latencies.len() as u32 + 1) {
            for (worker, used) in self.workers.drain(..) {
                policy.remove(&worker);
                policy.charge(&self.task, used);
            }
            self.latencies.push(time - self.begins);
            self.begins = time + self.pause;
        }
        if self.workers.is_empty() && time >= self.begins {
            self.task = Task::new(self.group.as_ref());
            self.workers.resize_with(SLOTS, Default::default);
            self.workers.iter().for_each(|(worker, _)| policy.enqueue(worker, &self.task, now));
        }
    }

    /// Mean latency over the latency on an idle machine.
    fn slowdown(&self) -> f64 {
        self.latencies.iter().sum::<Duration>().div_duration_f64(self.cost * self.latencies.len() as u32) * SLOTS as f64
    }
}

/// Simulates four seconds. Returns the CPU time used over that of all slots.
fn simulate(clients: &mut [Client]) -> f64 {
    let (mut policy, start) = (Policy::new(SLOTS), Instant::now());
    for step in 0..=16_000 {
        let now = start + STEP * step;
        if step % 4 == 0 {
            policy.tick(now);
        }
        let running: Vec<_> = policy.running.iter().map(|entry| entry.worker.clone()).collect();
        clients.iter_mut().for_each(|client| client.step(&mut policy, &running, STEP * step, now));
        while let Some(worker) = policy.next(now).cloned() {
            assert!(policy.try_start(&worker, now));
        }
    }
    clients.iter().map(|client| client.total).sum::<Duration>().div_duration_f64(ms(4000) * SLOTS as u32)
}

#[test]
fn a_lone_task_never_waits() {
    assert_eq!(simulate(&mut [endless()]), 1.0);
}

#[test]
fn short_tasks_are_fast_beside_any_number_of_long_ones() {
    for (cost, heavy) in [(1, 1), (1, 12), (14, 1), (14, 12), (200, 1), (200, 12)] {
        let mut clients = vec![repeating(cost, 23)];
        clients.resize_with(heavy + 1, endless);
        let used = simulate(&mut clients);
        assert!(clients[0].slowdown() < 1.6, "{cost} ms beside {heavy}: {}", clients[0].slowdown());
        assert!((1.0..1.02).contains(&used), "{used}");
    }
}

#[test]
fn short_tasks_do_not_wait_for_distant_checkpoints() {
    for cost in [1, 14, 200] {
        let coarse = || Client { batch: ms(300), ..endless() };
        let mut clients = [repeating(cost, 23), coarse(), coarse(), coarse()];
        simulate(&mut clients);
        assert!(clients[0].slowdown() < 2.0, "{cost} ms: {}", clients[0].slowdown());
    }
}

#[test]
fn long_tasks_do_not_starve() {
    for cost in [1, 14] {
        let mut clients = vec![endless()];
        clients.resize_with(13, || repeating(cost, 0));
        let used = simulate(&mut clients);
        let share = (clients[0].total - ms(4000)).div_duration_f64(ms(4000));
        assert!((0.03..0.15).contains(&share), "{cost} ms: {share}");
        assert!(used < 1.05, "{used}");
    }
}

#[test]
fn many_short_tasks_run_a_few_at_a_time_in_order() {
    let mut clients: Vec<_> = (0..32).map(|_| repeating(14, 0)).collect();
    simulate(&mut clients);
    assert!(clients.iter().filter(|client| client.task.0.started.load(Relaxed)).count() <= 4);
    let finished: Vec<_> = clients.iter().map(|client| client.latencies.len()).collect();
    assert!(finished.iter().all(|count| *count >= 8 && count.abs_diff(finished[0]) <= 1), "{finished:?}");
}

#[test]
fn equal_tasks_take_turns() {
    let mut clients = [endless(), endless(), endless(), endless(), endless()];
    simulate(&mut clients);
    // The first to reach a level has its share alone for a moment.
    let totals = clients.map(|client| client.total);
    assert!(totals.iter().all(|total| total.abs_diff(ms(1600)) < ms(80)), "{totals:?}");
}

#[test]
fn groups_share_by_weight_whatever_their_tasks_and_save_no_credit() {
    let (small, large) = (Group::new(1), Group::new(75));
    small.set_weight(25);
    for cost in [14, 1 << 30] {
        let mut clients = vec![Client { group: Some(large.clone()), begins: ms(2000), ..endless() }];
        clients.resize_with(5, || Client { group: Some(small.clone()), cost: ms(cost), ..endless() });
        simulate(&mut clients);
        assert!(clients[0].total.abs_diff(ms(3000)) < ms(150), "{:?}", clients[0].total);
    }
}

#[test]
fn a_spinning_worker_does_not_keep_its_slot() {
    let (mut policy, task, now) = (Policy::new(1), Task::default(), Instant::now());
    let (spinning, waiting) = (Arc::default(), Arc::default());
    policy.charge(&task, ms(10_000));
    policy.enqueue(&spinning, &task, now);
    policy.enqueue(&waiting, &task, now);
    assert!(policy.try_start(&spinning, now));
    assert!(!policy.try_start(&waiting, now + ms(999)));
    assert!(policy.try_start(&waiting, now + ms(1000)));
}
