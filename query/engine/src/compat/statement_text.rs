//! The SQL text of schema changes that no client wrote, for a leader that may not know typed DDL.

use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::{CreateTable, quote_identifier};

use crate::ddl::Ddl;
use crate::ddl::log::create_text;
use crate::{ClusterStore, Result, Store};

/// A cluster below feature level 2. Methods that return a flag return false if this coordinator leads, and has done nothing.
pub(crate) struct TextForwarder<'s>(pub(super) &'s dyn ClusterStore);

impl dyn Store + '_ {
    /// `None` if DDL runs in the client's session.
    pub(crate) fn text_forwarder(&self) -> Option<TextForwarder<'_>> {
        self.cluster().filter(|cluster| !cluster.has_typed_ddl()).map(TextForwarder)
    }
}

impl TextForwarder<'_> {
    fn run(&self, sql: &str, cancel: &CancelToken) -> Result<bool> {
        Ok(self.0.forward(sql, cancel)?.is_some())
    }

    pub fn drop_temporary(&self, hidden: &[String], cancel: &CancelToken) -> Result<bool> {
        self.run(&drop_text(hidden), cancel)
    }

    pub fn set_value(&self, sequence: &str, value: i64, called: bool, cancel: &CancelToken) -> Result<bool> {
        let name = sequence.replace('"', "\"\"").replace('\'', "''");
        self.run(&format!("SELECT setval('\"{name}\"', {value}, {called})"), cancel)
    }

    pub fn stop_pipeline(&self, name: &str, cancel: &CancelToken) -> Result<bool> {
        self.run(&format!("STOP PIPELINE {}", quote_identifier(name)), cancel)
    }

    /// The ALTER TABLE that drops one index.
    pub fn drop_index_text(&self, table: &str, index: &str) -> String {
        let TableName { database, table } = TableName::decode(table);
        let path: Vec<_> = database.into_iter().chain([table]).map(quote_identifier).collect();
        format!("ALTER TABLE {} DROP INDEX IF EXISTS {}", path.join("."), quote_identifier(index))
    }
}

/// The statement that drops temporary tables by their internal names.
pub(super) fn drop_text(hidden: &[String]) -> String {
    format!("DROP TABLE IF EXISTS {}", hidden.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", "))
}

impl Ddl<'_> {
    /// Creates the table of an ingest from a temporary one, which the leader can read; `None` if the session can create it itself.
    ///
    /// `run` runs a statement in the session, and `append` writes the incoming rows to a table.
    pub(crate) fn forward_ingest(
        &self,
        create: &CreateTable,
        cancel: &CancelToken,
        run: &dyn Fn(&str, &CancelToken) -> Result<()>,
        append: &mut dyn FnMut(&str) -> Result<u64>,
    ) -> Option<Result<u64>> {
        let store = self.writes.store();
        store.text_forwarder().filter(|forwarder| !forwarder.0.is_leader())?;
        // If that fails, the table is dropped with the session.
        let discard =
            |name: &str| drop(run(&format!("DROP TEMPORARY TABLE {}", quote_identifier(name)), &CancelToken::default()));
        let mut fill_temporary = |name: &str| {
            run(
                &create_text(&CreateTable { name: name.to_owned(), temporary: true, or_replace: false, ..create.clone() }),
                cancel,
            )?;
            append(name).inspect_err(|_| discard(name))
        };
        if create.temporary && !create.or_replace {
            return Some(fill_temporary(&create.name));
        }
        let staged = format!("{} (ingest {})", create.name, store.history().sessions().statement_id(0));
        Some(fill_temporary(&staged).and_then(|rows| {
            let or_replace = if create.or_replace { " OR REPLACE" } else { "" };
            let temporary = if create.temporary { " TEMPORARY" } else { "" };
            let [table, source] = [&create.name, &staged].map(|name| quote_identifier(name));
            let created = run(&format!("CREATE{or_replace}{temporary} TABLE {table} AS SELECT * FROM {source}"), cancel);
            discard(&staged);
            created.map(|()| rows)
        }))
    }
}
