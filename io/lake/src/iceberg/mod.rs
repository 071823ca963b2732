//! Apache Iceberg, format versions 1 to 3. A scan reads only the manifests whose partitions its filters keep.

mod binary;
mod data_file;
mod deletes;
mod equality;
mod hint;
mod manifests;
mod metadata;
mod partitions;
mod schema;

use std::cell::OnceCell;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use stoa_files::Filters;
use stoa_files::internal::{Bounds, DataFile, FieldType, Manifest, Snapshot, TableSchema};

use self::data_file::{IcebergFile, ScanDeletes};
use self::deletes::DeleteIndex;
use self::manifests::{Content, ListEntry, ManifestFile, ManifestList};
use self::metadata::Metadata;
pub(crate) use self::metadata::Pinned;
pub use self::metadata::Version;
use self::partitions::{Spec, Values};
use crate::open::Identity;
use crate::storage::{REQUESTS, Storage, load_all};
use crate::values::{TIMESTAMP, TIMESTAMP_SLACK, bounds, integers};
use crate::{Result, invalid};

pub(crate) fn pin_location(storage: &Storage, location: &str, version: Version) -> Result<Pinned> {
    let file = hint::metadata_file(storage, location)?;
    storage.cached(&file, Metadata::read)?.pin(&file, version)
}

pub(crate) fn pin_json(name: &str, metadata: &[u8]) -> Result<Pinned> {
    Metadata::parse(name, metadata)?.pin(name, Version::Current)
}

/// The current schema in the metadata of a table. Errors call the table `name`.
///
/// # Errors
/// If the metadata is malformed or of an unsupported version.
pub fn iceberg_schema(name: &str, metadata: &[u8]) -> Result<Arc<TableSchema>> {
    let metadata = Metadata::parse(name, metadata)?;
    let schema = metadata.current_schema().ok_or_else(|| invalid(name, "the schema is missing"))?;
    schema::table_schema(schema, &[], None).map_err(|what| invalid(name, what))
}

pub(crate) fn open(storage: &Storage, pinned: Pinned) -> Result<Arc<dyn Snapshot>> {
    let schema = schema::table_schema(&pinned.schema, &pinned.other_fields, pinned.name_mapping.as_deref());
    let schema = schema.map_err(|what| invalid(&pinned.name, what))?;
    let specs: HashMap<_, _> = pinned.specs.iter().map(|spec| (spec.spec_id, Arc::new(Spec::new(spec, &schema)))).collect();
    let list = pinned.manifest_list.as_deref().map(|location| storage.cached(location, ManifestList::read)).transpose()?;
    if let Some((location, list)) = pinned.manifest_list.as_deref().zip(list.as_deref()) {
        if list.is_short_of(&pinned.summary) {
            return Err(invalid(location, "the manifest list is truncated: it has fewer files and rows than its snapshot"));
        }
        if let Some(entry) = list.entries.iter().find(|entry| !specs.contains_key(&entry.spec_id)) {
            return Err(invalid(&entry.location, format!("the table has no partition spec {}", entry.spec_id)));
        }
    }
    Ok(Arc::new(Table { storage: storage.clone(), pinned, schema, specs, list }))
}

struct Table {
    storage: Storage,
    pinned: Pinned,
    schema: Arc<TableSchema>,
    /// Has that of every manifest.
    specs: HashMap<i64, Arc<Spec>>,
    list: Option<Arc<ManifestList>>,
}

impl Table {
    fn entries(&self) -> &[ListEntry] {
        self.list.as_deref().map_or(&[], |list| &list.entries)
    }

    /// The positions in the list of the data or delete manifests whose partitions may pass the filters.
    fn wanted(&self, filters: &Filters, has_deletes: bool) -> Vec<usize> {
        let (entries, mut wanted) = (self.entries(), vec![]);
        for (id, spec) in &self.specs {
            let is_own = |at: &usize| entries[*at].spec_id == *id && entries[*at].has_deletes == has_deletes;
            let own: Vec<usize> = (0..entries.len()).filter(is_own).collect();
            let values = |field| own.iter().map(|at| entries[*at].values(field, spec.len())).collect();
            let kept = spec.keep(&self.schema, filters, own.len(), &values);
            wanted.extend(own.iter().zip(kept).filter_map(|(at, is_kept)| is_kept.then_some(*at)));
        }
        wanted.sort_unstable();
        wanted
    }

    /// Visits those manifests with their positions in the list.
    fn each(
        &self,
        filters: &Filters,
        has_deletes: bool,
        visit: &mut dyn FnMut(usize, &ManifestFile) -> Result<()>,
    ) -> Result<()> {
        for some in self.wanted(filters, has_deletes).chunks(REQUESTS) {
            let locations: Vec<&str> = some.iter().map(|at| self.entries()[*at].location.as_str()).collect();
            let manifests = load_all(&locations, &|location| self.storage.cached(location, ManifestFile::read))?;
            for (at, manifest) in some.iter().zip(manifests) {
                let listed = &self.entries()[*at];
                // Avro does not show a cut between two blocks. Some writers get either figure wrong, so both have to show it.
                if manifest.length < listed.length && listed.files.is_none_or(|files| files > manifest.entries.len() as u64) {
                    return Err(invalid(&listed.location, "the manifest is truncated"));
                }
                visit(*at, &manifest)?;
            }
        }
        Ok(())
    }

