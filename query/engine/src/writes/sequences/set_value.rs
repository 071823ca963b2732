//! `setval`. Leases rely on the stored value only growing, so a call that does not raise it also changes the catalog version.

use std::time::Instant;

use stoa_columnstore::SchemaChange;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;

use super::{Numbering, SequenceRow, separate_session};
use crate::names::kinds::{check_exists, no_sequence};
use crate::sequence_ranges::Sequences;
use crate::sequence_ranges::lease::{ALL_VALUES, REVOCATION_TIME};
use crate::writes::Writes;
use crate::{Result, SequenceAccess, writable};

const SET: &str = "UPDATE $table SET last_value = ? - ? * increment_by WHERE last_value BETWEEN ? AND ? RETURNING *";

impl Numbering<'_> {
    /// Continues a sequence after a number, or with it.
    pub(super) fn set_number(&self, sequence: &str, value: i64, called: bool, cancel: &CancelToken) -> Result<i64> {
        self.check_sequence(sequence, SequenceAccess::Set)?;
        check_exists(self.writes.store(), sequence)?;
        if !self.shares_sequence(sequence) {
            self.overwrite_sequence(sequence, value, called, cancel)?;
        } else if !self.raise_sequence(sequence, value, called, cancel)? {
            let (TableName { database, table }, mut home) =
                (TableName::decode(sequence), separate_session(&self.writes.cx().store)?);
            if let Some(database) = database {
                home = Writes::internal(home.store().in_database(database)?);
            }
            home.numbering().lower_sequence(table, value, called, cancel)?;
        }
        Ok(value)
    }

    fn overwrite_sequence(&self, sequence: &str, value: i64, called: bool, cancel: &CancelToken) -> Result<()> {
        let shared = Sequences::of(self.writes.store(), sequence);
        let mut taken = shared.lock();
        taken.forget();
        self.update_sequence(sequence, SET, [value, (!called).into()], vec![], cancel).map(drop)
    }

    /// False: the stored value is not below the new one, and is unchanged.
    fn raise_sequence(&self, sequence: &str, value: i64, called: bool, cancel: &CancelToken) -> Result<bool> {
        let shared = Sequences::of(self.writes.store(), sequence);
        let mut taken = shared.lock();
        let stored =
            self.writes.cx().with_replan(cancel, || SequenceRow::read(&self.writes.cx().store, sequence, None, cancel))?;
        let stored = stored.ok_or_else(|| no_sequence(sequence))?;
        let last = if called { value } else { value.saturating_sub(stored.increment) };
        if last <= stored.last {
            return Ok(false);
        }
        taken.reset();
        self.revalidate(sequence, &mut taken, cancel)?;
        for (expected, previous) in [(stored.last..=stored.last, stored.last), (i64::MIN..=last - 1, i64::MAX)] {
            if self.update_sequence_if(sequence, SET, [last, 0], &expected, cancel)?.is_some() {
                self.record_write(&mut taken, previous, last);
                let delay = taken.lease.delay(&ALL_VALUES, Instant::now());
                drop(taken);
                return crate::wait(delay, cancel).map(|()| true);
            }
        }
        Ok(false)
    }

    /// The leaves refuse the next renewal of a coordinator that has missed the new version.
    fn lower_sequence(&self, sequence: &str, value: i64, called: bool, cancel: &CancelToken) -> Result<()> {
        let store = self.writes.store();
        if store.text_forwarder().map_or(Ok(false), |leader| leader.set_value(sequence, value, called, cancel))? {
            // A leader of an older release revokes nothing.
            Sequences::of(self.writes.store(), sequence).lock().forget();
            return Ok(());
        }
        // Without a leader, this fails before the value changes.
        let mut first = Some(store.begin_ddl(cancel)?);
        self.overwrite_sequence(sequence, value, called, cancel)?;
        self.writes.cx().with_replan(cancel, || {
            let leased = first.take().map_or_else(|| store.begin_ddl(cancel), Ok)?;
            let def = writable(store, sequence, || cancel.clone())?;
            let change = SchemaChange::Alter { table: def.table_version(), def: (*def).clone() };
            leased.as_deref().unwrap_or(store).commit_schema(vec![change])
        })?;
        store.deployment().confirm_definition(sequence, cancel)?;
        crate::wait(REVOCATION_TIME, cancel)
    }
}
