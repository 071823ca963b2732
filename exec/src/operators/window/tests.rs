//! Calls over random rows and frames against the definition of each function, row by row.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array};
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::{DataType as Arrow, Float64Type, Int64Type};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use stoa_plan::{
    AggregateFunction as F, ColumnId, DataType, Field, Frame, FrameBound, FrameExclusion, FrameUnits, Literal, Value,
};

use super::compiled::{Call, Compiled};
use super::*;
use crate::{Bounds, Layout, LayoutColumn, MemoryBudget, Settings};

/// Partition, order key, value.
type Row = (Option<i64>, Option<i64>, Option<i64>);

const FUNCTIONS: &[(WindowFunction, bool)] = &[
    (WindowFunction::Aggregate(F::Count), false),
    (WindowFunction::Aggregate(F::Count), true),
    (WindowFunction::Aggregate(F::Sum), false),
    (WindowFunction::Aggregate(F::Sum), true),
    (WindowFunction::Aggregate(F::Avg), false),
    (WindowFunction::Aggregate(F::Avg), true),
    (WindowFunction::Aggregate(F::Min), false),
    (WindowFunction::Aggregate(F::Max), false),
    (WindowFunction::Aggregate(F::BitXor), true),
    (WindowFunction::Aggregate(F::Median), false),
    (WindowFunction::Aggregate(F::VarPop), false),
    (WindowFunction::Aggregate(F::VarPop), true),
    (WindowFunction::FirstValue, false),
    (WindowFunction::LastValue, false),
];

fn frame() -> impl Strategy<Value = Frame> {
    let offset = |end: bool| {
        let unbounded = if end { FrameBound::UnboundedFollowing } else { FrameBound::UnboundedPreceding };
        prop_oneof![Just((None, 0)), (option::of(Just(unbounded)), -3i64..4)]
    };
    let units = select(&[FrameUnits::Rows, FrameUnits::Range, FrameUnits::Groups][..]);
    let exclude =
        select(&[FrameExclusion::NoOthers, FrameExclusion::CurrentRow, FrameExclusion::Group, FrameExclusion::Ties][..]);
    (units, offset(false), offset(true), exclude).prop_map(|(units, start, end, exclude)| {
        let literal = |by: i64| match units {
            FrameUnits::Range => Literal { ty: DataType::Int64, value: Value::Int(by) },
            _ => Literal { ty: DataType::UInt64, value: Value::UInt(by as u64) },
        };
        let bound = |(unbounded, by): (Option<FrameBound>, i64)| {
            unbounded.unwrap_or_else(|| match by {
                0 => FrameBound::CurrentRow,
                by if by < 0 => FrameBound::Preceding(literal(-by)),
                by => FrameBound::Following(literal(by)),
            })
        };
        Frame { units, start: bound(start), end: bound(end), exclude }
    })
}

/// The distance that a bound has; `None` without a limit.
fn distance(bound: &FrameBound) -> Option<i64> {
    let by = |literal: &Literal| match literal.value {
        Value::Int(by) => by,
        Value::UInt(by) => by as i64,
        _ => unreachable!("offsets are numbers"),
    };
    match bound {
        FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => None,
        FrameBound::CurrentRow => Some(0),
        FrameBound::Preceding(literal) => Some(-by(literal)),
        FrameBound::Following(literal) => Some(by(literal)),
    }
}

/// Whether row `j` of a partition is in the frame of row `i`, by the definition.
fn in_frame(frame: &Frame, options: SortOptions, keys: &[Option<i64>], i: usize, j: usize) -> bool {
    let peers = keys[i] == keys[j];
    let excluded = match frame.exclude {
        FrameExclusion::NoOthers => false,
        FrameExclusion::CurrentRow => i == j,
        FrameExclusion::Group => peers,
        FrameExclusion::Ties => peers && i != j,
    };
    let group = |row: usize| (1..=row).filter(|at| keys[*at] != keys[at - 1]).count() as i64;
    let away = match frame.units {
        FrameUnits::Rows => Some(j as i64 - i as i64),
        FrameUnits::Groups => Some(group(j) - group(i)),
        FrameUnits::Range => match (keys[i], keys[j]) {
            (Some(a), Some(b)) => Some(if options.descending { a - b } else { b - a }),
            (None, None) => None,
            // A row without a key is far away on its side.
            (None, Some(_)) => Some(if options.nulls_first { i64::MAX } else { i64::MIN }),
            (Some(_), None) => Some(if options.nulls_first { i64::MIN } else { i64::MAX }),
        },
    };
    let from = distance(&frame.start).is_none_or(|start| away.is_none_or(|away| away >= start));
    let to = distance(&frame.end).is_none_or(|end| away.is_none_or(|away| away <= end));
    from && to && !excluded
}

