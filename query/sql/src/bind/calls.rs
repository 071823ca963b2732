//! Calls of functions.

mod nested;

use sqlparser::ast::{
    DuplicateTreatment, Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned,
};
use stoa_error::Cause;
use stoa_plan::functions::{
    ConditionFunction, Function, HashFunction, JsonFunction, Nulls, OperatorFunction, Signature, Takes, TimeFunction, Volatility,
};
use stoa_plan::{DataType, Expr, Literal, Value, WindowFunction};

use super::expression::constant_text;
use super::literals::{cast, cast_later, folded, is_text, is_text_literal, plain_text};
use super::string_constants::resolved;
use super::{
    Calls, Expressions, Functions, aggregates, common_type, defined, elements, json, mysql, null, placed, rows, spelling, zones,
};
use crate::dialect::element_targets::SET_ELEMENT;
use crate::error::nearest;
use crate::parameters::Input;
use crate::syntax::COMPUTED_DEFAULT;
use crate::{Dialect, SqlError};

/// Up to here a DOUBLE has all integers.
const WHOLE: f64 = 9_007_199_254_740_992.0;

impl Expressions<'_, '_> {
    /// A call of any function.
    pub(super) fn function(&mut self, call: &Call) -> Result<Expr, SqlError> {
        // The grammar and the binder write some syntax as calls. A text can spell their names only in quotes.
        if let Some(name) = call.name.0.last().and_then(|part| part.as_ident()).filter(|name| name.quote_style.is_some())
            && [SET_ELEMENT, rows::PART, COMPUTED_DEFAULT, "is json"].iter().any(|own| name.value.eq_ignore_ascii_case(own))
        {
            return Err(
                SqlError::at(format!("function '{}' does not exist", name.value), name.span.start).because(Cause::NoFunction)
            );
        }
        if call.name.0.len() == 2
            && let Some(found) = self.namespace.find_function(&call.name, self.settings)?
        {
            return super::sql_functions::stored_call(self, call, &found);
        }
        if let Some(plain) = self.scopes.with_series_timestamp(call, self.columns)?.or_else(|| self.method(call)) {
            return self.function(&plain);
        }
        if self.settings.dialect.is_mysql()
            && let Some(value) = self.calls().mysql_time_call(call)?
        {
            return Ok(value);
        }
        if let Some(value) = self.special_call(call)? {
            return Ok(value);
        }
        if let Some(value) = self.mysql_scalar_function(call)? {
            return Ok(value);
        }
        let own = if self.settings.dialect.is_mysql() { mysql::rewritten(call) } else { None };
        match own.or_else(|| spelling::rewritten(call)) {
            Some(Ast::Function(other)) => self.called(&other),
            Some(other) => self.expr(&other),
            None => self.called(call),
        }
        .map(|value| self.conversions().formatted_json(call, value))
        .map_err(|error| placed(error, &call.name))
    }

    fn called(&mut self, call: &Call) -> Result<Expr, SqlError> {
        let name = call.name.0.last().and_then(|part| part.as_ident()).map(|name| name.value.to_lowercase());
        let name = name.filter(|_| call.name.0.len() == 1).unwrap_or_else(|| call.name.to_string().to_lowercase());
        if self.settings.native_types
            && let Some(other) = super::shorthand::extremes(&name, call)
        {
            return self.expr(&other);
        }
        if call.over.is_some() {
            return match defined::expanded(&name, call) {
                Some(other) => self.expr(&other),
                None => self.window(&name, call),
            };
        }
        if name == COMPUTED_DEFAULT {
            return self.calls().computed_default(&plain_arguments(&name, call)?);
        }
        if name == rows::PART {
            return self.part_of_row(call);
        }
        if name == "current_role" {
            self.settings.check_knows_roles()?;
        }
        if let Some(value) = self.functions().of_session(&name, call) {
            return Ok(self.namespace.session_value(&name, value));
        }
        if let Some(dialect) = Dialect::of_call(&name) {
            return self.calls().in_dialect(dialect, call);
        }
        if name == "grouping" || name == "grouping_id" {
            return self.grouping(call);
        }
        if let Some(aggregate) = aggregates::named(&name) {
            return self.aggregate(&name, aggregate, call);
        }
        if let Some(text) = self.calls().formatted(&name, call)? {
            return Ok(text);
        }
        if let Some(value) = self.nested_function(&name, call)? {
            return Ok(value);
        }
        if let Some(function) = Function::named(&name) {
            return self.scalar_call(&name, function, call);
        }
        if name == "columns" {
            self.scopes.current()?.meets_columns = true;
        }
        if let Some(function) = super::table_functions::named(&name) {
            return self.rows_of(&name, function, call);
        }
        if WindowFunction::named(&name).is_some() {
            return Err(SqlError::new(format!("window function '{name}' requires an OVER clause")));
        }
        match defined::expanded(&name, call) {
            Some(other) => self.expr(&other),
            None if matches!(name.as_str(), "charset" | "coercibility" | "collation" | "collation_version") => {
                self.calls().arguments(&name, call).and_then(|args| self.conversions().collation_property(&name, args))
            }
            None => self
                .functions()
                .pipeline_function(&name, call)
                .unwrap_or_else(|| super::sql_functions::other_call(self, &name, call)),
        }
    }

