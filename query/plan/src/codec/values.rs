//! Fields, names, and the enumerations that have one name on both sides.

use capnp::struct_list;
use stoa_schema::limits::{MAX_COLUMNS, MAX_NAME_BYTES};
use stoa_schema::plan_capnp as wire;

use super::budget::length;
pub(super) use super::types::{decode_literal, decode_type, encode_literal, encode_type};
use super::{CodecError, newer};
use crate::{BinaryOp, ColumnId, Field, Phase, Side, TableFunction, UnaryOp};

/// Two functions between an enum of the plan and the one of the same variants in the schema.
macro_rules! enumeration {
    ($encode:ident, $decode:ident, $all:ident, $what:literal, $plan:ident, $wire:ident,
        [$($variant:ident)*]) => {
        #[allow(dead_code, reason = "tests have all variants of each")]
        pub(crate) const $all: &[$plan] = &[$($plan::$variant,)*];
        pub(super) fn $encode(value: $plan) -> wire::$wire {
            match value { $($plan::$variant => wire::$wire::$variant,)* }
        }
        pub(super) fn $decode(value: Result<wire::$wire, capnp::NotInSchema>) -> Result<$plan, CodecError> {
            Ok(match value.map_err(|e| newer($what, e))? { $(wire::$wire::$variant => $plan::$variant,)* })
        }
    };
}

enumeration!(encode_binary, decode_binary, ALL_BINARY, "binary operator", BinaryOp, BinaryOperator, [
    Eq NotEq Lt LtEq Gt GtEq IsDistinctFrom IsNotDistinctFrom And Or Add Sub Mul Div Mod BitAnd BitOr BitXor ShiftLeft ShiftRight
    Concat RegexMatch RegexIMatch RegexNotMatch RegexNotIMatch
]);
enumeration!(encode_unary, decode_unary, ALL_UNARY, "unary operator", UnaryOp, UnaryOperator, [
    Not Negate IsNull IsNotNull IsTrue IsNotTrue IsFalse IsNotFalse IsUnknown IsNotUnknown
]);
enumeration!(encode_side, decode_side, ALL_SIDES, "join side", Side, Side, [Left Right]);
enumeration!(encode_table_function, decode_table_function, ALL_TABLE_FUNCTIONS, "table function", TableFunction, TableFunction, [
    Series Range Elements StringToTable StringSplit RegexpSplitToTable JsonElements JsonEntries Unnest
]);

pub(super) fn encode_phase(phase: Phase, to: &mut wire::aggregate::Builder<'_>) {
    to.set_phase(match phase {
        Phase::Single | Phase::Local | Phase::Unsure => wire::Phase::Single,
        Phase::Partial => wire::Phase::Partial,
        Phase::Final => wire::Phase::Final,
        Phase::View(_) => wire::Phase::View,
    });
    to.set_local(phase == Phase::Local);
    if let Phase::View(id) = phase {
        to.set_view(id);
    }
}

pub(super) fn decode_phase(from: wire::aggregate::Reader<'_>) -> Result<Phase, CodecError> {
    Ok(match from.get_phase().map_err(|e| newer("aggregation phase", e))? {
        wire::Phase::Single if from.get_local() => Phase::Local,
        wire::Phase::Single => Phase::Single,
        wire::Phase::Partial => Phase::Partial,
        wire::Phase::Final => Phase::Final,
        wire::Phase::View => Phase::View(from.get_view()),
    })
}

/// A name for the message, if it is short enough.
pub(super) fn encode_name(name: &str) -> Result<&str, CodecError> {
    length("bytes in a name", name.len(), MAX_NAME_BYTES)?;
    Ok(name)
}

/// A name from the message.
pub(super) fn decode_name(name: capnp::text::Reader<'_>) -> Result<String, CodecError> {
    length("bytes in a name", name.len(), MAX_NAME_BYTES)?;
    Ok(name.to_str()?.to_owned())
}

pub(super) fn encode_field(field: &Field, mut to: wire::field::Builder<'_>) -> Result<(), CodecError> {
    to.set_id(field.id.0);
    to.set_name(encode_name(&field.name)?);
    to.set_nullable(field.nullable);
    encode_type(field.ty, to.init_type());
    Ok(())
}

pub(super) fn decode_field(from: wire::field::Reader<'_>) -> Result<Field, CodecError> {
    Ok(Field {
        id: ColumnId(from.get_id()),
        name: decode_name(from.get_name()?)?,
        ty: decode_type(from.get_type()?)?,
        nullable: from.get_nullable(),
    })
}

pub(super) fn encode_fields(fields: &[Field], to: &mut struct_list::Builder<'_, wire::field::Owned>) -> Result<(), CodecError> {
    for (i, field) in (0..to.len()).zip(fields) {
        encode_field(field, to.reborrow().get(i))?;
    }
    Ok(())
}

pub(super) fn decode_fields(
    what: &'static str,
    from: struct_list::Reader<'_, wire::field::Owned>,
) -> Result<Vec<Field>, CodecError> {
    length(what, from.len() as usize, MAX_COLUMNS)?;
    from.iter().map(decode_field).collect()
}
