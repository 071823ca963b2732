//! Parallel calls to the processes of the other coordinators.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use stoa_rpc::peer::PeerService;

use super::ClusterAdmin;

/// The time that another coordinator has for its reply.
pub(crate) const REPLY_LIMIT: Duration = Duration::from_secs(2);

impl ClusterAdmin {
    /// Where the others reach this one.
    pub(crate) fn advertised_address(&self) -> &str {
        self.membership.address()
    }

    /// Calls other coordinators in parallel, with a time limit: the reply of each by its address. One of a version without this call has none.
    pub(crate) fn ask_peers<T: Send + 'static>(
        &self,
        addresses: impl IntoIterator<Item = String>,
        limit: Duration,
        question: impl Fn(&dyn PeerService) -> stoa_rpc::Result<T> + Clone + Send + 'static,
    ) -> Vec<(String, Option<T>)> {
        let until = Instant::now() + limit;
        let asked: Vec<_> = addresses
            .into_iter()
            .map(|address| {
                let (membership, question, to) = (self.membership.clone(), question.clone(), address.clone());
                let (answers, answer) = mpsc::channel();
                // Connecting to a node that hangs takes longer than the limit, so it has a thread. Without one there is no reply.
                let ask = move || drop(answers.send(membership.peers().peer(&to).and_then(|peer| question(&*peer))));
                stoa_rpc::parallel::detach(ask);
                (address, answer)
            })
            .collect();
        let wait = |answer: mpsc::Receiver<stoa_rpc::Result<T>>| {
            answer.recv_timeout(until.saturating_duration_since(Instant::now())).ok()?.ok()
        };
        asked.into_iter().map(|(address, answer)| (address, wait(answer))).collect()
    }
}
