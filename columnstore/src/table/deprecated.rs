//! The lookup interface of released versions. It always declines, which tells its callers to scan.

use std::convert::Infallible;

use arrow::array::ArrayRef;

use super::Table;
use crate::{Datum, Predicate, Result};

#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    pub predicates: &'a [(usize, Predicate)],
    pub columns: &'a [usize],
    pub rows: usize,
    pub patient: bool,
}

#[doc(hidden)]
pub enum LookupOutcome<'t> {
    Found(Vec<FoundRows<'t>>),
    Declined,
    Indexed,
}

#[doc(hidden)]
pub struct FoundRows<'t>(&'t Infallible);

#[doc(hidden)]
impl FoundRows<'_> {
    pub fn rows(&self) -> usize {
        match *self.0 {}
    }

    pub fn columns(&self) -> Result<Vec<ArrayRef>> {
        match *self.0 {}
    }

    pub fn value(&self, _column: usize) -> Result<Option<Datum>> {
        match *self.0 {}
    }
}

impl Table {
    #[doc(hidden)]
    #[deprecated = "always declines: use Table::scanned and Segment::candidates"]
    pub fn look_up(&self, _wanted: Wanted<'_>) -> Result<LookupOutcome<'_>> {
        Ok(LookupOutcome::Declined)
    }
}
