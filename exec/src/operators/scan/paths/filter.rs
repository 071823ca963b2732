//! Translates a filter on a path column into predicates of child columns.

use stoa_columnstore::encoding::shredded::{JsonType, ShreddedPath};
use stoa_columnstore::{Datum, Predicate, Zone};
use stoa_plan::functions::JsonFunction;
use stoa_plan::paths::Usage;
use stoa_plan::{DataType, Expr, Field, ScanColumn};

use super::json::{JsonPath, sql_type, substitute};
use super::{Kind, PathColumn};
use crate::Result;
use crate::expression::native_predicate;
use crate::operators::scan::ScanInput;

/// A filter that reads one path column. It stays in the residual for the segments where no predicate decides it.
pub(super) struct PathFilter {
    /// Its position among the filters of the scan.
    pub conjunct: usize,
    /// The position of the path column.
    pub column: usize,
    /// The predicate on the values of that column.
    pub own: Option<Predicate>,
    /// The predicate on a typed child, by [`JsonType`].
    by_type: [Option<Predicate>; JsonType::ALL.len()],
}

impl PathFilter {
    pub fn new(conjunct: usize, expr: &Expr, at: usize, column: &PathColumn, input: &ScanInput<'_>) -> Result<PathFilter> {
        let Field { id, ty: own_type, .. } = column.field;
        let of_type = |ty| ScanColumn { ordinal: 0, field: Field { ty, ..column.field.clone() } };
        // Predicates are reordered and see whole dictionaries, so they must not fail.
        let own = input
            .predicate(expr, &of_type(own_type))?
            .filter(|own| !matches!(own, Predicate::Function(_)) || !input.may_fail(expr));
        let mut filter = PathFilter { conjunct, column: at, own, by_type: Default::default() };
        let (Kind::Json(json), Some(own)) = (&column.kind, &filter.own) else { return Ok(filter) };
        for ty in JsonType::ALL {
            let native = |expr: &Expr| native_predicate(expr, &of_type(sql_type(ty)), input.parameters, input.settings);
            filter.by_type[ty as usize] = match (&json.by_type[ty as usize], own) {
                _ if json.usage == Usage::Failure => None,
                (Some(typed), _) if typed.expr.as_column().is_some() => Some(own.clone()),
                (_, Predicate::Function(_)) => None,
                (Some(_), Predicate::IsNull | Predicate::IsNotNull) => Some(own.clone()),
                (Some(typed), _) if typed.keeps_values => Some(own.clone()),
                (Some(_), _) if ty == JsonType::Integer && own_type == DataType::Float64 => integer_range(own),
                (Some(_), _) if ty == JsonType::Integer && matches!(own_type, DataType::Decimal { .. }) => native(expr)?,
                (Some(typed), _) => native(&substitute(expr, &Expr::Column(id, own_type), &typed.expr))?,
                (None, _) => of_plain(json.plain, own, ty),
            };
        }
        Ok(filter)
    }

    /// The predicate that decides the filter for all but the untyped values of a path.
    pub fn predicate(&self, json: &JsonPath, path: &ShreddedPath, zone: &Zone) -> Option<&Predicate> {
        let predicate = self.by_type[path.ty as usize].as_ref()?;
        let agrees = match json.plain {
            Some(JsonFunction::Extract) => !path.has_json_nulls,
            Some(JsonFunction::Part | JsonFunction::ExtractText) => true,
            _ => json.typed(path).is_some_and(|typed| typed.is_lossless(zone)),
        };
        let misses_rows = path.is_sparse && matches!(predicate, Predicate::IsNull | Predicate::Function(_));
        (agrees && path.depth == json.keys.len() && !misses_rows).then_some(predicate)
    }
}

/// A predicate on the JSON or the text of a value, in terms of the typed value.
fn of_plain(function: Option<JsonFunction>, predicate: &Predicate, ty: JsonType) -> Option<Predicate> {
    use JsonFunction::{Extract, ExtractText, Part};
    // These types have one spelling per value.
    let parse = |datum: &Datum| {
        let Datum::Bytes(bytes) = datum else { return None };
        let text = std::str::from_utf8(bytes).ok()?;
        Some(Datum::Int(match ty {
            JsonType::Boolean => text.parse::<bool>().ok()?.into(),
            _ => text.parse::<i64>().ok().filter(|value| value.to_string() == text)?.into(),
        }))
    };
    match (function?, predicate) {
        (Extract | Part | ExtractText, Predicate::IsNull | Predicate::IsNotNull) => Some(predicate.clone()),
        _ if !matches!(ty, JsonType::Integer | JsonType::Boolean) => None,
        (ExtractText, Predicate::In(values)) => Some(Predicate::In(values.iter().filter_map(parse).collect())),
        (ExtractText, Predicate::NotEqual(value)) => Some(parse(value).map_or(Predicate::IsNotNull, Predicate::NotEqual)),
        (ExtractText, _) if let Some(low) = predicate.point() => {
            let point = |value: Datum| Predicate::Range { low: Some((value.clone(), true)), high: Some((value, true)) };
            Some(parse(low).map_or(Predicate::In(vec![]), point))
        }
        _ => None,
    }
}

/// The integers within a range of doubles.
fn integer_range(predicate: &Predicate) -> Option<Predicate> {
    let Predicate::Range { low, high } = predicate else { return None };
    let bound = |bound: &Option<(Datum, bool)>, inward: fn(f64) -> f64| match bound {
        None => Some(None),
        Some((Datum::Float(value), included)) if value.abs() < i64::MAX as f64 => {
            Some(Some((Datum::Int(inward(*value) as i128), *included || value.fract() != 0.0)))
        }
        Some(_) => None,
    };
    Some(Predicate::Range { low: bound(low, f64::ceil)?, high: bound(high, f64::floor)? })
}
