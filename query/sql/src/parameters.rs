//! The parameters of a statement that is being compiled: its literals, and the values that it reads from the session.
//!
//! The binder sees every such input as a constant, and replaces it with a parameter only in a few places. An input that it has used in
//! any other way is a guard: the plan is valid only for that value. `bind::lifting` fills this record, and `bind::sharing` evaluates it.

use std::mem::Discriminant;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sqlparser::ast::{DataType as SqlType, Expr as Ast};
use sqlparser::tokenizer::{Location, Span};
use stoa_functions::Zone;
use stoa_plan::{BinaryOp, DataType, Literal, ParameterId};

use crate::statement::function::ValueType;
use crate::{Dialect, Shape, Variable};

/// The ids of lifted parameters begin here; below are those of subqueries.
pub(crate) const FIRST: u32 = 1 << 31;

/// A value of the session that can differ between executions.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Input {
    /// When the statement began, in microseconds since 1970.
    Time,
    Variable(Variable),
    /// `user()` in Stoa's dialect.
    User,
    /// `user()` in a row policy, which is the same in every dialect and on every port.
    AccountName,
    /// `current_role()`.
    Role,
    LastInsertId,
}

/// An input with the value that the binder saw.
pub(crate) type Read = (Input, Literal);

/// An operation that is written as part of a literal.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Prefix {
    Minus,
    /// `DATE '...'`.
    Type(Box<SqlType>),
    /// It is passed to a parameter of a SQL function, which has this type and dialect.
    Argument(Arc<ValueType>, Dialect),
}

/// Where the value of a parameter comes from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Operand {
    /// A literal of the shape, by its number.
    Literal(usize, Vec<Prefix>),
    /// An expression without columns that reads the session, and its fractional seconds precision.
    Session(Arc<Ast>, u8),
}

/// What the binder does with an operand.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Usage {
    /// It takes the value as it is.
    Value,
    /// The same, where a DECIMAL may have more digits than its value needs.
    Widened,
    /// It compares a column of this type with the value.
    Compared(DataType, BinaryOp),
    /// It converts the value for a column of this type.
    Stored(DataType),
    /// It matches a column of this type with LIKE. `sql_safe_updates` accepts only patterns that have a prefix.
    Pattern { column: DataType, escape: Option<char>, has_prefix: bool },
}

impl Usage {
    /// Whether the estimated number of rows depends on the value.
    pub fn affects_estimates(self) -> bool {
        match self {
            Usage::Compared(_, op) => op != BinaryOp::Eq,
            Usage::Pattern { .. } => true,
            Usage::Value | Usage::Widened | Usage::Stored(_) => false,
        }
    }
}

/// The binder's way from an operand to the value of a parameter.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conversion {
    pub dialect: Dialect,
    pub native_types: bool,
    pub zone: Zone,
    /// Whether the operand is part of a row policy.
    pub in_policy: bool,
    pub operand: Operand,
    pub usage: Usage,
    /// The kind of literal that an item of an IN list must remain, because the list is converted to one type.
    pub kind: Option<Discriminant<DataType>>,
    /// The type of the parameter.
    pub ty: DataType,
}

/// A parameter, with its value in the statement that is being compiled.
pub(crate) struct Lifted {
    pub id: ParameterId,
    pub conversion: Conversion,
    pub value: Literal,
    /// The inputs that it covers.
    pub reads: Vec<Read>,
    /// The plan needs its value, so its inputs are guards after all.
    pub is_pinned: bool,
    /// A finished plan contains it.
    pub is_used: bool,
}

/// Whether all branches of an OR have the same literals in a condition. If so, they share its parameters.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Repetition {
    /// The numbers of each literal of the first branch and its counterpart in another.
    pairs: Vec<[usize; 2]>,
    pub is_repeated: bool,
}

impl Repetition {
    pub fn of(pairs: Vec<[usize; 2]>, literals: &[Literal]) -> Repetition {
        let repeated = Repetition { pairs, is_repeated: true };
        Repetition { is_repeated: repeated.holds_for(literals), ..repeated }
    }

    pub fn holds_for(&self, literals: &[Literal]) -> bool {
        self.pairs.iter().all(|[a, b]| literals[*a] == literals[*b]) == self.is_repeated
    }
}

/// A shape with the positions of its literals.
#[derive(Debug)]
pub(crate) struct Located {
    pub shape: Shape,
    pub locations: Vec<Location>,
}

pub(crate) struct Record {
    /// The statement, without the cells of [`Parameters::take_cells`].
    pub text: Arc<Located>,
    /// The whole statement, if the plan takes its cells as rows.
    pub with_cells: Option<Arc<Located>>,
    /// How often each literal was bound, and how often it was lifted.
    pub uses: Vec<(u32, u32)>,
    pub lifted: Vec<Lifted>,
    /// The reads that no parameter covers.
    pub guards: Vec<Read>,
    pub repetitions: Vec<Repetition>,
    /// One part of the plan stands for literals at several places.
    pub fixes_literals: bool,
    /// Binding the statement again may give another plan, whatever its inputs are.
    pub is_single_use: bool,
    /// The times in places where only a second attempt lifts them.
    pub left_over: Vec<(Span, Ast)>,
    /// Those that the first attempt left over.
    pub wanted: Vec<(Span, Ast)>,
}

/// See the module. All plans that are bound with one [`crate::Catalog::parameters`] share their parameters.
#[derive(Clone)]
pub struct Parameters(Arc<Mutex<Record>>);

impl Parameters {
    pub(crate) fn new(text: Arc<Located>) -> Parameters {
        Parameters(Arc::new(Mutex::new(Record {
            uses: vec![(0, 0); text.shape.literals.len()],
            text,
            with_cells: None,
            lifted: vec![],
            guards: vec![],
            repetitions: vec![],
            fixes_literals: false,
            is_single_use: false,
            left_over: vec![],
            wanted: vec![],
        })))
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the statement must not be cached.
    pub fn mark_single_use(&self) {
        self.record().is_single_use = true;
    }

    /// Notes that the plan decodes the rows of the statement's VALUES list for each execution. This must precede the binding of literals.
    pub fn take_cells(&self) {
        let mut record = self.record();
        let Located { shape, locations } = &*record.text;
        let Some(locations) = locations.get(shape.cells..).filter(|_| shape.cells > 0) else {
            record.is_single_use = true;
            return;
        };
        let rest = Arc::new(Located { shape: shape.without_cells(), locations: locations.to_vec() });
        record.uses.truncate(rest.locations.len());
        record.with_cells = Some(std::mem::replace(&mut record.text, rest));
    }

    /// Whether no constant has become a parameter.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.record().lifted.is_empty()
    }

    /// The parameters with which to bind the statement again, if only its uses of the time keep it out of the cache.
    #[must_use]
    pub fn second_attempt(&self) -> Option<Parameters> {
        let mut record = self.record();
        if record.is_single_use || record.left_over.is_empty() || !record.wanted.is_empty() {
            return None;
        }
        let next = Parameters::new(record.with_cells.as_ref().unwrap_or(&record.text).clone());
        next.record().wanted = std::mem::take(&mut record.left_over);
        Some(next)
    }

    /// The value of each parameter in this statement.
    #[must_use]
    pub fn values(&self) -> Vec<(ParameterId, Literal)> {
        self.record().lifted.iter().map(|lifted| (lifted.id, lifted.value.clone())).collect()
    }
}
