//! What clients run, and their resource pools.

use std::time::Duration;

use stoa_admin::DEFAULT_POOL;
use stoa_plan::Value;

use super::{Rows, Source, number, text};
use crate::percent;
use crate::resource_pools::is_administrator;
use crate::sessions::Sessions;

pub(super) const RESOURCE_POOLS: &str = "POOL_NAME #MEMORY_PERCENTAGE #QUERY_TIMEOUT #MAX_CONCURRENCY #SOFT_CPU_LIMIT_PERCENTAGE \
    #MAX_QUEUE_DEPTH #QUERY_MEMORY_PERCENTAGE";

/// What a user was granted on one scope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Granted {
    /// The database; empty: all.
    pub database: String,
    /// The table; empty: all.
    pub table: String,
    /// Names of privileges.
    pub privileges: Vec<String>,
}

/// What a client runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientProcess {
    /// The number of its connection.
    pub id: u64,
    /// Its user.
    pub user: String,
    /// Where it is.
    pub host: String,
    /// Its database.
    pub database: String,
    /// Since its statement began, or its last one ended.
    pub time: Duration,
    /// Its statement, if one runs.
    pub text: Option<String>,
    /// Morsels of it that are done, and those of what has begun; zeros if that is not known.
    pub progress: (u64, u64),
    /// The resource pool of the statement, unless that is the built-in one.
    pub pool: Option<String>,
    /// Whether the statement waits for admission.
    pub queued: bool,
}

/// The clients of a server.
pub trait Clients: Send + Sync {
    /// All of them.
    fn list(&self) -> Vec<ClientProcess>;
}

pub(super) fn processes(source: &Source<'_>) -> Rows {
    let store = source.view.store;
    let all = match source.view.clients {
        Some(clients) => clients.list(),
        None => Sessions::of(store).processes(),
    };
    let row = |process: ClientProcess| {
        let state = if process.queued { "queued" } else { "executing" };
        let pool = process.text.as_ref().map_or(Value::Null, |_| text(process.pool.as_deref().unwrap_or(DEFAULT_POOL)));
        let (command, state) = if process.text.is_some() { ("Query", text(state)) } else { ("Sleep", text("")) };
        let (user, host, database) = (text(process.user), text(process.host), text(process.database));
        let info = process.text.map_or(Value::Null, Value::Str);
        let progress = percent(process.progress).map_or(Value::Null, Value::Float);
        let (seconds, milliseconds) = (number(process.time.as_secs()), Value::Float(process.time.as_micros() as f64 / 1e3));
        vec![number(process.id), user, host, database, text(command), seconds, state, info, progress, milliseconds, pool]
    };
    Ok(all.into_iter().map(row).collect())
}

pub(super) fn resource_pools(source: &Source<'_>) -> Rows {
    let pools = source.view.store.resource_pools();
    let rows = crate::resource_pools::listed((*pools).as_ref()).map(|(name, values)| {
        std::iter::once(text(name)).chain(values.map(|value| value.map_or(Value::Null, Value::Int))).collect()
    });
    Ok(rows.collect())
}

/// The users who are assigned to a pool. Only administrators see others than themselves.
pub(super) fn pool_users(source: &Source<'_>) -> Rows {
    let store = source.view.store;
    let (pools, own, sees_all) = (store.resource_pools(), store.deployment().user_name().to_lowercase(), is_administrator(store));
    let visible = (*pools).as_ref().users.iter().filter(|(user, _)| sees_all || **user == own);
    Ok(visible.map(|(user, pool)| vec![text(user), text(pool)]).collect())
}
