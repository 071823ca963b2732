//! Signatures: what a function takes, what it gives, and what holds of it.

use super::common_type::common_type;
use super::nested_types;
use crate::{DataType, Value};

/// A line of the table of functions.
#[derive(Clone, Copy, Debug)]
pub struct Signature {
    /// The name, in lower case.
    pub name: &'static str,
    /// Further names.
    pub aliases: &'static [&'static str],
    /// What it takes; optional ones are last.
    pub parameters: &'static [Parameter],
    /// Whether the last parameter may be given any number of times.
    pub repeats: bool,
    /// The type of its result.
    pub gives: Gives,
    /// What it gives for a NULL.
    pub nulls: Nulls,
    /// When it gives the same again.
    pub volatility: Volatility,
    /// Whether it may fail for some values of its arguments.
    pub fallible: bool,
    /// What it does, for the documentation.
    pub meaning: &'static str,
    /// Calls, and their results as texts.
    pub examples: &'static [(&'static str, &'static str)],
}

/// A parameter of a function.
#[derive(Clone, Copy, Debug)]
pub struct Parameter {
    /// The name in documentation and errors.
    pub name: &'static str,
    /// Which arguments it takes.
    pub takes: Takes,
    /// Whether it can be left out.
    pub optional: bool,
}

/// A class of arguments. A text is read as whatever is taken, and NULL is a value of every type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// Every type, passed as it is.
    Any,
    /// Every type, but one for all arguments that are taken so.
    Common,
    /// A text, or what can be written as one.
    Text,
    /// Bytes; a text is those of its UTF-8.
    Bytes,
    /// An integer, as a BIGINT.
    Integer,
    /// A number, as a DOUBLE.
    Double,
    /// A number, passed as it is.
    Number,
    /// A number, an integer as a DOUBLE.
    Fraction,
    /// A DATE or TIMESTAMP, as a TIMESTAMP.
    Time,
    /// The same, or a TIME as one of 1970-01-01.
    Clock,
    /// A TIME.
    TimeOfDay,
    /// A DATE or TIMESTAMP, passed as it is.
    DateOrTime,
    /// A DATE, TIMESTAMP or INTERVAL, passed as it is.
    TimeOrInterval,
    /// An INTERVAL.
    Interval,
    /// JSON.
    Json,
    /// Every type, including NULL and TIMESTAMPTZ, unchanged.
    Value,
    /// A value of the common type of the list elements or map keys in the call.
    Element,
    /// A BOOLEAN.
    Boolean,
    /// A list; a vector as a list of FLOAT.
    List,
    /// A list whose elements share a type with the other such lists and with `Element` arguments.
    CommonList,
    /// A list, map or vector, unchanged.
    Collection,
    /// A list of lists.
    Lists,
    /// A list of structs with two fields.
    Entries,
    /// A list of numbers, unchanged.
    Numbers,
    /// A list of numbers, as DOUBLE.
    Doubles,
    /// A list of integers, as BIGINT.
    Integers,
    /// A list of booleans.
    Booleans,
    /// A list, with its elements as strings.
    Texts,
    /// A vector, or a list of numbers as FLOAT or DOUBLE.
    Vector,
    /// A map.
    Map,
    /// A map of one type for all such arguments.
    CommonMap,
    /// A struct.
    Struct,
}

/// The type of a result.
#[derive(Clone, Copy, Debug)]
pub enum Gives {
    /// Always the same.
    Type(DataType),
    /// That of the first argument, as it is passed.
    First,
    /// Derived from the types that are passed, and from the arguments that are constants.
    Derived(fn(&[DataType], &[Option<Value>]) -> DataType),
}

/// What a function gives for a NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nulls {
    /// NULL.
    Propagate,
    /// A result of its own.
    Own,
}

/// When a function gives the same again for the same arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volatility {
    /// Always.
    Immutable,
    /// During one statement.
    Stable,
    /// Never, as `random()`.
    Volatile,
}