    fn scalar_call(&mut self, name: &str, function: Function, call: &Call) -> Result<Expr, SqlError> {
        refuse_clauses(name, call)?;
        if function.uses_sequence() {
            let value = self.sequence_call(function, &plain_arguments(name, call)?)?;
            return Ok(self.scopes.identified(value, call.name.span().start, self.columns));
        }
        let args = self.calls().arguments(name, call)?;
        let value = match function {
            Function::Condition(choice) => self.functions().written_choice(choice, args, plain_arguments(name, call)?)?,
            _ => self.functions().call(function, args)?,
        };
        let value = self.scopes.identified(value, call.name.span().start, self.columns);
        let is_uuid = matches!(function, Function::Hash(HashFunction::Uuid | HashFunction::TimeUuid));
        Ok(if is_uuid && self.settings.native_types && !self.settings.dialect.is_mysql() {
            zones::retyped(value, DataType::Uuid)
        } else {
            value
        })
    }
}

impl Calls<'_, '_> {
    /// An expression that has another dialect than what is around it.
    fn in_dialect(&mut self, dialect: Dialect, call: &Call) -> Result<Expr, SqlError> {
        let [value] = plain_arguments("the dialect", call)?[..] else { return Err(SqlError::new("expected one expression")) };
        let outside = std::mem::replace(&mut self.functions().settings.dialect, dialect);
        let is_exact = !outside.is_mysql() && self.conversions().columns.assigns_hidden_digits;
        let value = self.expr(value).map(|value| if is_exact { value } else { self.conversions().as_shown(value) });
        self.functions().settings.dialect = outside;
        value
    }

    /// The plain arguments of a call.
    pub(super) fn arguments(&mut self, name: &str, call: &Call) -> Result<Vec<Expr>, SqlError> {
        plain_arguments(name, call)?.into_iter().map(|arg| self.expr(arg)).collect()
    }
}

impl Functions<'_, '_> {
    /// A call with bound arguments: typed by the table of functions, and computed if they are constants.
    pub(super) fn call(&mut self, function: Function, mut args: Vec<Expr>) -> Result<Expr, SqlError> {
        if let Some(value) = self.record_call(function, &mut args)? {
            return Ok(value);
        }
        if let Some(value) = super::comparison::choice(self, function, &args)? {
            return Ok(value);
        }
        match function {
            Function::COALESCE => args = self.conversions().times_chosen(args)?,
            Function::Condition(_) => args = self.conversions().times_compared(args)?,
            _ => {}
        }
        if let Some(value) = super::namesakes::call(self, function, &mut args)? {
            return Ok(value);
        }
        if let Some(position) = self.find_label(function, &args)? {
            return Ok(position);
        }
        super::numbered::pass(function, &mut args, self.settings.dialect.is_mysql());
        if let Some(value) = self.mysql_scalar_call(function, &mut args)? {
            return Ok(value);
        }
        self.conversions().coerce_arguments(function, &mut args);
        if args.iter().any(|arg| matches!(arg.data_type(), DataType::Collated(_)))
            && !super::comparison::is_search(function, &args)
        {
            return self.collated_call(function, &args);
        }
        self.bytewise_call(function, args)
    }

    /// A call of `coalesce`, `greatest`, `least` or `nullif` whose arguments may be string literals.
    fn written_choice(&mut self, choice: ConditionFunction, args: Vec<Expr>, written: Vec<&Ast>) -> Result<Expr, SqlError> {
        let args = match (choice, &args[..]) {
            _ if self.settings.dialect.is_mysql() && !args.iter().any(|arg| arg.data_type().is_nested()) => args,
            // JSON is compared with a string by its text.
            (ConditionFunction::NullIf, [value, other]) if value.data_type().is_json() && is_text_literal(other) => args,
            _ => resolved(self.settings, args, written),
        };
        self.call(Function::Condition(choice), args)
    }

