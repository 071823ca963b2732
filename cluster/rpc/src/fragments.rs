//! Fragments that run on leaves, gathered by one thread.

use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use crate::direct::channel::{self, Channel};
use crate::io::gone;
use crate::query::RunProfile;
use crate::query::direct::OnChannel;
use crate::row_stream::{POLL, QUEUED};
use crate::{ChunkSink, Failure, Result};

/// How often a thread that waits for leaves checks for cancellation and lost leaves. Results and failures wake it at once.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// While a thread waits for all leaves, the failure of one may stay unread for this long, or for as long as the call has taken.
const MIN_BATCH_WAIT: Duration = Duration::from_millis(5);

/// A fragment that runs on a leaf. Dropped, it is given up there.
#[derive(Debug)]
pub struct Running {
    source: Source,
    /// The next part, if it was taken from the queue to look for a failure.
    peeked: Option<Part>,
    /// The leaf may refuse the timestamp of the query, until the first part arrives.
    pub(crate) may_be_refused: bool,
    progress: Arc<RemoteProgress>,
}

#[derive(Debug)]
enum Source {
    Queue(mpsc::Receiver<Part>),
    Channel(OnChannel),
}

/// The progress of something on another node, as of its last message.
#[derive(Debug, Default)]
pub struct RemoteProgress {
    done: AtomicU64,
    total: AtomicU64,
}

impl RemoteProgress {
    /// What is done, and of how much.
    #[must_use]
    pub fn now(&self) -> (u64, u64) {
        (self.done.load(Ordering::Relaxed), self.total.load(Ordering::Relaxed))
    }

    pub(crate) fn set(&self, done: u64, total: u64) {
        self.done.store(done, Ordering::Relaxed);
        self.total.store(total, Ordering::Relaxed);
    }
}

/// The result of a fragment in parts: its rows, then its outcome with the last of them, or none.
#[derive(Debug)]
pub(crate) enum Part {
    /// The leaf has accepted the timestamp of the query.
    Accepted,
    Rows(Vec<u8>),
    Ended(Result<(RunProfile, Vec<u8>)>),
}

impl Part {
    /// An empty chunk confirms that the query has begun.
    pub fn of_chunk(chunk: Vec<u8>) -> Part {
        if chunk.is_empty() { Part::Accepted } else { Part::Rows(chunk) }
    }
}

impl Running {
    /// A fragment, and the sender of its parts.
    pub(crate) fn new() -> (mpsc::Sender<Part>, Running) {
        let (parts, receiver) = mpsc::channel(QUEUED);
        (parts, Running::of(Source::Queue(receiver)))
    }

    pub(crate) fn on_channel(call: OnChannel) -> Running {
        Running::of(Source::Channel(call))
    }

    fn of(source: Source) -> Running {
        Running { source, peeked: None, may_be_refused: false, progress: Arc::default() }
    }

    /// The progress of the fragment's query on its leaf, with all fragments there.
    #[must_use]
    pub fn progress(&self) -> &Arc<RemoteProgress> {
        &self.progress
    }

    /// Waits until all leaves have accepted the timestamp of their query, and calls `poll` meanwhile.
    ///
    /// # Errors
    /// The first failure with the index of its fragment, or the error of `poll` without one.
    pub fn accepted(all: &mut [Running], poll: &dyn Fn() -> Result<()>) -> std::result::Result<(), (Option<usize>, Failure)> {
        let began = Instant::now();
        loop {
            let mut silent = vec![];
            for (index, running) in all.iter_mut().enumerate().filter(|(_, running)| running.may_be_refused) {
                match &running.peeked {
                    Some(Part::Ended(Err(failure))) => return Err((Some(index), failure.clone())),
                    Some(_) => {}
                    None => silent.push(running),
                }
            }
            if silent.is_empty() {
                return Ok(());
            }
            if !peek_together(&mut silent, began.elapsed().clamp(MIN_BATCH_WAIT, CHECK_INTERVAL)) {
                poll().map_err(|failure| (None, failure))?;
            }
        }
    }

