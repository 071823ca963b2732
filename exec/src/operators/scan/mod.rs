//! Scans: which rows of a table's segments pass, decided on encoded data, and only then the columns that are read above.
//!
//! A morsel is some blocks of one segment. Its mask starts as the rows that an index finds, or as all rows. Each predicate clears bits,
//! cheap and selective ones first, in an order that follows what was measured so far. What no column can decide alone is evaluated on
//! the decoded columns of the rows that are left. Output columns are read for those rows only.

mod addresses;
mod collated;
mod compound;
mod cutting;
mod describe;
mod encoded;
mod extremes;
pub(crate) mod indexes;
pub(crate) mod key_ranges;
pub(crate) mod keys;
mod morsel;
mod order;
mod paths;
mod piece;
mod predicates;
mod row_sets;
pub(crate) mod sample;
mod selective;
pub(crate) mod statistics;
mod subsets;
mod top;
mod visit;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};

use roaring::RoaringBitmap;
use stoa_columnstore::internal::CollatedFilter;
use stoa_columnstore::predicate::TextFilter;
use stoa_columnstore::{BLOCK_ROWS, Encoding, Predicate, Scanned, Table};
use stoa_plan::{ColumnId, DataType, Expr, Field, NodeId, ROW_ADDRESS, Scan, ScanColumn};

use crate::context::fast_paths::FastPath;
use crate::context::profile::ScanCounters;
use crate::expression::{Expression, Parameters, Templates, native_predicate, scan_predicate};
use crate::operators::join::runtime_filter::FilterKeys;
use crate::{Bounds, Error, Layout, LayoutColumn, Result, Settings};

use compound::Compound;
use cutting::MORSEL_BLOCKS;
pub(crate) use encoded::EncodedMorsel;
pub(crate) use extremes::orders_of_extremes;
use indexes::IndexFilter;
pub(crate) use indexes::first_rows::FirstRows;
use keys::KeyConditions;
pub(crate) use morsel::ScanState;
pub(crate) use paths::Paths;
use paths::SegmentPaths;
use predicates::ScanPredicate;
pub(crate) use predicates::are_selective_keys;
pub(crate) use selective::Effort;
use top::Top;
use visit::Visit;

/// Rows per dictionary entry from which strings are grouped by their codes.
const STRING_REPEATS: u64 = 8;

/// A table as the source of a pipeline.
pub(crate) struct ScanSource {
    node: NodeId,
    table: Arc<Table>,
    segments: Vec<SegmentSource>,
    morsels: Vec<Morsel>,
    /// The number of unfinished morsels of each segment.
    unfinished: OnceLock<Vec<AtomicUsize>>,
    morsel_keys: Option<key_ranges::MorselKeys>,
    rows: usize,
    /// Ordinals of the output columns.
    outputs: Vec<usize>,
    /// The only output is a bitmap of row addresses for each morsel.
    yields_row_sets: bool,
    predicates: Vec<ScanPredicate>,
    /// Conjuncts of the residual that segments may decide, with their positions among the filters.
    compounds: Vec<(usize, Compound)>,
    indexes: IndexFilter,
    /// The indexes that were walked to find its rows, for a profile.
    walked: Vec<String>,
    paths: Paths,
    residual: Option<Residual>,
    /// The counters of the blocks that are in no morsel.
    pruned: ScanCounters,
    /// The first access path has excluded runs in memory, which are not among the segments.
    skips_runs: bool,
    /// A sort with a limit above it.
    top: Option<Top>,
    batch_rows: usize,
    /// The most workers that read it.
    pub max_workers: usize,
    /// Whether predicates may be evaluated for values that no row has.
    may_tabulate: bool,
    /// See [`ScanInput::selective`].
    selective: bool,
}

/// A segment and what the predicates are in its terms, once a worker has asked.
struct SegmentSource {
    scanned: Scanned,
    /// The only rows to read.
    subset: Option<Arc<RoaringBitmap>>,
    /// The access paths of its partition, if they have fewer keys than those of the scan.
    indexes: Option<Arc<IndexFilter>>,
    prepared: Visit,
}

