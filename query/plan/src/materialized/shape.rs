//! The stored definition of a materialized view: filters, keys and state calls over one table.

use hashbrown::HashMap;

use super::buckets::companion_key;
use super::flat::call_text;
use super::{Flat, Mismatch, is_state_call, plain_call};
use crate::optimizer::{column_pruning, conjunction, path_pushdown};
use crate::{
    Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, Expr, Field, Node, Phase, Plan, Query, ROW_ADDRESS,
    Scan, ScanColumn, codec,
};

/// An aggregation of one table whose groups are stored for each segment.
#[derive(Clone, Debug, PartialEq)]
pub struct Shape {
    /// The table columns that it reads. The ID of each is its position here.
    pub columns: Vec<ScanColumn>,
    /// Conjuncts that select the rows.
    pub filters: Vec<Expr>,
    /// Group keys.
    pub keys: Vec<Expr>,
    /// State calls. They begin with `count(*)`, and include those of [`Shape::count_of`] and [`Shape::bucketed`].
    pub calls: Vec<AggregateCall>,
}

/// A temporal or integer column that occurs in a key but is not a key itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bucketed {
    /// Its position in [`Shape::columns`].
    pub column: usize,
    /// The position of its minimum in [`Shape::calls`].
    pub min: usize,
    /// The position of its maximum.
    pub max: usize,
    /// The position of the count of its values other than NULL.
    pub count: usize,
}

impl Shape {
    /// The shape that answers an aggregation with state calls.
    ///
    /// # Errors
    /// If the aggregation depends on more than the rows of one stored table, or has other calls.
    pub fn of(lower: &Aggregate) -> Result<Shape, Mismatch> {
        let mut flat = Flat::of(lower)?;
        check_storable(&flat)?;
        let (mut columns, mut renamed) = (Vec::<ScanColumn>::new(), HashMap::new());
        for id in flat.expressions().flat_map(Expr::columns) {
            let column = flat.columns().find(|column| column.field.id == id && column.ordinal != ROW_ADDRESS);
            let column = column.ok_or_else(|| Mismatch("only columns of the table can be read".into()))?;
            let at = columns.iter().position(|own| own.ordinal == column.ordinal).unwrap_or(columns.len());
            let field = Field { id: ColumnId(at as u32), nullable: true, ..column.field.clone() };
            renamed.insert(id, Expr::Column(field.id, field.ty));
            if at == columns.len() {
                columns.push(ScanColumn { ordinal: column.ordinal, field });
            }
        }
        flat.normalize(&renamed);
        let mut shape = Shape { columns, filters: flat.filters, keys: vec![], calls: vec![count_rows()] };
        flat.keys.retain(|key| !key.columns().is_empty());
        extend_distinct(&mut shape.keys, flat.keys.iter().cloned().chain(flat.keys.iter().filter_map(companion_key)));
        extend_distinct(&mut shape.calls, flat.calls.iter().cloned().chain(flat.calls.iter().filter_map(count_for_sum)));
        let hidden: Vec<_> = shape.columns.iter().filter_map(|column| shape.range_calls(&column.field)).flatten().collect();
        extend_distinct(&mut shape.calls, hidden.into_iter());
        Ok(shape)
    }

    /// The positions of its columns in the table.
    #[must_use]
    pub fn ordinals(&self) -> Vec<u32> {
        self.columns.iter().map(|column| column.ordinal).collect()
    }

    /// The shape with its columns named by their ordinals, for the reasons of [`Shape::matches`].
    #[must_use]
    pub fn with_names(&self, name: impl Fn(u32) -> String) -> Shape {
        let mut shape = self.clone();
        shape.columns.iter_mut().for_each(|column| column.field.name = name(column.ordinal));
        shape
    }