impl Gives {
    pub(super) const BOOLEAN: Gives = Gives::Type(DataType::Bool);
    pub(super) const INT: Gives = Gives::Type(DataType::Int32);
    pub(super) const BIGINT: Gives = Gives::Type(DataType::Int64);
    pub(super) const DOUBLE: Gives = Gives::Type(DataType::Float64);
    pub(super) const DATE: Gives = Gives::Type(DataType::Date);
    pub(super) const TIME: Gives = Gives::Type(DataType::Time);
    pub(super) const TIMESTAMP: Gives = Gives::Type(DataType::Timestamp);
    pub(super) const INTERVAL: Gives = Gives::Type(DataType::Interval);
    pub(super) const JSON: Gives = Gives::Type(DataType::Json);
    pub(super) const TEXT: Gives = Gives::Type(DataType::Utf8);
    pub(super) const BINARY: Gives = Gives::Type(DataType::Binary);
}

impl Signature {
    pub(super) const fn new(
        name: &'static str,
        aliases: &'static [&'static str],
        parameters: &'static [Parameter],
        gives: Gives,
        meaning: &'static str,
        examples: &'static [(&'static str, &'static str)],
    ) -> Signature {
        let (nulls, volatility) = (Nulls::Propagate, Volatility::Immutable);
        Signature { name, aliases, parameters, repeats: false, gives, nulls, volatility, fallible: false, meaning, examples }
    }

    pub(super) const fn repeats(self) -> Signature {
        Signature { repeats: true, ..self }
    }

    pub(super) const fn own_nulls(self) -> Signature {
        Signature { nulls: Nulls::Own, ..self }
    }

    pub(super) const fn fallible(self) -> Signature {
        Signature { fallible: true, ..self }
    }

    pub(super) const fn stable(self) -> Signature {
        Signature { volatility: Volatility::Stable, ..self }
    }

    pub(super) const fn volatile(self) -> Signature {
        Signature { volatility: Volatility::Volatile, ..self }
    }

    /// How it is called: `lpad(text, length[, fill])`.
    #[must_use]
    pub fn usage(&self) -> String {
        let mut usage = format!("{}(", self.name);
        for (at, parameter) in self.parameters.iter().enumerate() {
            usage.push_str(if parameter.optional { "[" } else { "" });
            usage.push_str(if at > 0 { ", " } else { "" });
            usage.push_str(parameter.name);
        }
        usage.push_str(if self.repeats { ", ..." } else { "" });
        usage.extend(self.parameters.iter().filter(|parameter| parameter.optional).map(|_| ']'));
        usage + ")"
    }

    /// The types in which arguments of the given types are passed.
    ///
    /// # Errors
    /// What is wrong with the arguments, with the name of the function.
    pub fn pass(&self, given: &[DataType]) -> Result<Vec<DataType>, String> {
        let least = self.parameters.iter().filter(|parameter| !parameter.optional).count();
        if given.len() < least || (given.len() > self.parameters.len() && !self.repeats) {
            let plural = if given.len() == 1 { "" } else { "s" };
            return Err(format!("{} does not take {} argument{plural}", self.usage(), given.len()));
        }
        let parameters = self.parameters.iter().chain(self.parameters.last().into_iter().cycle());
        let pass = |(parameter, given): (&Parameter, &DataType)| {
            let wrong =
                || format!("{}: {} must be {}, not {}", self.usage(), parameter.name, parameter.takes.words(), words(*given));
            parameter.takes.pass(*given).ok_or_else(wrong)
        };
        let mut passed = parameters.clone().zip(given).map(pass).collect::<Result<Vec<_>, _>>()?;
        let mismatch =
            |types: &[DataType]| format!("{}: {} have no common type: add an explicit cast", self.usage(), listed(types));
        nested_types::unify(parameters.clone().map(|parameter| parameter.takes), &mut passed)
            .map_err(|types| mismatch(&types))?;
        let mut shared: Vec<&mut DataType> =
            parameters.zip(&mut passed).filter(|(parameter, _)| parameter.takes == Takes::Common).map(|(_, ty)| ty).collect();
        let types: Vec<DataType> = shared.iter().map(|ty| **ty).collect();
        let common = common_type(&types).ok_or_else(|| mismatch(&types))?;
        let common = if common == DataType::Null { DataType::Utf8 } else { common };
        shared.iter_mut().for_each(|ty| **ty = common);
        Ok(passed)
    }

    /// The type of the result for arguments that are passed in these types; `constants` has the values of those that are known.
    #[must_use]
    pub fn result(&self, passed: &[DataType], constants: &[Option<Value>]) -> DataType {
        match self.gives {
            Gives::Type(ty) => ty,
            Gives::First => passed.first().copied().unwrap_or(DataType::Null),
            Gives::Derived(derive) => derive(passed, constants),
        }
    }
}

