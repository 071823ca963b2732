//! The object that a message in free wording is about, such as `column 'a' does not exist; did you mean 'b'?`.

/// The kind of object that the cause of an error implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// A table or view.
    Relation,
    /// A database.
    Database,
    /// A column.
    Column,
}

/// What the first name of a message stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The object itself.
    Subject,
    /// The view whose query has the error.
    EnclosingView,
    /// A view or an entry in FROM. A table of this name can exist.
    ViewOrAlias,
}

/// A clause that says that the object is missing, exists or is ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clause<'a> {
    /// The objects that the message names before it, such as `table 't'`.
    pub within: Option<&'a str>,
    /// The hint and the position after it.
    pub rest: &'a str,
}

/// The first object of a kind that a message names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mention<'a> {
    /// Its name.
    pub name: &'a str,
    /// What the name stands for.
    pub role: Role,
    /// `None` if the message says something else about it.
    pub clause: Option<Clause<'a>>,
}

impl<'a> Mention<'a> {
    /// `None` if the message names no such object.
    #[must_use]
    pub fn parse(object: Object, message: &'a str) -> Option<Self> {
        let (before, quoted) = message.split_once(match object {
            Object::Relation => "'",
            Object::Database => "database '",
            Object::Column => "column '",
        })?;
        let (name, after) = split_at_closing_quote(quoted)?;
        let role = match before {
            "in view " => Role::EnclosingView,
            _ if before == "view " || after.starts_with(" does not exist in FROM") => Role::ViewOrAlias,
            _ => Role::Subject,
        };
        let clause =
            match [" does not exist", " already exists", " is ambiguous"].iter().find_map(|says| after.strip_prefix(says)) {
                Some(rest) if !before.contains('\'') => Some(Clause { within: None, rest }),
                Some(rest) if before.ends_with(": ") => Some(Clause { within: Some(before.trim_end_matches(": ")), rest }),
                _ => None,
            };
        Some(Mention { name, role, clause })
    }
}

/// Messages do not escape apostrophes in names, so the closing quote is the first one that ends a word.
fn split_at_closing_quote(text: &str) -> Option<(&str, &str)> {
    text.match_indices('\'')
        .map(|(at, _)| (&text[..at], &text[at + 1..]))
        .find(|(_, after)| after.is_empty() || after.starts_with([' ', ',', ':', ';', ')']))
}