    /// Whether the next part has arrived.
    fn peek(&mut self, cx: &mut Context<'_>) -> bool {
        self.peeked = match &mut self.source {
            Source::Channel(call) => call.receive(&self.progress),
            Source::Queue(parts) => match parts.poll_recv(cx) {
                Poll::Ready(part) => Some(part.unwrap_or_else(|| Part::Ended(Err(gone())))),
                Poll::Pending => None,
            },
        };
        self.peeked.is_some()
    }

    fn channel(&mut self) -> Option<&mut Channel> {
        if let Source::Channel(call) = &mut self.source { call.lease.channel() } else { None }
    }

    /// Runs a fragment on a thread of its own.
    pub(crate) fn on_thread(run: impl FnOnce(&mut dyn ChunkSink) -> Result<RunProfile> + Send + 'static) -> Running {
        let (parts, running) = Running::new();
        std::thread::spawn(move || {
            let ran = run(&mut RowQueue(&parts));
            // The receiver is gone; ignore the send error.
            let _ = parts.blocking_send(Part::Ended(ran.map(|profile| (profile, vec![]))));
        });
        running
    }
}

struct RowQueue<'a>(&'a mpsc::Sender<Part>);

impl ChunkSink for RowQueue<'_> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        self.0.blocking_send(Part::Rows(chunk)).map_err(|_| Failure::cancelled())
    }
}

/// Waits for fragments and returns their outcomes in order. Their rows go to `take`, each chunk with the number of its fragment; for the
/// other parameters see [`Gather`].
pub fn gather(
    running: Vec<Running>,
    take: &mut dyn FnMut(usize, Vec<u8>) -> Result<()>,
    poll: &mut dyn FnMut() -> Result<()>,
    give_up: &mut dyn FnMut(),
) -> Vec<Result<RunProfile>> {
    let mut all = Gather::new(running, poll, give_up);
    while let Some((at, chunk)) = all.next(None) {
        if let Err(why) = take(at, chunk) {
            all.fail(Some(at), why);
        }
    }
    all.ended()
}

/// Reads the rows of fragments on demand: a fragment whose rows are not taken pauses. While nothing comes, `poll` is called
/// periodically. When a fragment or `poll` fails, `give_up` is called, and the others have a few milliseconds to return their own errors;
/// then all are given up.
pub struct Gather<'a> {
    open: Vec<Option<Running>>,
    ended: Vec<Result<RunProfile>>,
    failed: bool,
    poll: &'a mut dyn FnMut() -> Result<()>,
    give_up: &'a mut dyn FnMut(),
}

impl<'a> Gather<'a> {
    /// Reads from these.
    pub fn new(running: Vec<Running>, poll: &'a mut dyn FnMut() -> Result<()>, give_up: &'a mut dyn FnMut()) -> Gather<'a> {
        let ended = running.iter().map(|_| Err(Failure::cancelled())).collect();
        Gather { open: running.into_iter().map(Some).collect(), ended, failed: false, poll, give_up }
    }

    /// How many fragments there are.
    #[must_use]
    pub fn fragments(&self) -> usize {
        self.open.len()
    }

    /// Whether one has failed.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.failed
    }

    /// The next chunk, of a fragment or of any, with the number of its fragment; waits for it. `None`: there is no more, or one has
    /// failed.
    pub fn next(&mut self, of: Option<usize>) -> Option<(usize, Vec<u8>)> {
        loop {
            if !self.open.iter().enumerate().any(|(at, open)| open.is_some() && of.is_none_or(|of| of == at)) {
                return None;
            }
            match next(&mut self.open, of, CHECK_INTERVAL) {
                None => {
                    if let Err(why) = (self.poll)() {
                        self.fail(None, why);
                    }
                }
                Some((_, Part::Accepted)) => {}
                Some((at, Part::Rows(chunk))) => return Some((at, chunk)),
                Some((at, Part::Ended(Err(why)))) => self.fail(Some(at), why),
                Some((at, Part::Ended(Ok((profile, rows))))) => {
                    self.end(at, Ok(profile));
                    if !rows.is_empty() {
                        return Some((at, rows));
                    }
                }
            }
        }
    }

    fn end(&mut self, at: usize, ended: Result<RunProfile>) {
        self.open[at] = None;
        self.ended[at] = ended;
    }

    /// A fragment failed, or none in particular: that counts as the first one's.
    pub fn fail(&mut self, at: Option<usize>, why: Failure) {
        self.failed = true;
        let at = at.or_else(|| self.open.iter().position(Option::is_some)).unwrap_or(0);
        self.end(at, Err(why));
        (self.give_up)();
        let until = Instant::now() + POLL;
        while self.open.iter().any(Option::is_some) && Instant::now() < until {
            match next(&mut self.open, None, until.saturating_duration_since(Instant::now())) {
                None => break,
                Some((_, Part::Rows(_) | Part::Accepted)) => {}
                Some((at, Part::Ended(ended))) => self.end(at, ended.map(|(profile, _)| profile)),
            }
        }
        self.open.iter_mut().for_each(|open| *open = None);
    }

    /// The outcomes of the fragments, in order; those that still run are given up.
    #[must_use]
    pub fn ended(self) -> Vec<Result<RunProfile>> {
        self.ended
    }
}

