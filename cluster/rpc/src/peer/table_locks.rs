//! The message of [`super::PeerService::table_locks`].

use stoa_admin::{LockScope, LockStep, TableLock};
use stoa_schema::coordinator_capnp::TableLockStep;
use stoa_schema::coordinator_capnp::peer::table_locks_params;

pub(super) fn write(id: u64, step: LockStep, locks: &[TableLock], mut to: table_locks_params::Builder<'_>) {
    to.set_id(id);
    to.set_step(match step {
        LockStep::Queue => TableLockStep::Queue,
        LockStep::Acquire => TableLockStep::Acquire,
        LockStep::Renew => TableLockStep::Renew,
        LockStep::Release => TableLockStep::Release,
        LockStep::AcquireName => TableLockStep::AcquireName,
        LockStep::ReleaseName => TableLockStep::ReleaseName,
    });
    let mut list = to.init_locks(locks.len() as u32);
    for (i, lock) in (0u32..).zip(locks) {
        let mut to = list.reborrow().get(i);
        to.set_database(&lock.scope.database);
        to.set_table(&lock.scope.table);
        to.set_exclusive(lock.exclusive);
    }
}

pub(super) fn read(from: table_locks_params::Reader<'_>) -> capnp::Result<(u64, LockStep, Vec<TableLock>)> {
    let step = match from.get_step()? {
        TableLockStep::Queue => LockStep::Queue,
        TableLockStep::Acquire => LockStep::Acquire,
        TableLockStep::Renew => LockStep::Renew,
        TableLockStep::Release => LockStep::Release,
        TableLockStep::AcquireName => LockStep::AcquireName,
        TableLockStep::ReleaseName => LockStep::ReleaseName,
    };
    let mut locks = vec![];
    for lock in from.get_locks()? {
        let scope = LockScope { database: lock.get_database()?.to_string()?, table: lock.get_table()?.to_string()? };
        locks.push(TableLock { scope, exclusive: lock.get_exclusive() });
    }
    Ok((from.get_id(), step, locks))
}
