//! Lists as sets. NULL elements are ignored unless the argument `keep_nulls` is true, in which case they equal each other.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use stoa_plan::DataType;

use super::elements::{Finder, with_keys};
use super::gather::Gather;
use super::lists::Lists;
use crate::Result;
use crate::arguments::Arguments;

/// Whether the first list has any or `all` elements of the second.
pub(super) fn has(call: &Arguments<'_>, all: bool) -> Result<ArrayRef> {
    // A constant is the better side to search in.
    let searched = usize::from(!all && !call.is_column(1));
    let (lists, others, keeps_nulls) = (Lists::of(call, searched)?, Lists::of(call, 1 - searched)?, call.flags(2));
    with_keys!(lists.keys_with(&others.values)?, |[keys, other_keys]| {
        let (mut finder, other) = (Finder::new(&lists, keys), Finder::new(&others, other_keys));
        call.test(|row| {
            finder.select(row);
            let mut wanted = others.range(row).map(|index| other.key(index)).filter(|key| key.is_some() || keeps_nulls(row));
            Ok(wanted.any(|key| finder.find(key).is_some() != all) != all)
        })
    })
}

/// The distinct elements of the first list that are `shared` with the second, or those that are not.
pub(super) fn intersect(call: &Arguments<'_>, shared: bool, ty: DataType) -> Result<ArrayRef> {
    let (lists, others, keeps_nulls) = (Lists::of(call, 0)?, Lists::of(call, 1)?, call.flags(2));
    let gather = with_keys!(lists.keys_with(&others.values)?, |[keys, other_keys]| {
        let (mut own, mut other) = (Finder::new(&lists, keys), Finder::new(&others, other_keys));
        Gather::rows(call, call.nulls.clone().or_else(|| lists.nulls(call.rows)), |row, out| {
            own.select(row);
            other.select(row);
            for index in lists.range(row) {
                let key = own.key(index);
                if other.find(key).is_some() == shared && (key.is_some() || keeps_nulls(row)) && own.find(key) == Some(index) {
                    out.push(index as u32);
                }
            }
            Ok(())
        })?
    });
    gather.finish(&lists.values, ty)
}

pub(super) fn distinct(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let (lists, keeps_nulls) = (Lists::of(call, 0)?, call.flags(1));
    let gather = with_keys!(lists.keys()?, |[keys]| {
        let mut finder = Finder::new(&lists, keys);
        Gather::rows(call, call.nulls.clone(), |row, out| {
            out.extend(finder.distinct(row, keeps_nulls(row)).map(|index| index as u32));
            Ok(())
        })?
    });
    gather.finish(&lists.values, ty)
}

pub(super) fn count_distinct(call: &Arguments<'_>) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    with_keys!(lists.keys()?, |[keys]| {
        let mut finder = Finder::new(&lists, keys);
        call.try_compute::<Int64Type>(|row| Ok(finder.distinct(row, false).count() as i64))
    })
}