impl SegmentSource {
    fn indexes<'a>(&'a self, of_scan: &'a IndexFilter) -> &'a IndexFilter {
        self.indexes.as_deref().unwrap_or(of_scan)
    }
}

/// Some blocks of a segment.
#[derive(Clone, Copy, Debug)]
struct Morsel {
    segment: usize,
    first_row: usize,
    rows: usize,
}

/// Conjuncts that read several columns, or a path.
struct Residual {
    conjuncts: Vec<Conjunct>,
    /// Ordinals of the columns that they read.
    columns: Vec<usize>,
}

impl Residual {
    /// The conjuncts that a segment does not decide on its encoded data.
    fn open<'a>(&'a self, paths: &'a SegmentPaths) -> impl Iterator<Item = &'a Conjunct> {
        self.conjuncts.iter().filter(|conjunct| !paths.decided.contains(&conjunct.filter))
    }
}

/// One of them.
struct Conjunct {
    /// Its position among the filters of the scan.
    filter: usize,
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
    /// The run-time filters that have been published, each with its column and the collation of its keys.
    pub filters: Vec<(ColumnId, FilterKeys)>,
    /// The columns that are read above the scan.
    pub columns: Vec<&'a ScanColumn>,
    pub parameters: &'a Parameters,
    pub templates: Option<&'a Templates>,
    pub settings: &'a Settings,
    /// Few rows are expected, so work per table or per dictionary does not pay.
    pub selective: bool,
    /// Whether a profile shows the names of its columns.
    pub is_profiled: bool,
}