    /// A plan message without names and ordinals, so that renaming or moving columns does not change it.
    ///
    /// # Errors
    /// If it exceeds the limits of a plan.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        let mut shape = self.clone();
        for (at, column) in (0..).zip(&mut shape.columns) {
            (column.ordinal, column.field.name) = (at, format!("column{at}"));
        }
        codec::encode(&shape.aggregate(shape.scan("t", shape.filters.clone()))).map_err(|error| error.to_string())
    }

    /// The inverse of [`Shape::encode`], given the current [`Shape::ordinals`].
    ///
    /// # Errors
    /// If the bytes are not a shape with that many columns.
    pub fn decode(bytes: &[u8], ordinals: &[u32]) -> Result<Shape, String> {
        const INVALID: &str = "invalid definition of a materialized view";
        let query = codec::decode(bytes).map_err(|error| error.to_string())?;
        let Node::Aggregate(aggregate) = &query.root.node else { return Err(INVALID.into()) };
        let flat = Flat::of(aggregate).map_err(|error| error.0)?;
        check_storable(&flat).map_err(|error| error.0)?;
        let is_numbered = flat.columns().map(|column| column.field.id.0 as usize).eq(0..ordinals.len());
        if !is_numbered || flat.calls.first() != Some(&count_rows()) {
            return Err(INVALID.into());
        }
        let columns = flat.columns().zip(ordinals).map(|(column, &ordinal)| ScanColumn { ordinal, field: column.field.clone() });
        Ok(Shape { columns: columns.collect(), filters: flat.filters, keys: flat.keys, calls: flat.calls })
    }

    /// The columns of a state: the keys, then the calls. Their IDs follow those of [`Shape::columns`].
    #[must_use]
    pub fn state_fields(&self) -> Vec<Field> {
        let keys = self.keys.iter().enumerate().map(|(at, key)| (format!("key{at}"), key.data_type()));
        let calls = self.calls.iter().enumerate().map(|(at, call)| (format!("state{at}"), call.ty));
        keys.chain(calls).enumerate().map(|(at, (name, ty))| Field { id: self.state_id(at), name, ty, nullable: true }).collect()
    }

    /// The query that computes the groups of a table. Its output is [`Shape::state_fields`].
    #[must_use]
    pub fn query(&self, table: &str) -> Query {
        let (constant, of_rows): (Vec<_>, Vec<_>) = self.filters.iter().cloned().partition(|filter| filter.columns().is_empty());
        let mut input = self.scan(table, of_rows);
        if let Some(predicate) = conjunction(constant) {
            input = Plan::new(Node::Filter { input: Box::new(input), predicate });
        }
        let mut query = self.aggregate(input);
        path_pushdown::run(&mut query);
        column_pruning::run(&mut query);
        query.number();
        query
    }

    /// The columns whose range is stored for each group.
    #[must_use]
    pub fn bucketed(&self) -> Vec<Bucketed> {
        let found = self.columns.iter().enumerate().filter_map(|(column, own)| {
            let [min, max, count] = self.range_calls(&own.field)?.map(|call| self.position(&call));
            Some(Bucketed { column, min: min?, max: max?, count: count? })
        });
        found.collect()
    }

    /// For the position of a sum in [`Shape::calls`], that of the count of its values. The sum is NULL where the count is 0.
    #[must_use]
    pub fn count_of(&self, sum: usize) -> Option<usize> {
        self.position(&count_for_sum(self.calls.get(sum)?)?)
    }

    pub(super) fn key_column(&self, at: usize) -> Expr {
        Expr::Column(self.state_id(at), self.keys[at].data_type())
    }

    pub(super) fn call_column(&self, at: usize) -> Expr {
        Expr::Column(self.state_id(self.keys.len() + at), self.calls[at].ty)
    }

    fn state_id(&self, at: usize) -> ColumnId {
        ColumnId((self.columns.len() + at) as u32)
    }

    fn position(&self, call: &AggregateCall) -> Option<usize> {
        self.calls.iter().position(|own| own == call)
    }

    /// The minimum, maximum and count of a column, if it is [`Bucketed`].
    fn range_calls(&self, field: &Field) -> Option<[AggregateCall; 3]> {
        let (column, ty) = (Expr::Column(field.id, field.ty), field.ty);
        let has_ranges = ty.is_integer() || matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp);
        let is_bucketed =
            has_ranges && !self.keys.contains(&column) && self.keys.iter().any(|key| key.columns().contains(&field.id));
        let calls = [(F::Min, ty), (F::Max, ty), (F::Count, DataType::Int64)];
        is_bucketed.then(|| calls.map(|(function, ty)| plain_call(function, vec![column.clone()], ty)))
    }

    fn scan(&self, table: &str, filters: Vec<Expr>) -> Plan {
        Plan::new(Node::Scan(Scan {
            table: table.to_owned(),
            columns: self.columns.clone(),
            filters,
            filter_columns: vec![],
            runtime_filters: vec![],
            reference: false,
            shard_key: vec![],
            revision: 0,
        }))
    }

    fn aggregate(&self, input: Plan) -> Query {
        let output = self.state_fields();
        let keys = output.iter().cloned().zip(self.keys.clone()).collect();
        let calls = output.iter().skip(self.keys.len()).cloned().zip(self.calls.clone()).collect();
        let aggregate = Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single };
        let mut query = Query { subplans: vec![], root: Plan::new(Node::Aggregate(Box::new(aggregate))), output };
        query.number();
        query
    }
}

fn check_storable(flat: &Flat<'_>) -> Result<(), Mismatch> {
    if flat.scan.is_external() || flat.scan.is_on_leaves() {
        return Err(Mismatch("the aggregation does not read a stored table".into()));
    }
    if let Some(call) = flat.calls.iter().find(|call| !is_state_call(call)) {
        return Err(Mismatch(format!("aggregate {} cannot be computed incrementally", call_text(call, &flat.fields()))));
    }
    let has_parameter = flat.expressions().any(|expr| expr.has_parameter(|_| true));
    if has_parameter { Err(Mismatch("subqueries and parameters are not supported".into())) } else { Ok(()) }
}

fn count_rows() -> AggregateCall {
    plain_call(F::Count, vec![], DataType::Int64)
}

fn count_for_sum(call: &AggregateCall) -> Option<AggregateCall> {
    (call.function == F::Sum).then(|| AggregateCall { function: F::Count, ty: DataType::Int64, ..call.clone() })
}

fn extend_distinct<T: PartialEq>(list: &mut Vec<T>, items: impl Iterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
