//! Open transactions, locks and lock waits of the sessions on all coordinators.
//!
//! `TRX_ID` is the session ID. The internal ID of a transaction lets its bearer resolve it, so it is not shown.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stoa_plan::Value;

use super::{Rows, Source, number, text};
use crate::sessions::Sessions;
use crate::sessions::report::{Lock, LockKind, SessionReport};

pub(super) const TRANSACTIONS: &str = "#trx_id trx_state @trx_started @trx_wait_started #trx_mysql_thread_id trx_query \
    #trx_tables_locked ~trx_seconds trx_user trx_host trx_coordinator";
pub(super) const WAITS: &str = "#requesting_trx_id #blocking_trx_id lock_type lock_schema lock_name ~wait_seconds requesting_query \
    blocking_user blocking_host blocking_query";
/// MariaDB's names.
pub(super) const HELD: &str = "#THREAD_ID LOCK_MODE LOCK_DURATION LOCK_TYPE TABLE_SCHEMA TABLE_NAME";

fn ago(time: Duration) -> Value {
    number(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(time).as_secs() * 1_000_000)
}

fn seconds(time: Duration) -> Value {
    Value::Float(time.as_millis() as f64 / 1e3)
}

fn query(session: &SessionReport) -> Value {
    session.statements.first().map_or(Value::Null, |statement| text(&statement.text))
}

pub(super) fn transactions(source: &Source<'_>) -> Rows {
    let row = |session: &SessionReport| {
        let (age, wait) = (session.transaction_age()?, session.waits.first());
        Some(vec![
            number(session.id),
            text(if wait.is_some() { "LOCK WAIT" } else { "RUNNING" }),
            ago(age),
            wait.map_or(Value::Null, |wait| ago(wait.time)),
            number(session.id),
            query(session),
            number(session.locks.iter().filter(|lock| lock.kind == LockKind::WriteIntent).count() as u64),
            seconds(age),
            text(&session.user),
            text(&session.host),
            text(&session.coordinator),
        ])
    };
    Ok(Sessions::of(source.view.store).visible().iter().filter_map(row).collect())
}

pub(super) fn waits(source: &Source<'_>) -> Rows {
    let sessions = Sessions::of(source.view.store);
    let (all, mut rows) = (sessions.all(true), vec![]);
    let visible = all.iter().filter(|session| sessions.may_see(session));
    for (waiter, wait) in visible.flat_map(|session| session.waits.iter().map(move |wait| (session, wait))) {
        let row = |lock: &Lock, holder: Option<&SessionReport>| {
            let kind = match lock.kind {
                LockKind::Row => "ROW",
                LockKind::Named => "NAMED",
                LockKind::ReadIntent | LockKind::WriteIntent | LockKind::TableRead | LockKind::TableWrite => "TABLE",
            };
            let mut row = vec![number(waiter.id), holder.map_or(Value::Null, |holder| number(holder.id)), text(kind)];
            row.extend([text(&lock.database), text(&lock.name), seconds(wait.time), query(waiter)]);
            row.extend(match holder.filter(|holder| sessions.may_see(holder)) {
                Some(holder) => [text(&holder.user), text(&holder.host), query(holder)],
                None => [const { Value::Null }; 3],
            });
            row
        };
        match &wait.blockers(waiter.id, &all)[..] {
            [] => rows.extend(wait.locks.first().map(|lock| row(lock, None))),
            blockers => rows.extend(blockers.iter().map(|(lock, holder)| row(lock, Some(holder)))),
        }
    }
    Ok(rows)
}

pub(super) fn held(source: &Source<'_>) -> Rows {
    const TABLE: &str = "Table metadata lock";
    let mut rows = vec![];
    for session in Sessions::of(source.view.store).visible() {
        for Lock { kind, database, name } in &session.locks {
            let values = match kind {
                LockKind::Named => ["MDL_SHARED_NO_WRITE", "MDL_EXPLICIT", "User lock", name, ""],
                LockKind::TableRead if database.is_empty() => ["MDL_SHARED", "MDL_EXPLICIT", "Global read lock", "", ""],
                LockKind::TableRead => ["MDL_SHARED_READ_ONLY", "MDL_EXPLICIT", TABLE, database, name],
                LockKind::TableWrite => ["MDL_SHARED_NO_READ_WRITE", "MDL_EXPLICIT", TABLE, database, name],
                LockKind::WriteIntent => ["MDL_SHARED_WRITE", "MDL_TRANSACTION", TABLE, database, name],
                LockKind::Row | LockKind::ReadIntent => continue,
            };
            rows.push(std::iter::once(number(session.id)).chain(values.map(text)).collect());
        }
    }
    Ok(rows)
}