impl ScanInput<'_> {
    /// A column of the scan's layout, with what the table's zone maps know of its values.
    fn layout_column(&self, column: &ScanColumn) -> LayoutColumn {
        if self.selective {
            let name = if self.is_profiled { column.field.name.clone() } else { String::new() };
            return LayoutColumn::new(Field { name, ..column.field }, Bounds::default());
        }
        let known = self.table.column_bounds(column.ordinal as usize);
        LayoutColumn {
            without_nulls: known.without_nulls,
            ..LayoutColumn::new(column.field.clone(), Bounds { range: known.range })
        }
    }

    fn compile(&self, filter: &Expr, layout: &Layout) -> Result<Expression> {
        Templates::bind_or(self.templates, filter, layout, self.parameters, || {
            Expression::compile(filter, layout, self.parameters, self.settings)
        })
    }

    fn may_fail(&self, filter: &Expr) -> bool {
        crate::expression::may_fail(filter, self.parameters, self.settings)
    }

    /// A filter on one column as a predicate of that column.
    fn predicate(&self, filter: &Expr, column: &ScanColumn) -> Result<Option<Predicate>> {
        if self.selective {
            return native_predicate(filter, column, self.parameters, self.settings);
        }
        Ok(scan_predicate(filter, std::slice::from_ref(column), self.parameters, self.settings)?.map(|(_, predicate)| predicate))
    }

    /// The text filter of a predicate, or else of the conjunct that it came from.
    fn text(&self, predicate: &Predicate, filter: Option<&Expr>) -> Option<Arc<TextFilter>> {
        if self.selective {
            return None;
        }
        let text = TextFilter::of(predicate).or_else(|| crate::expression::text_filter(filter?, self.parameters))?;
        self.settings.uses(FastPath::TextFilters).then(|| Arc::new(text))
    }

    /// Adds the run-time filters that are worth their cost.
    fn add_runtime_filters(&self, scan: &Scan, predicates: &mut Vec<ScanPredicate>, conditions: &mut KeyConditions) {
        for (id, keys) in &self.filters {
            let Some(column) = stored_columns(scan).find(|column| column.field.id == *id) else { continue };
            let (table, ordinal) = (&self.table, column.ordinal as usize);
            if table.def.index_keys().any(|(_, key)| key.contains(&column.ordinal))
                && let Some(list) = keys.list()
            {
                conditions.add_keys(column, keys.collation(), &list);
            }
            predicates.extend(match keys {
                FilterKeys::Integers(keys, _) => {
                    // NULL keys cost nothing to drop here, while the join would copy all columns for them.
                    let has_nulls = || !self.selective && table.column_bounds(ordinal).has_nulls;
                    let not_null = || {
                        has_nulls().then_some(ScanPredicate {
                            ordinal,
                            predicate: Predicate::IsNotNull,
                            optional: false,
                            text: None,
                            collated: None,
                        })
                    };
                    ScanPredicate::of_keys(ordinal, keys.clone(), self.layout_column(column).bounds).or_else(not_null)
                }
                FilterKeys::Strings(strings, collation)
                    if self.selective || are_selective(strings.len(), table, ordinal, self.columns.len()) =>
                {
                    keys.list().and_then(|predicate| {
                        Some(match collation {
                            Some(collation) => ScanPredicate::of_collated(
                                ordinal,
                                CollatedFilter::of_keys(*collation, predicate, !self.selective).ok()?,
                                true,
                            ),
                            None => ScanPredicate {
                                ordinal,
                                text: self.text(&predicate, None),
                                predicate,
                                optional: true,
                                collated: None,
                            },
                        })
                    })
                }
                FilterKeys::Strings(..) => None,
            });
        }
    }

    /// The segments that can hold matching rows, and the counters of the runs in memory that an index excludes.
    fn segments(&self, scan: &Scan, indexes: &IndexFilter) -> (Vec<SegmentSource>, ScanCounters) {
        let (table, mut segments, mut pruned) = (&self.table, Vec::new(), ScanCounters::default());
        let mut skipped = |rows| pruned.add(&selective::pruned(rows, &[], true, true));
        let partitions = self.partition.filter(|_| !scan.reference).map_or(0..table.partitions.len(), |one| one..one + 1);
        let key = indexes.single_key();
        let hashes = match key {
            Some((columns, hash)) if columns == table.def.shard_key => Some(vec![hash]),
            _ => indexes.conditions().hashes(table.def.key_columns(&table.def.shard_key)),
        };
        for partition in partitions.filter(|partition| hashes.as_ref().is_none_or(|hashes| table.may_hold(*partition, hashes))) {
            let units = match key.filter(|_| self.selective) {
                Some((key, hash)) => table.scan_units_of_key(partition, key, hash, &mut skipped),
                None => table.scan_units(partition),
            };
            let is_shared = table.partitions.len() > 1 && hashes.as_ref().is_some_and(|hashes| hashes.len() > 1);
            let own = is_shared.then(|| indexes.of_partition(&table.def, &|hash| table.may_hold(partition, &[hash])));
            let own = own.flatten().map(Arc::new);
            segments.extend(units.into_iter().filter_map(|unit| addresses::narrowed(scan, unit)).map(|scanned| SegmentSource {
                scanned,
                subset: None,
                indexes: own.clone(),
                prepared: Visit::default(),
            }));
        }
        (segments, pruned)
    }
}

impl ScanSource {
    /// The source of a scan node.
    pub fn new(node: NodeId, scan: &Scan, input: &ScanInput<'_>, paths: Paths) -> Result<ScanSource> {
        let mut source = ScanSource::without_morsels(node, scan, input, paths)?;
        let rows: Vec<usize> = source.segments.iter().map(|source| source.scanned.segment.rows()).collect();
        (source.morsels, source.rows) = (cutting::morsels(&rows, rayon::current_num_threads()), rows.iter().sum());
        Ok(source)
    }

