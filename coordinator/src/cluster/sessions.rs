//! Lists and ends the sessions of other coordinators. One of the previous release knows only statements.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stoa_engine::internal::{
    Coordinators, Kill, KillOutcome, KillScope, PageRequest, PageSource, SessionReport, Sessions, StatementReport, is_session_of,
    is_statement_of,
};
use stoa_engine::{Error, Result};
use stoa_exec::CancelToken;
use stoa_rpc::peer::{ListedProcess, PeerService};
use stoa_rpc::{Failure, FailureKind};

use super::{Cluster, Shared};
use crate::admin::processes::REPLY_LIMIT;

/// The argument of [`PeerService::sessions`].
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    List { with_holders: bool },
    Kill(Kill),
    Settings,
    History(PageRequest),
}

pub(super) fn checked<T>(result: serde_json::Result<T>) -> stoa_rpc::Result<T> {
    result.map_err(|error| Failure::new(FailureKind::Fatal, format!("malformed message about sessions: {error}")))
}

/// `None` if the peer is too old.
fn ask<T: DeserializeOwned>(peer: &dyn PeerService, request: &Request) -> stoa_rpc::Result<Option<T>> {
    peer.sessions(checked(serde_json::to_vec(request))?)?.map(|reply| checked(serde_json::from_slice(&reply))).transpose()
}

/// The global settings of another coordinator.
pub(crate) fn ask_settings(peer: &dyn PeerService) -> stoa_rpc::Result<Option<Vec<stoa_engine::internal::SettingReport>>> {
    ask(peer, &Request::Settings)
}

/// Answers [`PeerService::sessions`].
pub(crate) fn serve(shared: &Shared, request: &[u8]) -> stoa_rpc::Result<Vec<u8>> {
    checked(match checked(serde_json::from_slice(request))? {
        Request::List { with_holders } => serde_json::to_vec(&Sessions::of(&Cluster::internal("", shared)).local(with_holders)),
        Request::Settings => serde_json::to_vec(&crate::admin::settings::own_report(&shared.admin)),
        Request::Kill(kill) => serde_json::to_vec(&shared.history.sessions().kill(&kill, &CancelToken::default())),
        Request::History(request) => return super::history::serve(shared, &request),
    })
}

/// Answers [`PeerService::processes`].
pub(crate) fn serve_processes(shared: &Shared, user: &str) -> Vec<ListedProcess> {
    let store = Cluster::for_peer(user, shared);
    let (sessions, mut all) = (Sessions::of(&store), vec![]);
    for session in sessions.local(false).into_iter().filter(|session| sessions.may_see(session)) {
        for StatementReport { id, text, time, progress, pool, queued } in session.statements {
            let (user, database) = (session.user.clone(), session.database.clone());
            all.push(ListedProcess { number: id, user, database, text, time, progress, pool, queued });
        }
    }
    all
}

/// Answers [`PeerService::kill`].
pub(crate) fn serve_kill(shared: &Shared, user: &str, id: u64) -> bool {
    let kill = Sessions::of(&Cluster::for_peer(user, shared)).kill_request(id, KillScope::Query);
    matches!(shared.history.sessions().kill(&kill, &CancelToken::default()), KillOutcome::Cancelled | KillOutcome::Idle)
}

fn as_session(process: ListedProcess) -> SessionReport {
    let ListedProcess { number: id, user, database, text, time, progress, pool, queued } = process;
    let statements = vec![StatementReport { id, text, time, progress, pool, queued }];
    SessionReport { id, user, database, statements, ..SessionReport::default() }
}

/// The IDs and addresses of the other coordinators.
fn others(shared: &Shared) -> Vec<(u64, String)> {
    let (catalog, own) = (shared.admin.catalog(), shared.admin.node());
    catalog.coordinators.iter().filter(|(id, _)| id.0 != own).map(|(id, other)| (id.0, other.address.clone())).collect()
}

impl Coordinators for Cluster {
    fn own_address(&self) -> String {
        self.shared.admin.advertised_address().to_owned()
    }

    fn list_sessions(&self, with_holders: bool) -> Vec<(String, Option<Vec<SessionReport>>)> {
        let (addresses, user) = (others(&self.shared).into_iter().map(|(_, address)| address), self.user.clone());
        let mut replies = self.shared.admin.ask_peers(addresses, REPLY_LIMIT, move |peer| {
            match ask::<Vec<SessionReport>>(peer, &Request::List { with_holders })? {
                Some(sessions) => Ok(sessions),
                None => Ok(peer.processes(&user)?.into_iter().map(as_session).collect()),
            }
        });
        for (address, sessions) in &mut replies {
            sessions.iter_mut().flatten().for_each(|session| session.coordinator.clone_from(address));
        }
        replies
    }

    fn histories(&self) -> Vec<(String, PageSource)> {
        let source = |address: String| (address.clone(), super::history::source(&self.shared, address, self.user.clone()));
        others(&self.shared).into_iter().map(|(_, address)| source(address)).collect()
    }

    fn kill_remote(&self, kill: &Kill) -> Result<KillOutcome> {
        let (id, kill, user) = (kill.id, kill.clone(), self.user.clone());
        let owner = others(&self.shared).into_iter().find(|(node, _)| is_session_of(*node, id) || is_statement_of(*node, id));
        let Some((node, address)) = owner else { return Ok(KillOutcome::Unknown) };
        let only_cancels = kill.scope == KillScope::Query || kill.scope == KillScope::ById && is_statement_of(node, id);
        let mut replies = self.shared.admin.ask_peers([address.clone()], REPLY_LIMIT, move |peer| {
            Ok(match ask(peer, &Request::Kill(kill.clone()))? {
                Some(outcome) => Some(outcome),
                None if peer.kill(&user, id)? => only_cancels.then_some(KillOutcome::Cancelled),
                None => Some(KillOutcome::Unknown),
            })
        });
        let Some((_, Some(outcome))) = replies.pop() else {
            let what = format!("coordinator {address}, which owns ID {id}, is not responding");
            return Err(Error::retryable(format!("{what}: the session or query may still be running")));
        };
        outcome.ok_or_else(|| {
            Error::Invalid(format!("session {id} was not ended: coordinator {address} runs an older release, so run KILL there"))
        })
    }
}