    fn deletes(&self, filters: &Filters) -> Result<Arc<ScanDeletes>> {
        let mut index = DeleteIndex::default();
        self.each(filters, true, &mut |at, manifest| {
            let listed = &self.entries()[at];
            index.add(listed, manifest, self.specs[&listed.spec_id].is_unpartitioned(), &self.schema)
        })?;
        Ok(ScanDeletes::new(self.storage.clone(), self.schema.clone(), index))
    }
}

impl Snapshot for Table {
    fn schema(&self) -> &Arc<TableSchema> {
        &self.schema
    }

    fn rows(&self) -> u64 {
        self.pinned
            .summary
            .total_records
            .0
            .or_else(|| self.list.as_ref()?.total(|entry| if entry.has_deletes { Some(0) } else { entry.rows }))
            .unwrap_or(0)
    }

    fn file_bytes(&self) -> Option<u64> {
        self.pinned.summary.total_files_size.0
    }

    fn encode(&self) -> Vec<u8> {
        Identity::Iceberg(self.pinned.clone()).encode()
    }

    fn visit(&self, filters: &Filters, visitor: &mut dyn FnMut(&dyn Manifest) -> Result<()>) -> Result<()> {
        let next =
            |next: &mut usize, entry: &ListEntry| Some(std::mem::replace(next, *next + entry.files.unwrap_or(1) as u32 as usize));
        let (numbers, deletes): (Vec<usize>, _) = (self.entries().iter().scan(0, next).collect(), OnceCell::new());
        self.each(filters, false, &mut |at, file| {
            let listed = &self.entries()[at];
            let (spec, first_number) = (&self.specs[&listed.spec_id], numbers[at]);
            visitor(&DataManifest { table: self, filters, deletes: &deletes, listed, spec, file, first_number })
        })
    }
}

/// A manifest of data files in a scan.
struct DataManifest<'a> {
    table: &'a Table,
    filters: &'a Filters,
    /// They are read once the scan has a file.
    deletes: &'a OnceCell<Arc<ScanDeletes>>,
    listed: &'a ListEntry,
    spec: &'a Arc<Spec>,
    file: &'a ManifestFile,
    first_number: usize,
}

impl Manifest for DataManifest<'_> {
    fn rows(&self) -> &[u64] {
        &self.file.rows
    }

    fn candidates(&self) -> Vec<bool> {
        let values = |field: usize| {
            let partitions =
                self.file.entries.iter().map(|entry| Some(&entry.partition).filter(|all| all.len() == self.spec.len()));
            partitions.map(|all| all.map_or(Values::UNKNOWN, |all| Values::single(all[field].as_deref()))).collect()
        };
        self.spec.keep(&self.table.schema, self.filters, self.file.entries.len(), &values)
    }

    fn bounds(&self, field: usize) -> Option<Bounds> {
        let field = &self.table.schema.fields()[field];
        let (metrics, FieldType::Scalar(ty)) = (self.file.metrics.get(&field.id?)?, &field.ty) else { return None };
        let side = |values: &arrow::array::LargeBinaryArray, slack: i64| -> Option<ArrayRef> {
            let widened = |bytes: Option<&[u8]>| {
                binary::integer(ty, bytes?).map(|micros| if micros % 1000 == 0 { micros + i128::from(slack) } else { micros })
            };
            match ty {
                DataType::Timestamp(..) => Some(integers(&TIMESTAMP, values.iter().map(widened))),
                _ => binary::decode(&field.ty, values.iter()),
            }
        };
        let (min, max) = (side(&metrics.lower, 0)?, side(&metrics.upper, TIMESTAMP_SLACK)?);
        bounds(min, max, metrics.nulls.clone(), |file| metrics.is_all_null(file, self.file.rows[file]))
    }

    fn first_number(&self) -> usize {
        self.first_number
    }

    fn path(&self, file: usize) -> Result<PathBuf> {
        let entry = &self.file.entries[file];
        match &entry.content {
            Content::Data => self.table.storage.locate_file(&entry.location),
            Content::Refused(why) => Err(invalid(&entry.location, why)),
            _ => Err(invalid(&self.listed.location, "a data manifest has a delete file")),
        }
    }

    fn data_file(&self, file: usize) -> Result<Arc<dyn DataFile>> {
        let deletes = match self.deletes.get() {
            Some(deletes) => deletes,
            None => self.table.deletes(self.filters).map(|deletes| self.deletes.get_or_init(|| deletes))?,
        };
        Ok(Arc::new(IcebergFile::new(deletes, self.listed, self.spec, &self.file.entries[file])))
    }
}
