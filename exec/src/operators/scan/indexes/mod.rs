//! The access paths of a scan: the indexes that can find its rows. Each segment uses the most selective one, or none.

pub(crate) mod explain;
pub(crate) mod first_rows;
mod merge;
mod walk;

use std::sync::OnceLock;

use roaring::RoaringBitmap;
use stoa_columnstore::internal::{IndexReader, KeyRanges, TableIndex, ordered_column, table_indexes};
use stoa_columnstore::{BLOCK_ROWS, Segment, TableDef};
use stoa_plan::internal::COSTS;
use stoa_plan::types::KeyColumn;

use super::keys::{Conjunction, KeyBounds, KeyConditions, distinct};

const ROWS_PER_PROBE: usize = COSTS.rows_per_probe as usize;
const ROWS_PER_SEARCH: usize = COSTS.rows_per_search as usize;
/// This many probes and candidates are cheap in a segment of any size.
const FEW: usize = 16;
/// The same for a segment that is not in memory, whose filters take longer to prepare.
const FEW_STORED: usize = 64;
/// So many deleted rows are skipped in the time that one candidate takes.
const DELETED_PER_ROW: usize = 16;

/// Keys to look up in one index.
#[derive(Clone)]
struct Probe {
    /// Its position in [`table_indexes`].
    index: usize,
    /// The columns of its ordered index.
    key: Vec<u32>,
    /// Those of them that are compared.
    compared: Vec<KeyColumn>,
    /// Those of the compared columns, if these have lists of values.
    hashes: Option<Vec<u64>>,
    /// Whether the hashes are those of a whole unique key. Its ranges are computed only for a segment without a hash table.
    is_unique: bool,
    ranges: OnceLock<Option<KeyRanges>>,
}

impl Probe {
    /// The probe that finds all matching rows, or those of one branch of an OR.
    fn new(
        def: &TableDef,
        (index, own): (usize, TableIndex<'_>),
        conditions: &KeyConditions,
        branch: Option<&Conjunction>,
    ) -> Option<Probe> {
        let key = conditions.mentions(*own.columns.first()?).then(|| own.ordered(def))?;
        let mut compared = Vec::from_iter(key.iter().map(|ordinal| ordered_column(def, *ordinal)));
        let hashes = |columns: &[u32]| match branch {
            Some(branch) => conditions.common.hashes(branch, def.key_columns(columns)),
            None => conditions.hashes(def.key_columns(columns)),
        };
        if own.is_unique
            && key == own.columns
            && branch.is_none()
            && let hashes @ Some(_) = hashes(key)
        {
            return Some(Probe { index, key: key.to_vec(), compared, hashes, is_unique: true, ranges: OnceLock::new() });
        }
        let KeyBounds { ranges, columns } =
            branch.map_or_else(|| conditions.bounds(&compared), |branch| conditions.common.bounds(branch, &compared))?;
        compared.truncate(columns);
        let (hashes, ranges) = (hashes(&key[..columns]), OnceLock::from(Some(ranges)));
        Some(Probe { index, key: key.to_vec(), compared, hashes, is_unique: false, ranges })
    }

    fn columns(&self) -> &[u32] {
        &self.key[..self.compared.len()]
    }

    fn keys(&self) -> usize {
        let ranges = self.ranges.get().and_then(Option::as_ref).map(KeyRanges::count);
        self.hashes.as_ref().map(Vec::len).or(ranges).unwrap_or(0)
    }

    fn finds_one_row(&self) -> bool {
        self.is_unique && self.keys() <= 1
    }
}

/// The access paths of a scan. The probes of any one path together find all matching rows.
pub(super) struct IndexFilter {
    conditions: KeyConditions,
    paths: Vec<Vec<Probe>>,
    /// The filters of the scan allow more keys than these paths, so zone maps do not find a single key.
    is_narrowed: bool,
}

/// The rows of a segment that an access path found.
pub(super) struct Candidates {
    pub path: usize,
    /// Ascending.
    pub rows: Vec<u32>,
}

impl IndexFilter {
    pub fn new(conditions: KeyConditions, def: &TableDef) -> IndexFilter {
        let mut paths = vec![];
        for index in table_indexes(def).enumerate() {
            match Probe::new(def, index, &conditions, None) {
                Some(probe) if probe.finds_one_row() => {
                    return IndexFilter { conditions, paths: vec![vec![probe]], is_narrowed: false };
                }
                probe => paths.extend(probe.map(|probe| vec![probe])),
            }
        }
        // The most promising come first, since a path that finds few rows ends the search.
        let rank = |probe: &Probe| (!probe.is_unique, probe.hashes.is_none(), usize::MAX - probe.compared.len());
        paths.sort_by_key(|path: &Vec<Probe>| rank(&path[0]));
        let of_branch = |branch: &Conjunction| {
            let probes = table_indexes(def).enumerate().filter_map(|index| Probe::new(def, index, &conditions, Some(branch)));
            probes.filter(|probe| probe.columns().iter().any(|ordinal| branch.mentions(*ordinal))).min_by_key(rank)
        };
        for branches in conditions.disjunctions.iter().filter(|branches| branches.len() <= FEW) {
            let probes = branches.iter().map(of_branch).collect::<Option<Vec<_>>>();
            paths.extend(probes.filter(|probes| probes.iter().any(|probe| probe.index != probes[0].index)));
        }
        IndexFilter { conditions, paths, is_narrowed: false }
    }

