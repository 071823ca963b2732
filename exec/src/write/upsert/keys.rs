//! Assigns dense IDs to the distinct unique key values of an upsert's input.

use arrow::array::{Array, ArrayRef};
use arrow::row::{RowConverter, SortField};
use hashbrown::HashMap;
use stoa_columnstore::TableDef;
use stoa_plan::types::KeyColumn;

use crate::Result;

/// The ID of each unique key of some rows. It is `None` if the key has a NULL or does not occur in the input.
pub(super) struct KeyIds {
    ids: Vec<Option<usize>>,
    keys: usize,
}

impl KeyIds {
    pub fn of(&self, row: usize) -> &[Option<usize>] {
        &self.ids[row * self.keys..][..self.keys]
    }
}

struct Key {
    columns: Vec<KeyColumn>,
    converter: RowConverter,
    ids: HashMap<Box<[u8]>, usize>,
}

impl Key {
    fn project(&self, rows: &[ArrayRef]) -> Vec<ArrayRef> {
        self.columns.iter().map(|column| stoa_columnstore::comparison_key(*column, &rows[column.ordinal as usize])).collect()
    }
}

/// The key values of the input. All unique keys share one range of IDs.
pub(super) struct InputKeys {
    keys: Vec<Key>,
    pub rows: KeyIds,
    /// The number of input rows with each ID.
    pub uses: Vec<u32>,
}

impl InputKeys {
    pub fn new(def: &TableDef, input: &[ArrayRef]) -> Result<InputKeys> {
        let (count, width) = (input.first().map_or(0, Array::len), def.unique_keys.len());
        let (mut keys, mut uses, mut ids) = (Vec::new(), Vec::new(), vec![None; count * width]);
        for (number, key) in def.unique_keys.iter().enumerate() {
            let fields = key.columns.iter().map(|column| SortField::new(input[*column as usize].data_type().clone()));
            let converter = RowConverter::new(fields.collect())?;
            let mut key = Key { columns: def.key_columns(&key.columns).collect(), converter, ids: HashMap::with_capacity(count) };
            let columns = key.project(input);
            let encoded = key.converter.convert_columns(&columns)?;
            for row in (0..count).filter(|row| columns.iter().all(|column| column.is_valid(*row))) {
                let id = *key.ids.entry(encoded.row(row).data().into()).or_insert(uses.len());
                uses.resize(uses.len().max(id + 1), 0);
                uses[id] += 1;
                ids[row * width + number] = Some(id);
            }
            keys.push(key);
        }
        Ok(InputKeys { keys, rows: KeyIds { ids, keys: width }, uses })
    }

    /// The IDs of other rows of the table.
    pub fn look_up(&self, rows: &[ArrayRef]) -> Result<KeyIds> {
        let width = self.keys.len();
        let mut ids = vec![None; rows.first().map_or(0, Array::len) * width];
        for (number, key) in self.keys.iter().enumerate() {
            for (row, encoded) in key.converter.convert_columns(&key.project(rows))?.iter().enumerate() {
                ids[row * width + number] = key.ids.get(encoded.data()).copied();
            }
        }
        Ok(KeyIds { ids, keys: width })
    }

    /// Whether two versions of some rows agree in all key columns.
    pub fn are_equal(&self, old: &[ArrayRef], new: &[ArrayRef]) -> bool {
        self.keys.iter().all(|key| key.project(old) == key.project(new))
    }

    /// Groups of input rows that cover all key values, with no value twice in a group. One unique key needs one group.
    pub fn probes(&self, rows: usize) -> Vec<Vec<u32>> {
        let (mut groups, mut first_free) = (Vec::<Vec<u32>>::new(), vec![0; self.uses.len()]);
        for row in 0..rows {
            let ids = || self.rows.of(row).iter().flatten();
            if ids().any(|id| first_free[*id] == 0) {
                let group = ids().map(|id| first_free[*id]).max().unwrap_or(0);
                ids().for_each(|id| first_free[*id] = group + 1);
                groups.resize_with(groups.len().max(group + 1), Vec::new);
                groups[group].push(row as u32);
            }
        }
        groups
    }
}