    /// As [`Functions::call`], once collations have been applied.
    pub(super) fn bytewise_call(&mut self, function: Function, mut args: Vec<Expr>) -> Result<Expr, SqlError> {
        if let Some(value) = self.container_call(function, &mut args)? {
            return Ok(value);
        }
        let signature = function.signature();
        if let Function::Time(time) = function
            && let Some(value) = self.present(time, &args)?
        {
            return Ok(value);
        }
        self.settings.note_call(function);
        if let Some(value) = self.time_overload(function, &args)? {
            return Ok(value);
        }
        match function {
            Function::Condition(_) => {
                args = self.conversions().truths_beside(args, false)?;
                args = chosen_arguments(function, args)?;
            }
            Function::Json(JsonFunction::ToJson) if args.len() == 1 && super::nested_operators::is_container(&args[0]) => {
                let value = json::document(self.columns.without_origin(args.swap_remove(0)))?;
                let stays_array =
                    value.data_type() == DataType::JsonArray && !self.settings.native_types && !matches!(value, Expr::Literal(_));
                return if stays_array { Ok(value) } else { cast(value, DataType::Json) };
            }
            Function::Json(function) => args = json::arguments(function, args)?,
            Function::Time(TimeFunction::ToChar) if args.len() == 2 && args[0].data_type().is_numeric() => {
                return self.number_as_text(args);
            }
            Function::Time(TimeFunction::DatePart) | Function::Operator(OperatorFunction::SecondsPart) => {
                args = of_clock(args)?;
            }
            Function::Time(TimeFunction::FromUnixtime) if args.len() == 1 && args[0].data_type().is_numeric() => {
                let instant = self.call(Function::Time(TimeFunction::ToTimestamp), args)?;
                return cast(instant, DataType::Timestamp);
            }
            _ => {}
        }
        let (args, passed) = self.passed(signature, args)?;
        let constants: Vec<Option<Value>> = args.iter().map(constant).collect();
        // What is passed as another type keeps its constant value as it was written.
        let ty = signature.result(&passed, &constants);
        let ty = if is_instant(function, &passed) { DataType::Instant } else { ty };
        let ty = if let Function::Json(function) = function { json::result_kind(function, &args).unwrap_or(ty) } else { ty };
        // What comes behind the value of coalesce may never be computed.
        let lazy = function == Function::COALESCE;
        let pass = |(arg, ty): (Expr, DataType)| if lazy { Ok(cast_later(arg, ty)) } else { cast(arg, ty) };
        let args = args.into_iter().zip(passed).map(pass).collect::<Result<Vec<_>, _>>()?;
        if signature.nulls == Nulls::Propagate && args.iter().any(|arg| matches!(constant(arg), Some(Value::Null))) {
            return Ok(null(ty));
        }
        if signature.volatility != Volatility::Immutable {
            return Ok(Expr::Function { function, args, ty });
        }
        let value = folded(Expr::Function { function, args, ty });
        match (ty, self.conversions().cut_digits(function, constants.get(1))) {
            (DataType::Decimal { precision, scale }, Some(digits)) => {
                cast(value, DataType::Decimal { precision, scale: digits.min(scale) })
            }
            _ => Ok(value),
        }
    }

