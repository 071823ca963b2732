//! Replies in parts to the statements of a session, which run one after the other.
//!
//! The parts of a reply that is small and made at once go out with the result of the call, which saves a message. Any other goes out part by
//! part while it is made. The client acknowledges each part, which is the back-pressure for the statement.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::Either;
use parking_lot::Mutex;
use stoa_schema::coordinator_capnp::answer;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::io::{Allowance, blocking};
use crate::listen::Calls;
use crate::messages::write_count;
use crate::peer::server::CancelOnDrop;
use crate::row_stream::INLINE_BYTES;
use crate::session::messages::MAX_PARTS;
use crate::session::{Answer, AnswerPart, Cancelled, Decisions, HowFar};
use crate::{Failure, FailureKind, Result};

/// Parts of a reply that wait for a connection.
const QUEUED: usize = 4;
/// How long the first parts of a reply wait for the end of the call.
const HOLD: Duration = Duration::from_millis(50);
/// How often a statement that waits for its client checks whether it was cancelled.
const CHECK: Duration = Duration::from_millis(20);
/// A call that runs longer than this reports its progress.
const SILENT: Duration = Duration::from_secs(1);
/// How often it reports that.
const REPORT: Duration = Duration::from_millis(250);

/// The statements of a session: the next one runs when the last has ended and its reply was taken.
#[derive(Clone)]
pub(crate) struct StatementQueue {
    pub calls: Calls,
    /// The statements that the connection may have under way.
    pub allowance: Arc<Allowance>,
    /// Locked by the statement that runs.
    pub running: Arc<tokio::sync::Mutex<()>>,
    /// Whether the last statement left a transaction open.
    pub open: Arc<AtomicBool>,
}

/// How a client wants the reply to a call.
pub(crate) struct ReplyOptions {
    pub to: answer::Client,
    pub progress: bool,
    /// The number of its first transaction; 0: the client will not ask for it.
    pub statement: u64,
    /// A small reply comes with the result of the call.
    pub inline: bool,
    /// Chunks of rows may be packed.
    pub packed: bool,
}

/// Runs a call when it is its turn. Returns the parts of the reply for its result, and its outcome. The call is cancelled when this is
/// dropped.
pub(crate) async fn run_with_reply(
    queue: &StatementQueue,
    options: ReplyOptions,
    run: impl FnOnce(&mut dyn Answer, &Cancelled) -> Result<()> + Send + 'static,
) -> (Vec<AnswerPart>, Result<()>) {
    let inline = Arc::new(InlineReply::new(options.inline));
    let ran = run_in_turn(queue, options, &inline, run).await;
    (inline.take(), ran)
}

async fn run_in_turn(
    queue: &StatementQueue,
    ReplyOptions { to, progress, statement, packed, .. }: ReplyOptions,
    inline: &Arc<InlineReply>,
    run: impl FnOnce(&mut dyn Answer, &Cancelled) -> Result<()> + Send + 'static,
) -> Result<()> {
    let _permit = queue.allowance.take("this connection")?;
    let _call = queue.calls.begin();
    // A statement that is cancelled keeps the lock until it has ended.
    let turn = queue.running.clone().lock_owned().await;
    let (sender, messages) = mpsc::channel(QUEUED);
    let cancelled = Cancelled::default();
    let _cancel = CancelOnDrop(cancelled.clone());
    let source = progress.then(SharedProgress::default);
    let mut reply = QueuedReply {
        inline: inline.clone(),
        messages: sender,
        cancelled: cancelled.clone(),
        progress: source.clone(),
        statement,
        packed,
    };
    let work = async {
        let run = std::pin::pin!(blocking(move || Ok((run(&mut reply, &cancelled), turn))));
        let send = std::pin::pin!(send(inline, messages, &to));
        match futures_util::future::select(run, send).await {
            // Parts that still wait are dropped: a client that does not take them delays nothing.
            Either::Left((Err(failure), _)) => Err(failure),
            Either::Left((Ok((Err(failure), _)), _)) if failure.kind == FailureKind::Cancelled => Err(failure),
            Either::Left((Ok((ran, _turn)), send)) => send.await.and(ran),
            Either::Right((sent, run)) => {
                let ran = run.await.and_then(|(ran, _)| ran);
                sent.and(ran)
            }
        }
    };
    let Some(source) = source else { return work.await };
    tokio::select! {
        ran = work => ran,
        never = report(&source, &to) => match never {},
    }
}

