//! The threads that connections live on: several, since short commands run there.

use std::future::Future;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

use super::{Port, connection};
use crate::admission::{ConnectionSlot, Role};
use crate::io::gone;
use crate::{Io, Result};

/// A port has a thread for each core, so that commands come in batches; but two, as one may wait for a part of a table that is not in memory.
const FEWEST: usize = 2;
/// The most threads of a port.
const MOST: usize = 16;

/// The slot of a connection, which is on the thread that accepts connections.
pub(super) struct Slot(mpsc::UnboundedSender<oneshot::Sender<Result<()>>>);

impl Slot {
    /// Admits the connection as that of a client, if there is room.
    pub async fn admit(&self) -> Result<()> {
        let (asked, answer) = oneshot::channel();
        self.0.send(asked).map_err(|_| gone())?;
        answer.await.unwrap_or_else(|_| Err(gone()))
    }
}

/// Starts the threads of a port.
pub(super) fn start() -> Result<Vec<Io>> {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    (0..cores.clamp(FEWEST, MOST)).map(|_| Io::start("stoa-clients")).collect()
}

/// Serves a connection on a thread. It ends there when the future ends, which has its slot.
pub(super) fn serve(
    thread: &Io,
    port: Arc<Port>,
    stream: TcpStream,
    slot: Rc<ConnectionSlot>,
    count: u32,
) -> impl Future<Output = ()> + use<> {
    let (ask, mut asked) = mpsc::unbounded_channel::<oneshot::Sender<Result<()>>>();
    let (end, ended) = oneshot::channel::<()>();
    if let Ok(stream) = stream.into_std() {
        thread.spawn(move || async move {
            // A task of its own is polled for its commands alone.
            let connection = tokio::task::spawn_local(connection::serve(port, stream, Slot(ask), count));
            let _ = ended.await;
            connection.abort();
        });
    }
    async move {
        let _end = end;
        while let Some(answer) = asked.recv().await {
            let _ = answer.send(slot.admit(Role::Client));
        }
    }
}
