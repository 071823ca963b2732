//! Scans: which rows of a table's segments pass, decided on encoded data, and only then the columns that are read above.
//!
//! A morsel is some blocks of one segment. Its mask starts as all ones; each predicate clears bits, cheap and selective ones first,
//! in an order that follows what was measured so far. What no column can decide alone is evaluated on the decoded columns of the
//! rows that are left. Output columns are read for those rows only.

mod extremes;
mod morsel;
mod predicates;
pub(crate) mod statistics;
mod top;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use stoa_columnstore::{BLOCK_ROWS, Datum, Encoding, Scanned, Table};
use stoa_plan::barrier::may_fail;
use stoa_plan::{ColumnId, DataType, Expr, NodeId, ROW_ADDRESS, Scan, ScanColumn};

use crate::context::profile::{Recorder, ScanCounters};
use crate::expression::{Expression, Parameters};
use crate::operators::join::runtime_filter::FilterKeys;
use crate::operators::pushed_key::PushedKey;
use crate::{Bounds, Error, Layout, LayoutColumn, Result, Settings};

pub(crate) use extremes::asks_for_extremes;
pub(crate) use morsel::ScanState;
use predicates::{Prepared, ScanPredicate};
use top::Top;

/// Blocks of a morsel: many, so that selective scans give full batches, but enough morsels for every worker to get some.
const MORSEL_BLOCKS: std::ops::RangeInclusive<usize> = 8..=64;
/// Morsels that each worker should get at least.
const MORSELS_PER_WORKER: usize = 8;

/// A table as the source of a pipeline.
pub(crate) struct ScanSource {
    node: NodeId,
    table: Arc<Table>,
    segments: Vec<SegmentSource>,
    morsels: Vec<Morsel>,
    rows: usize,
    /// Ordinals of the output columns.
    outputs: Vec<usize>,
    predicates: Vec<ScanPredicate>,
    residual: Option<Residual>,
    /// A sort with a limit above it.
    top: Option<Top>,
    batch_rows: usize,
}

/// A segment and what the predicates are in its terms, once a worker has asked.
struct SegmentSource {
    scanned: Scanned,
    prepared: OnceLock<std::result::Result<Prepared, Arc<stoa_columnstore::Error>>>,
}

/// Some blocks of a segment.
#[derive(Clone, Copy, Debug)]
struct Morsel {
    segment: usize,
    first_row: usize,
    rows: usize,
}

/// Conjuncts that read several columns.
struct Residual {
    conjuncts: Vec<Conjunct>,
    /// Ordinals of the columns that they read.
    columns: Vec<usize>,
}

/// One of them.
struct Conjunct {
    expression: Expression,
    /// Positions of the columns that it reads among the residual's.
    reads: Vec<usize>,
    /// Positions of the columns that are read after it.
    later: Vec<usize>,
}

/// What a scan gets from its query.
pub(crate) struct ScanInput<'a> {
    pub table: Arc<Table>,
    /// The partition to read; `None`: all.
    pub partition: Option<usize>,
    /// The run-time filters that have been published, each with its column.
    pub filters: Vec<(ColumnId, FilterKeys)>,
    /// The columns that are read above the scan.
    pub columns: Vec<&'a ScanColumn>,
    pub parameters: &'a Parameters,
    pub settings: &'a Settings,
}

impl ScanSource {
    /// The source of a scan node, and the columns that it yields.
    pub fn new(node: NodeId, scan: &Scan, input: ScanInput<'_>) -> Result<(ScanSource, Layout)> {
        let ScanInput { table, partition, filters, columns, parameters, settings } = input;
        table.def.check_revision(scan.revision)?;
        let every: Vec<ScanColumn> = scan.columns.iter().chain(&scan.filter_columns).cloned().collect();
        if let Some(bad) = every.iter().find(|c| c.ordinal != ROW_ADDRESS && c.ordinal as usize >= table.def.columns.len()) {
            return Err(Error::Internal(format!("table '{}' has no column {}", scan.table, bad.ordinal)));
        }
        let segments = segments_of(&table, partition.filter(|_| !scan.reference))?;
        let has_deleted = segments.iter().any(|source| source.scanned.deleted.is_some());
        let mut predicates = Vec::new();
        let mut rest = Vec::new();
        for (at, filter) in scan.filters.iter().enumerate() {
            match crate::expression::scan_predicate(filter, &every, parameters, settings)? {
                // Predicates are reordered and see whole dictionaries. The residual runs in order, on the remaining rows only.
                Some((_, stoa_columnstore::Predicate::Function(_))) if (at > 0 || has_deleted) && may_fail(filter) => {
                    rest.push(filter);
                }
                Some((id, predicate)) if ordinal(&every, id)? != ROW_ADDRESS as usize => {
                    ScanPredicate::add(&mut predicates, ordinal(&every, id)?, predicate);
                }
                _ => rest.push(filter),
            }
        }
        for (column, keys) in filters {
            let ordinal = ordinal(&every, column)?;
            if ordinal != ROW_ADDRESS as usize {
                predicates.extend(match &keys {
                    FilterKeys::Integers(keys) => ScanPredicate::of_keys(ordinal, keys.clone(), bounds(&table, ordinal)),
                    FilterKeys::Strings(strings) => are_selective(strings.len(), &table, ordinal, columns.len())
                        .then(|| ScanPredicate { ordinal, predicate: keys.predicate(), optional: true }),
                });
            }
        }
        predicates.sort_by_key(ScanPredicate::guess);
        let mut outputs = Vec::new();
        let mut layout = Layout::default();
        for column in columns {
            outputs.push(column.ordinal as usize);
            let numbered = !settings.no_fast_paths && has_few_strings(&table, &segments, column);
            layout.columns.push(LayoutColumn { numbered, ..layout_column(&table, column) });
        }
        let residual = residual((parameters, settings), &table, &every, &rest, &outputs)?;
        let (morsels, rows) = morsels(&segments);
        let source = ScanSource {
            node,
            table,
            segments,
            morsels,
            rows,
            outputs,
            predicates,
            residual,
            top: None,
            batch_rows: settings.vector_size.max(1),
        };
        Ok((source, layout))
    }

