//! Names of catalog objects, and the codec of their keys.
//!
//! Manifests, logs, plans and forwarded statements identify a table or view by one string, its *key*. Only this module knows how a key is
//! spelled; `docs/development/format.md` specifies it. Every string decodes, and encodes to itself again.
//!
//! `TableDef::name`, `Scan::table` and the methods of the engine's `Store` carry keys. Other code passes them on, or decodes them
//! to inspect them.

use std::borrow::Cow;

const DATABASE_SEPARATOR: char = '\u{2}';
const TAG_SEPARATOR: char = '\u{1}';
const DROPPED_PREFIX: &str = "\u{1}#dropped:";
const ACCOUNTS: &str = "\u{1}#accounts";
const CATALOG: &str = "\u{1}#catalog";
const INGEST_KEYS: &str = "\u{1}#ingest";
const FUNCTION_PREFIX: &str = "\u{1}#function:";
const GLOBAL_KEY_PREFIX: &str = "\u{1}#key:";
const PIPELINE_PREFIX: &str = "\u{1}#pipeline:";

/// The name of a table, view or sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableName<'a> {
    /// Its database, in lower case; `None` for the current one.
    pub database: Option<&'a str>,
    /// Its key within that database.
    pub table: &'a str,
}

impl<'a> TableName<'a> {
    /// The name that a key stands for.
    #[must_use]
    pub fn decode(key: &'a str) -> TableName<'a> {
        match key.split_once(DATABASE_SEPARATOR) {
            Some((database, table)) => TableName { database: Some(database), table },
            None => TableName { database: None, table: key },
        }
    }

    /// Its key.
    #[must_use]
    pub fn encode(self) -> String {
        let mut key = String::with_capacity(self.database.map_or(0, |database| database.len() + 1) + self.table.len());
        if let Some(database) = self.database {
            key.push_str(database);
            key.push(DATABASE_SEPARATOR);
        }
        key + self.table
    }

    /// Its database, where `current` is the current one.
    #[doc(hidden)]
    #[must_use]
    pub fn database_or(self, current: &'a str) -> &'a str {
        self.database.unwrap_or(current)
    }

    /// Its database and its key within it.
    #[doc(hidden)]
    #[must_use]
    pub fn resolve(self, current: &'a str) -> (&'a str, &'a str) {
        (self.database_or(current), self.table)
    }

    /// The form in which a database looks it up.
    #[doc(hidden)]
    #[must_use]
    pub fn folded(self) -> String {
        self.table.to_lowercase()
    }

    /// The key of another object of its database.
    #[doc(hidden)]
    #[must_use]
    pub fn sibling(self, table: &str) -> String {
        TableName { database: self.database, table }.encode()
    }

    /// What it names within its database.
    #[must_use]
    pub fn local(self) -> LocalName<'a> {
        LocalName::decode(self.table)
    }

    /// Whether the object ends with its session or statement. Startup drops the tables that are left over.
    #[must_use]
    pub fn is_temporary(self) -> bool {
        match self.local() {
            LocalName::Temporary { .. } | LocalName::Displaced(_) | LocalName::Given(_) => true,
            LocalName::Permanent(_)
            | LocalName::Database
            | LocalName::Dropped(_)
            | LocalName::Pipeline(_)
            | LocalName::GlobalKey(_)
            | LocalName::Function(_)
            | LocalName::IngestKeys
            | LocalName::Catalog
            | LocalName::Accounts => false,
        }
    }

    /// Whether it names an entry among the views that a release before format version 5 would take for a view.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_version_5(self) -> bool {
        matches!(self.local(), LocalName::Function(_) | LocalName::Accounts | LocalName::Catalog)
    }

    /// Whether a lookup could find [`LocalName::Catalog`] under this name, however it is spelled or qualified.
    #[doc(hidden)]
    #[must_use]
    pub fn is_catalog_entry(self) -> bool {
        let last = self.table.len().checked_sub(CATALOG.len()).and_then(|at| self.table.get(at..));
        last.is_some_and(|last| last.eq_ignore_ascii_case(CATALOG))
    }

