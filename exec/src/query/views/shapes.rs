//! The cache of decoded shapes.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use stoa_columnstore::{MaterializedView, TableDef};
use stoa_plan::materialized::Shape;

/// The cache is cleared at this size, which drops the shapes of views that no longer exist.
const MOST_SHAPES: usize = 1024;

/// An encoded shape, with the ordinals and the names of its columns.
type Key = (Arc<[u8]>, Vec<u32>, Vec<String>);

static SHAPES: LazyLock<Mutex<HashMap<Key, Arc<Shape>>>> = LazyLock::new(Mutex::default);

/// The shape of a materialized view over the current columns of its table; `None` if a column is missing or it cannot be decoded.
#[must_use]
pub fn view_shape(def: &TableDef, view: &MaterializedView) -> Option<Arc<Shape>> {
    let name = |ordinal: u32| def.columns.get(ordinal as usize).map(|column| column.name.clone()).unwrap_or_default();
    let ordinals = def.view_ordinals(view)?;
    let names = ordinals.iter().copied().map(name).collect();
    let key: Key = (view.shape.clone(), ordinals, names);
    if let Some(shape) = SHAPES.lock().get(&key) {
        return Some(shape.clone());
    }
    let shape = Arc::new(Shape::decode(&key.0, &key.1).ok()?.with_names(name));
    let mut shapes = SHAPES.lock();
    if shapes.len() >= MOST_SHAPES {
        shapes.clear();
    }
    shapes.insert(key, shape.clone());
    Some(shape)
}
