//! The field list, SET, WHERE, DELETE WHEN and ON DUPLICATE KEY UPDATE of a pipeline.
//!
//! A record is a row of numbered slots: its fields, those of its key, the attributes of its message, the source file, the batch id, and
//! then one slot per computed value. Each value has a query of its own, so that the reader can name the column of an error.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr as Ast, Ident, Query as Select, Visitor};
use sqlparser::tokenizer::TokenWithSpan;
use stoa_functions::internal::mysql::is_year;
use stoa_plan::internal::MessageAttribute;
use stoa_plan::pipeline::SourceKind;
use stoa_plan::{DataType, Expr, Field, Literal, Node, Plan, Query, ScanColumn, names};

use super::own_table::RECORDS;
use super::{broken, defaults, missing_column, on_conflict, position, quoted};
use crate::bind::mysql::assigned_year;
use crate::bind::records::{Record, message_attribute};
use crate::bind::scope::{Clause, Scope, Visible};
use crate::bind::{Binder, Relation, aggregates, column, project, template};
use crate::parse::change::set_targets;
use crate::statement::pipeline::{FieldMapping, FieldTarget, StreamClauses};
use crate::variables::{has_system_references, session_functions};
use crate::{Catalog, PipelineDefinition, SessionNames, SqlError, TableColumn, TableInfo, Variable, token, walk};

/// A field to extract from each record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PipelineField {
    /// The name of its column, `@variable`, or `@`.
    pub name: String,
    /// The ordinal of its column, which gives its type. Other fields are text.
    pub column: Option<u32>,
    /// Its member names; empty for the whole record.
    pub path: Vec<String>,
    /// The text or NULL that replaces a missing member.
    pub default: Option<Option<String>>,
}

/// The result of [`bind_pipeline`].
#[derive(Clone, Debug, Default)]
pub struct BoundPipeline {
    /// The first slots. The source file (text) and the batch id (BIGINT) follow them.
    pub fields: Vec<PipelineField>,
    /// The statement has no field list, so the fields are the columns that are not generated.
    pub implicit: bool,
    /// The remaining slots: the column that each is for, and a projection of earlier slots with one output.
    pub values: Vec<(Option<usize>, Query)>,
    /// The slot of the WHERE condition.
    pub filter: Option<usize>,
    /// The slot of each column of the table. The caller computes columns that have none.
    pub columns: Vec<Option<usize>>,
    /// The plan of [`crate::bind_duplicate_update`], and the columns of [`crate::Insert::assigned`].
    pub update: Option<(Query, Vec<String>)>,
    /// Whether later batches can reuse the plans. They cannot if an expression reads the clock.
    pub cacheable: bool,
    /// The value of `now()` in the plans, in microseconds since the epoch.
    pub now: i64,
}

/// What [`bind_stream`] adds to a [`BoundPipeline`].
#[derive(Clone, Debug, Default)]
pub struct BoundStream {
    /// The slots after [`BoundPipeline::fields`].
    pub key_fields: Vec<PipelineField>,
    /// The slots after those.
    pub attributes: Vec<MessageAttribute>,
    /// The slot of the DELETE WHEN condition.
    pub delete_when: Option<usize>,
}

/// Binds a pipeline to its target table, whose `generated` columns cannot be loaded.
///
/// # Errors
/// If a column or variable does not exist, or an expression is invalid or depends on more than the record.
pub fn bind_pipeline(
    definition: &PipelineDefinition,
    table: &TableInfo,
    generated: &[usize],
    catalog: &dyn Catalog,
) -> Result<BoundPipeline, SqlError> {
    let (bound, stream) = bind_stream(definition, table, generated, catalog)?;
    if definition.stream != StreamClauses::default() || !stream.attributes.is_empty() {
        return Err(SqlError::unsupported("ROOT or a change stream in bind_pipeline"));
    }
    Ok(bound)
}

