//! Kernels of the functions of lists, maps, structs and vectors.
//!
//! A kernel reads offsets and one flat child array ([`lists`]), and never expands a constant to one value per row. Kernels that
//! rearrange elements only compute indices ([`gather`]), so they work for every element type. Those that compare elements are
//! instantiated for a few kinds of keys ([`elements`]).

mod aggregates;
mod elements;
mod gather;
mod lists;
mod maps;
mod reshape;
mod search;
mod sets;
mod sort;
pub(crate) mod strings;
mod structs;
mod vectors;

use arrow::array::ArrayRef;
use stoa_kernels::distance::Metric;
use stoa_plan::DataType;
use stoa_plan::functions::NestedFunction;

use crate::arguments::Arguments;
use crate::{Result, regexp};
pub(crate) use gather::{canonical, element_type, list_array, offset, reserve_elements};
pub(crate) use structs::struct_array;

pub(crate) fn evaluate(function: NestedFunction, call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    use NestedFunction as F;
    match function {
        F::ListValue | F::ListConcat | F::ConcatOperator | F::ListAppend | F::ListPrepend => reshape::concat(function, call, ty),
        F::ListExtract => reshape::extract(call),
        F::ListSlice => reshape::slice(call, ty),
        F::ListReverse => reshape::reverse(call, ty),
        F::Flatten => reshape::flatten(call, ty),
        F::ListResize => reshape::resize(call, ty),
        F::ListSelect | F::ListWhere => reshape::select(call, ty),
        F::ListZip => reshape::zip(call, ty),
        F::Range | F::Series => reshape::range(call, function == F::Series, ty),
        F::ListContains | F::MapContains => search::contains(call),
        F::EqualsAny => search::equals_any(call),
        F::ListPosition => search::position(call),
        F::ListPositions | F::ListRemove | F::ListReplace => search::all_matches(function, call, ty),
        F::ListHasAny | F::ListHasAll => sets::has(call, function == F::ListHasAll),
        F::ListIntersect | F::ListExcept => sets::intersect(call, function == F::ListIntersect, ty),
        F::ListDistinct => sets::distinct(call, ty),
        F::ListUnique => sets::count_distinct(call),
        F::ListSort | F::ListGradeUp => sort::sort(call, function == F::ListGradeUp, ty),
        F::ListMin | F::ListMax => sort::extreme(call, function == F::ListMax),
        F::ListMode => sort::mode(call),
        F::ListEntropy => sort::entropy(call),
        F::ListHistogram => sort::histogram(call, ty),
        F::ListTopK => sort::top_k(call, ty),
        F::ListLength | F::ListCount => aggregates::count(call, function == F::ListLength),
        F::ListSum | F::ListAverage => aggregates::sum(call, function == F::ListAverage, ty),
        F::ListProduct => aggregates::statistic(call, |numbers| Some(numbers.iter().product())),
        F::ListMedian => aggregates::statistic(call, |numbers| Some(aggregates::median(numbers))),
        F::ListMad => aggregates::statistic(call, |numbers| Some(aggregates::median_deviation(numbers))),
        F::ListVarSamp => aggregates::statistic(call, |numbers| aggregates::variance(numbers, true)),
        F::ListVarPop => aggregates::statistic(call, |numbers| aggregates::variance(numbers, false)),
        F::ListStddevSamp => aggregates::statistic(call, |numbers| aggregates::variance(numbers, true).map(f64::sqrt)),
        F::ListStddevPop => aggregates::statistic(call, |numbers| aggregates::variance(numbers, false).map(f64::sqrt)),
        F::ListBoolAnd | F::ListBoolOr => aggregates::boolean(call, function == F::ListBoolAnd),
        F::ListToString => strings::join(call),
        F::StringToArray | F::StringSplit => strings::split(call, function == F::StringToArray),
        F::RegexpSplit => regexp::lists::split(call),
        F::RegexpMatch => regexp::lists::groups(call),
        F::RegexpExtractAll => regexp::lists::all(call),
        F::StructPack => structs::pack(call, ty),
        F::StructExtract => structs::extract(call),
        F::StructConcat => structs::concat(call, ty),
        F::MapFromLists | F::MapFromEntries => maps::build(call, ty),
        F::MapExtract => maps::extract(call),
        F::MapLookUp => maps::look_up(call, ty),
        F::MapKeys | F::MapValues | F::MapEntries => maps::project(function, call, ty),
        F::MapConcat => maps::concat(call, ty),
        F::DotProduct => vectors::measure(function, call, Metric::Dot, |dot| dot),
        F::NegativeDotProduct => vectors::measure(function, call, Metric::Dot, |dot| -dot),
        F::Distance => vectors::measure(function, call, Metric::Euclidean, |distance| distance),
        F::ManhattanDistance => vectors::measure(function, call, Metric::Manhattan, |distance| distance),
        F::CosineSimilarity => vectors::measure(function, call, Metric::Cosine, |cosine| cosine),
        F::CosineDistance => vectors::measure(function, call, Metric::Cosine, |cosine| 1.0 - cosine),
        F::Norm => vectors::measure(function, call, Metric::Dot, f64::sqrt),
        F::Normalize => vectors::normalize(call, ty),
    }
}