    /// Whether it is in the namespace of pipelines, which statements on tables and views cannot use.
    #[must_use]
    pub fn is_pipeline(self) -> bool {
        matches!(self.local(), LocalName::Pipeline(_))
    }

    /// Whether the object or its database is in the recycle bin, where no statement can read or change it.
    #[must_use]
    pub fn is_dropped(self) -> bool {
        DroppedName::decode(self.table).or_else(|| DroppedName::decode(self.database?)).is_some()
    }
}

/// The name of a table, sequence or database in the recycle bin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DroppedName<'a> {
    /// The name that it had.
    pub name: &'a str,
    /// When it was dropped, in microseconds since 1970. It increases among objects of one name, even if the clock does not.
    pub id: u64,
    /// How long it is kept, in seconds.
    pub retention: u64,
}

impl<'a> DroppedName<'a> {
    /// The name that a key stands for, if it is that of a dropped object.
    #[must_use]
    pub fn decode(key: &'a str) -> Option<DroppedName<'a>> {
        let mut parts = key.strip_prefix(DROPPED_PREFIX)?.splitn(3, ':');
        let mut number = || parts.next().filter(|digits| !digits.starts_with(['+', '0']))?.parse().ok();
        let (id, retention) = (number()?, number()?);
        Some(DroppedName { name: parts.next()?, id, retention })
    }

    /// Its key. Both numbers must be positive.
    #[must_use]
    pub fn encode(self) -> String {
        format!("{DROPPED_PREFIX}{}:{}:{}", self.id, self.retention, self.name)
    }

    /// When its retention period ends, in microseconds since 1970.
    #[must_use]
    pub fn expires(self) -> u64 {
        self.id.saturating_add(self.retention.saturating_mul(1_000_000))
    }
}

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    use super::{LocalName, TableName};

    /// The session that has created a temporary table.
    ///
    /// It is part of the tag, because a node of an earlier release drops the unknown fields of a definition that it stores or passes on.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct TemporaryOwner {
        /// The id of its coordinator.
        pub node: u64,
        /// Its id on that node.
        pub session: u64,
    }

    impl TemporaryOwner {
        /// The tag of its table with this number. Tags without an owner begin with a process id, and so never with a zero.
        #[must_use]
        pub fn tag(self, number: u64) -> String {
            format!("0{:016x}{:016x}{number:016x}", self.node, self.session)
        }

        /// The owner in the key of a table. Sequences, staged tables and tables of earlier releases have none.
        #[must_use]
        pub fn of(key: &str) -> Option<TemporaryOwner> {
            let LocalName::Temporary { tag, .. } = TableName::decode(key).local() else { return None };
            let digits = tag.strip_prefix('0').filter(|digits| digits.len() == 48)?;
            let number = |at: usize| u64::from_str_radix(digits.get(at..at + 16)?, 16).ok();
            Some(TemporaryOwner { node: number(0)?, session: number(16)? })
        }
    }
}