/// What comes next, of one or of any of them. A failure that is next of another one comes too: the one that is read may wait for its rows.
fn next(open: &mut [Option<Running>], of: Option<usize>, limit: Duration) -> Option<(usize, Part)> {
    loop {
        for (at, running) in open.iter_mut().enumerate() {
            let is_due = |part: &mut Part| of.is_none_or(|of| of == at) || matches!(part, Part::Ended(Err(_)) | Part::Accepted);
            if let Some(part) = running.as_mut().and_then(|running| running.peeked.take_if(is_due)) {
                return Some((at, part));
            }
        }
        peek_any(&mut Vec::from_iter(open.iter_mut().flatten().filter(|running| running.peeked.is_none())), limit)
            .then_some(())?;
    }
}

/// As [`peek_any`], for a caller that needs a part of each. Only the last fragment ends the wait, which saves a wake-up per leaf.
fn peek_together(all: &mut [&mut Running], limit: Duration) -> bool {
    let (others, last) = all.split_at_mut(all.len() - 1);
    let has_last = peek_any(last, limit);
    let mut channels = Vec::from_iter(others.iter_mut().filter_map(|running| running.channel()));
    if !channels.is_empty() {
        channel::wait(&mut channels, None, Duration::ZERO);
    }
    others.iter_mut().fold(has_last, |any, running| running.peek(&mut Context::from_waker(Waker::noop())) | any)
}

/// Waits until one of these fragments, none of which has a peeked part, gets one. Returns false after `limit`.
fn peek_any(all: &mut [&mut Running], limit: Duration) -> bool {
    let peek = |all: &mut [&mut Running], cx: &mut Context<'_>| all.iter_mut().fold(false, |any, running| running.peek(cx) | any);
    let queues = all.iter().filter(|running| matches!(running.source, Source::Queue(_))).count();
    if queues == all.len() {
        return within(limit, |cx| if peek(all, cx) { Poll::Ready(()) } else { Poll::Pending }).is_some();
    }
    // Without a free descriptor, queues are only seen after `limit`.
    let alarm = if queues > 0 { Alarm::new().ok() } else { None };
    let (waker, began) = (alarm.clone().map_or_else(|| Waker::noop().clone(), Waker::from), Instant::now());
    while !peek(all, &mut Context::from_waker(&waker)) {
        let Some(left) = limit.checked_sub(began.elapsed()) else { return false };
        let mut channels = Vec::from_iter(all.iter_mut().filter_map(|running| running.channel()));
        channel::wait(&mut channels, alarm.as_ref().map(|alarm| alarm.receiver.as_raw_fd()), left);
        alarm.iter().for_each(|alarm| alarm.reset());
    }
    true
}

/// Wakes a thread that waits for sockets.
struct Alarm {
    sender: UnixStream,
    receiver: UnixStream,
}

impl Alarm {
    fn new() -> std::io::Result<Arc<Alarm>> {
        let (sender, receiver) = UnixStream::pair()?;
        sender.set_nonblocking(true)?;
        receiver.set_nonblocking(true)?;
        Ok(Arc::new(Alarm { sender, receiver }))
    }

    fn reset(&self) {
        let _ = (&self.receiver).read(&mut [0; 64]);
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        // A full socket is readable already.
        let _ = (&self.sender).write_all(&[0]);
    }
}

