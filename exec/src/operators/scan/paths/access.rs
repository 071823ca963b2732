//! The path columns of a scan in one segment: how each is read, and which filters run on child columns.

use std::sync::{Arc, OnceLock};

use arrow::array::{ArrayRef, new_null_array};
use arrow::compute::is_not_null;
use arrow::compute::kernels::zip::zip;
use stoa_columnstore::encoding::shredded::{JsonDocuments, JsonSlot, RowSpan, ShreddedPath};
use stoa_columnstore::{FilterCounters, Predicate, PreparedFilter, Segment, Verdict};
use stoa_plan::DataType;
use stoa_plan::functions::JsonFunction;
use stoa_plan::paths::Usage;

use super::json::JsonPath;
use super::{Kind, PathColumn, Paths};
use crate::batch::canonical;
use crate::expression::{Expression, in_sql_order, intersect};
use crate::operators::scan::predicates::guess;
use crate::{Batch, Result};

enum Access {
    /// The expression is evaluated on the stored column.
    Whole,
    /// A field is a child column.
    Field(Vec<usize>),
    /// The JSON path, or a prefix of it, is shredded.
    Slot(Box<Slot>),
    /// The expression is evaluated on documents without the values of unrelated paths.
    Pruned(Box<JsonDocuments>),
}

struct Slot {
    path: ShreddedPath,
    values: JsonSlot,
    is_lossless: bool,
    /// The result of [`Usage::Failure`] where no cast fails.
    nulls: OnceLock<ArrayRef>,
}

/// A predicate on a child column.
pub(in crate::operators::scan) struct ChildFilter {
    /// Its position among the path filters.
    pub index: usize,
    column: usize,
    ordinal: usize,
    child: Vec<usize>,
    predicate: Predicate,
    prepared: OnceLock<PreparedFilter>,
}

impl ChildFilter {
    pub fn guess(&self) -> u32 {
        guess(&self.predicate)
    }
}

#[derive(Default)]
pub(in crate::operators::scan) struct SegmentPaths {
    accesses: Vec<Access>,
    pub filters: Vec<ChildFilter>,
    /// The positions of the scan's filters that these predicates decide.
    pub decided: Vec<usize>,
}

impl SegmentPaths {
    /// `None` if zone maps exclude the segment.
    pub fn new(paths: &Paths, segment: &Segment) -> stoa_columnstore::Result<Option<SegmentPaths>> {
        let mut new = SegmentPaths::default();
        for (index, filter) in paths.filters.iter().enumerate() {
            let column = &paths.columns[filter.column];
            let ordinal = column.ordinal;
            let (child, predicate, is_exact) = match &column.kind {
                Kind::Field(_) if let Some((child, _)) = column.child(segment)? => (child, filter.own.as_ref(), true),
                Kind::Json(json) if let Some(path) = segment.shredded_path(ordinal, &json.keys)? => {
                    let footer = segment.pin_footer(ordinal, &[path.child])?;
                    (vec![path.child], filter.predicate(json, &path, footer.zone()), !path.has_untyped)
                }
                _ => continue,
            };
            let Some(predicate) = predicate else { continue };
            let footer = segment.pin_footer(ordinal, &child)?;
            let predicate = in_sql_order(predicate, footer.zone()).into_owned();
            if is_exact && footer.verdict(&predicate) == Verdict::None {
                return Ok(None);
            }
            new.decided.extend(is_exact.then_some(filter.conjunct));
            let mut same_child = new.filters.iter_mut().filter(|known| known.ordinal == ordinal && known.child == child);
            match same_child.find_map(|known| Some((intersect(&known.predicate, &predicate)?, known))) {
                Some((both, known)) => known.predicate = both,
                None => new.filters.push(ChildFilter {
                    index,
                    column: filter.column,
                    ordinal,
                    child,
                    predicate,
                    prepared: OnceLock::new(),
                }),
            }
        }
        new.accesses =
            paths.columns.iter().map(|column| Access::new(column, segment)).collect::<stoa_columnstore::Result<_>>()?;
        Ok(Some(new))
    }

    /// Clears the mask of the rows `first..first + rows` that fail a predicate.
    pub fn filter(
        &self,
        filter: &ChildFilter,
        segment: &Segment,
        (first, rows): (usize, usize),
        mask: &mut [u64],
        counters: &mut FilterCounters,
    ) -> Result<()> {
        let column = segment.pin_child(filter.ordinal, &filter.child)?;
        let prepared = filter.prepared.get_or_init(|| column.prepare(&filter.predicate));
        let mut apply = |first, rows, mask: &mut [u64]| column.filter_prepared(prepared, first, rows, mask, counters);
        Ok(match &self.accesses[filter.column] {
            Access::Slot(slot) => slot.values.filter((first, rows), mask, apply),
            _ => apply(first, rows, mask),
        }?)
    }