/// The progress of the statements of a call, once they have a source for it.
type SharedProgress = Arc<OnceLock<HowFar>>;

/// Reports the progress of a call to its client, once it has taken a while.
async fn report(source: &SharedProgress, to: &answer::Client) -> Infallible {
    tokio::time::sleep(SILENT).await;
    let mut last = (0, 0);
    loop {
        let now = source.get().map_or(last, |source| source());
        if now != last {
            let mut request = to.progress_request();
            request.get().set_done(now.0);
            request.get().set_total(now.1);
            // A connection that is broken fails at the next part too.
            let _ = request.send().promise.await;
            last = now;
        }
        tokio::time::sleep(REPORT).await;
    }
}

/// The first parts of a reply, as long as they may go out with the result of the call.
struct InlineReply(Mutex<Option<Parts>>);

#[derive(Default)]
struct Parts {
    parts: Vec<AnswerPart>,
    bytes: usize,
}

impl InlineReply {
    fn new(inline: bool) -> InlineReply {
        InlineReply(Mutex::new(inline.then(Parts::default)))
    }

    fn is_open(&self) -> bool {
        self.0.lock().is_some()
    }

    /// Keeps a part, or returns it: then it goes out by itself, and so do all that follow.
    fn keep(&self, part: AnswerPart) -> Option<AnswerPart> {
        let mut inline = self.0.lock();
        let Some(inline) = &mut *inline else { return Some(part) };
        // The sum stays above the limit once it is.
        inline.bytes = inline.bytes.saturating_add(part.bytes());
        if inline.bytes > INLINE_BYTES || inline.parts.len() == MAX_PARTS {
            return Some(part);
        }
        inline.parts.push(part);
        None
    }

    /// Takes the parts that were kept, and keeps no others.
    fn take(&self) -> Vec<AnswerPart> {
        self.0.lock().take().map_or_else(Vec::new, |inline| inline.parts)
    }
}

/// The reply of a statement, as the statement writes it.
struct QueuedReply {
    inline: Arc<InlineReply>,
    messages: mpsc::Sender<ReplyMessage>,
    cancelled: Cancelled,
    progress: Option<SharedProgress>,
    statement: u64,
    packed: bool,
}

/// A message of a statement to its client.
enum ReplyMessage {
    Part(AnswerPart),
    /// A transaction of this number is about to be decided; the statement waits for the acknowledgement.
    Deciding(u64, oneshot::Sender<()>),
}

/// Waits for a client, on the thread of a statement, until that is cancelled.
pub(crate) fn wait_for<T>(cancelled: &Cancelled, client: impl Future<Output = Option<T>>) -> Result<T> {
    let mut client = std::pin::pin!(client);
    let came = Handle::current().block_on(async {
        loop {
            match tokio::time::timeout(CHECK, &mut client).await {
                Ok(came) => break came,
                Err(_) if cancelled.load(Ordering::Relaxed) => break None,
                Err(_) => {}
            }
        }
    });
    came.ok_or_else(Failure::cancelled)
}

impl Answer for QueuedReply {
    fn part(&mut self, part: AnswerPart) -> Result<()> {
        let Some(part) = self.inline.keep(part) else { return Ok(()) };
        let slot = wait_for(&self.cancelled, async { self.messages.reserve().await.ok() })?;
        slot.send(ReplyMessage::Part(part));
        Ok(())
    }

    fn decisions(&self) -> Option<Arc<dyn Decisions>> {
        let (messages, cancelled) = (self.messages.downgrade(), self.cancelled.clone());
        let decisions = QueuedDecisions { messages, cancelled, statement: self.statement };
        (self.statement != 0).then(|| Arc::new(decisions) as Arc<dyn Decisions>)
    }

