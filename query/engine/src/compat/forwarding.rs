//! Below feature level 2, forwards DDL to the leader as text, preceded by the settings and session functions that it depends on.
//! At any level, it forwards a CREATE TABLE AS whose files only the leader may have.
//!
//! The values of session functions travel in user variables. These cannot clash with the client's own, which are inlined.

use stoa_error::FailureKind;
use stoa_exec::CancelToken;
use stoa_sql::internal::{calls_session_function, session_functions};
use stoa_sql::{Catalog, Source, Statement, constant_sql, quote_identifier};

use super::statement_text::drop_text;
use crate::ddl::temporary::discard;
use crate::ddl::variables::{reparsed, stores_session_function};
use crate::ddl::{Ddl, create};
use crate::names::temporary::hidden;
use crate::visible;
use crate::{ClusterStore, Error, Outcome, Result};

type Forwarded = Option<(Outcome, Option<u64>)>;

impl Ddl<'_> {
    /// The text of a statement with the internal names of temporary tables, which `resolved` has.
    pub(crate) fn with_internal_names(&self, written: &Statement, resolved: &Statement, text: &str) -> Result<String> {
        let names = |statement: &Statement| statement.clone().names_mut().into_iter().map(std::mem::take).collect::<Vec<_>>();
        let may_forward = self.writes.store().text_forwarder().is_some() || self.may_read_leader_files(written);
        match written {
            _ if !may_forward => Ok(text.to_owned()),
            Statement::DropTemporaryTable { .. } => Ok(drop_text(&names(resolved))),
            _ => Ok(stoa_sql::rename_tables(text, &names(written).into_iter().zip(names(resolved)).collect::<Vec<_>>())?),
        }
    }

    /// The SET statements that must precede a statement on the leader. Fails if an older node would misread the calls.
    fn function_settings(&self, statement: &Statement, text: &str) -> Result<String> {
        let has_calls = calls_session_function(Source::of(text));
        if has_calls && let Some(cluster) = self.writes.store().cluster() {
            cluster.check_session_functions()?;
        }
        let may_evaluate = match statement {
            Statement::CreateTableAs { .. } => has_calls || self.names_view(text),
            Statement::Alter(alter) | Statement::AlterKeys(alter, _) => {
                has_calls || self.writes.store().table(&alter.table).is_some_and(|def| stores_session_function(&def))
            }
            _ => false,
        };
        if !may_evaluate || self.writes.cx().has_level_0_nodes() {
            return Ok(String::new());
        }
        session_functions()
            .map(|(name, own)| {
                Ok(format!("SET @forwarded_{name} = {}; ", constant_sql(&self.writes.queries().variables().variable(&own)?)?))
            })
            .collect()
    }

    /// Whether a statement may read a view.
    fn names_view(&self, text: &str) -> bool {
        let (names, catalog) = (stoa_sql::identifiers(text).unwrap_or_default(), self.writes.queries().view());
        let qualified = names.windows(2).map(|pair| stoa_plan::names::qualified(&pair[0], &pair[1]));
        names.iter().cloned().chain(qualified).any(|name| catalog.view(&name.to_lowercase()).is_some())
    }

    /// Has the leader of a cluster run DDL, and returns its outcome and the number of changed rows; `None` if it runs here.
    pub(crate) fn forward_as_text(&self, statement: &Statement, text: &str, cancel: &CancelToken) -> Result<Forwarded> {
        // No function exists at that level, and the leader may not know the statement.
        let leader = self.writes.store().text_forwarder().filter(|_| !matches!(statement, Statement::Function(_)));
        leader.map_or(Ok(None), |leader| self.forward(leader.0, statement, text, cancel))
    }

    /// As [`Ddl::forward_as_text`], for a statement that has failed here. Earlier releases read the files of CREATE TABLE AS on the
    /// leader, so programs may have put them only there.
    pub(crate) fn forward_for_files(
        &self,
        error: &Error,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
    ) -> Result<Forwarded> {
        let cluster = self.writes.store().deployment();
        let lacks_files = matches!(error.kind(), FailureKind::User | FailureKind::Denied)
            && self.may_read_leader_files(statement)
            && !cluster.is_leader()
            && self.writes.queries().with_file_tables(statement).is_err();
        // The leader would generate other ids than this session.
        let effective = self.writes.cx().variables.effective();
        let has_own_ids = effective.stores_zero_ids || effective.id_series != [1, 1];
        if lacks_files && !has_own_ids { self.forward(cluster, statement, text, cancel) } else { Ok(None) }
    }

    fn may_read_leader_files(&self, statement: &Statement) -> bool {
        matches!(statement, Statement::CreateTableAs { .. })
            && self.writes.store().deployment().has_other_coordinators()
            && matches!(stoa_sql::file_tables(statement, &self.writes.queries().view()), Ok(Some((_, files))) if !files.is_empty())
    }

    /// The leader does not have this session. So the query of CREATE TABLE AS gets a WITH for the temporary tables and views that it names,
    /// and in a transaction the leader only creates the table, which is filled here.
    fn forward(&self, cluster: &dyn ClusterStore, statement: &Statement, text: &str, cancel: &CancelToken) -> Result<Forwarded> {
        let forward = |text: &str| {
            let mut warnings = vec![];
            let forwarded = cluster.forward_with_warnings(&self.with_own_settings(statement, text)?, cancel, &mut warnings);
            self.writes.cx().add_forwarded_warnings(warnings);
            forwarded
        };
        let Statement::CreateTableAs { table, query } = statement else { return forward(text) };
        let inlined = reparsed(stoa_sql::inline_variables(Source::of(text), &self.writes.queries().view())?)?;
        let (text, sql) = match inlined.as_ref().map(|inlined| (&inlined.text, &inlined.statement)) {
            Some((text, Statement::CreateTableAs { query, .. })) => (text.as_str(), query.sql()),
            _ => (text, query.sql()),
        };
        let Some((before, after)) = text.rsplit_once(sql) else { return forward(text) };
        let fills_here = self.writes.transactions().open.lock().is_some() && self.writes.store().table(&table.name).is_none();
        let after = if fills_here { " WITH NO DATA" } else { after };
        let forwarded = forward(&format!("{before}{}{after}", self.self_contained(sql, &mut vec![])))?;
        if forwarded.is_none() || !fills_here {
            return Ok(forwarded);
        }
        let filled = self.writes.queries().with_file_tables(statement).and_then(|with_files| match with_files {
            Some((queries, Statement::CreateTableAs { query, .. })) => {
                create::fill_created(&self.writes.scoped(|names| names.clone_from(queries.names())), &table.name, &query, cancel)
            }
            _ => create::fill_created(self.writes, &table.name, query, cancel),
        });
        let message = filled.inspect_err(|_| discard(self.writes.store(), table.name.clone()))?;
        Ok(Some((Outcome::Done(visible::visible(&message)), self.writes.cx().diagnostics.affected_rows())))
    }

    /// A request to the leader has only text, so DDL that computes values is preceded by the session's settings.
    fn with_own_settings(&self, statement: &Statement, text: &str) -> Result<String> {
        let mut settings = String::new();
        if self.writes.cx().variables.zone() != stoa_sql::Zone::UTC {
            settings += &format!("SET TIME ZONE '{}'; ", self.writes.cx().variables.zone().name());
        }
        let passes = self.writes.cx().variables.optimizer_options().disabled.membership();
        let disabled: Vec<_> = passes.filter_map(|(pass, disabled)| disabled.then_some(pass.name)).collect();
        if !disabled.is_empty() {
            settings += &format!("SET disabled_optimizers = '{}'; ", disabled.join(","));
        }
        let is_zoned = |column: &stoa_sql::ColumnDef| column.ty.contains(&|ty| ty == stoa_plan::DataType::Instant);
        let reads_zone =
            matches!(statement, Statement::CreateTable(table) if table.ttl.is_some() || table.columns.iter().any(is_zoned));
        let computes = reads_zone
            || matches!(
                statement,
                Statement::CreateTableAs { .. }
                    | Statement::Alter(_)
                    | Statement::AlterKeys(..)
                    | Statement::Pipeline(_)
                    | Statement::MaterializedView(_)
            );
        if !computes {
            settings.clear();
        }
        let has_expressions = computes || matches!(statement, Statement::CreateTable(_) | Statement::CreateView { .. });
        let is_default = self.writes.cx().variables.lock().default_of("native_types").is_some();
        if has_expressions && (self.writes.cx().variables.native_types() || is_default) {
            settings += &format!("SET native_types = {}; ", u8::from(self.writes.cx().variables.native_types()));
        }
        if let Some(collation) = self.writes.cx().server_collation().filter(|_| has_expressions) {
            settings += &format!("SET collation_server = '{collation}'; ");
        }
        if let Some(micros) = self.writes.cx().variables.timestamp().filter(|_| computes && !self.writes.cx().has_level_0_nodes())
        {
            settings += &format!("SET timestamp = {}; ", micros as f64 / 1e6);
        }
        if has_expressions && self.writes.cx().variables.requires_primary_key() && !self.writes.cx().has_level_0_nodes() {
            settings += "SET sql_require_primary_key = 1; ";
        }
        settings += &self.function_settings(statement, text)?;
        if settings.is_empty() {
            return Ok(text.to_owned());
        }
        let sql = stoa_sql::internal::StoredSql::decode(text);
        Ok(stoa_sql::internal::StoredSql { text: &(settings + sql.text), ..sql }.encode())
    }

    /// A query with such a WITH. `around`: the views that it is a part of, which may name themselves.
    fn self_contained(&self, query: &str, around: &mut Vec<String>) -> String {
        let (database, mut named) = (self.writes.store().database_name(), vec![]);
        let mut view = |name: &str| {
            let text = self.writes.names().temporary.view(database, name).filter(|_| around.iter().all(|outer| outer != name))?;
            around.push(name.to_owned());
            let text = self.self_contained(Source::of(&text).text(), around);
            around.pop();
            Some(text)
        };
        for name in stoa_sql::table_names(query) {
            let table = self
                .writes
                .names()
                .temporary
                .name(database, &name)
                .map(|hidden| format!("SELECT * FROM {}", quote_identifier(&hidden)));
            named.extend(table.or_else(|| view(&name)).map(|text| format!("{} AS ({text})", quote_identifier(&name))));
        }
        // A CTE cannot hide a qualified name, so the name itself is replaced.
        let query = stoa_sql::replace_qualified_tables(query, |qualifier, name| {
            if let Some(hidden) = self.writes.names().temporary.name(qualifier, name) {
                return Some(format!("{}.{}", quote_identifier(qualifier), quote_identifier(&hidden)));
            }
            let text = (qualifier == database).then(|| view(name))??;
            let cte = quote_identifier(&hidden(name));
            named.push(format!("{cte} AS ({text})"));
            Some(cte)
        });
        if named.is_empty() { query } else { format!("WITH {} SELECT * FROM ({query}) AS query", named.join(", ")) }
    }
}