/// A name within a database. Each variant is a separate namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalName<'a> {
    /// An object that all sessions see.
    Permanent(&'a str),
    /// An object of one session: a temporary table, or one that DDL has not published yet.
    Temporary {
        /// The name that the user wrote.
        name: &'a str,
        /// Distinguishes it from other objects of that name. It begins with hexadecimal digits, which messages omit.
        tag: &'a str,
    },
    /// A table that has given up its name during a rename, by its number.
    Displaced(&'a str),
    /// A table that the caller passes with one statement, such as a DataFrame. It occurs only in plans.
    Given(&'a str),
    /// The entry of the database itself in a data directory.
    Database,
    /// A table or sequence in the recycle bin.
    Dropped(DroppedName<'a>),
    /// A pipeline, which may have the name of a table.
    Pipeline(&'a str),
    /// The table that enforces a global unique key on a cluster, by a tag that identifies the key.
    GlobalKey(&'a str),
    /// A SQL function, which is stored among the views.
    Function(&'a str),
    /// The table of the idempotency keys of a database's loads.
    IngestKeys,
    /// The entry of a data directory's users and roles, which is stored among the views.
    Accounts,
    /// The entry of a database whose tables are those of an Iceberg catalog. It is stored among the views, and contains secrets.
    Catalog,
}

impl<'a> LocalName<'a> {
    /// The name of rows that exist only during a statement. It differs from the names of all tables and CTEs.
    #[doc(hidden)]
    #[must_use]
    pub fn of_statement(name: &'a str) -> LocalName<'a> {
        LocalName::Temporary { name, tag: "0" }
    }

    /// The name that a key without a database stands for.
    #[must_use]
    pub fn decode(key: &'a str) -> LocalName<'a> {
        if let Some(name) = key.strip_suffix(TAG_SEPARATOR) {
            return LocalName::Given(name);
        }
        if let Some(name) = key.strip_prefix(PIPELINE_PREFIX).filter(|name| !has_reserved_character(name)) {
            return LocalName::Pipeline(name);
        }
        if let Some(tag) = key.strip_prefix(GLOBAL_KEY_PREFIX) {
            return LocalName::GlobalKey(tag);
        }
        if let Some(name) = key.strip_prefix(FUNCTION_PREFIX).filter(|name| !has_reserved_character(name)) {
            return LocalName::Function(name);
        }
        match key.split_once(TAG_SEPARATOR) {
            Some(_) if key == INGEST_KEYS => LocalName::IngestKeys,
            Some(_) if key == ACCOUNTS => LocalName::Accounts,
            Some(_) if key == CATALOG => LocalName::Catalog,
            Some(("", number)) => DroppedName::decode(key).map_or(LocalName::Displaced(number), LocalName::Dropped),
            Some((name, tag)) => LocalName::Temporary { name, tag },
            None if key.is_empty() => LocalName::Database,
            None => LocalName::Permanent(key),
        }
    }

    /// Its key.
    #[must_use]
    pub fn encode(self) -> String {
        match self {
            LocalName::Permanent(name) => name.to_owned(),
            LocalName::Temporary { name, tag } => format!("{name}{TAG_SEPARATOR}{tag}"),
            LocalName::Displaced(number) => format!("{TAG_SEPARATOR}{number}"),
            LocalName::Given(name) => format!("{name}{TAG_SEPARATOR}"),
            LocalName::Database => String::new(),
            LocalName::Dropped(name) => name.encode(),
            LocalName::GlobalKey(tag) => format!("{GLOBAL_KEY_PREFIX}{tag}"),
            LocalName::Pipeline(name) => format!("{PIPELINE_PREFIX}{name}"),
            LocalName::Function(name) => format!("{FUNCTION_PREFIX}{name}"),
            LocalName::IngestKeys => INGEST_KEYS.to_owned(),
            LocalName::Accounts => ACCOUNTS.to_owned(),
            LocalName::Catalog => CATALOG.to_owned(),
        }
    }
}

/// Whether a text contains a character that is reserved for the keys of temporary objects.
#[must_use]
pub fn has_reserved_character(text: &str) -> bool {
    text.contains(TAG_SEPARATOR)
}

/// A text that contains keys, with `database.table` for the qualified ones.
#[must_use]
pub fn shown(text: &str) -> Cow<'_, str> {
    if text.contains(DATABASE_SEPARATOR) { Cow::Owned(text.replace(DATABASE_SEPARATOR, ".")) } else { Cow::Borrowed(text) }
}

/// A text that contains keys, without the tags of the temporary ones.
#[must_use]
pub fn without_tags(text: &str) -> String {
    let text = text.replace(PIPELINE_PREFIX, "pipeline ").replace(GLOBAL_KEY_PREFIX, "global key ").replace(CATALOG, "catalog");
    let text = text.replace(FUNCTION_PREFIX, "function ").replace(INGEST_KEYS, "idempotency keys").replace(ACCOUNTS, "accounts");
    let mut parts = text.split(TAG_SEPARATOR);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.trim_start_matches(|c: char| c.is_ascii_hexdigit()))
}
