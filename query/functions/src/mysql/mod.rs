//! String and numeric functions of the MySQL dialect, and its implicit conversions.

mod addresses;
mod compression;
mod conversions;
mod numbers;
mod strings;
mod volatile;

use arrow::array::ArrayRef;
use arrow::datatypes::{Int64Type, UInt64Type};
use stoa_plan::functions::MySqlFunction;

use crate::arguments::Arguments;
use crate::{Result, number, refused, regexp};

pub use volatile::SeededRandom;

pub(crate) fn evaluate(function: MySqlFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    use MySqlFunction as M;
    match function {
        M::NumberPrefix => conversions::prefixes(arguments, true),
        M::IntegerPrefix => conversions::prefixes(arguments, false),
        M::Signed if !conversions::has_fraction(arguments) => conversions::integers::<Int64Type>(arguments, |x| x as i64),
        M::Signed | M::Saturated => conversions::integers::<Int64Type>(arguments, |x| i64::try_from(x).unwrap_or(i64::MAX)),
        M::Unsigned => conversions::integers::<UInt64Type>(arguments, |x| x as u64),
        M::FloatText => conversions::float_texts(arguments),
        M::BytesAsCharacters => conversions::bytes_as_characters(arguments),
        M::CharactersAsBytes => conversions::characters_as_bytes(arguments),
        M::FromUtf16 => conversions::from_utf16(arguments),
        M::FiniteOrNull => numbers::null_unless(arguments, f64::is_finite),
        M::FiniteOrError => numbers::finite(arguments),
        M::NonNegative => numbers::null_unless(arguments, |x| x >= 0.0),
        M::RoundEven => number::round_even(arguments),
        M::RoundedQuotient => numbers::rounded_quotient(arguments),
        M::ShiftLeft => numbers::shift(arguments, u64::checked_shl),
        M::ShiftRight => numbers::shift(arguments, u64::checked_shr),
        M::Interval => numbers::interval(arguments),
        M::RandomSequence => refused("RAND with a constant seed is not supported here"),
        M::Rand => volatile::first_random(arguments),
        M::RandomBytes => volatile::random_bytes(arguments),
        M::Sleep => volatile::sleep(arguments),
        M::Trim => strings::trim(arguments),
        M::Ascii => strings::ascii(arguments),
        M::Ord => strings::ord(arguments),
        M::Char => strings::from_integers(arguments),
        M::Quote => strings::quote(arguments),
        M::MakeSet => strings::make_set(arguments),
        M::ExportSet => strings::export_set(arguments),
        M::RegexpReplace => regexp::occurrences::replace(arguments),
        M::Compress => compression::compress(arguments),
        M::Uncompress => compression::uncompress(arguments),
        M::UncompressedLength => compression::uncompressed_length(arguments),
        M::InetAton => addresses::inet_aton(arguments),
        M::Inet6Aton => addresses::inet6_aton(arguments),
        M::Inet6Ntoa => addresses::inet6_ntoa(arguments),
        M::IsIpv4 => is_valid(arguments, addresses::ipv4),
        M::IsIpv6 => is_valid(arguments, addresses::ipv6),
        M::IsIpv4Compat => addresses::test(arguments, |address| address >> 32 == 0 && address > 1),
        M::IsIpv4Mapped => addresses::test(arguments, |address| address >> 32 == 0xffff),
        M::IsUuid => is_valid(arguments, addresses::parse_uuid),
        M::UuidToBin => addresses::uuid_to_bin(arguments),
        M::BinToUuid => addresses::bin_to_uuid(arguments),
    }
}

fn is_valid<T>(arguments: &Arguments<'_>, parse: fn(&str) -> Option<T>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.test(|row| Ok(parse(texts.at(row)).is_some()))
}
