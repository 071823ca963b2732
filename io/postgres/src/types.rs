//! Maps PostgreSQL's types to Stoa's. A type that Stoa lacks is mirrored as its text.

use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;

const NUMERIC: u32 = 1700;
const MAX_PRECISION: i32 = 38;
/// The scale of a NUMERIC that declares none, or more digits than Stoa has.
const DEFAULT_SCALE: i32 = 9;

/// By OID.
const SCALARS: [(u32, &str); 16] = [
    (16, "BOOLEAN"),
    (17, "BLOB"),
    (20, "BIGINT"),
    (21, "SMALLINT"),
    (23, "INT"),
    (26, "BIGINT"),
    (114, "JSON"),
    (700, "FLOAT"),
    (701, "DOUBLE"),
    (1082, "DATE"),
    (1083, "TIME"),
    (1114, "TIMESTAMP"),
    (1184, "TIMESTAMPTZ"),
    (1186, "INTERVAL"),
    (2950, "UUID"),
    (3802, "JSON"),
];

/// A row of `pg_type`.
#[derive(Deserialize)]
pub(crate) struct Type {
    /// The type and the modifier of a domain.
    base: Option<(u32, i32)>,
    /// The element of an array that is written with commas.
    element: Option<u32>,
    /// All types that its values consist of.
    parts: Vec<u32>,
    labels: Vec<String>,
}

#[derive(Deserialize)]
pub(crate) struct Types(HashMap<u32, Type>);

impl Types {
    /// The type in Stoa, and the dimensions of the lists around it.
    pub fn mapped(&self, id: u32, modifier: i32, dimensions: usize) -> (String, usize) {
        match self.0.get(&id) {
            Some(&Type { base: Some((base, modifier)), .. }) => self.mapped(base, modifier, dimensions),
            Some(&Type { element: Some(element), .. }) => {
                let (element, nested) = self.mapped(element, modifier, 0);
                // The elements of a list are cast from text, which would not decode these.
                let is_text = element == "BLOB" || nested > 0;
                (if is_text { "TEXT".to_owned() } else { element }, dimensions.max(1))
            }
            _ if id == NUMERIC => (decimal(modifier), 0),
            _ => (SCALARS.iter().find(|(known, _)| *known == id).map_or("TEXT", |(_, name)| name).to_owned(), 0),
        }
    }

    /// The labels and fields of a type and of its parts. PostgreSQL has no recursive types.
    pub fn labels(&self, id: u32) -> BTreeSet<String> {
        let Some(Type { parts, labels, .. }) = self.0.get(&id) else { return BTreeSet::new() };
        parts.iter().flat_map(|part| self.labels(*part)).chain(labels.iter().cloned()).collect()
    }
}

/// The modifier has the precision in its upper half, and a signed scale in its lowest 11 bits.
fn decimal(modifier: i32) -> String {
    let packed = modifier - 4;
    let (precision, scale) = if packed < 0 { (i32::MAX / 2, DEFAULT_SCALE) } else { (packed >> 16, packed << 21 >> 21) };
    match precision.max(scale) - scale.min(0) {
        digits @ ..=MAX_PRECISION => format!("DECIMAL({digits},{})", scale.max(0)),
        _ => format!("DECIMAL({MAX_PRECISION},{})", scale.clamp(0, 2 * DEFAULT_SCALE)),
    }
}
