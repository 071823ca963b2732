//! The physical nodes of an expression and their evaluation.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray};
use stoa_functions::budget::Mark;
use stoa_plan::DataType;

use super::arithmetic::{Arithmetic, FloatArithmetic};
use super::bits::Bits;
use super::calendar::{DatePart, IntervalArithmetic};
use super::case::{Case, Coalesce};
use super::cast::Cast;
use super::compare::Compare;
use super::entries::PerEntry;
use super::function::Call;
use super::lambda::Lambda;
use super::list::InList;
use super::logic::{Is, Logic};
use super::pattern::Pattern;
use super::template::Instance;
use super::text::{Concat, Substring};
use super::value::Evaluated;
use crate::batch::selected::Kept;
use crate::{Batch, Bounds, Result};

/// A compiled node with what is known of it.
#[derive(Debug)]
pub(crate) struct Compiled {
    pub(crate) node: Node,
    /// Logical type.
    pub(crate) ty: DataType,
    /// Range of its integer values.
    pub(crate) bounds: Bounds,
    /// Whether its evaluation may fail for some values.
    pub(crate) fallible: bool,
    /// Rough nanoseconds a row.
    pub(crate) cost: u32,
    /// Positions of the columns that it reads, ascending.
    pub(crate) columns: Vec<usize>,
    /// Whether two evaluations may differ (`random()`).
    pub(crate) volatile: bool,
}

/// The closed set of physical nodes.
#[derive(Debug)]
pub(crate) enum Node {
    Column(usize),
    Constant(ArrayRef),
    Arithmetic(Box<Arithmetic>),
    Float(Box<FloatArithmetic>),
    Bits(Box<Bits>),
    Interval(Box<IntervalArithmetic>),
    Compare(Box<Compare>),
    Logic(Box<Logic>),
    Is(Box<Is>),
    Case(Box<Case>),
    Coalesce(Box<Coalesce>),
    Cast(Box<Cast>),
    InList(Box<InList>),
    Pattern(Box<Pattern>),
    DatePart(Box<DatePart>),
    Substring(Box<Substring>),
    Concat(Box<Concat>),
    Call(Box<Call>),
    Lambda(Box<Lambda>),
    PerEntry(Box<PerEntry>),
    Instance(Instance),
}

impl Compiled {
    /// Evaluates for every row of the batch.
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let mark = Mark::here();
        let value = self.evaluate_node(batch)?;
        mark.retain(|| value.array().get_buffer_memory_size());
        Ok(value)
    }

    #[inline]
    fn evaluate_node(&self, batch: &Batch) -> Result<Evaluated> {
        match &self.node {
            Node::Column(position) if is_scalar(batch, *position) => Ok(Evaluated::Scalar(batch.columns[*position].clone())),
            Node::Column(position) => Ok(Evaluated::Array(batch.columns[*position].clone())),
            Node::Constant(array) => Ok(Evaluated::Scalar(array.clone())),
            Node::Arithmetic(node) => node.evaluate(batch),
            Node::Float(node) => node.evaluate(batch),
            Node::Bits(node) => node.evaluate(batch),
            Node::Interval(node) => node.evaluate(batch),
            Node::Compare(node) => node.evaluate(batch),
            Node::Logic(node) => node.evaluate(batch),
            Node::Is(node) => node.evaluate(batch),
            Node::Case(node) => node.evaluate(batch),
            Node::Coalesce(node) => node.evaluate(batch),
            Node::Cast(node) => node.evaluate(batch),
            Node::InList(node) => node.evaluate(batch),
            Node::Pattern(node) => node.evaluate(batch),
            Node::DatePart(node) => node.evaluate(batch),
            Node::Substring(node) => node.evaluate(batch),
            Node::Concat(node) => node.evaluate(batch),
            Node::Call(node) => node.evaluate(batch),
            Node::Lambda(node) => node.evaluate(batch),
            Node::PerEntry(node) => node.evaluate(batch),
            Node::Instance(node) => node.evaluate(batch),
        }
    }

    /// Evaluates to the canonical form, a scalar staying one element.
    pub(crate) fn canonical(&self, batch: &Batch) -> Result<Evaluated> {
        let value = self.evaluate(batch)?;
        let array = crate::batch::canonical(value.array(), self.ty)?;
        Ok(value.with(array))
    }

    /// Evaluates a boolean expression.
    pub(crate) fn boolean(&self, batch: &Batch) -> Result<BooleanArray> {
        let array = self.canonical(batch)?.into_array(batch.rows)?;
        array
            .as_any()
            .downcast_ref::<BooleanArray>()
            .cloned()
            .ok_or_else(|| crate::Error::Internal(format!("a condition of type {}", array.data_type())))
    }

    /// Evaluates to a dense array in 64 bits or canonical form (no dictionary).
    pub(crate) fn flat(&self, batch: &Batch) -> Result<Evaluated> {
        let value = self.evaluate(batch)?;
        if matches!(value.array().data_type(), arrow::datatypes::DataType::Dictionary(..)) {
            let array = crate::batch::canonical(value.array(), self.ty)?;
            return Ok(value.with(array));
        }
        Ok(value)
    }

    /// Whether evaluating it for rows that do not need it is harmless, and costs less than selecting the others.
    pub(crate) fn is_cheap(&self) -> bool {
        !self.fallible && !self.volatile && self.cost <= 8
    }

    /// Whether every node that reads a column accepts a scalar in its place.
    pub(crate) fn takes_scalar(&self, column: usize) -> bool {
        let takes = |operand: &Compiled| operand.ty != DataType::Null && operand.takes_scalar(column);
        match &self.node {
            _ if !self.columns.contains(&column) => true,
            Node::Column(_) => true,
            Node::Arithmetic(node) => node.operands().into_iter().all(takes),
            Node::Compare(node) => node.operands().into_iter().all(takes),
            Node::Cast(node) => takes(node.input()),
            Node::Logic(node) => node.parts.iter().all(takes),
            _ => false,
        }
    }

    /// The constant, if it is one.
    pub(crate) fn constant(&self) -> Option<&ArrayRef> {
        if let Node::Constant(array) = &self.node { Some(array) } else { None }
    }
}

