//! Expressions that are compiled once for all executions of a cached plan.
//!
//! A template reads its columns and its parameters alike, as *slots* about which only the type is known. Binding it to a layout and to
//! parameter values compiles nothing.

use std::sync::Arc;

use arrow::array::ArrayRef;
use hashbrown::HashMap;
use stoa_functions::budget::{Budget, Mark};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Literal, ParameterId};

use super::compile::Compiler;
use super::node::{Compiled, Node};
use super::{Evaluated, Expression, Parameters, literal};
use crate::{Batch, Error, Layout, Result, Settings};

/// A plan keeps no template whose folded constants are larger.
const KEPT_BYTES: usize = 1 << 10;

/// See the module.
#[derive(Debug)]
pub(crate) struct Template {
    body: Arc<Compiled>,
    slots: Vec<Slot>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Slot {
    Column(ColumnId),
    Parameter(ParameterId, DataType),
}

/// A template with the inputs of its slots.
#[derive(Debug)]
pub(crate) struct Instance {
    body: Arc<Compiled>,
    inputs: Vec<Input>,
}

#[derive(Debug)]
enum Input {
    Column(usize),
    Value(ArrayRef),
}

impl Template {
    /// A template for batches of any size.
    #[allow(clippy::redundant_closure_for_method_calls, reason = "the closure is generic over the compiler's lifetime")]
    pub fn compile(expr: &Expr, settings: &Settings) -> Result<Template> {
        Template::with(expr, settings, |compiler, expr| compiler.root(expr))
    }

    /// A template for few rows, which holds no data between executions. `None` if each execution should compile the expression.
    fn stateless(expr: &Expr, settings: &Settings) -> Option<Template> {
        let (mark, mut is_specialized) = (Mark::here(), false);
        expr.walk(&mut |part| is_specialized |= is_specialized_for_values(part));
        if is_specialized {
            return None;
        }
        let template = Template::with(expr, settings, |compiler, expr| compiler.compile(expr, 0)).ok()?;
        (mark.bytes() <= KEPT_BYTES && !template.body.volatile).then_some(template)
    }

    fn with(expr: &Expr, settings: &Settings, compile: impl Fn(&Compiler<'_>, &Expr) -> Result<Compiled>) -> Result<Template> {
        let mut free = 0;
        expr.walk_with_bodies(&mut |part| free = part.as_column().map_or(free, |id| free.max(id.0 + 1)));
        let (mut expr, mut slots, mut fields) = (expr.clone(), Vec::new(), Vec::<Field>::new());
        expr.walk_mut(&mut |part| {
            let (slot, id, ty) = match *part {
                Expr::Column(id, ty) => (Slot::Column(id), id, ty),
                Expr::Parameter(id, ty) => (Slot::Parameter(id, ty), ColumnId(free + slots.len() as u32), ty),
                _ => return,
            };
            let at = slots.iter().position(|known| *known == slot).unwrap_or_else(|| {
                slots.push(slot);
                fields.push(Field { id, name: String::new(), ty, nullable: true });
                slots.len() - 1
            });
            *part = Expr::Column(fields[at].id, ty);
        });
        let compiler = Compiler { layout: &Layout::of(&fields, &[]), parameters: &Parameters::default(), settings };
        Ok(Template { body: Arc::new(compile(&compiler, &expr)?), slots })
    }

    /// The expression of one execution, under the current budget.
    pub fn bind<'v>(
        &self,
        position: impl Fn(ColumnId) -> Result<usize>,
        value: impl Fn(ParameterId) -> Option<&'v Literal>,
    ) -> Result<Expression> {
        let mut columns = vec![];
        let input = |slot: &Slot| match *slot {
            Slot::Column(id) => position(id).inspect(|at| columns.push(*at)).map(Input::Column),
            Slot::Parameter(id, ty) => {
                let value = value(id).ok_or_else(|| Error::Internal(format!("parameter {} has no value", id.0)))?;
                let (value, ty) = (literal(value)?, ty.to_arrow());
                Ok(Input::Value(if *value.data_type() == ty { value } else { crate::cast(&value, &ty, false)? }))
            }
        };
        let instance = Instance { body: self.body.clone(), inputs: self.slots.iter().map(input).collect::<Result<_>>()? };
        columns.sort_unstable();
        let root = Arc::new(Compiled { node: Node::Instance(instance), columns, ..*self.body });
        Ok(Expression {
            root,
            text: String::new(),
            budget: Budget::current(),
            _constants: None,
            constant_bytes: 0,
            key_collation: None,
        })
    }
}

/// Whether a node builds an automaton, a set or a path from its constants, or has a body, to which slots do not reach.
fn is_specialized_for_values(expr: &Expr) -> bool {
    use BinaryOp::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    match expr {
        Expr::InList { .. } | Expr::Like { .. } | Expr::Lambda(_) => true,
        Expr::Binary { op, .. } => matches!(op, RegexMatch | RegexNotMatch | RegexIMatch | RegexNotIMatch),
        Expr::Function { args, .. } => {
            !expr.columns().is_empty() && args.iter().any(|arg| !matches!(arg, Expr::Literal(_)) && arg.columns().is_empty())
        }
        _ => false,
    }
}

impl Instance {
    pub(super) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let is_constant = !self.body.volatile && self.inputs.iter().all(|input| matches!(input, Input::Value(_)));
        let rows = if is_constant { 1 } else { batch.rows };
        let column = |(slot, input): (usize, &Input)| match input {
            Input::Column(at) => Ok(batch.columns[*at].clone()),
            Input::Value(value) if rows == 1 || self.body.takes_scalar(slot) => Ok(value.clone()),
            Input::Value(value) => Evaluated::Scalar(value.clone()).into_array(rows),
        };
        let value =
            self.body.evaluate(&Batch { columns: self.inputs.iter().enumerate().map(column).collect::<Result<_>>()?, rows })?;
        if is_constant { value.into_array(1).map(Evaluated::Scalar) } else { Ok(value) }
    }
}

/// The templates of an immutable plan that outlives them, by the addresses of its expressions.
#[derive(Debug, Default)]
pub(crate) struct Templates(HashMap<usize, Template>);

impl Templates {
    /// Compiles an expression, unless each execution should.
    pub fn add(&mut self, expr: &Expr, settings: &Settings) {
        if expr.as_column().is_none() {
            self.0.extend(Template::stateless(expr, settings).map(|template| (std::ptr::from_ref(expr).addr(), template)));
        }
    }

    /// Binds the template of an expression, or calls `compile` if it has none.
    pub fn bind_or(
        templates: Option<&Templates>,
        expr: &Expr,
        layout: &Layout,
        parameters: &Parameters,
        compile: impl FnOnce() -> Result<Expression>,
    ) -> Result<Expression> {
        let template = templates.and_then(|all| all.0.get(&std::ptr::from_ref(expr).addr()));
        template.map_or_else(compile, |template| template.bind(|id| layout.position(id), |id| parameters.get(&id)))
    }
}
