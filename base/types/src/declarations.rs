//! The parts of a table definition that schema tools read back: keys as declared, foreign keys, comments and options.
//!
//! They refer to columns by name, ignoring case. Only the prefix lengths of unique keys affect which rows a table accepts.

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declarations {
    /// The table's comment.
    pub comment: String,
    /// Pairs of a column and its comment.
    pub column_comments: Vec<(String, String)>,
    /// Keys and indexes. A stored definition omits those that are [plain](Key::is_plain).
    pub keys: Vec<Key>,
    /// Foreign keys, which are not enforced.
    pub foreign_keys: Vec<ForeignKey>,
    /// MySQL's storage options: pairs of an uppercase name and a value in SQL.
    pub options: Vec<(String, String)>,
}

/// A unique key or an index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Key {
    /// Its name; empty in a statement that gives none.
    pub name: String,
    /// Its kind.
    pub kind: KeyKind,
    /// Its columns and expressions.
    pub parts: Vec<KeyPart>,
    /// `BTREE`, `HASH` or empty.
    pub method: String,
    /// The parser of a full-text index, or empty.
    pub parser: String,
    /// Its comment.
    pub comment: String,
    /// Whether it is declared INVISIBLE.
    pub invisible: bool,
    /// Whether a foreign key created it. Another index with the same leading columns replaces it.
    pub implicit: bool,
}

/// The kind of a [`Key`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyKind {
    /// A secondary index.
    #[default]
    Index,
    /// A primary or unique key.
    Unique,
    /// `UNIQUE ... UNENFORCED`.
    Unenforced,
    /// `UNIQUE ... UNENFORCED RELY`.
    UnenforcedRely,
    /// `FULLTEXT`.
    FullText,
    /// `SPATIAL`.
    Spatial,
}

/// A column or expression of a [`Key`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyPart {
    /// The indexed value.
    pub value: KeyValue,
    /// How many leading characters count, or bytes of a binary string.
    pub prefix: Option<u32>,
    /// Whether it is declared DESC.
    pub descending: bool,
}

/// The value of a [`KeyPart`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyValue {
    /// A column name.
    Column(String),
    /// An expression in SQL.
    Expression(String),
}

/// A foreign key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForeignKey {
    /// Its name; empty in a statement that gives none.
    pub name: String,
    /// The referencing columns.
    pub columns: Vec<String>,
    /// The database of the parent; `None`: that of the referencing table.
    pub database: Option<String>,
    /// The referenced table, which need not exist.
    pub parent: String,
    /// The referenced columns; empty in a statement that means the primary key.
    pub parent_columns: Vec<String>,
    /// `ON DELETE`.
    pub on_delete: ReferentialAction,
    /// `ON UPDATE`.
    pub on_update: ReferentialAction,
}

/// The declared reaction of a foreign key to a change of the parent row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReferentialAction {
    /// `NO ACTION`.
    #[default]
    NoAction,
    /// `RESTRICT`.
    Restrict,
    /// `CASCADE`.
    Cascade,
    /// `SET NULL`.
    SetNull,
    /// `SET DEFAULT`.
    SetDefault,
}

impl ReferentialAction {
    /// All actions.
    pub const ALL: [Self; 5] = [Self::NoAction, Self::Restrict, Self::Cascade, Self::SetNull, Self::SetDefault];

    /// Its spelling in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NoAction => "NO ACTION",
            Self::Restrict => "RESTRICT",
            Self::Cascade => "CASCADE",
            Self::SetNull => "SET NULL",
            Self::SetDefault => "SET DEFAULT",
        }
    }
}

impl KeyPart {
    /// Its column, unless it is an expression.
    #[must_use]
    pub fn column(&self) -> Option<&str> {
        if let KeyValue::Column(name) = &self.value { Some(name) } else { None }
    }

    /// Whether it is this column or a prefix of it.
    #[must_use]
    pub fn is_on(&self, column: &str) -> bool {
        self.column().is_some_and(|own| is_same_column(own, column))
    }
}

impl Key {
    /// A key of whole columns, without options.
    #[must_use]
    pub fn plain(name: &str, kind: KeyKind, columns: Vec<String>) -> Key {
        let part = |column| KeyPart { value: KeyValue::Column(column), prefix: None, descending: false };
        Key { name: name.to_owned(), kind, parts: columns.into_iter().map(part).collect(), ..Key::default() }
    }