/// What a function gives for the values of a frame.
fn expected(function: WindowFunction, distinct: bool, frame: &[Option<i64>]) -> Option<f64> {
    let mut values: Vec<i64> = frame.iter().copied().flatten().collect();
    if distinct {
        values.sort_unstable();
        values.dedup();
    }
    let (count, sum) = (values.len() as f64, values.iter().sum::<i64>() as f64);
    let some = (!values.is_empty()).then_some(());
    match function {
        WindowFunction::FirstValue => frame.first().copied().flatten().map(|v| v as f64),
        WindowFunction::LastValue => frame.last().copied().flatten().map(|v| v as f64),
        WindowFunction::Aggregate(F::Count) => Some(count),
        WindowFunction::Aggregate(F::Sum) => some.map(|()| sum),
        WindowFunction::Aggregate(F::Avg) => some.map(|()| sum / count),
        WindowFunction::Aggregate(F::Min) => values.iter().min().map(|v| *v as f64),
        WindowFunction::Aggregate(F::Max) => values.iter().max().map(|v| *v as f64),
        WindowFunction::Aggregate(F::BitXor) => some.map(|()| values.iter().fold(0, |a, b| a ^ b) as f64),
        WindowFunction::Aggregate(F::VarPop) => {
            some.map(|()| values.iter().map(|v| (*v as f64 - sum / count).powi(2)).sum::<f64>() / count)
        }
        _ => {
            values.sort_unstable();
            let middle = |at: usize| values.get(at).map(|v| *v as f64);
            let last = values.len().checked_sub(1)?;
            Some((middle(last / 2)? + middle(last.div_ceil(2))?) / 2.0)
        }
    }
}

fn type_of(function: WindowFunction) -> DataType {
    match function {
        WindowFunction::Aggregate(F::Avg | F::VarPop | F::Median) => DataType::Float64,
        _ => DataType::Int64,
    }
}

fn compiled(frame: &Frame, options: SortOptions) -> Compiled {
    let column = |id: u32, ty: DataType| {
        LayoutColumn::new(Field { id: ColumnId(id), name: String::new(), ty, nullable: true }, Bounds::default())
    };
    let call = |(function, distinct): &(WindowFunction, bool)| {
        let floats = matches!(function, WindowFunction::Aggregate(F::VarPop));
        Call {
            function: *function,
            args: vec![if floats { 3 } else { 2 }],
            arg_types: vec![(if floats { DataType::Float64 } else { DataType::Int64 }, Bounds::default())],
            constant: None,
            filter: None,
            distinct: *distinct,
            ignore_nulls: false,
            frame: Some(0),
            ty: type_of(*function),
        }
    };
    let layout = [DataType::Int64, DataType::Int64, DataType::Int64, DataType::Float64];
    Compiled {
        layout: Layout { columns: (0..).zip(layout).map(|(id, ty)| column(id, ty)).collect() },
        payload: 3,
        partition_by: vec![0],
        order_by: vec![(1, options)],
        calls: FUNCTIONS.iter().map(call).collect(),
        first: None,
        frames: vec![frame.clone()],
        output: Layout::default(),
    }
}