    /// Arguments as a function of this signature takes them, and the types in which it does.
    fn passed(&self, signature: &Signature, mut args: Vec<Expr>) -> Result<(Vec<Expr>, Vec<DataType>), SqlError> {
        let parameters = signature.parameters.iter().chain(signature.parameters.last().into_iter().cycle());
        for (arg, parameter) in args.iter_mut().zip(parameters) {
            let value = std::mem::replace(arg, null(DataType::Null));
            let is_member = value.data_type() == DataType::JsonMember;
            *arg = match parameter.takes {
                Takes::Common | Takes::Element | Takes::Value => value,
                Takes::Integer if is_member => cast(value, DataType::Int64)?,
                Takes::Integer => whole(plain_text(elements::unmarked(value))),
                Takes::Number | Takes::Fraction | Takes::Double if is_member => json::as_number(value),
                Takes::Number | Takes::Fraction | Takes::Double => self.conversions().number(value)?,
                Takes::Json if value.data_type().is_nested() => json::document(value)?,
                Takes::Json => plain_text(self.conversions().as_member(value)?),
                Takes::Text if value.data_type() == DataType::Bool && self.columns.is_element(&value) => {
                    self.conversions().text(value)?
                }
                Takes::Text if value.data_type() == DataType::Binary && self.columns.may_be_label(&value) => {
                    cast(value, DataType::Utf8)?
                }
                Takes::Bytes if has_bytes_of_text(&value) => self.conversions().text(value)?,
                Takes::Bytes | Takes::Time | Takes::Clock | Takes::DateOrTime | Takes::TimeOrInterval if is_member => {
                    self.conversions().text(value)?
                }
                _ => plain_text(elements::unmarked(value)),
            };
        }
        let given: Vec<DataType> = args.iter().map(Expr::data_type).collect();
        let passed = signature.pass(&given).map_err(SqlError::of_type)?;
        for (arg, _) in args.iter_mut().zip(&passed).filter(|(_, ty)| **ty == DataType::Utf8) {
            if self.settings.dialect.is_mysql() {
                *arg = self.conversions().text(std::mem::replace(arg, null(DataType::Utf8)))?;
            }
        }
        Ok((args, passed))
    }

    /// `now()` and its like, with as many digits of a second as the argument names; `None` for other functions.
    fn present(&mut self, function: TimeFunction, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
        use TimeFunction::{CurrentDate, CurrentTime, LocalTimestamp};
        let of_session = matches!(function, CurrentDate | CurrentTime | LocalTimestamp);
        let unit = match args {
            _ if Function::Time(function).signature().volatility != Volatility::Stable => return Ok(None),
            [] => 1,
            [Expr::Literal(Literal { value: Value::Int(digits @ 0..=6), .. })] => 10i64.pow(6 - *digits as u32),
            _ => return Ok(None),
        };
        let now = if of_session { zones::clock(self.settings.now()) } else { self.settings.now() };
        let Some(value) = stoa_functions::at(function, now - now.rem_euclid(unit)) else { return Ok(None) };
        let value = stoa_functions::value_at(&value, 0).map_err(|error| crate::error::of_arrow(&error))?;
        let ty = Function::Time(function).signature().result(&[], &[]);
        let ty = if function == TimeFunction::Now { DataType::Instant } else { ty };
        Ok(Some(Expr::Literal(Literal { ty, value })))
    }

    /// Functions that name the session.
    fn of_session(&mut self, name: &str, call: &Call) -> Option<Expr> {
        let has_none = || plain_arguments(name, call).is_ok_and(|args| args.is_empty());
        let value = match name {
            "version" => Some(concat!("Stoa ", env!("CARGO_PKG_VERSION")).to_owned()),
            "database" | "schema" | "current_database" | "current_schema" => self.settings.session().database,
            "user" | "current_user" | "session_user" | "system_user" if has_none() => {
                return self.settings.input(Input::User).ok().map(Expr::Literal);
            }
            "current_role" if has_none() => return self.settings.input(Input::Role).ok().map(Expr::Literal),
            _ => return None,
        };
        self.settings.note_context();
        has_none().then(|| Expr::Literal(Literal { ty: DataType::Utf8, value: value.map_or(Value::Null, Value::Str) }))
    }
}

/// Whether a function makes a point in time of a number.
fn is_instant(function: Function, passed: &[DataType]) -> bool {
    use TimeFunction::{ToTimestamp, ToTimestampMicros, ToTimestampMillis, ToTimestampNanos};
    let makes = matches!(function, Function::Time(ToTimestamp | ToTimestampMillis | ToTimestampMicros | ToTimestampNanos));
    makes && passed.first().is_some_and(|ty| ty.is_numeric())
}

/// The arguments of `date_part`, which has some fields of a TIME too.
fn of_clock(mut args: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    if let [field, time] = &mut args[..]
        && time.data_type() == DataType::Time
    {
        let field = constant_text(field).unwrap_or_default().to_ascii_lowercase();
        if !["hour", "minute", "second", "millisecond", "microsecond", "epoch"].contains(&field.trim_end_matches('s')) {
            return Err(SqlError::new(format!("field {field} is not supported for TIME")));
        }
        *time = cast(time.clone(), DataType::Timestamp)?;
    }
    Ok(args)
}

/// Whether a function of bytes takes the text of a value. Programs hash `CASE ... ELSE '0' END` as a string.
fn has_bytes_of_text(value: &Expr) -> bool {
    let ty = value.data_type();
    matches!(ty, DataType::Uuid | DataType::Bool | DataType::Time) || ty.is_numeric() || ty.is_json() || ty.is_nested()
}