impl Takes {
    /// The type in which an argument is passed; `None` if it is not taken.
    fn pass(self, given: DataType) -> Option<DataType> {
        use DataType::{Binary, Date, Float64, Instant, Int64, Interval, Json, Null, Time, Timestamp, Utf8};
        let any = matches!(given, Utf8 | Null);
        let (integer, number) = (given.is_integer(), given.is_numeric());
        // What clocks of the session show.
        let clock = if given == Instant { Timestamp } else { given };
        let is_time = matches!(clock, Date | Timestamp);
        let (taken, passed) = match self {
            Takes::Any => (true, if given == Null { Utf8 } else { clock }),
            Takes::Common | Takes::Value | Takes::Element => (true, given),
            Takes::Boolean => (any || given == DataType::Bool, DataType::Bool),
            Takes::Text => (given != Binary, Utf8),
            Takes::Bytes => (any || given == Binary, Binary),
            Takes::Integer => (any || integer, Int64),
            Takes::Double => (any || number, Float64),
            Takes::Number => (any || number, if number { given } else { Float64 }),
            Takes::Fraction => (any || number, if number && !integer { given } else { Float64 }),
            Takes::Time => (any || is_time, Timestamp),
            Takes::Clock => (any || is_time || given == Time, Timestamp),
            Takes::TimeOfDay => (any || clock == Timestamp || given == Time, Time),
            Takes::DateOrTime => (any || is_time, if any { Timestamp } else { clock }),
            Takes::TimeOrInterval => (any || is_time || given == Interval, if any { Timestamp } else { clock }),
            Takes::Interval => (any || given == Interval, Interval),
            Takes::Json => (any || given.is_json(), if any { Json } else { given }),
            _ => return nested_types::pass(self, given),
        };
        taken.then_some(passed)
    }

    /// For errors.
    fn words(self) -> &'static str {
        match self {
            Takes::Any | Takes::Common | Takes::Value | Takes::Element => "any value",
            Takes::Text => "a string",
            Takes::Bytes => "a string or BINARY",
            Takes::Integer => "an integer",
            Takes::Double | Takes::Number | Takes::Fraction => "a number",
            Takes::Time | Takes::DateOrTime => "a DATE or TIMESTAMP",
            Takes::Clock => "a DATE, TIME or TIMESTAMP",
            Takes::TimeOfDay => "a TIME or TIMESTAMP",
            Takes::TimeOrInterval => "a DATE, TIMESTAMP or INTERVAL",
            Takes::Interval => "an INTERVAL",
            Takes::Json => "JSON",
            Takes::Boolean => "a BOOLEAN",
            Takes::List | Takes::CommonList => "a list",
            Takes::Collection => "a list or map",
            Takes::Lists => "a list of lists",
            Takes::Entries => "a list of structs with two fields",
            Takes::Numbers | Takes::Doubles => "a list of numbers",
            Takes::Integers => "a list of integers",
            Takes::Booleans => "a list of booleans",
            Takes::Texts => "a list of strings",
            Takes::Vector => "a vector or a list of numbers",
            Takes::Map | Takes::CommonMap => "a map",
            Takes::Struct => "a struct",
        }
    }
}

fn listed(types: &[DataType]) -> String {
    types.iter().map(|ty| words(*ty)).collect::<Vec<_>>().join(" and ")
}

/// A type in errors.
fn words(ty: DataType) -> String {
    match ty {
        DataType::Null => "NULL",
        DataType::Bool => "a BOOLEAN",
        DataType::Float32 | DataType::Float64 => "a DOUBLE",
        DataType::Decimal { .. } => "a DECIMAL",
        DataType::Date => "a DATE",
        DataType::Time => "a TIME",
        DataType::Timestamp | DataType::Instant => "a TIMESTAMP",
        DataType::Interval => "an INTERVAL",
        DataType::Utf8 | DataType::Enum(_) | DataType::Collated(_) => "a string",
        DataType::Json | DataType::JsonArray | DataType::JsonMember => "JSON",
        _ if ty.is_nested() => return ty.name(),
        DataType::Uuid => "a UUID",
        DataType::Binary => "a BINARY",
        _ => "an integer",
    }
    .to_owned()
}