/// As [`bind_pipeline`], with [`StreamClauses`] and message attributes.
///
/// # Errors
/// The same.
pub fn bind_stream(
    definition: &PipelineDefinition,
    table: &TableInfo,
    generated: &[usize],
    catalog: &dyn Catalog,
) -> Result<(BoundPipeline, BoundStream), SqlError> {
    let columns = vec![None; table.columns.len()];
    let now = catalog.timestamp().unwrap_or_else(|| chrono::Utc::now().timestamp_micros());
    let functions = session_functions().filter_map(|(_, own)| catalog.variable(&own).ok().map(|value| (own, value))).collect();
    let mut binder = PipelineBinder {
        definition,
        table,
        generated,
        alias: Ident::with_quote('`', names::parted(&definition.table).1),
        catalog: BatchCatalog {
            session: catalog.session(),
            native_types: definition.native_types,
            now,
            functions,
            second_digits: catalog.second_digits(&table.name),
            declared_types: catalog.declared_types(&table.name),
        },
        bound: BoundPipeline {
            implicit: !definition.has_field_list(),
            columns,
            cacheable: true,
            now,
            ..BoundPipeline::default()
        },
        stream: BoundStream::default(),
    };
    let value_fields = binder.fields()?;
    let delete_when = definition.stream.delete_when.as_deref();
    binder.clause("SET", definition.assignments.as_deref(), |binder, tokens| {
        template::assignments_of_tokens(tokens)?.iter().try_for_each(|assignment| binder.find_attributes(&assignment.value))
    })?;
    for (name, text) in [("WHERE", definition.condition.as_deref()), ("DELETE WHEN", delete_when)] {
        binder.clause(name, text, |binder, tokens| binder.find_attributes(&template::expr_of_tokens(tokens)?))?;
    }
    binder.clause("SET", definition.assignments.as_deref(), PipelineBinder::set)?;
    binder.clause("WHERE", definition.condition.as_deref(), PipelineBinder::filter)?;
    binder.clause("DELETE WHEN", delete_when, PipelineBinder::delete_when)?;
    binder.clause("ON DUPLICATE KEY UPDATE", definition.update.as_deref(), PipelineBinder::update)?;
    if definition.update.is_some() {
        catalog.may_read(&table.name)?;
    }
    binder.stream.key_fields = binder.bound.fields.split_off(value_fields);
    Ok((binder.bound, binder.stream))
}

struct PipelineBinder<'a> {
    definition: &'a PipelineDefinition,
    table: &'a TableInfo,
    generated: &'a [usize],
    alias: Ident,
    catalog: BatchCatalog,
    bound: BoundPipeline,
    stream: BoundStream,
}

