//! The nesting limit of the JSON functions that recurse into documents.

use arrow::array::AsArray;
use stoa_json::internal::{MAX_DEPTH, is_too_deep};
use stoa_plan::functions::{Function, JsonFunction as J, OperatorFunction as O};

use crate::footprint::longest;
use crate::{Argument, Result, refused};

/// Rejects documents that are nested too deeply for the function.
pub(crate) fn check_depth(function: Function, arguments: &[Argument]) -> Result<()> {
    let recurses = match function {
        Function::Json(J::Contains | J::Overlaps | J::Merge | J::WithoutNulls | J::Pretty | J::Normal | J::Key) => true,
        Function::Json(J::Format | J::Depth | J::Search | J::MergePreserve | J::HasJson | J::HasString | J::HasDouble) => true,
        _ => matches!(function, Function::Json(J::Position) | Function::Operator(O::HasElement | O::ExtremeElement)),
    };
    let compares_elements = matches!(
        function,
        Function::Json(J::Sorted | J::Distinct | J::Without | J::Exchange | J::Histogram | J::Entropy | J::MostFrequent)
    );
    if !recurses && !compares_elements {
        return Ok(());
    }
    let long = arguments.iter().map(Argument::array).filter(|array| longest(array) > 2 * MAX_DEPTH);
    if long.filter_map(AsArray::as_string_view_opt).flatten().flatten().any(is_too_deep) {
        return refused(format!("a JSON document is nested more than {MAX_DEPTH} levels deep"));
    }
    Ok(())
}
