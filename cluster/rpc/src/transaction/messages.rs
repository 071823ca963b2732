//! Messages about the parts of transactions on leaves.

use capnp::struct_list;
use stoa_schema::leaf_capnp::{
    duplicates, in_doubt, numbered_rows, partition_rows, rows_read, transaction, transaction_begun, transaction_setup,
};

use super::{InDoubt, NumberedRows, TransactionSetup};
use crate::messages::{read_done, write_done};
use crate::{Failure, Result};

pub(crate) fn write_setup(from: &TransactionSetup, mut to: transaction_setup::Builder<'_>) -> capnp::Result<()> {
    to.set_transaction(from.transaction);
    to.set_database(&from.database);
    to.set_address(&from.address);
    to.set_moment(from.timestamp);
    to.set_freshness(from.freshness.into());
    to.set_ordinals(&from.ordinals[..])
}

/// Reads a setup; `blind` is a parameter of its own.
pub(crate) fn read_setup(from: transaction_setup::Reader<'_>, blind: bool) -> capnp::Result<TransactionSetup> {
    Ok(TransactionSetup {
        transaction: from.get_transaction(),
        database: from.get_database()?.to_string()?,
        address: from.get_address()?.to_string()?,
        ordinals: from.get_ordinals()?.iter().collect(),
        timestamp: from.get_moment(),
        freshness: from.get_freshness()?.into(),
        blind,
    })
}