fn check(rows: &[Row], frame: &Frame, options: SortOptions) {
    let column = |of: fn(&Row) -> Option<i64>| Arc::new(rows.iter().map(of).collect::<Int64Array>()) as ArrayRef;
    let floats = rows.iter().map(|row| row.2.map(|v| v as f64)).collect::<Float64Array>();
    let columns = vec![column(|r| r.0), column(|r| r.1), column(|r| r.2), Arc::new(floats) as ArrayRef];
    let ctx =
        QueryContext { settings: Settings::default(), cancel: crate::CancelToken::default(), memory: MemoryBudget::new(1 << 30) };
    let found = compiled(frame, options).compute(&Batch { columns, rows: rows.len() }, &ctx).unwrap();
    assert_eq!(found.rows, rows.len());
    let ints = |at: usize| found.columns[at].as_primitive::<Int64Type>().iter().collect::<Vec<Option<i64>>>();
    let (parts, keys, values) = (ints(0), ints(1), ints(2));
    let results: Vec<_> = found.columns[3..].iter().map(|c| cast(c, &Arrow::Float64).unwrap()).collect();
    let mut start = 0;
    while start < rows.len() {
        let end = (start..rows.len()).find(|row| parts[*row] != parts[start]).unwrap_or(rows.len());
        let place = |key: Option<i64>| match key {
            None => (if options.nulls_first { -1 } else { 1 }, 0),
            Some(key) => (0, if options.descending { -key } else { key }),
        };
        assert!(keys[start..end].is_sorted_by_key(|key| place(*key)), "{keys:?}");
        assert!(!parts[end..].contains(&parts[start]), "a partition is cut");
        for i in start..end {
            let rows = (start..end).filter(|j| in_frame(frame, options, &keys[start..end], i - start, j - start));
            let values: Vec<Option<i64>> = rows.map(|row| values[row]).collect();
            for ((function, distinct), result) in FUNCTIONS.iter().zip(&results) {
                let result = result.as_primitive::<Float64Type>();
                let result = result.is_valid(i).then(|| result.value(i));
                let wanted = expected(*function, *distinct, &values);
                let same = result.zip(wanted).map_or(result == wanted, |(a, b)| (a - b).abs() < 1e-6);
                assert!(
                    same,
                    "{function:?} {distinct} of {values:?} is {wanted:?}, not {result:?}: row {i}, {frame:?}, {keys:?}"
                );
            }
        }
        start = end;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn calls_give_the_values_of_their_definitions(
        rows in vec((option::of(0i64..3), option::weighted(0.9, 0i64..9), option::weighted(0.9, -9i64..99)), 0..40),
        frame in frame(),
        (descending, nulls_first) in any::<(bool, bool)>(),
    ) {
        check(&rows, &frame, SortOptions { descending, nulls_first });
    }
}

/// Frames of any width cost the same: this would take minutes otherwise.
#[test]
fn wide_frames_are_not_read_again() {
    let rows: Vec<Row> = (0..200_000).map(|i| (None, Some(i), Some(i % 1000))).collect();
    let bound = |by| FrameBound::Preceding(Literal { ty: DataType::UInt64, value: Value::UInt(by) });
    let frame =
        Frame { units: FrameUnits::Rows, start: bound(100_000), end: FrameBound::CurrentRow, exclude: FrameExclusion::NoOthers };
    let column = |of: fn(&Row) -> Option<i64>| Arc::new(rows.iter().map(of).collect::<Int64Array>()) as ArrayRef;
    let floats = Arc::new(rows.iter().map(|row| row.2.map(|v| v as f64)).collect::<Float64Array>()) as ArrayRef;
    let batch = Batch { columns: vec![column(|r| r.0), column(|r| r.1), column(|r| r.2), floats], rows: rows.len() };
    let ctx =
        QueryContext { settings: Settings::default(), cancel: crate::CancelToken::default(), memory: MemoryBudget::new(1 << 30) };
    let found = compiled(&frame, SortOptions::default()).compute(&batch, &ctx).unwrap();
    let sums = cast(&found.columns[5], &Arrow::Float64).unwrap();
    assert_eq!(sums.as_primitive::<Float64Type>().value(199_999), (100_000 / 1000 * 499_500 + 999) as f64);
}

/// Adds calls whose state has no fixed size or is merged only on disk. Column 4 has strings, and column 5 a filter.
fn with_more_calls(mut compiled: Compiled) -> Compiled {
    use DataType::{Bool, Float64, Int64, Utf8};
    for (id, ty) in [(4, Utf8), (5, Bool), (6, Int64)] {
        let field = Field { id: ColumnId(id), name: String::new(), ty, nullable: true };
        compiled.layout.columns.push(LayoutColumn::new(field, Bounds::default()));
    }
    let call = |function: F, args: &[usize], ty: DataType| Call {
        function: WindowFunction::Aggregate(function),
        args: args.to_vec(),
        arg_types: args.iter().map(|at| (compiled.layout.columns[*at].field.ty, Bounds::default())).collect(),
        ty,
        ..compiled.calls[0].clone()
    };
    let nth = Call { function: WindowFunction::NthValue, ..call(F::Count, &[2, 6], Int64) };
    let joined = Call { constant: Some(Value::Str(",".into())), ..call(F::StringAgg, &[4], Utf8) };
    let calls = [
        Call { constant: Some(Value::Float(0.3)), filter: Some(5), ..call(F::PercentileCont, &[3], Float64) },
        Call { constant: Some(Value::Float(0.7)), ..call(F::PercentileDisc, &[4], Utf8) },
        Call { filter: Some(5), ..call(F::Mode, &[3], Float64) },
        call(F::Mode, &[6, 4], Int64),
        call(F::Min, &[6, 4], Int64),
        call(F::Max, &[6, 4], Int64),
        call(F::Product, &[3], Float64),
        call(F::Skewness, &[3], Float64),
        call(F::Kurtosis, &[3], Float64),
        Call { ignore_nulls: true, ..nth.clone() },
        nth,
        Call { distinct: true, filter: Some(5), ..joined.clone() },
        joined,
    ];
    compiled.calls.extend(calls);
    compiled
}

/// Compares both ways to compute one partition of keys and values.
fn check_spilled(mut rows: Vec<(i64, Option<i64>)>, frame: &Frame) {
    rows.sort_by_key(|row| row.0);
    let values = column(rows.iter().map(|row| row.1).collect::<Int64Array>());
    let columns = vec![
        column(Int64Array::from(vec![0i64; rows.len()])),
        column(Int64Array::from_iter_values(rows.iter().map(|row| row.0))),
        values.clone(),
        cast(&values, &Arrow::Float64).unwrap(),
        cast(&cast(&values, &Arrow::Utf8).unwrap(), &Arrow::Utf8View).unwrap(),
        column((0..rows.len()).map(|row| Some(row % 3 != 1)).collect::<arrow::array::BooleanArray>()),
        column(Int64Array::from_iter_values((0..rows.len() as i64).map(|row| row * 7 % 23 + 1))),
    ];
    let (batch, folder) = (Batch { columns, rows: rows.len() }, tempfile::tempdir().unwrap());
    let memory = MemoryBudget::with_disk(1 << 30, crate::TemporarySpace::new(folder.path()));
    let ctx =
        QueryContext { settings: Settings { spill: true, ..Settings::default() }, cancel: crate::CancelToken::default(), memory };
    let context = OperatorContext { query: &ctx, recorder: &Default::default(), progress: &Default::default() };
    let compiled = with_more_calls(compiled(frame, SortOptions::default()));
    let (expected, mut done) = (compiled.compute(&batch, &ctx).unwrap(), 0);
    let mut compare = |found: Batch| -> Result<bool> {
        for (at, (found, wanted)) in found.columns.iter().zip(&expected.slice(done, found.rows).columns).enumerate() {
            let same = match found.as_primitive_opt::<Float64Type>() {
                Some(floats) => floats
                    .iter()
                    .zip(wanted.as_primitive::<Float64Type>())
                    .all(|(a, b)| a.zip(b).map_or(a == b, |(a, b)| (a - b).abs() <= 1e-9 * b.abs().max(1.0))),
                None => cast(found, &Arrow::Utf8).unwrap().to_data() == cast(wanted, &Arrow::Utf8).unwrap().to_data(),
            };
            assert!(same, "column {at} from row {done}: {found:?}, not {wanted:?}");
        }
        done += found.rows;
        Ok(true)
    };
    chunks::compute(&compiled, (context, NodeId(0)), &mut std::iter::once(Ok(batch)), &mut compare).unwrap();
    assert_eq!(done, rows.len());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn spilled_unbounded_frames_match_those_in_memory(
        rows in vec((0i64..99, option::weighted(0.9, -9i64..20)), 1..150),
        keys in select(&[1i64, 3, 99][..]),
        frame in frame().prop_filter("a side is unbounded", Frame::is_unbounded),
    ) {
        check_spilled(rows.into_iter().map(|(key, value)| (key % keys, value)).collect(), &frame);
    }
}
