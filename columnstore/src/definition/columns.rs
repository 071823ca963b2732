//! The order of a table's columns, and the one that orders its rows in time.

use super::TableDef;

impl TableDef {
    /// The definition in which the column at `from` has the ordinal `to`. Unknown ordinals change nothing.
    #[must_use]
    pub fn with_column_moved(mut self, from: usize, to: usize) -> TableDef {
        if from.max(to) >= self.columns.len() {
            return self;
        }
        self.number_columns();
        let (column, stored) = (self.columns.remove(from), self.layout.columns.remove(from));
        self.columns.insert(to, column);
        self.layout.columns.insert(to, stored);
        let unique = self.unique_keys.iter_mut().map(|key| &mut key.columns);
        let indexes = self.layout.indexes.iter_mut().map(|index| &mut index.columns);
        let keys = [&mut self.shard_key, &mut self.sort_key].into_iter().chain(unique).chain(indexes).flatten();
        let (from, to) = (from as u32, to as u32);
        for ordinal in keys.chain(self.layout.ttl.as_mut().map(|ttl| &mut ttl.column)).chain(self.layout.series.as_mut()) {
            let without = *ordinal - u32::from(*ordinal > from);
            *ordinal = if *ordinal == from { to } else { without + u32::from(without >= to) };
        }
        self
    }

    /// The ordinal of the SERIES TIMESTAMP column, which is the default argument of time series functions.
    #[must_use]
    pub fn series_timestamp(&self) -> Option<usize> {
        self.layout.series.map(|ordinal| ordinal as usize).filter(|ordinal| *ordinal < self.columns.len())
    }

    /// The same definition with another [`TableDef::series_timestamp`].
    #[must_use]
    pub fn with_series_timestamp(mut self, ordinal: Option<usize>) -> TableDef {
        self.layout.series = ordinal.map(|ordinal| ordinal as u32);
        self
    }
}
