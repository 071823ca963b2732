//! Calls of functions.

use std::sync::{Arc, Mutex, PoisonError};

use arrow::array::{AsArray, Float64Array};
use arrow::datatypes::{DataType as Arrow, Int64Type};
use stoa_functions::{Argument, SeededRandom};
use stoa_plan::DataType;
use stoa_plan::functions::{Function, JsonFunction, MySqlFunction, OperatorFunction, Volatility};

use super::cast::cast_array;
use super::node::{Compiled, Node};
use super::value::Evaluated;
use crate::context::fast_paths::FastPath;
use crate::{Batch, Bounds, Error, Result, Settings};

/// A call of a function.
#[derive(Debug)]
pub(crate) struct Call {
    function: Function,
    args: Vec<Compiled>,
    /// The types in which the arguments are passed.
    passed: Vec<Arrow>,
    ty: DataType,
    /// The state of `RAND(seed)`, which continues from batch to batch.
    generator: Mutex<Option<SeededRandom>>,
    /// Whether it may be evaluated together with the call that is its first argument.
    may_fuse: bool,
}

/// What is known of a call.
pub(crate) struct Properties {
    pub(crate) volatile: bool,
    pub(crate) fallible: bool,
}

impl Call {
    /// Resolves the function and the types that it takes.
    pub(crate) fn compile(function: Function, args: Vec<Compiled>, ty: DataType) -> Result<(Call, Properties)> {
        let given: Vec<DataType> = args.iter().map(|arg| arg.ty).collect();
        let signature = function.signature();
        let types = signature.pass(&given).map_err(Error::User)?;
        let properties = Properties {
            volatile: signature.volatility != Volatility::Immutable,
            fallible: signature.fallible || !types.iter().map(|ty| ty.stored()).eq(given),
        };
        // Elements of nested values keep their canonical width.
        let form = if let Function::Nested(_) = function { DataType::to_arrow } else { argument_type };
        let passed = types.into_iter().map(form).collect();
        Ok((Call { function, args, passed, ty, generator: Mutex::default(), may_fuse: false }, properties))
    }

    /// The bounds of a result that constant arguments limit.
    pub(crate) fn bounds(function: Function, args: &[Compiled]) -> Option<Bounds> {
        let (Function::Operator(OperatorFunction::RangeNumber), [limits, ..]) = (function, args) else { return None };
        // Each range after the first takes at least one byte of the argument.
        let bytes = limits.constant()?.as_binary_opt::<i32>()?.value_data().len();
        Some(Bounds { range: Some((0, bytes as i128)) })
    }

    pub(crate) fn args_mut(&mut self) -> &mut Vec<Compiled> {
        &mut self.args
    }

    /// Fuses the call with the parsing of its argument, if that is possible.
    pub(crate) fn fuse_json(&mut self, settings: &Settings) {
        self.may_fuse = self.fused_json().is_some() && settings.uses(FastPath::FusedJsonExtraction);
    }

    /// The function and the unparsed string, if this extracts a constant path from `json_parse` of that string.
    fn fused_json(&self) -> Option<(JsonFunction, &Compiled)> {
        use JsonFunction::{Extract, ExtractText, Parse, Part};
        let Function::Json(function @ (Extract | Part | ExtractText)) = self.function else { return None };
        let [Compiled { node: Node::Call(inner), .. }, paths @ ..] = &self.args[..] else { return None };
        let (Function::Json(Parse), [text]) = (inner.function, &inner.args[..]) else { return None };
        let are_constant = paths.iter().all(|path| path.constant().is_some_and(|path| path.logical_null_count() == 0));
        (are_constant && text.ty == DataType::Utf8).then_some((function, text))
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let mut arguments = Vec::with_capacity(self.args.len());
        let (fused, first) = self.fused_json().filter(|_| self.may_fuse).unzip();
        for (arg, ty) in first.or(self.args.first()).into_iter().chain(self.args.iter().skip(1)).zip(&self.passed) {
            let value = arg.canonical(batch)?;
            let array = cast_array(value.array(), ty, false)?;
            arguments.push(if value.is_scalar() { Argument::Constant(array) } else { Argument::Column(array) });
        }
        if self.function.uses_session_state() {
            return super::sequences::call_session(self.function, &arguments, batch.rows, self.ty).map(Evaluated::Array);
        }
        if self.function.uses_sequence() {
            return super::sequences::evaluate(self.function, &arguments, batch.rows).map(Evaluated::Array);
        }
        if let (Function::MySql(MySqlFunction::RandomSequence), [seed]) = (self.function, &arguments[..]) {
            let seed = seed.array().as_primitive::<Int64Type>().values().first().copied().unwrap_or(0);
            let mut state = self.generator.lock().unwrap_or_else(PoisonError::into_inner);
            let generator = state.get_or_insert_with(|| SeededRandom::new(seed));
            return Ok(Evaluated::Array(Arc::new(Float64Array::from_iter_values((0..batch.rows).map(|_| generator.draw())))));
        }
        let _waiting = (self.function == Function::MySql(MySqlFunction::Sleep)).then(stoa_scheduler::blocking);
        let varies = arguments.is_empty() || self.function.signature().volatility == Volatility::Volatile;
        let constant = !varies && arguments.iter().all(|a| matches!(a, Argument::Constant(_)));
        let rows = if constant { 1 } else { batch.rows };
        let result = match fused.filter(|_| arguments[0].array().logical_null_count() < arguments[0].array().len()) {
            Some(function) => stoa_functions::json::parse_and_extract(function, &arguments, rows)?,
            None => stoa_functions::evaluate_as(self.function, &arguments, rows, self.ty)?,
        };
        let result = cast_array(&result, &self.ty.to_arrow(), false)?;
        Ok(if constant { Evaluated::Scalar(result) } else { Evaluated::Array(result) })
    }
}

/// The form in which functions take a type: DECIMALs are in 128 bits.
pub(super) fn argument_type(ty: DataType) -> Arrow {
    match ty.to_arrow() {
        Arrow::Decimal64(precision, scale) => Arrow::Decimal128(precision, scale),
        other => other,
    }
}
