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

/// The next whole number may have a digit more: `ceil(99.5)`.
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
            "The number without its sign.", "abs(-2.5)" => "2.5";
        Sign "signum" / "sign" (x: Double) -> Gives::DOUBLE, [],
            "-1, 0 or 1 for a number below 0, 0 or above.", "sign(-2.5)" => "-1.0";
        Round "round" (x: Number; digits: Integer) -> Gives::Derived(rounded), [fallible],
            "The nearest number with so many digits behind the point, or with zeros before it; halves are rounded away from zero.",
            "round(2.567, 2)" => "2.57", "round(1250, -2)" => "1300";
        Truncate "trunc" / "truncate" (x: Fraction; digits: Integer) -> Gives::First, [],
            "The number without further digits.", "trunc(2.567, 1)" => "2.500";
        Floor "floor" (x: Fraction) -> Gives::Derived(whole), [],
            "The largest whole number up to x.", "floor(-2.5)" => "-3.0";
        Ceil "ceil" / "ceiling" (x: Fraction) -> Gives::Derived(whole), [],
            "The smallest whole number from x on.", "ceil(2.1)" => "3.0";
        Sqrt "sqrt" (x: Double) -> Gives::DOUBLE, [fallible], "The square root of a number that is not below 0.", "sqrt(16)" => "4.0";
        Cbrt "cbrt" (x: Double) -> Gives::DOUBLE, [], "The cube root.", "cbrt(27)" => "3.0";
        Power "power" / "pow" (x: Double, exponent: Double) -> Gives::DOUBLE, [], "x to the power of an exponent.", "power(2, 10)" => "1024.0";
        Exp "exp" (x: Double) -> Gives::DOUBLE, [], "e to the power of x.", "exp(0)" => "1.0";
        Ln "ln" (x: Double) -> Gives::DOUBLE, [], "The natural logarithm.", "ln(1)" => "0.0";
        Log "log" (x: Double; y: Double) -> Gives::DOUBLE, [],
            "The logarithm of x to the base 10, or of y to the base x.", "log(100)" => "2.0", "log(2, 8)" => "3.0";
        Log2 "log2" (x: Double) -> Gives::DOUBLE, [], "The logarithm to the base 2.", "log2(8)" => "3.0";
        Log10 "log10" (x: Double) -> Gives::DOUBLE, [], "The logarithm to the base 10.", "log10(1000)" => "3.0";
        Gcd "gcd" (a: Integer, b: Integer) -> Gives::BIGINT, [fallible], "The greatest common divisor.", "gcd(12, 18)" => "6";
        Lcm "lcm" (a: Integer, b: Integer) -> Gives::BIGINT, [fallible], "The least common multiple.", "lcm(4, 6)" => "12";
        Factorial "factorial" (n: Integer) -> Gives::BIGINT, [fallible], "The product of the numbers from 1 to n.", "factorial(5)" => "120";
        Gamma "gamma" (x: Double) -> Gives::DOUBLE, [], "The gamma function: the factorial of x - 1, also between whole numbers.", "gamma(5)" => "24.0";
        LogGamma "lgamma" (x: Double) -> Gives::DOUBLE, [], "The natural logarithm of it.", "lgamma(1)" => "0.0";
        Erf "erf" (x: Double) -> Gives::DOUBLE, [], "The error function of normal distributions.", "round(erf(1), 4)" => "0.8427";
        BitCount "bit_count" (n: Integer) -> Gives::BIGINT, [], "How many bits are 1.", "bit_count(7)" => "3";
        WidthBucket "width_bucket" (x: Double, low: Double, high: Double, count: Integer) -> Gives::INT, [fallible],
            "The number of the bucket that x is in, where buckets of one width divide a range; 0 below it.",
            "width_bucket(5.35, 0, 10, 5)" => "3";
        Pi "pi" () -> Gives::DOUBLE, [], "The number π.", "pi()" => "3.141592653589793";
        Degrees "degrees" (x: Double) -> Gives::DOUBLE, [], "An angle in degrees.", "degrees(pi())" => "180.0";
        Radians "radians" (x: Double) -> Gives::DOUBLE, [], "An angle in radians.", "radians(180)" => "3.141592653589793";
        Sin "sin" (x: Double) -> Gives::DOUBLE, [], "The sine.", "sin(0)" => "0.0";
        Cos "cos" (x: Double) -> Gives::DOUBLE, [], "The cosine.", "cos(0)" => "1.0";
        Tan "tan" (x: Double) -> Gives::DOUBLE, [], "The tangent.", "tan(0)" => "0.0";
        Cot "cot" (x: Double) -> Gives::DOUBLE, [], "The cotangent.", "round(cot(1), 4)" => "0.6421";
        Asin "asin" (x: Double) -> Gives::DOUBLE, [], "The angle of a sine.", "asin(0)" => "0.0";
        Acos "acos" (x: Double) -> Gives::DOUBLE, [], "The angle of a cosine.", "acos(1)" => "0.0";
        Atan "atan" (y: Double; x: Double) -> Gives::DOUBLE, [],
            "The angle of a tangent, or of the point (x, y).", "atan(1)" => "0.7853981633974483";
        Atan2 "atan2" (y: Double, x: Double) -> Gives::DOUBLE, [], "The angle of the point (x, y).", "atan2(1, 1)" => "0.7853981633974483";
        Sinh "sinh" (x: Double) -> Gives::DOUBLE, [], "The hyperbolic sine.", "sinh(0)" => "0.0";
        Cosh "cosh" (x: Double) -> Gives::DOUBLE, [], "The hyperbolic cosine.", "cosh(0)" => "1.0";
        Tanh "tanh" (x: Double) -> Gives::DOUBLE, [], "The hyperbolic tangent.", "tanh(0)" => "0.0";
        Asinh "asinh" (x: Double) -> Gives::DOUBLE, [], "The inverse of sinh.", "asinh(0)" => "0.0";
        Acosh "acosh" (x: Double) -> Gives::DOUBLE, [], "The inverse of cosh.", "acosh(1)" => "0.0";
        Atanh "atanh" (x: Double) -> Gives::DOUBLE, [], "The inverse of tanh.", "atanh(0)" => "0.0";
        IsNan "isnan" (x: Double) -> Gives::BOOLEAN, [], "Whether x is NaN, the result of a computation that has none.", "isnan(1)" => "false";
        IsZero "iszero" (x: Double) -> Gives::BOOLEAN, [], "Whether x is 0.", "iszero(0.0)" => "true";
        NanOr "nanvl" (x: Double, y: Double) -> Gives::DOUBLE, [own_nulls], "x, or y if x is NaN.", "nanvl('NaN', 1)" => "1.0";
        Random "random" / "rand" () -> Gives::DOUBLE, [volatile],
            "A random number from 0 to 1, another one for each row.", "random() BETWEEN 0 AND 1" => "true";
    }
}
