//! Functions of numbers.

use super::{Gives, family};
use crate::{DataType, Value};

/// A DECIMAL with as many digits behind the point as are left, and room for a digit that is carried.
fn rounded(types: &[DataType], constants: &[Option<Value>]) -> DataType {
    let Some(DataType::Decimal { precision, scale }) = types.first().copied() else {
        return types.first().copied().unwrap_or(DataType::Float64);
    };
    let digits = match (types.len(), constants.get(1)) {
        (2.., Some(Some(Value::Int(digits)))) => *digits,
        (2.., Some(Some(Value::Null))) | (..2, _) => 0,
        _ => return DataType::Decimal { precision: (precision + 1).min(38), scale },
    };
    let kept = digits.clamp(0, scale.into()) as i8;
    let carries = scale == 0 && digits < 0;
    DataType::Decimal { precision: (precision + u8::from(carries)).min(38), scale: kept }
}

/// The next integer may have one more digit: `ceil(99.5)`.
fn whole(types: &[DataType], _constants: &[Option<Value>]) -> DataType {
    match types.first().copied() {
        Some(DataType::Decimal { precision, scale }) => DataType::Decimal { precision: (precision + 1).min(38), scale },
        other => other.unwrap_or(DataType::Float64),
    }
}

family! {
    /// Functions of numbers.
    NumberFunction {
        Abs "abs" (x: Number) -> Gives::First, [fallible],
            "Absolute value.", "abs(-2.5)" => "2.5";
        Sign "signum" / "sign" (x: Double) -> Gives::DOUBLE, [],
            "Returns -1, 0 or 1 if `x` is negative, zero or positive.", "sign(-2.5)" => "-1.0";
        Round "round" (x: Number; digits: Integer) -> Gives::Derived(rounded), [fallible],
            "Rounds to `digits` decimal places (default 0), with ties away from zero. Negative `digits` round to tens, hundreds and so on.",
            "round(2.567, 2)" => "2.57", "round(1250, -2)" => "1300";
        Truncate "trunc" / "truncate" (x: Fraction; digits: Integer) -> Gives::First, [],
            "Truncates toward zero to `digits` decimal places (default 0).", "trunc(2.567, 1)" => "2.500";
        Floor "floor" (x: Fraction) -> Gives::Derived(whole), [],
            "Rounds down to an integer value.", "floor(-2.5)" => "-3.0";
        Ceil "ceil" / "ceiling" (x: Fraction) -> Gives::Derived(whole), [],
            "Rounds up to an integer value.", "ceil(2.1)" => "3.0";
        Sqrt "sqrt" (x: Double) -> Gives::DOUBLE, [fallible],
            "Square root. A negative argument is an error.", "sqrt(16)" => "4.0";
        Cbrt "cbrt" (x: Double) -> Gives::DOUBLE, [], "Cube root.", "cbrt(27)" => "3.0";
        Power "power" / "pow" (x: Double, exponent: Double) -> Gives::DOUBLE, [],
            "Raises `x` to a power.", "power(2, 10)" => "1024.0";
        Exp "exp" (x: Double) -> Gives::DOUBLE, [], "Raises e to the power `x`.", "exp(0)" => "1.0";
        Ln "ln" (x: Double) -> Gives::DOUBLE, [], "Natural logarithm.", "ln(1)" => "0.0";
        Log "log" (x: Double; y: Double) -> Gives::DOUBLE, [],
            "Base-10 logarithm of `x`. With two arguments, logarithm of `y` to base `x`.",
            "log(100)" => "2.0", "log(2, 8)" => "3.0";
        Log2 "log2" (x: Double) -> Gives::DOUBLE, [], "Base-2 logarithm.", "log2(8)" => "3.0";
        Log10 "log10" (x: Double) -> Gives::DOUBLE, [], "Base-10 logarithm.", "log10(1000)" => "3.0";
        Gcd "gcd" (a: Integer, b: Integer) -> Gives::BIGINT, [fallible], "Greatest common divisor.", "gcd(12, 18)" => "6";
        Lcm "lcm" (a: Integer, b: Integer) -> Gives::BIGINT, [fallible], "Least common multiple.", "lcm(4, 6)" => "12";
        Factorial "factorial" (n: Integer) -> Gives::BIGINT, [fallible], "Factorial of `n`.", "factorial(5)" => "120";
        Gamma "gamma" (x: Double) -> Gives::DOUBLE, [], "Gamma function.", "gamma(5)" => "24.0";
        LogGamma "lgamma" (x: Double) -> Gives::DOUBLE, [], "Natural logarithm of the gamma function.", "lgamma(1)" => "0.0";
        Erf "erf" (x: Double) -> Gives::DOUBLE, [], "Gauss error function.", "round(erf(1), 4)" => "0.8427";
        BitCount "bit_count" (n: Integer) -> Gives::BIGINT, [], "Number of set bits.", "bit_count(7)" => "3";
        WidthBucket "width_bucket" (x: Double, low: Double, high: Double, count: Integer) -> Gives::INT, [fallible],
            "Bucket number of `x` in an equal-width histogram of `count` buckets; 0 below the range and `count + 1` above it.",
            "width_bucket(5.35, 0, 10, 5)" => "3";
        Pi "pi" () -> Gives::DOUBLE, [], "The constant π.", "pi()" => "3.141592653589793";
        Degrees "degrees" (x: Double) -> Gives::DOUBLE, [], "Converts radians to degrees.", "degrees(pi())" => "180.0";
        Radians "radians" (x: Double) -> Gives::DOUBLE, [], "Converts degrees to radians.", "radians(180)" => "3.141592653589793";
        Sin "sin" (x: Double) -> Gives::DOUBLE, [], "Sine of an angle in radians.", "sin(0)" => "0.0";
        Cos "cos" (x: Double) -> Gives::DOUBLE, [], "Cosine of an angle in radians.", "cos(0)" => "1.0";
        Tan "tan" (x: Double) -> Gives::DOUBLE, [], "Tangent of an angle in radians.", "tan(0)" => "0.0";
        Cot "cot" (x: Double) -> Gives::DOUBLE, [], "Cotangent of an angle in radians.", "round(cot(1), 4)" => "0.6421";
        Asin "asin" (x: Double) -> Gives::DOUBLE, [], "Arcsine, in radians.", "asin(0)" => "0.0";
        Acos "acos" (x: Double) -> Gives::DOUBLE, [], "Arccosine, in radians.", "acos(1)" => "0.0";
        Atan "atan" (y: Double; x: Double) -> Gives::DOUBLE, [],
            "Arctangent, in radians. With two arguments, equivalent to `atan2`.", "atan(1)" => "0.7853981633974483";
        Atan2 "atan2" (y: Double, x: Double) -> Gives::DOUBLE, [],
            "Four-quadrant arctangent of `y / x`, in radians.", "atan2(1, 1)" => "0.7853981633974483";
        Sinh "sinh" (x: Double) -> Gives::DOUBLE, [], "Hyperbolic sine.", "sinh(0)" => "0.0";
        Cosh "cosh" (x: Double) -> Gives::DOUBLE, [], "Hyperbolic cosine.", "cosh(0)" => "1.0";
        Tanh "tanh" (x: Double) -> Gives::DOUBLE, [], "Hyperbolic tangent.", "tanh(0)" => "0.0";
        Asinh "asinh" (x: Double) -> Gives::DOUBLE, [], "Inverse hyperbolic sine.", "asinh(0)" => "0.0";
        Acosh "acosh" (x: Double) -> Gives::DOUBLE, [], "Inverse hyperbolic cosine.", "acosh(1)" => "0.0";
        Atanh "atanh" (x: Double) -> Gives::DOUBLE, [], "Inverse hyperbolic tangent.", "atanh(0)" => "0.0";
        IsNan "isnan" (x: Double) -> Gives::BOOLEAN, [], "True if `x` is NaN (not a number).", "isnan(1)" => "false";
        IsZero "iszero" (x: Double) -> Gives::BOOLEAN, [], "True if `x` is zero.", "iszero(0.0)" => "true";
        NanOr "nanvl" (x: Double, y: Double) -> Gives::DOUBLE, [own_nulls],
            "Returns `y` if `x` is NaN, otherwise `x`.", "nanvl('NaN', 1)" => "1.0";
        Random "random" / "rand" () -> Gives::DOUBLE, [volatile],
            "Generates a random number between 0 and 1 for each row.", "random() BETWEEN 0 AND 1" => "true";
    }
}
