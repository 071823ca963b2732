//! The table of scalar functions: names, types, properties and documentation.
//!
//! A family of functions is a closed enum whose variants are declared together with their signatures. The binder types calls by them, the
//! optimizer reads their properties, `stoa-functions` has a kernel for every variant, and docs/sql/functions.md is written from them.
//!
//! To add a function:
//! 1. A line in the table of its family here, with an example; see `TextFunction::Upper`.
//! 2. An arm in the `match` of its family in `query/functions/src/`, which does not compile without it.
//! 3. `STOA_WRITE_DOCS=1 cargo test -p stoa --lib documentation_tests` writes the page and runs the examples.
//!
//! A new family is a file like `text.rs`, a variant of [`Function`] and a line in `FAMILIES`.

mod collation;
mod common_type;
mod condition;
mod hash;
mod json;
mod mysql;
mod mysql_time;
mod nested;
mod nested_types;
mod number;
mod operator;
mod pattern;
mod signature;
mod text;
mod time;

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::LazyLock;

pub use common_type::{common_type, matches_by_position};
pub use condition::ConditionFunction;
pub use hash::HashFunction;
pub use json::JsonFunction;
pub use mysql::MySqlFunction;
pub use mysql_time::MySqlTimeFunction;
pub use nested::NestedFunction;
pub use number::NumberFunction;
pub use operator::OperatorFunction;
pub use pattern::PatternFunction;
pub use signature::{Gives, Nulls, Parameter, Signature, Takes, Volatility};
pub use text::TextFunction;
pub use time::TimeFunction;

/// A scalar function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Function {
    /// That choose one of their arguments.
    Condition(ConditionFunction),
    /// Of texts.
    Text(TextFunction),
    /// Of regular expressions.
    Pattern(PatternFunction),
    /// Of numbers.
    Number(NumberFunction),
    /// Of dates and times.
    Time(TimeFunction),
    /// Of JSON.
    Json(JsonFunction),
    /// Hashes, encodings of bytes and identifiers.
    Hash(HashFunction),
    /// What stands for an operator or a cast.
    Operator(OperatorFunction),
    /// Of lists, maps, structs and vectors.
    Nested(NestedFunction),
    /// String and numeric functions of the MySQL dialect.
    MySql(MySqlFunction),
    /// Date and time functions of the MySQL dialect.
    MySqlTime(MySqlTimeFunction),
}

/// Distinguishes a [`NestedFunction`] from the JSON function of the same name in encoded plans.
const NESTED_PREFIX: &str = "nested ";

/// The functions of a family.
type Members = fn() -> Vec<Function>;

/// The functions of each family under the title that they have in the documentation; operators are no functions there.
pub const FAMILIES: [(&str, Members); 11] = [
    ("Conditional functions", || ConditionFunction::ALL.iter().copied().map(Function::Condition).collect()),
    ("Strings", || TextFunction::ALL.iter().copied().map(Function::Text).collect()),
    ("Regular expressions", || PatternFunction::ALL.iter().copied().map(Function::Pattern).collect()),
    ("Numbers", || NumberFunction::ALL.iter().copied().map(Function::Number).collect()),
    ("Dates and times", || TimeFunction::ALL.iter().copied().map(Function::Time).collect()),
    ("Lists, maps, structs and vectors", || NestedFunction::ALL.iter().copied().map(Function::Nested).collect()),
    ("JSON", || JsonFunction::ALL.iter().copied().map(Function::Json).collect()),
    ("Hashes and encodings", || HashFunction::ALL.iter().copied().map(Function::Hash).collect()),
    ("", || MySqlFunction::ALL.iter().copied().map(Function::MySql).collect()),
    ("", || MySqlTimeFunction::ALL.iter().copied().map(Function::MySqlTime).collect()),
    ("", || OperatorFunction::ALL.iter().copied().map(Function::Operator).collect()),
];

impl Function {
    /// What the optimizer writes itself.
    pub const COALESCE: Function = Function::Condition(ConditionFunction::Coalesce);