/// Polls on this thread, `limit` at most, without a timer of an event loop.
pub(crate) fn within<T>(limit: Duration, mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>) -> Option<T> {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut cx = Context::from_waker(&waker);
    let until = Instant::now() + limit;
    loop {
        if let Poll::Ready(value) = poll(&mut cx) {
            return Some(value);
        }
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return None;
        }
        std::thread::park_timeout(left);
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;
    use crate::FailureKind;

    fn fails(why: &str) -> Result<RunProfile> {
        Err(Failure::new(FailureKind::Fatal, why))
    }

    /// The outcomes of fragments, their rows, and how often they were given up.
    fn gathered(
        running: Vec<Running>,
        poll: &mut dyn FnMut() -> Result<()>,
    ) -> (Vec<Result<RunProfile>>, Vec<(usize, u8)>, usize) {
        let (mut rows, mut given_up) = (vec![], 0);
        let mut take = |from, chunk: Vec<u8>| {
            rows.push((from, chunk[0]));
            Ok(())
        };
        let ended = gather(running, &mut take, poll, &mut || given_up += 1);
        (ended, rows, given_up)
    }

    #[test]
    fn rows_come_from_all_and_each_ends_by_itself() {
        let fragment = |from: u8| {
            Running::on_thread(move |sink| {
                (0..20).try_for_each(|i| sink.write(vec![from * 100 + i]))?;
                Ok(RunProfile { sent_bytes: from.into(), ..RunProfile::default() })
            })
        };
        let (ended, mut rows, given_up) = gathered(vec![fragment(0), fragment(1)], &mut || Ok(()));
        assert_eq!(ended.into_iter().map(|ran| ran.unwrap().sent_bytes).collect::<Vec<_>>(), [0, 1]);
        rows.sort_by_key(|(from, _)| *from);
        let all: Vec<(usize, u8)> = (0..2).flat_map(|from| (0..20).map(move |i| (from, from as u8 * 100 + i))).collect();
        assert_eq!((rows, given_up), (all, 0));
    }

    #[test]
    fn one_that_fails_ends_the_others() {
        let endless = || Running::on_thread(|sink| (0..).try_for_each(|_| sink.write(vec![0])).and(fails("endless")));
        let silent = Running::new();
        let began = Instant::now();
        let fails = Running::on_thread(|_| fails("one"));
        let (ended, _, given_up) = gathered(vec![endless(), fails, silent.1], &mut || Ok(()));
        let whys: Vec<String> = ended.into_iter().map(|ran| ran.unwrap_err().message).collect();
        assert_eq!((&whys[1][..], given_up), ("one", 1));
        assert!(silent.0.is_closed() && began.elapsed() < Duration::from_secs(5), "{whys:?}");
    }

    #[test]
    fn a_failure_ends_the_wait_for_another_fragment() {
        let (silent, began) = (Running::new(), Instant::now());
        let mut poll = || if began.elapsed() < Duration::from_secs(10) { Ok(()) } else { fails("unnoticed").map(drop) };
        let mut give_up = || {};
        let mut all = Gather::new(vec![silent.1, Running::on_thread(|_| fails("one"))], &mut poll, &mut give_up);
        assert_eq!(all.next(Some(0)), None);
        assert_eq!(all.ended(), [Err(Failure::cancelled()), fails("one")]);
    }

    #[test]
    fn the_caller_may_give_up_and_a_task_that_vanishes_is_a_failure() {
        let (silent, polls) = (Running::new(), AtomicUsize::new(0));
        let mut poll = || if polls.fetch_add(1, Ordering::Relaxed) < 3 { Ok(()) } else { Err(Failure::cancelled()) };
        let (ended, _, given_up) = gathered(vec![silent.1], &mut poll);
        assert_eq!((ended[0].as_ref().unwrap_err().kind, given_up), (FailureKind::Cancelled, 1));
        let (gone, running) = Running::new();
        drop(gone);
        let (ended, _, _) = gathered(vec![running], &mut || Ok(()));
        assert_eq!(ended[0].as_ref().unwrap_err().kind, FailureKind::Retryable);
    }
}
