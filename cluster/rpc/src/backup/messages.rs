//! Messages about backups of the partitions of a leaf.

use stoa_schema::leaf_capnp::{backup, backup_begun, backup_place, backup_setup, committed, copied, frozen};

use super::{BackupPlace, BackupSetup, Copied, FrozenPartition};
use crate::messages::{read_data, write_data};
use crate::{Failure, Result};

pub(super) fn write_setup(from: &BackupSetup, mut to: backup_setup::Builder<'_>) -> capnp::Result<()> {
    to.set_database(&from.database);
    to.set_ordinals(&from.ordinals[..])?;
    write_data(&from.tables, to.init_tables(from.tables.len() as u32));
    Ok(())
}

pub(crate) fn read_setup(from: backup_setup::Reader<'_>) -> capnp::Result<BackupSetup> {
    Ok(BackupSetup {
        database: from.get_database()?.to_string()?,
        ordinals: from.get_ordinals()?.iter().collect(),
        tables: read_data(from.get_tables()?)?,
    })
}

/// Writes the backup that began, or why none did.
pub(crate) fn write_begun(begun: Result<backup::Client>, mut to: backup_begun::Builder<'_>) {
    match begun {
        Ok(backup) => to.set_backup(backup),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_begun(from: backup_begun::Reader<'_>) -> Result<backup::Client> {
    match from.which().map_err(capnp::Error::from)? {
        backup_begun::Backup(backup) => Ok(backup?),
        backup_begun::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(super) fn write_place(from: &BackupPlace, mut to: backup_place::Builder<'_>) {
    to.set_place(&from.place);
    to.set_name(&from.name);
}

pub(crate) fn read_place(from: backup_place::Reader<'_>) -> capnp::Result<BackupPlace> {
    Ok(BackupPlace { place: from.get_place()?.to_string()?, name: from.get_name()?.to_string()? })
}

pub(super) fn write_frozen(frozen: Result<Vec<FrozenPartition>>, to: frozen::Builder<'_>) {
    let partitions = match frozen {
        Ok(partitions) => partitions,
        Err(failure) => return failure.write(to.init_failure()),
    };
    let mut list = to.init_partitions(partitions.len() as u32);
    for (i, partition) in (0u32..).zip(&partitions) {
        let mut to = list.reborrow().get(i);
        to.set_ordinal(partition.ordinal);
        to.set_lsn(partition.lsn);
        let mut doubts = to.init_in_doubt(partition.in_doubt.len() as u32);
        for (j, (transaction, decider)) in (0u32..).zip(&partition.in_doubt) {
            let mut to = doubts.reborrow().get(j);
            to.set_ordinal(partition.ordinal);
            to.set_transaction(*transaction);
            to.set_decider(*decider);
        }
    }
}

pub(super) fn read_frozen(from: frozen::Reader<'_>) -> Result<Vec<FrozenPartition>> {
    let read = |from: frozen::partition::Reader<'_>| {
        let in_doubt = from.get_in_doubt()?.iter().map(|one| (one.get_transaction(), one.get_decider())).collect();
        Ok(FrozenPartition { ordinal: from.get_ordinal(), lsn: from.get_lsn(), in_doubt })
    };
    match from.which().map_err(capnp::Error::from)? {
        frozen::Partitions(partitions) => Ok(partitions?.iter().map(read).collect::<capnp::Result<_>>()?),
        frozen::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the numbers of transactions that commit.
pub(super) fn write_committed(transactions: Result<Vec<u64>>, mut to: committed::Builder<'_>) -> capnp::Result<()> {
    match transactions {
        Ok(transactions) => to.set_transactions(&transactions[..]),
        Err(failure) => {
            failure.write(to.init_failure());
            Ok(())
        }
    }
}

pub(super) fn read_committed(from: committed::Reader<'_>) -> Result<Vec<u64>> {
    match from.which().map_err(capnp::Error::from)? {
        committed::Transactions(transactions) => Ok(transactions?.iter().collect()),
        committed::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes whether segments are copied that are there from earlier backups.
pub(super) fn write_full(full: bool, mut to: backup::copy_params::Builder<'_>) {
    to.set_anew(full);
}

pub(super) fn read_full(from: backup::copy_params::Reader<'_>) -> bool {
    from.get_anew()
}

pub(super) fn write_copied(copied: Result<Copied>, to: copied::Builder<'_>) {
    match copied {
        Ok(copied) => {
            let mut to = to.init_counts();
            to.set_files(copied.files);
            to.set_bytes(copied.bytes);
            to.set_kept(copied.kept);
            to.set_kept_bytes(copied.kept_bytes);
        }
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_copied(from: copied::Reader<'_>) -> Result<Copied> {
    match from.which().map_err(capnp::Error::from)? {
        copied::Counts(counts) => Ok(Copied {
            files: counts.get_files(),
            bytes: counts.get_bytes(),
            kept: counts.get_kept(),
            kept_bytes: counts.get_kept_bytes(),
        }),
        copied::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    fn failure() -> Failure {
        Failure::new(FailureKind::Retryable, "the hold was over")
    }

    #[test]
    fn values_come_back() {
        let setup = BackupSetup { database: "d".into(), ordinals: vec![0, 1], tables: vec![vec![1, 2], vec![3]] };
        let read = round_trip::<backup_setup::Owned, _>(|to| write_setup(&setup, to).unwrap(), |from| read_setup(from).unwrap());
        assert_eq!(read, setup);
        for full in [true, false] {
            assert_eq!(round_trip::<backup::copy_params::Owned, _>(|to| write_full(full, to), read_full), full);
        }
        let place = BackupPlace { place: "/b".into(), name: "1-2".into() };
        let read = round_trip::<backup_place::Owned, _>(|to| write_place(&place, to), |from| read_place(from).unwrap());
        assert_eq!(read, place);
    }

    #[test]
    fn results_come_back() {
        for frozen in [Ok(vec![FrozenPartition { ordinal: 1, lsn: 2, in_doubt: vec![(3, 4)] }]), Err(failure())] {
            assert_eq!(round_trip::<frozen::Owned, _>(|to| write_frozen(frozen.clone(), to), read_frozen), frozen);
        }
        for committed in [Ok(vec![1, 2]), Err(failure())] {
            let read = round_trip::<committed::Owned, _>(|to| write_committed(committed.clone(), to).unwrap(), read_committed);
            assert_eq!(read, committed);
        }
        for copied in [Ok(Copied { files: 1, bytes: 2, kept: 3, kept_bytes: 4 }), Err(failure())] {
            assert_eq!(round_trip::<copied::Owned, _>(|to| write_copied(copied.clone(), to), read_copied), copied);
        }
        let read = round_trip::<backup_begun::Owned, _>(|to| write_begun(Err(failure()), to), |from| read_begun(from).map(drop));
        assert_eq!(read, Err(failure()));
    }
}