    /// The same before [`ScanSource::select_morsels`].
    pub fn without_morsels(node: NodeId, scan: &Scan, input: &ScanInput<'_>, paths: Paths) -> Result<ScanSource> {
        let ScanInput { table, parameters, settings, .. } = input;
        let is_stored = |column: &&ScanColumn| paths.get(column.ordinal as usize).is_none();
        table.def.check_revision(scan.revision)?;
        if let Some(bad) = stored_columns(scan).filter(is_stored).find(|c| c.ordinal as usize >= table.def.columns.len()) {
            return Err(Error::Internal(format!("table '{}' has no column {}", scan.table, bad.ordinal)));
        }
        let (mut predicates, mut rest, mut conditions) = (Vec::new(), Vec::new(), KeyConditions::default());
        let mut compounds = Vec::new();
        for (at, filter) in scan.filters.iter().enumerate() {
            let compound = Compound::new(filter, scan, input, &paths);
            let column = only_column(scan, filter).filter(|column| compound.is_none() && is_stored(column));
            compounds.extend(compound.map(|compound| (at, compound)));
            if column.map_or(Ok(false), |column| input.add_collated(&mut predicates, filter, column))? {
                conditions.add_filter(scan, filter, parameters, settings);
                continue;
            }
            match column.zip(column.map_or(Ok(None), |column| input.predicate(filter, column))?) {
                // Predicates are reordered and see whole dictionaries. The residual runs in order, on the remaining rows only.
                Some((_, Predicate::Function(_))) if input.may_fail(filter) && (at > 0 || has_deleted(table)) => rest.push(at),
                Some((column, predicate)) => {
                    match predicate {
                        Predicate::Function(_) => conditions.add_filter(scan, filter, parameters, settings),
                        _ => conditions.add(column, &predicate),
                    }
                    let text = input.text(&predicate, Some(filter));
                    ScanPredicate::add(&mut predicates, column.ordinal as usize, predicate, text);
                }
                None => {
                    conditions.add_filter(scan, filter, parameters, settings);
                    rest.push(at);
                }
            }
        }
        input.add_runtime_filters(scan, &mut predicates, &mut conditions);
        table.note_scan(&|key| conditions.hashes(table.def.key_columns(key)));
        predicates.sort_by_key(ScanPredicate::guess);
        let conditions = if settings.uses(FastPath::IndexLookup) { conditions } else { KeyConditions::default() };
        let outputs: Vec<usize> = input.columns.iter().map(|column| column.ordinal as usize).collect();
        let indexes = IndexFilter::new(conditions, &table.def);
        let (segments, pruned) = input.segments(scan, &indexes);
        Ok(ScanSource {
            node,
            table: table.clone(),
            segments,
            morsels: Vec::new(),
            unfinished: OnceLock::new(),
            morsel_keys: None,
            rows: 0,
            residual: residual(scan, input, &rest, &outputs)?,
            outputs,
            yields_row_sets: row_sets::is_requested(&input.columns)?,
            predicates,
            compounds,
            indexes,
            walked: vec![],
            paths,
            skips_runs: pruned.blocks > 0,
            pruned,
            top: None,
            max_workers: usize::MAX,
            selective: input.selective,
            may_tabulate: !input.selective
                && !scan.filters.iter().any(predicates::may_grow_with_value)
                && settings.uses(FastPath::PredicateTables),
            batch_rows: settings.vector_size.max(1),
        })
    }

    /// Shrinks batches of wide rows to about this size, but not below a block.
    pub fn limit_batches(&mut self, bytes: usize) {
        let stored: BTreeSet<usize> =
            self.outputs.iter().map(|at| self.paths.get(*at).map_or(*at, |path| path.ordinal)).collect();
        let row_bytes = stored.iter().map(|at| self.table.column_bounds(*at).average_length + size_of::<u64>()).sum::<usize>();
        self.batch_rows = self.batch_rows.min((bytes / row_bytes.max(1)).max(BLOCK_ROWS));
    }

    /// The columns that it yields.
    pub fn layout(&self, input: &ScanInput<'_>) -> Layout {
        let may_number = !input.selective && input.settings.uses(FastPath::StringNumbers);
        let column = |column: &&ScanColumn| {
            if let Some(path) = self.paths.get(column.ordinal as usize) {
                // Reading the segments reports the error.
                let known = may_number.then(|| path.layout(&self.table).ok()).flatten();
                return known.unwrap_or_else(|| LayoutColumn::new(column.field.clone(), Bounds::default()));
            }
            let numbered = may_number && has_few_strings(&self.table, &self.segments, column);
            LayoutColumn { numbered, ..input.layout_column(column) }
        };
        Layout { columns: input.columns.iter().map(column).collect() }
    }