    /// The same paths for a partition, which look up only those of a list of shard keys that it `holds`.
    pub fn of_partition(&self, def: &TableDef, holds: &dyn Fn(u64) -> bool) -> Option<IndexFilter> {
        let [ordinal] = def.shard_key[..] else { return None };
        let has_list = |path: &[Probe]| matches!(path, [probe] if probe.keys() > 1 && probe.columns().contains(&ordinal));
        let column = def.key_columns(&def.shard_key).next().filter(|_| self.paths.iter().any(|path| has_list(path)))?;
        let conditions = self.conditions.narrowed(column, holds)?;
        let narrowed = |path: &Vec<Probe>| {
            let index = table_indexes(def).enumerate().nth(path[0].index).filter(|_| has_list(path));
            index.and_then(|index| Probe::new(def, index, &conditions, None)).map_or_else(|| path.clone(), |probe| vec![probe])
        };
        Some(IndexFilter { paths: self.paths.iter().map(narrowed).collect(), conditions, is_narrowed: true })
    }

    pub fn conditions(&self) -> &KeyConditions {
        &self.conditions
    }

    /// The most keys and ranges that are looked up in a segment.
    pub fn keys(&self) -> usize {
        self.paths.iter().flatten().map(Probe::keys).sum()
    }

    /// The columns and the hash of the first path, if that looks up a single key.
    pub fn single_key(&self) -> Option<(&[u32], u64)> {
        let [probe] = &self.paths.first()?[..] else { return None };
        if let [hash] = probe.hashes.as_ref()?[..] { Some((probe.columns(), hash)) } else { None }
    }

    /// The rows that the most selective path finds; `None` if scanning the segment is cheaper.
    pub fn candidates(
        &self,
        segment: &Segment,
        deleted: Option<&RoaringBitmap>,
        is_intact: &dyn Fn() -> bool,
    ) -> Option<Candidates> {
        let few = if segment.is_in_memory() { FEW } else { FEW_STORED };
        let (mut best, mut most) = (None, (segment.rows() / ROWS_PER_PROBE).max(few));
        for (path, probes) in self.paths.iter().enumerate() {
            let found = probes.iter().try_fold(vec![], |before: Vec<u32>, probe| {
                let left = most.checked_sub(before.len()).filter(|left| probe.keys() <= *left)?;
                let rows = self.rows(probe, segment, deleted, left, is_intact)?;
                Some(if before.is_empty() { rows } else { distinct([before, rows].concat()) })
            });
            let Some(rows) = found else { continue };
            most = rows.len();
            best = Some(Candidates { path, rows });
            if most <= FEW {
                break;
            }
        }
        best
    }

    /// The live rows that a probe finds, ascending; `None` if they are more than `most`, or if zone maps find them faster.
    fn rows(
        &self,
        probe: &Probe,
        segment: &Segment,
        deleted: Option<&RoaringBitmap>,
        mut most: usize,
        is_intact: &dyn Fn() -> bool,
    ) -> Option<Vec<u32>> {
        if let Some(hashes) = &probe.hashes {
            let rows = segment.live_candidates(probe.columns(), hashes, most, deleted);
            // A unique key has no hash table where the segment is sorted by it.
            if rows.is_some() || segment.is_in_memory() || probe.finds_one_row() && !self.is_narrowed {
                return rows;
            }
        }
        let mut reader = is_intact().then(|| IndexReader::open(segment, &probe.key, probe.compared.len()))??;
        let mut rows_per_search = ROWS_PER_SEARCH;
        if reader.is_in_row_order() && probe.compared.len() == 1 {
            (most, rows_per_search) = (most.min(BLOCK_ROWS / 4), 2 * BLOCK_ROWS);
        }
        if probe.keys() > (segment.rows() / rows_per_search).max(FEW_STORED) {
            return None;
        }
        let ranges = probe.ranges.get_or_init(|| Some(self.conditions.bounds(&probe.compared)?.ranges)).as_ref()?;
        let (skipped, mut rows) = (deleted.map_or(0, |deleted| deleted.len() as usize).min(DELETED_PER_ROW * FEW_STORED), vec![]);
        for position in reader.positions(ranges, most + skipped)?.into_iter().flatten() {
            let row = reader.row(position)?;
            rows.extend(deleted.is_none_or(|deleted| !deleted.contains(row)).then_some(row));
        }
        (rows.len() <= most).then(|| distinct(rows))
    }

    /// The indexes of a path and their columns, for EXPLAIN.
    pub fn describe(&self, path: usize, def: &TableDef) -> String {
        let used = table_indexes(def).enumerate().filter_map(|(at, index)| {
            let columns = self.paths[path].iter().filter(|probe| probe.index == at).map(|probe| probe.compared.len()).max()?;
            Some(describe_index(def, index, columns))
        });
        used.collect::<Vec<_>>().join(" or ")
    }
}

fn describe_index(def: &TableDef, index: TableIndex<'_>, columns: usize) -> String {
    let names = index.columns[..columns].iter().map(|ordinal| def.columns[*ordinal as usize].name.as_str());
    format!("{} ({})", index.name, Vec::from_iter(names).join(", "))
}