/// Writes the transaction that began, or why none did.
pub(crate) fn write_begun(begun: Result<transaction::Client>, mut to: transaction_begun::Builder<'_>) {
    match begun {
        Ok(transaction) => to.set_transaction(transaction),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(crate) fn read_begun(from: transaction_begun::Reader<'_>) -> Result<transaction::Client> {
    match from.which().map_err(capnp::Error::from)? {
        transaction_begun::Transaction(transaction) => Ok(transaction?),
        transaction_begun::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(crate) fn write_rows(from: &NumberedRows, mut to: numbered_rows::Builder<'_>) -> capnp::Result<()> {
    to.set_chunk(&from.chunk);
    to.set_numbers(&from.numbers[..])
}

pub(crate) fn read_rows(from: numbered_rows::Reader<'_>) -> capnp::Result<NumberedRows> {
    Ok(NumberedRows { chunk: from.get_chunk()?.to_vec(), numbers: from.get_numbers()?.iter().collect() })
}

pub(crate) fn write_partitions(
    from: &[(u32, NumberedRows)],
    mut list: struct_list::Builder<'_, partition_rows::Owned>,
) -> capnp::Result<()> {
    (0..).zip(from).try_for_each(|(at, (ordinal, rows))| {
        let mut to = list.reborrow().get(at);
        to.set_ordinal(*ordinal);
        write_rows(rows, to.init_rows())
    })
}

pub(crate) fn read_partitions(from: struct_list::Reader<'_, partition_rows::Owned>) -> capnp::Result<Vec<(u32, NumberedRows)>> {
    from.iter().map(|from| Ok((from.get_ordinal(), read_rows(from.get_rows()?)?))).collect()
}

/// Writes places of rows with the addresses of those that have their unique keys.
pub(crate) fn write_duplicates(found: Result<Vec<(u32, u64)>>, to: duplicates::Builder<'_>) -> capnp::Result<()> {
    match found {
        Ok(found) => {
            let (rows, addresses): (Vec<u32>, Vec<u64>) = found.into_iter().unzip();
            let mut to = to.init_found();
            to.set_rows(&rows[..])?;
            to.set_addresses(&addresses[..])
        }
        Err(failure) => {
            failure.write(to.init_failure());
            Ok(())
        }
    }
}

pub(crate) fn read_duplicates(from: duplicates::Reader<'_>) -> Result<Vec<(u32, u64)>> {
    match from.which().map_err(capnp::Error::from)? {
        duplicates::Found(found) => Ok(found.get_rows()?.iter().zip(found.get_addresses()?.iter()).collect()),
        duplicates::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes a chunk of rows.
pub(super) fn write_chunk(chunk: Result<Vec<u8>>, mut to: rows_read::Builder<'_>) {
    match chunk {
        Ok(chunk) => to.set_chunk(&chunk),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_chunk(from: rows_read::Reader<'_>) -> Result<Vec<u8>> {
    match from.which().map_err(capnp::Error::from)? {
        rows_read::Chunk(chunk) => Ok(chunk?.to_vec()),
        rows_read::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the earliest timestamp that a prepared transaction may commit with.
pub(super) fn write_prepared(prepared: Result<u64>, mut to: transaction::prepare_results::Builder<'_>) {
    to.set_moment(*prepared.as_ref().unwrap_or(&0));
    write_done(prepared.map(drop), to.init_result());
}

pub(super) fn read_prepared(from: transaction::prepare_results::Reader<'_>) -> Result<u64> {
    read_done(from.get_result()?).map(|()| from.get_moment())
}

/// Writes the timestamp of a commit.
pub(super) fn write_committed(committed: Result<u64>, mut to: transaction::commit_results::Builder<'_>) {
    to.set_moment(*committed.as_ref().unwrap_or(&0));
    write_done(committed.map(drop), to.init_result());
}

pub(super) fn read_committed(from: transaction::commit_results::Reader<'_>) -> Result<u64> {
    read_done(from.get_result()?).map(|()| from.get_moment())
}

pub(crate) fn write_in_doubt(from: &InDoubt, mut to: in_doubt::Builder<'_>) {
    to.set_database(&from.database);
    to.set_ordinal(from.ordinal);
    to.set_transaction(from.transaction);
    to.set_decider(from.decider);
}

pub(crate) fn read_in_doubt(from: in_doubt::Reader<'_>) -> capnp::Result<InDoubt> {
    Ok(InDoubt {
        database: from.get_database()?.to_string()?,
        ordinal: from.get_ordinal(),
        transaction: from.get_transaction(),
        decider: from.get_decider(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    fn failure() -> Failure {
        Failure::new(FailureKind::Conflict, "another transaction came first")
    }

    #[test]
    fn values_come_back() {
        let (database, address) = ("d".to_owned(), "a:1".to_owned());
        let setup = TransactionSetup {
            transaction: 1,
            database,
            address,
            ordinals: vec![0, 2],
            timestamp: 9,
            freshness: crate::leaf::Freshness::Pinned,
            blind: true,
        };
        let read = round_trip::<transaction_setup::Owned, _>(
            |to| write_setup(&setup, to).unwrap(),
            |from| read_setup(from, true).unwrap(),
        );
        assert_eq!(read, setup);
        let rows = NumberedRows { chunk: vec![1, 2, 3], numbers: vec![4, 5] };
        let read = round_trip::<numbered_rows::Owned, _>(|to| write_rows(&rows, to).unwrap(), |from| read_rows(from).unwrap());
        assert_eq!(read, rows);
        let doubt = InDoubt { database: "d".into(), ordinal: 3, transaction: 4, decider: 5 };
        let read = round_trip::<in_doubt::Owned, _>(|to| write_in_doubt(&doubt, to), |from| read_in_doubt(from).unwrap());
        assert_eq!(read, doubt);
    }

    #[test]
    fn results_come_back() {
        for found in [Ok(vec![(0, 7), (3, 8)]), Err(failure())] {
            let read = round_trip::<duplicates::Owned, _>(|to| write_duplicates(found.clone(), to).unwrap(), read_duplicates);
            assert_eq!(read, found);
        }
        for chunk in [Ok(vec![1, 2]), Err(failure())] {
            assert_eq!(round_trip::<rows_read::Owned, _>(|to| write_chunk(chunk.clone(), to), read_chunk), chunk);
        }
        for timestamp in [Ok(5), Err(failure())] {
            let read =
                round_trip::<transaction::prepare_results::Owned, _>(|to| write_prepared(timestamp.clone(), to), read_prepared);
            assert_eq!(read, timestamp);
            let read =
                round_trip::<transaction::commit_results::Owned, _>(|to| write_committed(timestamp.clone(), to), read_committed);
            assert_eq!(read, timestamp);
        }
        let read =
            round_trip::<transaction_begun::Owned, _>(|to| write_begun(Err(failure()), to), |from| read_begun(from).map(drop));
        assert_eq!(read, Err(failure()));
    }
}