    /// The function of a name or alias in lower case, or of an [`encoded_name`](Self::encoded_name). SQL names of nested
    /// functions are resolved by [`NestedFunction::named`].
    #[must_use]
    pub fn named(name: &str) -> Option<Function> {
        static NAMES: LazyLock<HashMap<&str, Function>> = LazyLock::new(|| {
            let all = FAMILIES.iter().flat_map(|(_, functions)| functions());
            let all = all.filter(|function| !matches!(function, Function::Nested(_)));
            all.flat_map(|function| function.names().map(move |name| (name, function))).collect()
        });
        NAMES.get(name).copied().or_else(|| NestedFunction::named(name.strip_prefix(NESTED_PREFIX)?).map(Function::Nested))
    }

    /// Its line of the table.
    #[must_use]
    pub fn signature(self) -> &'static Signature {
        match self {
            Function::Condition(function) => function.signature(),
            Function::Text(function) => function.signature(),
            Function::Pattern(function) => function.signature(),
            Function::Number(function) => function.signature(),
            Function::Time(function) => function.signature(),
            Function::Json(function) => function.signature(),
            Function::MySql(function) => function.signature(),
            Function::MySqlTime(function) => function.signature(),
            Function::Hash(function) => function.signature(),
            Function::Operator(function) => function.signature(),
            Function::Nested(function) => function.signature(),
        }
    }

    /// Its name in encoded plans.
    #[must_use]
    pub fn encoded_name(self) -> Cow<'static, str> {
        match self {
            Function::Nested(_) => format!("{NESTED_PREFIX}{}", self.name()).into(),
            _ => self.name().into(),
        }
    }

    /// Its name in messages and in EXPLAIN.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.signature().name
    }

    /// All names of it.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let signature = self.signature();
        std::iter::once(signature.name).chain(signature.aliases.iter().copied())
    }
}

/// Declares a family. A line has the variant, names, parameters (optional ones after `;`), the result, properties (methods of
/// [`Signature`]), the meaning, and examples with their results.
macro_rules! family {
    ($(#[$documentation:meta])* $family:ident {$(
        $variant:ident $name:literal $(/ $alias:literal)*
        ($($parameter:ident: $takes:ident),* $(; $($optional:ident: $optional_takes:ident),+)?) -> $gives:expr, [$($property:ident),*],
        $meaning:literal $(, $example:literal => $result:literal)*;
    )*}) => {
        $(#[$documentation])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum $family {
            $(#[doc = $meaning] $variant,)*
        }

        impl $family {
            /// All of them, in the order of the table.
            pub const ALL: &[$family] = &[$($family::$variant),*];

            /// Its line of the table.
            #[must_use]
            pub fn signature(self) -> &'static $crate::functions::Signature {
                static SIGNATURES: &[$crate::functions::Signature] = &[$(
                    $crate::functions::Signature::new(
                        $name,
                        &[$($alias),*],
                        &[
                            $($crate::functions::Parameter {
                                name: stringify!($parameter),
                                takes: $crate::functions::Takes::$takes,
                                optional: false,
                            },)*
                            $($($crate::functions::Parameter {
                                name: stringify!($optional),
                                takes: $crate::functions::Takes::$optional_takes,
                                optional: true,
                            },)+)?
                        ],
                        $gives,
                        $meaning,
                        &[$(($example, $result)),*],
                    )$(.$property())*
                ),*];
                &SIGNATURES[self as usize]
            }
        }
    };
}
use family;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataType;

    #[test]
    fn names_are_unique_and_in_lower_case() {
        let mut seen = std::collections::HashSet::new();
        for function in FAMILIES.iter().flat_map(|(_, functions)| functions()) {
            for name in function.names() {
                assert_eq!(name, name.to_lowercase());
                let name = function.encoded_name().replace(function.name(), name);
                assert!(seen.insert(name.clone()), "{name} is the name of two functions");
                assert_eq!(Function::named(&name), Some(function));
            }
        }
    }

    #[test]
    fn arguments_are_checked_by_number_and_type() {
        let left = Function::Text(TextFunction::Left).signature();
        let text = DataType::Utf8;
        assert_eq!(left.pass(&[text, DataType::Int16]), Ok(vec![text, DataType::Int64]));
        assert_eq!(left.pass(&[text, DataType::Null]), Ok(vec![text, DataType::Int64]));
        assert_eq!(left.pass(&[text]), Err("left(text, length) does not take 1 argument".into()));
        let error = left.pass(&[text, DataType::Date]).unwrap_err();
        assert_eq!(error, "left(text, length): length must be an integer, not a DATE");
    }
}
