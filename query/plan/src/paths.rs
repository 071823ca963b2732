//! Path expressions: the expressions over one column that a scan can read from child columns.
//!
//! ```text
//! path    = field | value | cast | failure | number_key(json) compared with constants
//! field   = struct_extract(column | field, constant)
//! json    = json_extract(column | json, constants) | json_part(column | json, constants)
//! value   = json | text | another function of (column | json, constants), such as json_length
//! text    = json_extract_string(column | json, constants)
//! cast    = CAST(text | cast AS a number, boolean, date or timestamp)
//! failure = CASE WHEN cast IS NULL THEN text END
//! ```
//! Each is NULL where its column is NULL, so it may move below an outer join.

use crate::functions::{Function, JsonFunction, NestedFunction, OperatorFunction};
use crate::{BinaryOp, ColumnId, DataType, Expr, Literal, UnaryOp, Value};

/// Longer chains of calls are not followed, which keeps the search linear.
const MAX_CALLS: usize = 32;

/// A path expression, taken apart.
#[derive(Debug)]
pub struct Path<'a> {
    /// The column that it reads.
    pub column: ColumnId,
    /// The extraction functions with their constant arguments, the innermost first.
    pub calls: Vec<(Function, &'a [Expr])>,
    /// The outermost of these calls.
    pub value: &'a Expr,
    /// The target types of its casts and whether they are TRY_CASTs, the innermost first.
    pub casts: Vec<(DataType, bool)>,
    /// What it does with the value.
    pub usage: Usage,
}

/// The result of a [`Path`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// The value, after any casts.
    Value,
    /// The text of the value if the casts fail, otherwise NULL.
    Failure,
    /// A numeric comparison or IN list.
    Comparison,
}

