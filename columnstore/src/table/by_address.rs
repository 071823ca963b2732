//! Reads some columns of rows by their addresses, without opening runs in memory as segments.

use arrow::array::{ArrayRef, UInt32Array, new_empty_array};
use arrow::compute::take;
use roaring::RoaringTreemap;

use super::Table;
use super::address::RowLocation;
use super::keys::read_rows;
use crate::values::sizes::joined;
use crate::{Error, Result, in_memory};

/// Rows whose keys are read at once.
const BATCH_ROWS: usize = 8192;

type Visit<'a> = dyn FnMut(&[u64], Vec<ArrayRef>) -> Result<()> + 'a;

/// Splits addresses into batches of bounded size.
pub(crate) fn batches(rows: &RoaringTreemap) -> impl Iterator<Item = Vec<u64>> {
    let mut rows = rows.iter();
    std::iter::repeat_with(move || rows.by_ref().take(BATCH_ROWS).collect::<Vec<_>>()).take_while(|batch| !batch.is_empty())
}

/// Passes `visit` the addresses and columns of the rows in each segment or run. The addresses ascend.
pub(crate) fn visit_rows(table: &Table, columns: &[u32], mut addresses: &[u64], visit: &mut Visit<'_>) -> Result<()> {
    while !addresses.is_empty() {
        let (count, values) = read_unit(table, columns, addresses)?;
        visit(&addresses[..count], values)?;
        addresses = &addresses[count..];
    }
    Ok(())
}

/// Some columns of rows, in the order of their addresses here. They refer to no mapped file. The caller checks its [`crate::Reads`].
pub(crate) fn read(table: &Table, columns: &[u32], addresses: &[u64]) -> Result<Vec<ArrayRef>> {
    if !addresses.is_sorted() {
        let mut ascending = addresses.to_vec();
        ascending.sort_unstable();
        let places = addresses.iter().map(|address| ascending.partition_point(|other| other < address) as u32);
        let places = UInt32Array::from_iter_values(places);
        return read(table, columns, &ascending)?.iter().map(|values| Ok(take(values, &places, None)?)).collect();
    }
    let mut units = Vec::new();
    visit_rows(table, columns, addresses, &mut |_, values| {
        units.push(values);
        Ok(())
    })?;
    let column = |(at, ordinal): (usize, &u32)| match &units[..] {
        [] => Ok(new_empty_array(&table.def.columns[*ordinal as usize].ty)),
        [only] => in_memory(&only[at]),
        units => in_memory(&joined(&Vec::from_iter(units.iter().map(|unit| unit[at].as_ref())))?),
    };
    columns.iter().enumerate().map(column).collect()
}

/// Reads the rows that are in the same segment or run as the first one. Returns their number and their columns.
fn read_unit(table: &Table, columns: &[u32], addresses: &[u64]) -> Result<(usize, Vec<ArrayRef>)> {
    let missing = || Error::Invalid(format!("table '{}' has no such row", table.name()));
    let (ordinal, place) = RowLocation::of(addresses[0]);
    let part = &table.partitions[table.partition_of(ordinal).ok_or_else(missing)?];
    let offsets = |first: u64, rows: usize| -> Vec<u32> {
        let offsets = addresses.iter().map(|address| address - addresses[0] + first);
        offsets.take_while(|offset| *offset < rows as u64).map(|offset| offset as u32).collect()
    };
    match place {
        RowLocation::Segment { id, row } => {
            let segment = &part.stored(id).filter(|stored| (row as usize) < stored.segment.rows()).ok_or_else(missing)?.segment;
            let rows = offsets(row.into(), segment.rows());
            Ok((rows.len(), read_rows(segment, columns, &rows)?))
        }
        RowLocation::Memory(number) => {
            let mut runs = part.memory.runs().iter().chain(part.own.runs());
            let run = runs.find(|run| (run.first..run.end()).contains(&number)).ok_or_else(missing)?;
            let rows = UInt32Array::from(offsets(number - run.first, run.rows));
            let values = columns.iter().map(|column| Ok(take(&run.columns[*column as usize], &rows, None)?));
            Ok((rows.len(), values.collect::<Result<_>>()?))
        }
    }
}
