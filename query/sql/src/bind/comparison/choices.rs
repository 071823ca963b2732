//! `nullif`, `greatest` and `least`, which compare their arguments and return one of them.
//!
//! Their kernels compare the stored values of a common type. Where that is not what `=` and `<` do, the call becomes a CASE.

use stoa_plan::functions::{ConditionFunction as C, Function};
use stoa_plan::{BinaryOp, DataType, Expr};

use super::{operand_pair, operands};
use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::expression::constant_text;
use crate::bind::keys::{Purpose, comparison_key};
use crate::bind::literals::{cast, folded, is_text, is_text_literal};
use crate::bind::{Functions, common_type};

/// The value of a call, or `None` if its kernel is right for these arguments.
pub(in crate::bind) fn choice(
    binder: &mut Functions<'_, '_>,
    function: Function,
    args: &[Expr],
) -> Result<Option<Expr>, SqlError> {
    match (function, args) {
        (Function::Condition(C::NullIf), [value, other]) => null_if(binder, value, other),
        (Function::Condition(C::Greatest | C::Least), _) if args.iter().any(|arg| arg.data_type().is_json()) => {
            extreme(binder, function, args)
        }
        _ => Ok(None),
    }
}

fn null_if(binder: &mut Functions<'_, '_>, value: &Expr, other: &Expr) -> Result<Option<Expr>, SqlError> {
    let types = [value.data_type(), other.data_type()];
    // The usual way to turn JSON null into NULL.
    if types[0].is_json() && constant_text(other) == Some("null") {
        return binder.null_if(value, &cast(other.clone(), DataType::Json)?).map(Some);
    }
    let all = |is: fn(DataType) -> bool| types.into_iter().all(is);
    let compared = match operand_pair(&binder.conversions(), [value.clone(), other.clone()], Purpose::Equality) {
        Ok([left, _]) => left.data_type(),
        Err(conflict) if types.iter().all(|ty| ty.text_collation().is_some()) => return Err(conflict),
        // Operands that cannot be compared, as in `nullif(n, '')`, may still have a common type.
        Err(_) => return Ok(None),
    };
    let has_kernel = match compared {
        _ if types.contains(&DataType::Null) => true,
        _ if compared.is_json() || types.into_iter().any(DataType::is_json) => false,
        DataType::Collated(_) => false,
        // A constant takes the precision of a FLOAT only in a comparison.
        DataType::Float32 => types[0] == types[1],
        _ if is_text_literal(value) || is_text_literal(other) => true,
        _ => {
            types[0] == types[1]
                || all(is_text)
                || all(DataType::is_numeric)
                || all(DataType::is_nested)
                || all(|ty| matches!(ty, DataType::Date | DataType::Timestamp | DataType::Instant))
        }
    };
    if has_kernel { Ok(None) } else { binder.null_if(value, other).map(Some) }
}

/// The first argument whose key is the extreme of its own and the later ones.
fn extreme(binder: &mut Functions<'_, '_>, function: Function, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
    let Ok(converted) = operands(&binder.conversions(), args.to_vec(), Purpose::Order) else { return Ok(None) };
    let keys: Vec<Expr> = converted.into_iter().map(|value| comparison_key(value, Purpose::Order)).collect();
    let mut conditions = vec![];
    for (at, key) in keys.iter().enumerate() {
        let rest = keys[at..].iter().map(|key| binder.copied(key)).collect::<Result<_, _>>()?;
        let best = folded(Expr::Function { function, args: rest, ty: key.data_type() });
        conditions.push(common_type::comparison(BinaryOp::Eq, key.clone(), best)?);
    }
    // If no argument can be converted, the result is still one of them.
    let any = binder.call(Function::COALESCE, args.to_vec())?;
    let ty = any.data_type();
    chosen(conditions, args.iter().cloned().chain([any]).map(|arg| cast(arg, ty)).collect::<Result<_, _>>()?).map(Some)
}