/// A whole DOUBLE is an integer: some clients send all numbers as DOUBLEs.
fn whole(arg: Expr) -> Expr {
    match arg {
        Expr::Literal(Literal { value: Value::Float(value), .. }) if value.fract() == 0.0 && value.abs() < WHOLE => {
            super::integer(value as i64)
        }
        arg => arg,
    }
}

fn constant(expr: &Expr) -> Option<Value> {
    if let Expr::Literal(literal) = expr { Some(literal.value.clone()) } else { None }
}

/// Arguments of which one is the result. A text that is no number makes texts of all.
fn chosen_arguments(function: Function, args: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let text = |arg: &Expr| is_text(arg.data_type());
    let number = |arg: &Expr| arg.data_type().is_numeric();
    if !args.iter().any(text) || !args.iter().any(number) {
        return Ok(args);
    }
    let readable = |arg: &Expr| constant_text(arg).is_none_or(|text| stoa_functions::exact(text).is_some());
    if function == Function::COALESCE {
        return if args.iter().all(readable) {
            Ok(args)
        } else {
            args.into_iter().map(|arg| cast(arg, DataType::Utf8)).collect()
        };
    }
    let fraction = |arg: &Expr| number(arg) && !arg.data_type().is_integer();
    if args.iter().any(|arg| text(arg) && constant_text(arg).is_none()) && args.iter().any(fraction) {
        return Err(SqlError::new(format!("{} cannot mix numbers and strings: add an explicit cast", function.name())));
    }
    if function == Function::Condition(ConditionFunction::NullIf) && args.iter().all(readable) {
        return common_type::comparable(args);
    }
    Ok(args)
}

/// The arguments of a call that has nothing but plain ones.
pub(super) fn plain_arguments<'a>(name: &str, call: &'a Call) -> Result<Vec<&'a Ast>, SqlError> {
    let args = match &call.args {
        FunctionArguments::None => return Ok(vec![]),
        FunctionArguments::List(list) => &list.args,
        FunctionArguments::Subquery(_) => {
            return Err(SqlError::new(format!("a subquery argument of {name} must be in its own parentheses")));
        }
    };
    let expr = |arg: &'a FunctionArg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        other => Err(SqlError::at(format!("{name}() has no argument {other}"), other.span().start)),
    };
    args.iter().map(expr).collect()
}

/// What only aggregates and window functions take.
pub(super) fn refuse_clauses(name: &str, call: &Call) -> Result<(), SqlError> {
    let (distinct, clauses) = match &call.args {
        FunctionArguments::List(list) => {
            (list.duplicate_treatment == Some(DuplicateTreatment::Distinct), !list.clauses.is_empty())
        }
        FunctionArguments::None | FunctionArguments::Subquery(_) => (false, false),
    };
    let clauses = [
        ("DISTINCT", distinct),
        ("FILTER", call.filter.is_some()),
        ("WITHIN GROUP", !call.within_group.is_empty()),
        ("IGNORE or RESPECT NULLS", call.null_treatment.is_some()),
        ("a clause after the arguments", clauses),
        ("parameters before the arguments", !matches!(call.parameters, FunctionArguments::None)),
    ];
    match clauses.iter().find(|(_, there)| *there) {
        Some((clause, _)) => Err(SqlError::new(format!("'{name}' is not an aggregate: {clause} is not allowed"))),
        None => Ok(()),
    }
}

/// `refused_in`: what is being bound, if that cannot call SQL functions.
pub(super) fn no_function(name: &str, refused_in: Option<&str>) -> SqlError {
    if let Some(defined) = super::DEFINED.iter().find(|defined| defined.name == name) {
        return SqlError::new(format!("wrong arguments for '{name}': expected {name}({})", defined.parameters.join(", ")));
    }
    let scalar = stoa_plan::functions::FAMILIES.iter().flat_map(|(_, functions)| functions());
    let scalar = scalar.flat_map(Function::names).filter(|name| !name.contains(' '));
    let all = scalar.chain(aggregates::names()).chain(super::DEFINED.iter().map(|defined| defined.name));
    let near = nearest(name, all).map(|near| format!("; did you mean '{near}'?"));
    let place = refused_in.map(|place| format!(" in {place}, which can call only built-in functions")).unwrap_or_default();
    SqlError::new(format!("function '{name}' does not exist{place}{}", near.unwrap_or_default())).because(Cause::NoFunction)
}
