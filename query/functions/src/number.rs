//! Functions of numbers.

mod float;
mod integer;
pub(crate) mod round;

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int64Type};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use stoa_plan::functions::NumberFunction;

use crate::Result;
use crate::arguments::Arguments;
use float::{pairs, singles};
pub use integer::scaled_quotient;
pub(crate) use round::round_even;

pub(crate) fn evaluate(function: NumberFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    use NumberFunction as N;
    match function {
        N::Abs => round::abs(arguments),
        N::Round => round::round(arguments),
        N::Truncate => round::truncate(arguments),
        N::Floor => round::whole(arguments, f64::floor, |_| 0),
        N::Ceil => round::whole(arguments, f64::ceil, |unit| unit - 1),
        N::Sign => singles(arguments, |x| if x == 0.0 { 0.0 } else { x.signum() }),
        N::Sqrt => float::sqrt(arguments),
        N::Cbrt => singles(arguments, f64::cbrt),
        N::Power => pairs(arguments, f64::powf),
        N::Exp => singles(arguments, f64::exp),
        N::Ln => singles(arguments, f64::ln),
        N::Log if arguments.len() > 1 => pairs(arguments, |base, x| x.log(base)),
        N::Log | N::Log10 => singles(arguments, f64::log10),
        N::Log2 => singles(arguments, f64::log2),
        N::Degrees => singles(arguments, f64::to_degrees),
        N::Radians => singles(arguments, f64::to_radians),
        N::Sin => singles(arguments, f64::sin),
        N::Cos => singles(arguments, f64::cos),
        N::Tan => singles(arguments, f64::tan),
        N::Cot => singles(arguments, |x| 1.0 / x.tan()),
        N::Asin => singles(arguments, f64::asin),
        N::Acos => singles(arguments, f64::acos),
        N::Atan if arguments.len() > 1 => pairs(arguments, f64::atan2),
        N::Atan => singles(arguments, f64::atan),
        N::Atan2 => pairs(arguments, f64::atan2),
        N::Sinh => singles(arguments, f64::sinh),
        N::Cosh => singles(arguments, f64::cosh),
        N::Tanh => singles(arguments, f64::tanh),
        N::Asinh => singles(arguments, f64::asinh),
        N::Acosh => singles(arguments, f64::acosh),
        N::Atanh => singles(arguments, f64::atanh),
        N::NanOr => float::nan_or(arguments),
        N::IsNan => float::test(arguments, f64::is_nan),
        N::IsZero => float::test(arguments, |x| x == 0.0),
        N::WidthBucket => float::width_bucket(arguments),
        N::Gcd => integer::pairs(arguments, "gcd", integer::gcd),
        N::Lcm => integer::pairs(arguments, "lcm", integer::lcm),
        N::Factorial => integer::factorial(arguments),
        N::Gamma => singles(arguments, libm::tgamma),
        N::LogGamma => singles(arguments, libm::lgamma),
        N::Erf => singles(arguments, libm::erf),
        N::BitCount => {
            let numbers = arguments.values::<Int64Type>(0);
            arguments.compute::<Int64Type>(|row| i64::from(numbers.at(row).count_ones()))
        }
        N::Pi => arguments.compute::<Float64Type>(|_| std::f64::consts::PI),
        N::Random => {
            let mut random = SmallRng::from_rng(&mut rand::rng());
            arguments.compute::<Float64Type>(|_| random.random())
        }
    }
}
