//! Warnings about data that loads, but perhaps not as intended. They name no file or position, so a pipeline can report each one once.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// The distinct warnings about unmapped fields. The table's columns bound the others.
pub(super) const MAX_UNMAPPED: usize = 32;
/// The characters of a name that a message quotes.
const MAX_QUOTED: usize = 64;

/// The warnings of a decoder. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Notices(Arc<Mutex<BTreeSet<String>>>);

impl Notices {
    pub fn add(&self, text: &str) {
        self.0.lock().insert(text.to_owned());
    }

    pub fn unmapped(&self, name: &str) {
        let mut texts = self.0.lock();
        if texts.len() < MAX_UNMAPPED {
            texts.insert(format!("field {} is not loaded, because it matches no column", quoted(name)));
        }
    }

    pub fn discarded_offset(&self, column: &str) {
        self.add(&format!("column '{column}' discards the time zone offsets of its values: use TIMESTAMPTZ to apply them"));
    }

    pub fn texts(&self) -> Vec<String> {
        self.0.lock().iter().cloned().collect()
    }
}

/// A name from a file, for a message.
pub(super) fn quoted(name: &str) -> String {
    format!("'{}'", name.chars().take(MAX_QUOTED).collect::<String>())
}