impl PipelineBinder<'_> {
    /// Adds the fields of the value, whose number it returns, and those of the key.
    fn fields(&mut self) -> Result<usize, SqlError> {
        let mut mappings = self.definition.fields.clone();
        if self.bound.implicit {
            let loaded = self.table.columns.iter().enumerate().filter(|(at, _)| !self.generated.contains(at));
            mappings.extend(loaded.map(|(_, own)| FieldMapping {
                target: FieldTarget::Column(own.name.clone()),
                path: None,
                default: None,
            }));
        }
        let value_fields = mappings.len();
        mappings.extend_from_slice(&self.definition.stream.key_fields);
        for (slot, FieldMapping { target, path, default }) in mappings.into_iter().enumerate() {
            let (name, column, own_path) = match target {
                FieldTarget::Column(name) => {
                    let at = self.loadable_column(&Ident::with_quote('`', name))?;
                    let name = &self.table.columns[at].name;
                    if self.bound.columns[at].replace(slot).is_some_and(|earlier| !self.bound.implicit || earlier >= value_fields)
                    {
                        return Err(SqlError::new(format!("column '{name}' is specified more than once in the field list")));
                    }
                    (name.clone(), Some(at as u32), vec![name.clone()])
                }
                FieldTarget::Variable(name) => (format!("@{name}"), None, vec![name]),
                FieldTarget::Discard => ("@".to_owned(), None, vec![]),
            };
            self.bound.fields.push(PipelineField { name, column, path: path.unwrap_or(own_path), default });
        }
        Ok(value_fields)
    }

    /// Gives slots to the attributes that an expression reads. They precede all computed values.
    fn find_attributes(&mut self, written: &Ast) -> Result<(), SqlError> {
        broken(walk::visit(written, &mut Attributes(&mut self.stream.attributes)))?;
        if !self.stream.attributes.is_empty() && self.definition.source != SourceKind::Kafka {
            return Err(SqlError::new("the pipeline_message functions require a KAFKA source"));
        }
        Ok(())
    }

    /// The number of slots that the source fills for each record.
    fn inputs(&self) -> usize {
        self.bound.fields.len() + self.stream.attributes.len()
    }

    fn loadable_column(&self, name: &Ident) -> Result<usize, SqlError> {
        let at = position(name, self.table).ok_or_else(|| missing_column(name, self.table))?;
        if self.generated.contains(&at) {
            return Err(SqlError::new(format!("cannot load generated column '{}'", name.value)));
        }
        Ok(at)
    }

    /// Binds the text of a clause. A position in it is not one in the statement, so errors name the clause instead.
    fn clause(
        &mut self,
        name: &str,
        text: Option<&str>,
        bind: fn(&mut Self, &[TokenWithSpan]) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        let Some(text) = text else { return Ok(()) };
        let tokens = template::pipeline_tokens(text, self.definition.dialect)?;
        let bound = if has_system_references(&tokens, self.definition.dialect) {
            Err(no_session())
        } else {
            token::on_deep_stack(&tokens, || bind(self, &tokens))
        };
        bound.map_err(|error| SqlError { message: format!("in {name}: {}", error.message), location: None, ..error })
    }

    fn set(&mut self, tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
        let mut assignments = template::assignments_of_tokens(tokens)?;
        defaults::in_assignments(&mut assignments, &self.alias, self.table)?;
        for (target, assignment) in set_targets(&assignments, &self.alias)?.into_iter().zip(&assignments) {
            let at = self.loadable_column(target.column)?;
            if !target.fields.is_empty() {
                return Err(SqlError::unsupported("assigning a struct field in a pipeline"));
            }
            self.bound.columns[at] = Some(self.value(&assignment.value, Some(at))?);
        }
        Ok(())
    }

    fn filter(&mut self, tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
        self.bound.filter = Some(self.value(&template::expr_of_tokens(tokens)?, None)?);
        Ok(())
    }

    fn delete_when(&mut self, tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
        self.stream.delete_when = Some(self.value(&template::expr_of_tokens(tokens)?, None)?);
        Ok(())
    }

    fn update(&mut self, tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
        let assignments = template::assignments_of_tokens(tokens)?;
        let assigned = crate::parse::insert::assigned(&assignments, &self.alias, &quoted("excluded"))?;
        let (query, cacheable) =
            on_conflict::bind_assignments(assignments, self.table, &self.alias, self.definition.dialect, &self.catalog)?;
        self.bound.cacheable &= cacheable;
        self.bound.update = Some((query, assigned));
        Ok(())
    }

    /// Adds the value of a column, or else a condition, and returns its slot.
    fn value(&mut self, written: &Ast, target: Option<usize>) -> Result<usize, SqlError> {
        broken(walk::visit(written, &mut OneRecord))?;
        let catalog = self.catalog.clone();
        let mut binder = Binder::new(&catalog, self.definition.dialect);
        let ty = target.map(|at| self.table.columns[at].ty);
        let (mut scanned, columns) = self.open_scope(&mut binder, ty);
        let value = match ty {
            Some(ty) => {
                let is_for_year =
                    target.and_then(|at| catalog.declared_types.get(at)).is_some_and(|own| is_year(&ty.to_arrow(), own));
                let value = binder.queries().expressions().value(written)?;
                binder.queries().functions().loaded(if is_for_year { assigned_year(value) } else { value }, ty)?
            }
            None => binder.queries().expressions().condition(written)?,
        };
        if !binder.subplans.plans.is_empty()
            || binder.scopes.pop().is_none_or(|scope| !scope.waiting.is_empty() || !scope.generated.is_empty())
        {
            return Err(SqlError::unsupported("a subquery or set-returning function in a pipeline"));
        }
        let read = value.columns();
        scanned.retain(|slot| read.contains(&slot.field.id));
        for (at, field) in columns.into_iter().enumerate().filter(|(_, field)| read.contains(&field.id)) {
            scanned.push(ScanColumn { ordinal: self.slot_of(at)? as u32, field });
        }
        scanned.sort_by_key(|slot| slot.ordinal);
        let records = TableInfo {
            name: RECORDS.to_owned(),
            columns: vec![],
            shard_key: vec![],
            unique_keys: vec![],
            reference: false,
            revision: 0,
        };
        let output = binder.plans().field_of("value", &value);
        let plan = project(Plan::new(Node::Scan(records.scan(scanned))), vec![(output.clone(), value)]);
        let (query, cacheable) = binder.finish(Relation { plan, columns: vec![output] })?;
        let slot = self.inputs() + 2 + self.bound.values.len();
        self.bound.cacheable &= cacheable;
        self.bound.values.push((target, query));
        Ok(slot)
    }

    /// The slot of a column that an expression reads. A column without a value gets its default now.
    fn slot_of(&mut self, at: usize) -> Result<usize, SqlError> {
        if let Some(slot) = self.bound.columns[at] {
            return Ok(slot);
        }
        let own = &self.table.columns[at];
        if self.generated.contains(&at) || own.filled && own.expression.is_none() {
            return Err(SqlError::new(format!(
                "column '{}' cannot be read, because it is computed after SET and WHERE",
                own.name
            )));
        }
        let slot = self.value(&defaults::default(own)?, Some(at))?;
        self.bound.columns[at] = Some(slot);
        Ok(slot)
    }

    /// Makes the record visible. Returns the slots that are not columns, and a field for each column of the table.
    fn open_scope(&self, binder: &mut Binder<'_>, target: Option<DataType>) -> (Vec<ScanColumn>, Vec<Field>) {
        let (fields, mut slots) = (&self.bound.fields, vec![]);
        let mut slot = |at: usize, name: &str, ty: DataType| {
            let field = binder.columns.field(name, ty, true);
            slots.push(ScanColumn { ordinal: at as u32, field: field.clone() });
            column(&field)
        };
        let variables = fields.iter().enumerate().filter(|(_, field)| field.column.is_none());
        let variables = variables.map(|(at, field)| (field.name.clone(), slot(at, &field.name, DataType::Utf8))).collect();
        let attributes = (fields.len()..).zip(&self.stream.attributes);
        let attributes = attributes.map(|(at, own)| (own.clone(), slot(at, "attribute", own.data_type()))).collect();
        let source_file = slot(self.inputs(), "source_file", DataType::Utf8);
        let batch_id = slot(self.inputs() + 1, "batch_id", DataType::Int64);
        binder.columns.record = Some(Box::new(Record { variables, attributes, source_file, batch_id, target }));
        binder.settings.changes = true;
        let ty = |own: &TableColumn| if own.array && own.ty == DataType::Json { DataType::JsonArray } else { own.ty };
        let columns: Vec<Field> = self.table.columns.iter().map(|own| binder.columns.field(&own.name, ty(own), true)).collect();
        binder.queries().note_declared_precisions(&self.table.name, &Vec::from_iter(0..columns.len()), &columns);
        let visible = self.table.columns.iter().zip(&columns).map(|(own, field)| {
            let value = column(field);
            let value =
                if own.interval { Expr::Cast { input: Box::new(value), ty: DataType::Interval, safe: false } } else { value };
            Visible {
                database: None,
                table: Some(self.alias.value.clone()),
                name: own.name.clone(),
                value,
                starred: true,
                bare: true,
            }
        });
        binder.scopes.push(Scope::new(visible.collect(), Clause::Rows("a pipeline")));
        (slots, columns)
    }
}

