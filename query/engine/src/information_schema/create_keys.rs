//! Keys, foreign keys, comments and options as SHOW CREATE TABLE writes them.

use stoa_columnstore::TableDef;
use stoa_plan::types::declarations::{ForeignKey, Key, KeyKind, KeyPart, KeyValue, ReferentialAction};
use stoa_sql::{backquote_identifier, in_backquotes};

use super::create::ours;
use super::keys::spelled;

/// A comment after its `keyword`, or nothing if it is empty. For MySQL it stays on one line.
pub(super) fn comment(keyword: &str, text: &str, mysql: bool) -> String {
    if text.is_empty() {
        return String::new();
    }
    let mut text = text.replace('\'', "''");
    if mysql {
        text = text.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r").replace('\0', "\\0");
    }
    format!(" {keyword}'{text}'")
}

/// The options after the collation.
pub(super) fn options(def: &TableDef, mysql: bool) -> String {
    let options: Vec<String> = def.declarations().options.iter().map(|(name, value)| format!(" {name}={value}")).collect();
    options.concat() + &comment("COMMENT=", &def.declarations().comment, mysql)
}

pub(super) fn key(def: &TableDef, key: &Key, mysql: bool) -> String {
    let name = backquote_identifier(&key.name);
    let head = match key.kind {
        _ if key.is_primary() => "PRIMARY KEY".to_owned(),
        KeyKind::Unique | KeyKind::Unenforced | KeyKind::UnenforcedRely => format!("UNIQUE KEY {name}"),
        KeyKind::Index => format!("KEY {name}"),
        KeyKind::FullText => format!("FULLTEXT KEY {name}"),
        KeyKind::Spatial => format!("SPATIAL KEY {name}"),
    };
    let parts: Vec<String> = key.parts.iter().map(|one| part(def, one, mysql)).collect();
    let mut line = format!("{head} ({})", parts.join(","));
    if !key.method.is_empty() {
        line.push_str(&format!(" USING {}", key.method));
    }
    line.push_str(&comment("COMMENT ", &key.comment, mysql));
    let since = |version: u32, text: &str| if mysql { format!(" /*!{version} {text} */") } else { format!(" {text}") };
    if !key.parser.is_empty() {
        line.push_str(&since(50100, &format!("WITH PARSER {}", backquote_identifier(&key.parser))));
    }
    if key.invisible {
        line.push_str(&since(80000, "INVISIBLE"));
    }
    let unenforced = match key.kind {
        KeyKind::Unenforced => "UNENFORCED",
        KeyKind::UnenforcedRely => "UNENFORCED RELY",
        _ => return line,
    };
    if mysql { line + &ours(unenforced) } else { format!("{line} {unenforced}") }
}

fn part(def: &TableDef, part: &KeyPart, mysql: bool) -> String {
    let value = match &part.value {
        KeyValue::Column(name) => backquote_identifier(spelled(def, name)),
        KeyValue::Expression(text) => format!("({})", in_backquotes(text, mysql)),
    };
    let prefix = part.prefix.map(|length| format!("({length})")).unwrap_or_default();
    format!("{value}{prefix}{}", if part.descending { " DESC" } else { "" })
}

/// The lines of the foreign keys. MySQL has no NOT ENFORCED for them, so that is a comment.
pub(super) fn foreign_keys(def: &TableDef) -> Vec<String> {
    let line = |key: &ForeignKey| {
        let columns: Vec<String> = key.columns.iter().map(|name| backquote_identifier(spelled(def, name))).collect();
        let parent: Vec<String> = key.database.iter().chain([&key.parent]).map(|name| backquote_identifier(name)).collect();
        let referenced: Vec<String> = key.parent_columns.iter().map(|name| backquote_identifier(name)).collect();
        let actions = [("DELETE", key.on_delete), ("UPDATE", key.on_update)].map(|(event, action)| {
            if action == ReferentialAction::NoAction { String::new() } else { format!(" ON {event} {}", action.name()) }
        });
        format!(
            "CONSTRAINT {} FOREIGN KEY ({}) REFERENCES {} ({}){} /* NOT ENFORCED */",
            backquote_identifier(&key.name),
            columns.join(", "),
            parent.join("."),
            referenced.join(", "),
            actions.concat()
        )
    };
    let mut keys: Vec<&ForeignKey> = def.declarations().foreign_keys.iter().collect();
    keys.sort_by_key(|key| key.name.to_lowercase());
    keys.into_iter().map(line).collect()
}
