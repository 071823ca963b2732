//! Assigns delete files to data files, and reads position deletes.
//!
//! Position deletes apply up to their own commit, equality deletes only to earlier ones. A deletion vector replaces position deletes.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use arrow::array::AsArray;
use arrow::datatypes::{DataType, Int64Type};
use roaring::RoaringBitmap;
use stoa_files::internal::{FieldType, TableField, TableSchema, read_fields};

use super::equality::{KeyGroup, key_fields};
use super::manifests::{Content, FILE_PATH_ID, ListEntry, ManifestFile, Partition};
use crate::storage::{Decoded, Opened, Storage, check_size, normalized};
use crate::{Result, invalid, vectors};

const POSITION_ID: i32 = 2_147_483_545;

static POSITION_SCHEMA: LazyLock<Arc<TableSchema>> = LazyLock::new(|| {
    let field = |name, id, ty| TableField { id: Some(id), ..TableField::named(name, FieldType::Scalar(ty)) };
    TableSchema::new(vec![field("file_path", FILE_PATH_ID, DataType::Utf8), field("pos", POSITION_ID, DataType::Int64)], 2)
});

/// The data files that a delete file is for.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Scope {
    File(String),
    /// With the ID of its spec.
    Partition(i64, Partition),
    Table,
}

/// A file with deleted positions.
pub(super) struct Positions {
    location: String,
    sequence: i64,
    /// The range and the cardinality of a deletion vector.
    vector: Option<((u64, u64), u64)>,
}

/// The delete files of a scan.
#[derive(Default)]
pub(super) struct DeleteIndex {
    positions: HashMap<Scope, Vec<Positions>>,
    /// Positions in `groups`.
    keys: HashMap<Scope, Vec<usize>>,
    pub groups: Vec<KeyGroup>,
    bytes: usize,
}

impl DeleteIndex {
    pub fn add(
        &mut self,
        listed: &ListEntry,
        manifest: &ManifestFile,
        is_unpartitioned: bool,
        schema: &TableSchema,
    ) -> Result<()> {
        self.bytes += manifest.bytes();
        check_size("the list of delete files", self.bytes).map_err(|what| invalid(&listed.location, what))?;
        for (entry, rows) in manifest.entries.iter().zip(&manifest.rows) {
            let (location, sequence) = (entry.location.clone(), entry.sequence.unwrap_or(listed.sequence));
            let partition = || Scope::Partition(listed.spec_id, entry.partition.clone());
            let (scope, vector) = match &entry.content {
                Content::Positions(file) => (file.clone().map_or_else(partition, Scope::File), None),
                Content::Vector(file, range) => (Scope::File(file.clone()), Some((*range, *rows))),
                Content::Keys(ids) => {
                    let fields = key_fields(ids, schema).map_err(|what| invalid(&location, what))?;
                    self.group(if is_unpartitioned { Scope::Table } else { partition() }, fields).add(location, sequence);
                    continue;
                }
                Content::Refused(why) => return Err(invalid(&location, why)),
                Content::Data => return Err(invalid(&listed.location, "a delete manifest has a data file")),
            };
            self.positions.entry(scope).or_default().push(Positions { location, sequence, vector });
        }
        Ok(())
    }

    fn group(&mut self, scope: Scope, fields: Vec<usize>) -> &mut KeyGroup {
        let known = self.keys.entry(scope).or_default();
        let at = known.iter().copied().find(|at| self.groups[*at].fields == fields).unwrap_or_else(|| {
            known.push(self.groups.len());
            self.groups.push(KeyGroup::new(fields));
            self.groups.len() - 1
        });
        &mut self.groups[at]
    }

    /// The files with deleted positions that apply to a data file.
    pub fn positions(&self, location: &str, (spec_id, partition): (i64, &Partition), sequence: i64) -> Vec<&Positions> {
        let scopes = [Scope::File(normalized(location)), Scope::Partition(spec_id, partition.clone())];
        let files = scopes.iter().filter_map(|scope| self.positions.get(scope)).flatten();
        let mut files: Vec<_> = files.filter(|file| file.sequence >= sequence).collect();
        if files.iter().any(|file| file.vector.is_some()) {
            files.retain(|file| file.vector.is_some());
        }
        files
    }

    /// The positions of the key groups that apply to a data file.
    pub fn key_groups(&self, (spec_id, partition): (i64, &Partition), sequence: i64) -> Vec<usize> {
        let scopes = [Scope::Partition(spec_id, partition.clone()), Scope::Table];
        let groups = scopes.iter().filter_map(|scope| self.keys.get(scope)).flatten().copied();
        groups.filter(|at| self.groups[*at].last_sequence > sequence).collect()
    }
}

impl Positions {
    /// The rows that it deletes of a data file.
    pub fn read(&self, storage: &Storage, data_file: &str) -> Result<RoaringBitmap> {
        if let Some((range, cardinality)) = self.vector {
            return vectors::read(storage, &self.location, range, cardinality);
        }
        let all = storage.cached(&self.location, |file| DeletedRows::read(storage, file))?;
        Ok(all.0.get(&normalized(data_file)).cloned().unwrap_or_default())
    }
}

/// The content of a position delete file, by data file.
struct DeletedRows(HashMap<String, RoaringBitmap>);

impl Decoded for DeletedRows {
    fn bytes(&self) -> usize {
        self.0.iter().map(|(file, rows)| file.len() + 2 * rows.serialized_size() + size_of::<(String, RoaringBitmap)>()).sum()
    }
}

impl DeletedRows {
    fn read(storage: &Storage, file: &Opened) -> Result<DeletedRows> {
        let mut all = DeletedRows(HashMap::new());
        read_fields(&file.path, &POSITION_SCHEMA, (&[0, 1], true), &storage.cancel, &mut |batch| {
            let (paths, positions) = (batch.column(0).as_string_view(), batch.column(1).as_primitive::<Int64Type>());
            let rows: Option<Vec<(&str, i64)>> = paths.iter().zip(positions).map(|(path, position)| path.zip(position)).collect();
            let rows = rows.ok_or_else(|| file.invalid("a position delete has no file_path or no pos"))?;
            for run in rows.chunk_by(|a, b| a.0 == b.0) {
                let deleted = all.0.entry(normalized(run[0].0)).or_default();
                for (_, position) in run {
                    deleted.insert(u32::try_from(*position).map_err(|_| file.invalid(vectors::LARGE_POSITION))?);
                }
            }
            check_size("the decoded delete file", all.bytes()).map_err(|what| file.invalid(what))
        })?;
        Ok(all)
    }
}
