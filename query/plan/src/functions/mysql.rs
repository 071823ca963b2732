//! String and numeric functions of the MySQL dialect, and its implicit conversions. docs/sql/mysql-functions.md describes them.
//!
//! In that dialect, a call of `name` resolves to `mysql name`. The binder itself inserts the functions without that prefix.

use super::{Gives, family};
use crate::{DataType, Value};

fn quotient(_: &[DataType], constants: &[Option<Value>]) -> DataType {
    let scale = if let Some(Some(Value::Int(scale @ 0..=38))) = constants.get(2) { *scale as i8 } else { 0 };
    DataType::Decimal { precision: 38, scale }
}

family! {
    /// String and numeric functions of the MySQL dialect.
    MySqlFunction {
        NumberPrefix "number prefix" (text: Bytes) -> Gives::TEXT, [], "The number at the start of a string, or 0.";
        IntegerPrefix "integer prefix" (text: Bytes) -> Gives::TEXT, [], "The integer at the start of a string, or 0.";
        Signed "as signed" (x: Any) -> Gives::BIGINT, [], "A cast in which integers wrap around and other numbers saturate.";
        Unsigned "as unsigned" (x: Any) -> Gives::Type(DataType::UInt64), [], "A cast in which negative numbers wrap around.";
        Saturated "saturated integer" (x: Any) -> Gives::BIGINT, [], "The nearest BIGINT.";
        FloatText "float text" (x: Number) -> Gives::TEXT, [], "A floating-point number in MySQL's notation.";
        BytesAsCharacters "bytes as characters" (bytes: Bytes) -> Gives::TEXT, [],
            "One code point per byte, so that string functions apply to binary strings.";
        CharactersAsBytes "characters as bytes" (text: Text) -> Gives::BINARY, [], "The inverse of `bytes as characters`.";
        FromUtf16 "from utf16" (bytes: Bytes) -> Gives::TEXT, [], "Decodes big-endian UTF-16; NULL if invalid.";
        FiniteOrNull "finite or null" (x: Double) -> Gives::DOUBLE, [], "Replaces NaN and the infinities with NULL.";
        FiniteOrError "finite or error" (x: Double) -> Gives::DOUBLE, [fallible], "Rejects NaN and the infinities.";
        NonNegative "non-negative or null" (x: Double) -> Gives::DOUBLE, [], "Replaces negative numbers with NULL.";
        RoundEven "round to even" (x: Double; digits: Integer) -> Gives::DOUBLE, [], "Rounds with ties to even.";
        RoundedQuotient "rounded quotient" (dividend: Number, divisor: Number, scale: Integer) -> Gives::Derived(quotient), [fallible],
            "Divides decimals of 38 digits, with ties away from zero.";
        ShiftLeft "logical shift left" (bits: Integer, count: Integer) -> Gives::Type(DataType::UInt64), [], "`<<` on 64 bits.";
        ShiftRight "logical shift right" (bits: Integer, count: Integer) -> Gives::Type(DataType::UInt64), [], "`>>` on 64 bits.";
        Trim "trim string" (text: Text, part: Text, leading: Integer, trailing: Integer) -> Gives::TEXT, [],
            "Removes repetitions of a prefix or suffix.";
        RandomSequence "random sequence" (seed: Integer) -> Gives::DOUBLE, [volatile],
            "The next number of a generator that is seeded once. The executor holds its state.";
        Rand "mysql rand" (seed: Integer) -> Gives::DOUBLE, [], "The first number of a seeded generator.";
        RandomBytes "mysql random_bytes" (length: Integer) -> Gives::BINARY, [volatile, fallible], "1 to 1024 random bytes.";
        Sleep "mysql sleep" (seconds: Double) -> Gives::BIGINT, [volatile, fallible], "Waits, and returns 0.";
        Interval "mysql interval" (x: Double, bound: Double) -> Gives::BIGINT, [repeats, own_nulls],
            "The number of ascending bounds up to `x`; -1 for NULL.";
        Ascii "mysql ascii" (text: Bytes) -> Gives::BIGINT, [], "The first byte.";
        Ord "mysql ord" (text: Text) -> Gives::BIGINT, [], "The bytes of the first character as a number.";
        Char "mysql char" (bits: Integer) -> Gives::BINARY, [repeats, own_nulls], "The bytes of integers, skipping NULLs.";
        Quote "mysql quote" (text: Text) -> Gives::TEXT, [own_nulls], "A string literal with backslash escapes.";
        MakeSet "mysql make_set" (bits: Integer, member: Text) -> Gives::TEXT, [repeats, own_nulls],
            "Joins the members whose bits are set.";
        ExportSet "mysql export_set" (bits: Integer, on: Text, off: Text; separator: Text, count: Integer) -> Gives::TEXT, [],
            "A string for each bit, from the lowest.";
        RegexpReplace "mysql regexp_replace"
            (text: Text, pattern: Text, replacement: Text, start: Integer, nth: Integer, flags: Text) -> Gives::TEXT, [fallible],
            "Replaces the nth match, or all matches if `nth` is 0.";
        Compress "mysql compress" (bytes: Bytes) -> Gives::BINARY, [], "The length, followed by a zlib stream.";
        Uncompress "mysql uncompress" (bytes: Bytes) -> Gives::BINARY, [fallible], "The inverse of `compress`; NULL if invalid.";
        UncompressedLength "mysql uncompressed_length" (bytes: Bytes) -> Gives::BIGINT, [], "The length that `compress` stored.";
        InetAton "mysql inet_aton" (address: Text) -> Gives::BIGINT, [], "An IPv4 address, also in short form, as an integer.";
        Inet6Aton "mysql inet6_aton" (address: Text) -> Gives::BINARY, [], "An IP address as 4 or 16 bytes.";
        Inet6Ntoa "mysql inet6_ntoa" (address: Bytes) -> Gives::TEXT, [], "The inverse of `inet6_aton`.";
        IsIpv4 "mysql is_ipv4" (address: Text) -> Gives::BOOLEAN, [], "True for an IPv4 address.";
        IsIpv6 "mysql is_ipv6" (address: Text) -> Gives::BOOLEAN, [], "True for an IPv6 address.";
        IsIpv4Compat "mysql is_ipv4_compat" (address: Bytes) -> Gives::BOOLEAN, [], "True for `::a.b.c.d`.";
        IsIpv4Mapped "mysql is_ipv4_mapped" (address: Bytes) -> Gives::BOOLEAN, [], "True for `::ffff:a.b.c.d`.";
        IsUuid "mysql is_uuid" (text: Text) -> Gives::BOOLEAN, [], "True for a UUID.";
        UuidToBin "mysql uuid_to_bin" (text: Text; swap: Integer) -> Gives::BINARY, [fallible],
            "The 16 bytes of a UUID. `swap` exchanges the low and high time fields.";
        BinToUuid "mysql bin_to_uuid" (bytes: Bytes; swap: Integer) -> Gives::TEXT, [fallible], "The inverse of `uuid_to_bin`.";
    }
}