    /// The names of its columns, without expressions.
    #[must_use]
    pub fn columns(&self) -> Vec<String> {
        self.parts.iter().filter_map(KeyPart::column).map(str::to_owned).collect()
    }

    /// Whether storage maintains an index for it.
    #[must_use]
    pub fn is_built(&self) -> bool {
        matches!(self.kind, KeyKind::Index | KeyKind::Unique) && self.parts.iter().all(|part| part.column().is_some())
    }

    /// Whether its name and columns describe it completely.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.is_built() && *self == Key::plain(&self.name, self.kind, self.columns())
    }

    /// Whether it is the primary key.
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.name == "PRIMARY"
    }

    /// Whether it is declared unique, enforced or not.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        matches!(self.kind, KeyKind::Unique | KeyKind::Unenforced | KeyKind::UnenforcedRely)
    }

    /// Whether it enforces the uniqueness of a column prefix.
    #[must_use]
    pub fn has_unique_prefix(&self) -> bool {
        self.kind == KeyKind::Unique && self.parts.iter().any(|part| part.prefix.is_some())
    }

    /// Whether it indexes these whole columns first.
    #[must_use]
    pub fn starts_with(&self, columns: &[String]) -> bool {
        self.is_built()
            && self.parts.len() >= columns.len()
            && self.parts.iter().zip(columns).all(|(part, column)| part.is_on(column) && part.prefix.is_none())
    }
}

impl Declarations {
    /// The comment of a column, or an empty string.
    #[must_use]
    pub fn column_comment(&self, column: &str) -> &str {
        self.column_comments.iter().find(|(name, _)| is_same_column(name, column)).map_or("", |(_, comment)| comment)
    }

    /// Sets the comment of a column; an empty one removes it.
    pub fn set_column_comment(&mut self, column: &str, comment: &str) {
        set(&mut self.column_comments, column, comment);
    }

    /// Sets an option; an empty value removes it.
    pub fn set_option(&mut self, name: &str, value: &str) {
        set(&mut self.options, name, value);
    }

    /// Records a key, in place of one with the same name.
    pub fn set_key(&mut self, key: Key) {
        self.remove_key(&key.name);
        if !key.is_plain() {
            self.keys.push(key);
        }
    }

    /// Forgets a key.
    pub fn remove_key(&mut self, name: &str) {
        self.keys.retain(|key| !key.name.eq_ignore_ascii_case(name));
    }

    /// Whether a unique key covers only a prefix of this column. Such a column cannot be in the shard key.
    #[must_use]
    pub fn is_unique_by_prefix(&self, column: &str) -> bool {
        let mut parts = self.keys.iter().filter(|key| key.kind == KeyKind::Unique).flat_map(|key| &key.parts);
        parts.any(|part| part.prefix.is_some() && part.is_on(column))
    }

    /// Follows the renaming of a column, except in expressions.
    pub fn rename_column(&mut self, from: &str, to: &str) {
        for part in self.keys.iter_mut().flat_map(|key| &mut key.parts).filter(|part| part.is_on(from)) {
            part.value = KeyValue::Column(to.to_owned());
        }
        let commented = self.column_comments.iter_mut().map(|(name, _)| name);
        let names = commented.chain(self.foreign_keys.iter_mut().flat_map(|key| &mut key.columns));
        names.filter(|name| is_same_column(name, from)).for_each(|name| to.clone_into(name));
    }

    /// Removes a column from the keys, and drops its comment and foreign keys.
    pub fn drop_column(&mut self, column: &str) {
        self.set_column_comment(column, "");
        self.foreign_keys.retain(|key| !key.columns.iter().any(|name| is_same_column(name, column)));
        self.keys.retain_mut(|key| {
            key.parts.retain(|part| !part.is_on(column));
            !key.parts.is_empty()
        });
    }
}

fn set(pairs: &mut Vec<(String, String)>, name: &str, value: &str) {
    pairs.retain(|(known, _)| !known.eq_ignore_ascii_case(name));
    if !value.is_empty() {
        pairs.push((name.to_owned(), value.to_owned()));
    }
}

/// Whether two column names are equal, ignoring case.
#[must_use]
pub fn is_same_column(a: &str, b: &str) -> bool {
    a.eq_ignore_ascii_case(b) || !b.is_ascii() && a.to_lowercase() == b.to_lowercase()
}
