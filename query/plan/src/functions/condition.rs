//! Functions that choose one of their arguments, which get one type.

use super::{Gives, family};

family! {
    /// Functions that choose one of their arguments.
    ConditionFunction {
        Coalesce "coalesce" / "ifnull" / "nvl" (value: Common) -> Gives::First, [repeats, own_nulls, fallible],
            "Returns the first non-NULL argument.", "coalesce(NULL, 2, 3)" => "2";
        NullIf "nullif" (value: Common, other: Common) -> Gives::First, [own_nulls],
            "Returns NULL if the arguments are equal, otherwise `value`.", "nullif(1, 1)" => "NULL", "nullif(1, 2)" => "1";
        Greatest "greatest" (value: Common) -> Gives::First, [repeats, own_nulls],
            "Returns the largest argument, ignoring NULLs.", "greatest(1, NULL, 3)" => "3";
        Least "least" (value: Common) -> Gives::First, [repeats, own_nulls],
            "Returns the smallest argument, ignoring NULLs.", "least(1, NULL, 3)" => "1";
    }
}