    /// Number of morsels.
    pub fn morsels(&self) -> usize {
        self.morsels.len()
    }

    /// The most rows that it reads.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// The plan node.
    pub fn node(&self) -> NodeId {
        self.node
    }
}

/// The columns of the table that a scan reads.
fn stored_columns(scan: &Scan) -> impl Iterator<Item = &ScanColumn> {
    scan.columns.iter().chain(&scan.filter_columns).filter(|column| column.ordinal != ROW_ADDRESS)
}

/// The column of the table that a filter reads, if it reads nothing else.
fn only_column<'a>(scan: &'a Scan, filter: &Expr) -> Option<&'a ScanColumn> {
    let id = match filter {
        Expr::Binary { left, right, .. }
            if let (Expr::Column(id, _), Expr::Parameter(..) | Expr::Literal(_)) = (&**left, &**right) =>
        {
            *id
        }
        _ if let [id] = filter.columns()[..] => id,
        _ => return None,
    };
    stored_columns(scan).find(|column| column.field.id == id)
}

fn has_deleted(table: &Table) -> bool {
    (0..table.partitions.len()).any(|at| table.scan_units(at).iter().any(|unit| unit.deleted.is_some()))
}

/// Whether a column has few strings, each of which repeats often within the dictionary of a segment.
fn has_few_strings(table: &Table, segments: &[SegmentSource], column: &ScanColumn) -> bool {
    let (ordinal, largest) =
        (column.ordinal as usize, segments.iter().map(|source| &source.scanned.segment).max_by_key(|s| s.rows()));
    column.field.ty == DataType::Utf8
        && largest.is_some_and(|segment| {
            table.column_bounds(ordinal).distinct * STRING_REPEATS <= segment.rows() as u64
                && matches!(segment.encoding(ordinal), Ok(Encoding::Dictionary))
        })
}

/// Whether so many strings are few beside those of a column, and cost little to look up beside its rows. Where no other column is
/// read, the join tests many of them faster.
fn are_selective(keys: usize, table: &Table, ordinal: usize, columns: usize) -> bool {
    const FEW: usize = 256;
    const VALUES_A_KEY: u64 = 3;
    const ROWS_A_KEY: u64 = 64;
    let distinct = table.column_bounds(ordinal).distinct;
    (columns > 1 || keys <= FEW) && keys as u64 <= (distinct / VALUES_A_KEY).min(table.rows() / ROWS_A_KEY)
}

/// Compiles the conjuncts that read several columns.
fn residual(scan: &Scan, input: &ScanInput<'_>, conjuncts: &[usize], outputs: &[usize]) -> Result<Option<Residual>> {
    if conjuncts.is_empty() {
        return Ok(None);
    }
    let ids: Vec<_> = conjuncts.iter().map(|at| scan.filters[*at].columns()).collect();
    let columns = scan.columns.iter().chain(&scan.filter_columns);
    let read: Vec<&ScanColumn> = columns.filter(|c| ids.iter().any(|ids| ids.contains(&c.field.id))).collect();
    let positions =
        |wanted: &dyn Fn(&ScanColumn) -> bool| -> Vec<usize> { (0..read.len()).filter(|i| wanted(read[*i])).collect() };
    let mut compiled = Vec::with_capacity(conjuncts.len());
    for (n, &filter) in conjuncts.iter().enumerate() {
        let reads = positions(&|c| ids[n].contains(&c.field.id));
        let is_later =
            |c: &ScanColumn| outputs.contains(&(c.ordinal as usize)) || ids[n + 1..].iter().any(|ids| ids.contains(&c.field.id));
        let layout = Layout { columns: reads.iter().map(|i| input.layout_column(read[*i])).collect() };
        compiled.push(Conjunct {
            filter,
            expression: input.compile(&scan.filters[filter], &layout)?,
            reads,
            later: positions(&is_later),
        });
    }
    Ok(Some(Residual { conjuncts: compiled, columns: read.iter().map(|c| c.ordinal as usize).collect() }))
}
