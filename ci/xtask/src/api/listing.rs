//! The description of an API, and its sorted text form.
//!
//! ```text
//! stoa_client::Rows = struct
//!  allows literal
//!  field batches = Vec<arrow::RecordBatch> | schema = arrow::SchemaRef
//!  impl Clone | Debug | PartialEq
//! ```
//!
//! An indented line holds members of one kind. In a signature, a leading `::` stands for the item's own crate.

use std::collections::{BTreeMap, BTreeSet};

/// Entries by path. A function's path ends in `()`, because a module can have the same name.
pub type Listing = BTreeMap<String, Entry>;

const LINE_WIDTH: usize = 160;

#[derive(Clone, Default)]
pub struct Entry {
    /// The declaration, or `use PATH` if the item is described under another path.
    pub shape: String,
    /// Declarations by kind and name. The kind `allows` records what callers can do, such as cast an enum.
    pub members: BTreeMap<(String, String), String>,
    /// The members that are `#[doc(hidden)]`. The text form omits them.
    pub hidden: BTreeSet<(String, String)>,
}

impl Entry {
    pub fn new(shape: impl Into<String>) -> Entry {
        Entry { shape: shape.into(), ..Entry::default() }
    }

    pub fn add(&mut self, kind: &str, name: &str, declaration: impl Into<String>) {
        self.members.insert((kind.into(), name.into()), declaration.into());
    }

    pub fn hide(&mut self, kind: &str, name: &str) {
        self.hidden.insert((kind.into(), name.into()));
    }

    pub fn allow_if(&mut self, condition: bool, usage: &str) {
        if condition {
            self.add("allows", usage, "");
        }
    }

    pub fn has(&self, kind: &str, name: &str) -> bool {
        self.members.contains_key(&(kind.into(), name.into()))
    }

    pub fn has_fields_or_variants(&self) -> bool {
        self.members.keys().any(|(kind, _)| kind == "field" || kind == "variant")
    }

    pub fn reexport_of(&self) -> Option<&str> {
        self.shape.strip_prefix("use ")?.split(' ').next()
    }
}

pub fn print(listing: &Listing) -> String {
    let mut lines = vec!["# Generated from a release by `cargo run -p xtask -- api list`. Do not edit.".to_owned()];
    for (path, entry) in listing {
        lines.push(format!("{path} = {}", entry.shape));
        for ((kind, name), declaration) in entry.members.iter().filter(|(key, _)| !entry.hidden.contains(key)) {
            let member = if declaration.is_empty() { name.clone() } else { format!("{name} = {declaration}") };
            let prefix = format!(" {kind} ");
            match lines.last_mut().filter(|line| line.starts_with(&prefix) && line.len() + member.len() < LINE_WIDTH) {
                Some(line) => line.extend([" | ", &member]),
                None => lines.push(prefix + &member),
            }
        }
    }
    lines.join("\n")
}

pub fn parse(text: &str) -> Result<Listing, String> {
    let mut entries: Vec<(String, Entry)> = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let invalid = || format!("invalid line in the API listing: {line}");
        if let Some(members) = line.strip_prefix(' ') {
            let ((kind, members), (_, entry)) = members.split_once(' ').zip(entries.last_mut()).ok_or_else(invalid)?;
            for member in members.split(" | ") {
                let (name, declaration) = member.split_once(" = ").unwrap_or((member, ""));
                entry.add(kind, name, declaration);
            }
        } else {
            let (path, shape) = line.split_once(" = ").ok_or_else(invalid)?;
            entries.push((path.into(), Entry::new(shape)));
        }
    }
    Ok(entries.into_iter().collect())
}