impl<'a> Path<'a> {
    /// `None` if the expression as a whole is not a path.
    #[must_use]
    pub fn of(expr: &'a Expr) -> Option<Path<'a>> {
        use BinaryOp::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        match expr {
            Expr::Case { branches, otherwise: None, .. } => {
                let [(Expr::Unary { op: UnaryOp::IsNull, input }, text)] = &branches[..] else { return None };
                let path =
                    Path::of_value(input).filter(|path| path.value == text && !path.casts.is_empty() && !path.may_fail())?;
                Some(Path { usage: Usage::Failure, ..path })
            }
            Expr::Binary { op: Eq | NotEq | Lt | LtEq | Gt | GtEq, left, right, .. } => {
                Path::of_comparison(left, std::slice::from_ref(right))
                    .or_else(|| Path::of_comparison(right, std::slice::from_ref(left)))
            }
            Expr::InList { input, list, .. } if !list.is_empty() => Path::of_comparison(input, list),
            _ => Path::of_value(expr),
        }
    }

    fn of_comparison(key: &'a Expr, others: &[Expr]) -> Option<Path<'a>> {
        let Expr::Function { function: Function::Operator(OperatorFunction::JsonNumberKey), args, .. } = key else { return None };
        let is_number = |other: &Expr| match other {
            Expr::Function { function: Function::Operator(OperatorFunction::NumberKey), args, .. } => {
                args.iter().all(is_constant)
            }
            other => is_constant(other),
        };
        let path = Path::of_value(args.first()?).filter(|path| returns_json(path.function()) && others.iter().all(is_number))?;
        Some(Path { usage: Usage::Comparison, ..path })
    }

    fn of_value(mut value: &'a Expr) -> Option<Path<'a>> {
        let mut casts = vec![];
        while let Expr::Cast { input, ty, safe } = value {
            let is_typed = ty.is_numeric() || matches!(ty, DataType::Bool | DataType::Date | DataType::Timestamp);
            (is_typed && casts.len() < MAX_CALLS).then(|| casts.insert(0, (*ty, *safe)))?;
            value = input;
        }
        let (mut calls, mut inner) = (vec![], value);
        while let Expr::Function { function, args, .. } = inner {
            let (input, constants) = args.split_first()?;
            let fits = match calls.first() {
                None if casts.is_empty() => *function == FIELD || takes_path(*function),
                None => *function == Function::Json(JsonFunction::ExtractText),
                Some((FIELD, _)) => *function == FIELD,
                Some(_) => returns_json(*function),
            };
            (fits && calls.len() < MAX_CALLS && constants.iter().all(is_constant))
                .then(|| calls.insert(0, (*function, constants)))?;
            inner = input;
        }
        let column = inner.as_column().filter(|_| calls.iter().any(|(_, constants)| !constants.is_empty()))?;
        Some(Path { column, calls, value, casts, usage: Usage::Value })
    }

    /// The function of [`Path::value`].
    #[must_use]
    pub fn function(&self) -> Function {
        self.calls.last().map_or(FIELD, |(function, _)| *function)
    }

    /// Whether it is a field of a struct, as opposed to a JSON path.
    #[must_use]
    pub fn is_field(&self) -> bool {
        self.function() == FIELD
    }

    fn may_fail(&self) -> bool {
        self.casts.iter().any(|(_, safe)| !safe) || self.function() == Function::Json(JsonFunction::ExtractInteger)
    }

    /// An equivalent expression whose paths cannot fail.
    pub(crate) fn with_deferred_errors(&self) -> Option<Expr> {
        let Some(&(ty, _)) = self.casts.last() else {
            let Expr::Function { function, args, ty } = self.value else { return None };
            // Wildcards and several paths make `json_extract` return an array.
            let is_single = |arg: &Expr| matches!(arg, Expr::Literal(Literal { value: Value::Str(text), .. }) if !text.contains('*') && (args.len() == 2 || !text.contains('$')));
            let json = Expr::Function { function: Function::Json(JsonFunction::Extract), args: args.clone(), ty: DataType::Utf8 };
            return (args.len() > 1 && args[1..].iter().all(is_single)).then(|| Expr::Function {
                function: *function,
                args: vec![json],
                ty: *ty,
            });
        };
        let tried = with_casts(self.value.clone(), self.casts.iter().map(|(ty, _)| (*ty, true)));
        let raised = with_casts(failure(tried.clone(), self.value.clone()), self.casts.iter().copied());
        Some(Expr::Function { function: Function::COALESCE, args: vec![tried, raised], ty })
    }
}

const FIELD: Function = Function::Nested(NestedFunction::StructExtract);

fn returns_json(function: Function) -> bool {
    matches!(function, Function::Json(JsonFunction::Extract | JsonFunction::Part))
}

fn takes_path(function: Function) -> bool {
    use JsonFunction::{Exists, ExtractDouble, ExtractInteger, ExtractText, Keys, Length, Type};
    returns_json(function)
        || matches!(function, Function::Json(ExtractText | ExtractInteger | ExtractDouble | Exists | Length | Type | Keys))
}

fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { input, ty: DataType::Utf8, .. } => matches!(**input, Expr::Literal(_) | Expr::Parameter(..)),
        _ => matches!(expr, Expr::Literal(_) | Expr::Parameter(..)),
    }
}

/// Applies [`Path::casts`].
pub fn with_casts(input: Expr, casts: impl Iterator<Item = (DataType, bool)>) -> Expr {
    casts.fold(
        input,
        |input, (ty, safe)| if input.data_type() == ty { input } else { Expr::Cast { input: Box::new(input), ty, safe } },
    )
}

/// The expression of [`Usage::Failure`].
#[must_use]
pub fn failure(cast: Expr, text: Expr) -> Expr {
    Expr::Case {
        branches: vec![(Expr::Unary { op: UnaryOp::IsNull, input: Box::new(cast) }, text)],
        otherwise: None,
        ty: DataType::Utf8,
    }
}

/// Whether an expression contains a path.
#[must_use]
pub fn has_path(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found = found || matches!(part, Expr::Function { .. }) && Path::of(part).is_some());
    found
}

/// Replaces the outermost paths in an expression by the columns that `column` returns for them.
///
/// `same_rows` states that these columns are computed only for the rows on which the whole expression is evaluated. Otherwise, and in
/// conditional parts, a path must not raise errors: a cast becomes `coalesce(TRY_CAST(text), CAST(failure))`, which fails in place.
pub fn replace_paths(expr: &mut Expr, same_rows: bool, column: &mut dyn FnMut(&Expr, &Path<'_>) -> Option<ColumnId>) {
    if let Some(path) = Path::of(expr) {
        if same_rows || !path.may_fail() {
            if let Some(id) = column(expr, &path) {
                *expr = Expr::Column(id, expr.data_type());
            }
            return;
        }
        if let Some(mut deferred) = path.with_deferred_errors() {
            replace_paths(&mut deferred, false, column);
            if !has_path(&deferred) {
                *expr = deferred;
            }
            return;
        }
    }
    let unconditional = match expr {
        Expr::Binary { op: BinaryOp::And | BinaryOp::Or, .. }
        | Expr::Function { function: Function::Condition(_) | Function::Nested(_), .. } => 0,
        Expr::Binary { .. } | Expr::Unary { .. } | Expr::Cast { .. } | Expr::Function { .. } => usize::MAX,
        _ => usize::from(matches!(expr, Expr::Case { .. } | Expr::InList { .. } | Expr::Like { .. })),
    };
    for (at, child) in expr.children_mut().into_iter().enumerate() {
        crate::stack::recurse(|| replace_paths(child, same_rows && at < unconditional, column));
    }
}