/// Whether a column has one value for all rows: see [`Compiled::takes_scalar`].
fn is_scalar(batch: &Batch, column: usize) -> bool {
    batch.rows > 1 && batch.columns[column].len() == 1
}

/// The rows of `batch` where `keep` is true; only `columns` are filtered, the others must not be read.
pub(crate) fn select(batch: &Batch, columns: &[usize], keep: &BooleanArray) -> Result<Batch> {
    let (mut selected, kept) = (batch.columns.clone(), Kept::new(keep));
    for column in columns.iter().filter(|column| !is_scalar(batch, **column)) {
        selected[*column] = kept.column(&batch.columns[*column])?;
    }
    Ok(Batch { columns: selected, rows: kept.count })
}

/// A boolean array as a value.
pub(crate) fn booleans(array: BooleanArray) -> Evaluated {
    Evaluated::Array(Arc::new(array))
}

impl Node {
    /// Whether a function of the library is called in it.
    pub(super) fn has_calls(&mut self) -> bool {
        matches!(self, Node::Call(_)) || self.children_mut().into_iter().any(|child| child.node.has_calls())
    }

    pub(super) fn children_mut(&mut self) -> Vec<&mut Compiled> {
        match self {
            Node::Column(_) | Node::Constant(_) | Node::PerEntry(_) | Node::Instance(_) => vec![],
            Node::Arithmetic(node) => node.operands_mut(),
            Node::Float(node) => vec![&mut node.left, &mut node.right],
            Node::Bits(node) => vec![&mut node.left, &mut node.right],
            Node::Interval(node) => vec![&mut node.left, &mut node.right],
            Node::Compare(node) => node.operands_mut(),
            Node::Logic(node) => node.parts.iter_mut().collect(),
            Node::Is(node) => vec![&mut node.input],
            Node::Case(node) => {
                let mut all: Vec<&mut Compiled> = node.branches.iter_mut().flat_map(|(c, r)| [c, r]).collect();
                all.push(&mut node.otherwise);
                all
            }
            Node::Coalesce(node) => node.parts.iter_mut().collect(),
            Node::Cast(node) => vec![node.input_mut()],
            Node::InList(node) => vec![&mut node.input],
            Node::Pattern(node) => vec![&mut node.input, &mut node.pattern],
            Node::DatePart(node) => vec![&mut node.input],
            Node::Substring(node) => vec![&mut node.input],
            Node::Concat(node) => vec![&mut node.left, &mut node.right],
            Node::Lambda(node) => node.operands.iter_mut().collect(),
            Node::Call(node) => node.args_mut().iter_mut().collect(),
        }
    }
}