/// Refuses expressions that read other rows.
struct OneRecord;

impl Visitor for OneRecord {
    type Break = SqlError;

    fn pre_visit_expr(&mut self, expr: &Ast) -> ControlFlow<SqlError> {
        match expr {
            Ast::Function(call) if call.over.is_some() || aggregates::named(&call.name.to_string().to_lowercase()).is_some() => {
                ControlFlow::Break(SqlError::unsupported("an aggregate or window function in a pipeline"))
            }
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_query(&mut self, _query: &Select) -> ControlFlow<SqlError> {
        ControlFlow::Break(SqlError::unsupported("a subquery in a pipeline"))
    }
}

/// Collects the distinct attributes that expressions read.
struct Attributes<'a>(&'a mut Vec<MessageAttribute>);

impl Visitor for Attributes<'_> {
    type Break = SqlError;

    fn pre_visit_expr(&mut self, expr: &Ast) -> ControlFlow<SqlError> {
        if let Ast::Function(call) = expr
            && let Some(name) = call.name.0.last().and_then(|part| part.as_ident())
            && let Some(Ok(attribute)) = message_attribute(&name.value.to_lowercase(), call)
            && !self.0.contains(&attribute)
        {
            self.0.push(attribute);
        }
        ControlFlow::Continue(())
    }
}

fn no_session() -> SqlError {
    SqlError::unsupported("a system variable or session function in a pipeline")
}

/// The catalog of a batch has one current time, and no tables, sequences or session variables.
#[derive(Clone)]
struct BatchCatalog {
    session: SessionNames,
    native_types: bool,
    now: i64,
    /// The results of session functions, which only the defaults of the table may call.
    functions: Vec<(Variable, Literal)>,
    /// The declared precisions of the table.
    second_digits: Vec<Option<u8>>,
    declared_types: Vec<String>,
}

impl Catalog for BatchCatalog {
    fn table(&self, _name: &str) -> Option<TableInfo> {
        None
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn refuses_functions(&self) -> Option<&'static str> {
        Some("a pipeline or LOAD DATA")
    }

    fn second_digits(&self, _table: &str) -> Vec<Option<u8>> {
        self.second_digits.clone()
    }

    fn declared_types(&self, _table: &str) -> Vec<String> {
        self.declared_types.clone()
    }

    fn names(&self) -> Vec<String> {
        vec![]
    }

    fn variable(&self, variable: &Variable) -> Result<Literal, SqlError> {
        if let Some((_, value)) = self.functions.iter().find(|(own, _)| own == variable) {
            return Ok(value.clone());
        }
        Err(match variable {
            Variable::User(name) => {
                SqlError::new(format!("variable @{name} is not available: assign it to a column in SET, and use VALUES(column)"))
            }
            _ => no_session(),
        })
    }

    fn timestamp(&self) -> Option<i64> {
        Some(self.now)
    }

    fn native_types(&self) -> bool {
        self.native_types
    }

    fn session(&self) -> SessionNames {
        self.session.clone()
    }
}