    /// Reads the path column with this ordinal. `whole` reads the same rows of its stored column.
    pub fn read(
        &self,
        paths: &Paths,
        ordinal: usize,
        segment: &Segment,
        span: RowSpan<'_>,
        whole: &dyn Fn() -> Result<ArrayRef>,
    ) -> Result<ArrayRef> {
        let at = ordinal - paths.first;
        let column = &paths.columns[at];
        match (&self.accesses[at], &column.kind) {
            (Access::Field(child), _) => {
                Ok(segment.pin_child(column.ordinal, child)?.read(span.first, span.rows, span.selection)?)
            }
            (Access::Slot(slot), Kind::Json(json)) => slot.read(json, span),
            (Access::Pruned(documents), _) => evaluate(&column.whole, documents.read(span)?),
            _ => evaluate(&column.whole, whole()?),
        }
    }

    /// For each path column: its ordinal, the child that it reads, and the access method unless that is the child's encoding.
    pub fn sources(&self, paths: &Paths) -> impl Iterator<Item = (usize, Vec<usize>, Option<&'static str>)> {
        self.accesses.iter().zip(paths.first..).map(|(access, ordinal)| match access {
            Access::Whole => (ordinal, vec![], Some("whole values")),
            Access::Field(child) => (ordinal, child.clone(), None),
            Access::Slot(slot) => (ordinal, vec![slot.path.child], None),
            Access::Pruned(_) => (ordinal, vec![], Some("templates")),
        })
    }

    /// The notes of EXPLAIN ANALYZE about its predicates.
    pub fn describe<'a>(&'a self, paths: &'a Paths) -> impl Iterator<Item = String> + 'a {
        self.filters.iter().map(|filter| {
            let kernel = filter.prepared.get().and_then(PreparedFilter::kernel).unwrap_or("zone maps");
            format!("filtered {} (child column): {} by {kernel}", paths.columns[filter.column].field.name, filter.predicate)
        })
    }
}

impl Access {
    fn new(column: &PathColumn, segment: &Segment) -> stoa_columnstore::Result<Access> {
        let Kind::Json(json) = &column.kind else {
            return Ok(column.child(segment)?.map_or(Access::Whole, |(child, _)| Access::Field(child)));
        };
        let Some(path) = segment.shredded_path(column.ordinal, &json.keys)?.filter(|_| !json.of_json.is_empty()) else {
            return Ok(segment.pruned_documents(column.ordinal, &json.keys)?.map(Box::new).map_or(Access::Whole, Access::Pruned));
        };
        let footer = segment.pin_footer(column.ordinal, &[path.child])?;
        let is_lossless = json.typed(&path).is_some_and(|typed| typed.is_lossless(footer.zone()));
        Ok(Access::Slot(Box::new(Slot {
            path,
            values: segment.json_slot(column.ordinal, &path)?,
            is_lossless,
            nulls: OnceLock::new(),
        })))
    }
}

impl Slot {
    fn read(&self, json: &JsonPath, span: RowSpan<'_>) -> Result<ArrayRef> {
        let of_json = &json.of_json[self.path.depth - 1];
        let typed = match (json.typed(&self.path), json.plain.filter(|_| self.path.depth == json.keys.len())) {
            (_, Some(JsonFunction::ExtractText)) => Some(self.values.text(span)?),
            (_, Some(JsonFunction::Part)) if !self.path.has_json_nulls => return Ok(self.values.json(span)?),
            (Some(_), _) if json.usage == Usage::Failure && self.is_lossless => Some(self.nulls(span.count())),
            // After an error, the JSON text gives the message that unshredded storage gives.
            (Some(typed), _) => evaluate(&typed.compiled, self.values.values(span)?).ok(),
            (None, _) => None,
        };
        let Some(typed) = typed else { return evaluate(of_json, self.values.json(span)?) };
        let Some(untyped) = self.values.untyped(span)? else { return Ok(typed) };
        let (rows, ty) = (is_not_null(&untyped)?, of_json.data_type());
        Ok(zip(&rows, &canonical(&evaluate(of_json, untyped)?, ty)?, &canonical(&typed, ty)?)?)
    }

    fn nulls(&self, rows: usize) -> ArrayRef {
        let new = || new_null_array(&DataType::Utf8.to_arrow(), rows);
        match self.nulls.get_or_init(new) {
            shared if shared.len() == rows => Arc::clone(shared),
            _ => new(),
        }
    }
}

/// Evaluates an expression over one column. Only strings may stay encoded, as in other scan columns.
fn evaluate(expression: &Expression, input: ArrayRef) -> Result<ArrayRef> {
    if expression.column().is_some() {
        return Ok(input);
    }
    let values = expression.evaluate(&Batch { rows: input.len(), columns: vec![input] })?;
    if expression.data_type() == DataType::Utf8 { Ok(values) } else { canonical(&values, expression.data_type()) }
}
