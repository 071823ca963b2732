//! The logical types of Kafka Connect and Debezium, for JSON and Avro alike. Each value becomes text that casts to its SQL type.
//!
//! A value outside the calendar becomes text that no cast accepts, so it is an error only where it is loaded.

use arrow::datatypes::DataType as Arrow;
use arrow::temporal_conversions::timestamp_s_to_datetime;
use num_bigint::BigInt;

pub(crate) const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
pub(crate) const BITS: &str = "io.debezium.data.Bits";
/// A struct of `scale` and `value`.
pub(crate) const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";
/// Debezium's values for PostgreSQL's infinite timestamps, in any unit.
const INFINITY: i64 = 9_223_372_036_825_200_000;
const NEGATIVE_INFINITY: i64 = -9_223_372_036_832_400_000;
/// The limits of PostgreSQL's NUMERIC.
const MAX_DECIMAL_BYTES: usize = 64 << 10;
const MAX_SCALE: i64 = 16_383;

/// The meaning of an integer. The number is that of the fractional digits of a second.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Temporal {
    Date,
    Time(u32),
    /// Without a time zone.
    Timestamp(u32),
    Instant(u32),
    Duration(u32),
}

impl Temporal {
    /// The type with a schema name. The `Zoned` and `Iso` types are text already.
    pub fn named(name: &str) -> Option<Temporal> {
        let name = name.strip_prefix("io.debezium.time.").or_else(|| name.strip_prefix("org.apache.kafka.connect.data."))?;
        let units = [("Micro", 6), ("Nano", 9), ("", 3)];
        match units.into_iter().find_map(|(unit, digits)| Some((name.strip_prefix(unit)?, digits)))? {
            ("Date", 3) => Some(Temporal::Date),
            ("Time", digits) => Some(Temporal::Time(digits)),
            ("Timestamp", digits) => Some(Temporal::Timestamp(digits)),
            ("Duration", digits) => Some(Temporal::Duration(digits)),
            _ => None,
        }
    }

    pub fn text(self, number: i64) -> String {
        let sign = if number < 0 { "-" } else { "" };
        let text = match self {
            Temporal::Date => number.checked_mul(86_400).and_then(timestamp_s_to_datetime).map(|time| time.date().to_string()),
            Temporal::Time(digits) | Temporal::Duration(digits) => {
                let (unit, width) = (10_u64.pow(digits), digits as usize);
                let (seconds, fraction) = (number.unsigned_abs() / unit, number.unsigned_abs() % unit);
                Some(format!("{sign}{:02}:{:02}:{:02}.{fraction:0width$}", seconds / 3600, seconds / 60 % 60, seconds % 60))
            }
            Temporal::Timestamp(_) if matches!(number, INFINITY | NEGATIVE_INFINITY) => Some(format!("{sign}infinity")),
            Temporal::Timestamp(digits) | Temporal::Instant(digits) => {
                let (unit, width) = (10_i64.pow(digits), digits as usize);
                let (fraction, zone) = (number.rem_euclid(unit), if matches!(self, Temporal::Instant(_)) { "Z" } else { "" });
                timestamp_s_to_datetime(number.div_euclid(unit)).map(|time| format!("{time}.{fraction:0width$}{zone}"))
            }
        };
        text.unwrap_or_else(|| format!("out of range ({number})"))
    }
}

/// `unscaled` is a big-endian two's complement integer. `None` if it is empty or absurdly long.
pub(crate) fn decimal_text(unscaled: &[u8], scale: i64) -> Option<String> {
    (1..=MAX_DECIMAL_BYTES).contains(&unscaled.len()).then_some(())?;
    let number = BigInt::from_signed_bytes_be(unscaled);
    Some(match scale {
        0 => number.to_string(),
        1..=MAX_SCALE => {
            let (sign, scale) = (if unscaled[0] >= 0x80 { "-" } else { "" }, scale as usize);
            let digits = format!("{:0>width$}", number.magnitude().to_string(), width = scale + 1);
            let (whole, fraction) = digits.split_at(digits.len() - scale);
            format!("{sign}{whole}.{fraction}")
        }
        _ => format!("{number}e{}", scale.checked_neg()?),
    })
}

/// The prefix keeps a numeric column from taking the digits for a number.
pub(crate) fn bytes_text(bytes: &[u8]) -> String {
    "\\x".to_owned() + &stoa_plan::types::internal::to_hex(bytes, false)
}

/// Whether a column needs to know the unit of an integer.
pub(crate) fn is_temporal(ty: stoa_plan::DataType) -> bool {
    element_type(&ty.to_arrow()).is_temporal()
}

/// The type of the innermost elements of a list, or the type itself.
fn element_type(ty: &Arrow) -> &Arrow {
    match ty {
        Arrow::List(item) => element_type(item.data_type()),
        other => other,
    }
}