    fn takes_packed(&self) -> bool {
        self.packed
    }

    fn follows(&self) -> bool {
        self.progress.is_some()
    }

    fn follow(&mut self, progress: HowFar) {
        if let Some(source) = &self.progress {
            // It is one statement, or several that count together.
            let _ = source.set(progress);
        }
    }
}

/// Announces transactions to a client. It has a weak sender, so that it does not keep the call of these transactions open.
struct QueuedDecisions {
    messages: mpsc::WeakSender<ReplyMessage>,
    cancelled: Cancelled,
    statement: u64,
}

impl Decisions for QueuedDecisions {
    fn number(&self) -> u64 {
        self.statement
    }

    fn note(&self, transaction: u64) -> Result<()> {
        let messages = self.messages.upgrade().ok_or_else(Failure::cancelled)?;
        let (acknowledge, acknowledged) = oneshot::channel();
        wait_for(&self.cancelled, async {
            messages.send(ReplyMessage::Deciding(transaction, acknowledge)).await.ok()?;
            acknowledged.await.ok()
        })
    }
}

/// Sends parts one after the other: each is acknowledged when the client has taken it. Those of the inline reply go first, unless the call
/// ends soon and without others.
async fn send(inline: &InlineReply, mut messages: mpsc::Receiver<ReplyMessage>, to: &answer::Client) -> Result<()> {
    let mut until = inline.is_open().then(|| Instant::now() + HOLD);
    // One part is on the way while the next is made ready.
    let mut before = None;
    loop {
        let part = match next(&mut messages, until).await {
            Next::Message(ReplyMessage::Part(part)) => Some(part),
            Next::Message(ReplyMessage::Deciding(transaction, acknowledge)) => {
                let mut request = to.deciding_request();
                request.get().set_transaction(transaction);
                request.send().promise.await?;
                // The statement may be cancelled by this time.
                let _ = acknowledge.send(());
                continue;
            }
            Next::Late => None,
            Next::End => break,
        };
        let early = until.take().map_or_else(Vec::new, |_| inline.take());
        for part in early.into_iter().chain(part) {
            if let Some(before) = before.replace(send_part(part, to)) {
                before.await?;
            }
        }
    }
    match before {
        Some(last) => last.await,
        None => Ok(()),
    }
}

/// The next event for the sender.
enum Next {
    Message(ReplyMessage),
    /// No message came in time, so that the inline reply has to go.
    Late,
    End,
}

async fn next(messages: &mut mpsc::Receiver<ReplyMessage>, until: Option<Instant>) -> Next {
    let message = match until {
        None => messages.recv().await,
        Some(until) => match tokio::time::timeout_at(until, messages.recv()).await {
            Ok(message) => message,
            Err(_) => return Next::Late,
        },
    };
    message.map_or(Next::End, Next::Message)
}

/// Sends a part at once; the future waits for the acknowledgement.
fn send_part(part: AnswerPart, to: &answer::Client) -> futures_util::future::LocalBoxFuture<'static, Result<()>> {
    macro_rules! acknowledged {
        ($request:expr) => {{
            let promise = $request.send().promise;
            Box::pin(async move { promise.await.map(drop).map_err(Failure::from) })
        }};
    }
    match part {
        AnswerPart::Columns(schema) => {
            let mut request = to.columns_request();
            request.get().set_stream(&schema);
            acknowledged!(request)
        }
        AnswerPart::Rows(chunk) => {
            let mut request = to.rows_request();
            request.get().set_chunk(&chunk);
            acknowledged!(request)
        }
        AnswerPart::Text(text, changed) => {
            let mut request = to.text_request();
            request.get().set_text(&text);
            request.get().set_changed(write_count(changed));
            acknowledged!(request)
        }
        AnswerPart::Plan(text) => {
            let mut request = to.text_request();
            request.get().set_text(&text);
            request.get().set_plan(true);
            acknowledged!(request)
        }
    }
}