    /// Number of morsels.
    pub fn morsels(&self) -> usize {
        self.morsels.len()
    }

    /// Rows of all segments.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// The plan node.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Notes what all workers counted together, and what was done to the encoded columns.
    pub fn describe(&self, counted: Option<ScanCounters>, recorder: &Recorder) {
        if let Some(counted) = counted {
            recorder.add_scan(self.node, &ScanCounters { bytes: self.bytes_read(&counted), ..counted });
        }
        for (index, predicate) in self.predicates.iter().enumerate() {
            if let Some(encodings) = self.encodings(predicate.ordinal) {
                let name = &self.table.def.columns[predicate.ordinal].name;
                let kernels = self.kernels(index).map_or(String::new(), |kernels| format!(" by {kernels}"));
                recorder.note(self.node, format!("filtered {name} ({encodings}): {}{kernels}", predicate.predicate));
            }
        }
        if let Some(top) = &self.top {
            let key = match &top.key {
                PushedKey::Column(ordinal) => &self.table.def.columns[*ordinal].name,
                PushedKey::Computed(expression, _) => expression.description(),
            };
            recorder.note(self.node, format!("first rows by {key}"));
        }
        let read = |ordinal: &usize| {
            let name = &self.table.def.columns.get(*ordinal)?.name;
            self.encodings(*ordinal).map(|encodings| format!("{name} ({encodings})"))
        };
        let read: Vec<String> = self.outputs.iter().filter_map(read).collect();
        if !read.is_empty() {
            recorder.note(self.node, format!("read {}", read.join(", ")));
        }
    }

    /// Stored bytes of the columns that were read, of the segments that were looked into: as much of them as blocks were not skipped.
    fn bytes_read(&self, counted: &ScanCounters) -> u64 {
        let filtered = self.predicates.iter().map(|predicate| predicate.ordinal);
        let residual = self.residual.iter().flat_map(|residual| residual.columns.iter().copied());
        let read: BTreeSet<usize> = self.outputs.iter().copied().chain(filtered).chain(residual).collect();
        let (mut bytes, mut blocks) = (0, 0);
        for source in &self.segments {
            if let Some(Ok(Prepared { none: false, .. })) = source.prepared.get() {
                let segment = &source.scanned.segment;
                blocks += segment.rows().div_ceil(BLOCK_ROWS);
                bytes += read.iter().filter_map(|at| segment.stored_column(*at).ok()).map(|column| column.bytes).sum::<u64>();
            }
        }
        let share = counted.blocks.saturating_sub(counted.blocks_skipped) as f64 / blocks.max(1) as f64;
        (bytes as f64 * share.min(1.0)) as u64
    }

    /// How a predicate was decided in the segments that were looked into.
    fn kernels(&self, predicate: usize) -> Option<String> {
        let prepared = self.segments.iter().filter_map(|source| source.prepared.get()?.as_ref().ok());
        let of_predicate = prepared.flat_map(|p| &p.open).filter(|(index, _)| *index == predicate);
        let mut names: Vec<&str> = of_predicate.filter_map(|(_, filter)| filter.kernel()).collect();
        names.sort_unstable();
        names.dedup();
        (!names.is_empty()).then(|| names.join(" or "))
    }

    /// The encodings of a column in the segments that were looked into.
    fn encodings(&self, ordinal: usize) -> Option<String> {
        let mut names: Vec<&str> = Vec::new();
        for source in &self.segments {
            if let Some(Ok(Prepared { none: false, .. })) = source.prepared.get()
                && let Ok(encoding) = source.scanned.segment.encoding(ordinal)
                && !names.contains(&encoding.name())
            {
                names.push(encoding.name());
            }
        }
        (!names.is_empty()).then(|| names.join(", "))
    }
}

/// The ordinal of a column that a scan reads.
fn ordinal(columns: &[ScanColumn], id: ColumnId) -> Result<usize> {
    let found = columns.iter().find(|c| c.field.id == id);
    found.map(|c| c.ordinal as usize).ok_or_else(|| Error::Internal(format!("a scan does not read column {}", id.0)))
}

/// A column of the scan's layout, with what the table's statistics have of its values.
fn layout_column(table: &Table, column: &ScanColumn) -> LayoutColumn {
    let known = table.statistics().columns.get(column.ordinal as usize);
    let without_nulls = known.is_some_and(|known| known.nulls == 0 && known.min.is_some());
    LayoutColumn { without_nulls, ..LayoutColumn::new(column.field.clone(), bounds(table, column.ordinal as usize)) }
}

/// Whether a column has few strings, each of which repeats often within the dictionary of a segment.
fn has_few_strings(table: &Table, segments: &[SegmentSource], column: &ScanColumn) -> bool {
    const REPEATS: u64 = 8;
    let (ordinal, largest) =
        (column.ordinal as usize, segments.iter().map(|source| &source.scanned.segment).max_by_key(|s| s.rows()));
    column.field.ty == DataType::Utf8
        && largest.zip(table.statistics().columns.get(ordinal)).is_some_and(|(segment, known)| {
            known.distinct * REPEATS <= segment.rows() as u64 && matches!(segment.encoding(ordinal), Ok(Encoding::Dictionary))
        })
}

/// Whether so many strings are few beside those of a column, and cost little to look up beside its rows. Where no other column is
/// read, the join tests many of them faster.
fn are_selective(keys: usize, table: &Table, ordinal: usize, columns: usize) -> bool {
    const FEW: usize = 256;
    const VALUES_A_KEY: u64 = 3;
    const ROWS_A_KEY: u64 = 64;
    let distinct = table.statistics().columns.get(ordinal).map_or(0, |known| known.distinct);
    (columns > 1 || keys <= FEW) && keys as u64 <= (distinct / VALUES_A_KEY).min(table.rows() / ROWS_A_KEY)
}

/// What the segments know of a column's values.
fn bounds(table: &Table, ordinal: usize) -> Bounds {
    let Some(column) = table.statistics().columns.get(ordinal) else { return Bounds::default() };
    match (&column.min, &column.max) {
        (Some(Datum::Int(min)), Some(Datum::Int(max))) => Bounds { range: Some((*min, *max)) },
        _ => Bounds::default(),
    }
}

/// Compiles the conjuncts that read several columns.
fn residual(
    (parameters, settings): (&Parameters, &Settings),
    table: &Table,
    columns: &[ScanColumn],
    conjuncts: &[&Expr],
    outputs: &[usize],
) -> Result<Option<Residual>> {
    if conjuncts.is_empty() {
        return Ok(None);
    }
    let ids: Vec<_> = conjuncts.iter().map(|c| c.columns()).collect();
    let read: Vec<&ScanColumn> = columns.iter().filter(|c| ids.iter().any(|ids| ids.contains(&c.field.id))).collect();
    let positions =
        |wanted: &dyn Fn(&ScanColumn) -> bool| -> Vec<usize> { (0..read.len()).filter(|i| wanted(read[*i])).collect() };
    let mut compiled = Vec::with_capacity(conjuncts.len());
    for (n, conjunct) in conjuncts.iter().enumerate() {
        let reads = positions(&|c| ids[n].contains(&c.field.id));
        let is_later =
            |c: &ScanColumn| outputs.contains(&(c.ordinal as usize)) || ids[n + 1..].iter().any(|ids| ids.contains(&c.field.id));
        let layout = Layout { columns: reads.iter().map(|i| layout_column(table, read[*i])).collect() };
        compiled.push(Conjunct {
            expression: Expression::compile(conjunct, &layout, parameters, settings)?,
            reads,
            later: positions(&is_later),
        });
    }
    Ok(Some(Residual { conjuncts: compiled, columns: read.iter().map(|c| c.ordinal as usize).collect() }))
}

/// The segments of a partition, or all.
fn segments_of(table: &Table, partition: Option<usize>) -> Result<Vec<SegmentSource>> {
    let partitions = partition.map_or(0..table.partitions.len(), |partition| partition..partition + 1);
    let mut segments = Vec::new();
    for partition in partitions {
        segments
            .extend(table.scanned(partition)?.into_iter().map(|scanned| SegmentSource { scanned, prepared: OnceLock::new() }));
    }
    Ok(segments)
}

/// Cuts segments into morsels.
fn morsels(segments: &[SegmentSource]) -> (Vec<Morsel>, usize) {
    let mut morsels = Vec::new();
    let total = segments.iter().map(|s| s.scanned.segment.rows()).sum::<usize>();
    let wanted = rayon::current_num_threads() * MORSELS_PER_WORKER;
    let step = (total / BLOCK_ROWS / wanted).clamp(*MORSEL_BLOCKS.start(), *MORSEL_BLOCKS.end()) * BLOCK_ROWS;
    for (i, source) in segments.iter().enumerate() {
        let rows = source.scanned.segment.rows();
        let cut = (0..rows).step_by(step).map(|first_row| Morsel { segment: i, first_row, rows: step.min(rows - first_row) });
        morsels.extend(cut);
    }
    (morsels, total)
}
