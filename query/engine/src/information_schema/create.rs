//! Tables and views as the statements that make them, line by line as MySQL writes them: programs take these lines apart.

use arrow::array::Array;
use stoa_columnstore::{BitmapIndex, Computed, TableDef};
use stoa_plan::{Collation, DataType};
use stoa_sql::internal::StoredSql;
use stoa_sql::{backquote_identifier, in_backquotes};

use super::types::MySqlType;
use super::{CHARACTERS, COLLATION, collation_name, create_keys, defaults};
use crate::Result;
use crate::names::view::View;

/// The statement that makes a table; `mysql`: for a session whose strings have escapes.
pub(crate) fn create_table(
    def: &TableDef,
    name: &str,
    next_id: Option<i64>,
    is_own: &dyn Fn(&str) -> bool,
    mysql: bool,
    view: &View<'_>,
) -> Result<String> {
    let mut lines =
        (0..def.columns.len()).map(|at| column(def, at, is_own, mysql, view.is_mysql_8)).collect::<Result<Vec<String>>>()?;
    let columns = |key: &[u32]| {
        let names: Vec<String> = key.iter().map(|at| backquote_identifier(&def.columns[*at as usize].name)).collect();
        names.join(",")
    };
    lines.extend(def.declared_keys().iter().map(|key| create_keys::key(def, key, mysql)));
    let primary = def.unique_keys.iter().find(|key| key.name == "PRIMARY").map_or(&[][..], |key| &key.columns);
    let mut own = vec![];
    if !def.reference && def.shard_key != primary {
        own.push(format!("SHARD KEY `shard_key` ({})", columns(&def.shard_key)));
    }
    if !def.sort_key.is_empty() {
        own.push(format!("SORT KEY `sort_key` ({})", columns(&def.sort_key)));
    }
    let keys = lines.len();
    lines.extend(create_keys::foreign_keys(def));
    for check in &def.checks {
        lines.push(format!(
            "CONSTRAINT {} CHECK ({})",
            backquote_identifier(&check.name),
            in_backquotes(&check.condition, mysql)
        ));
    }
    // Without ENGINE the parser takes this name for the binary collation.
    let engine =
        if def.collation().is_some_and(|collation| collation.reported_name() == COLLATION) { "ENGINE=columnstore " } else { "" };
    let counter = next_id.filter(|next| *next > 1).map(|next| format!("AUTO_INCREMENT={next} ")).unwrap_or_default();
    let options = format!("{engine}{counter}{}", table_collation(def.collation(), mysql));
    let options = options + &create_keys::options(def, mysql);
    let ttl = super::ttl::clause(def, view.zone);
    if mysql {
        own.extend(def.reference.then(|| "REFERENCE".to_owned()));
        own.extend(ttl);
        let own = if own.is_empty() { String::new() } else { ours(&own.join(" ")) };
        return Ok(format!("CREATE TABLE {} (\n  {}\n) {options}{own}", backquote_identifier(name), lines.join(",\n  ")));
    }
    lines.splice(keys..keys, own);
    let kind = if def.reference { "REFERENCE TABLE" } else { "TABLE" };
    let ttl = ttl.map(|clause| format!(" {clause}")).unwrap_or_default();
    Ok(format!("CREATE {kind} {} (\n  {}\n) {options}{ttl}", backquote_identifier(name), lines.join(",\n  ")))
}

/// The options for the default collation. Where the name that clients know would declare another one, dumps get a second option.
fn table_collation(collation: Option<Collation>, mysql: bool) -> String {
    let (reported, exact) = (collation_name(collation), collation.unwrap_or(Collation::BINARY).written_name());
    // Other dialects reject `CHARSET=latin1`. The text of an existing table does not change.
    let characters = collation.filter(|own| mysql || own.version() == 1).map_or(CHARACTERS, Collation::character_set);
    let exact = if mysql && reported != exact { ours(&format!("COLLATE={exact}")) } else { String::new() };
    format!("DEFAULT CHARSET={characters} COLLATE={reported}{exact}")
}

/// What other servers do not know, as a comment that they leave out.
pub(super) fn ours(text: &str) -> String {
    format!(" /*!99999 {text} */")
}

/// The statement that makes a view.
pub(crate) fn create_view(kind: &str, name: &str, definition: &str, mysql: bool, is_mysql_8: bool) -> String {
    // drizzle-kit rejects a view without this clause.
    let algorithm = if mysql && is_mysql_8 && kind == "VIEW" { "ALGORITHM=UNDEFINED " } else { "" };
    let view = StoredSql::decode(definition);
    let security = if view.as_invoker { "SQL SECURITY INVOKER " } else { "" };
    format!("CREATE {algorithm}{security}{kind} {} AS {}", backquote_identifier(name), view_query(view, mysql))
}

/// The query of a view, whose security is shown separately.
pub(super) fn view_query(view: StoredSql<'_>, mysql: bool) -> String {
    in_backquotes(&StoredSql { as_invoker: false, ..view }.encode(), mysql)
}

fn column(def: &TableDef, at: usize, is_own: &dyn Fn(&str) -> bool, mysql: bool, is_mysql_8: bool) -> Result<String> {
    let column = &def.columns[at];
    let ty = column.logical_type();
    let own = |text: String| if mysql { ours(&text) } else { format!(" {text}") };
    // A dump needs a type that holds the same values, which MySQL's TIMESTAMP and CHAR may not.
    let of = if mysql && ty.is_integer() {
        MySqlType::reported(column.column_type(), is_mysql_8)
    } else {
        MySqlType::of(column.column_type())
    };
    let declared = if mysql && matches!(ty, DataType::Enum(_)) { of.declared.replace('\\', "\\\\") } else { of.declared };
    let mut line = format!("{} {declared}", backquote_identifier(&column.name));
    let is_string = matches!(ty, DataType::Utf8 | DataType::Collated(_)) || ty.has_numbered_labels();
    let collation =
        (is_string && ty.text_collation() != def.collation()).then(|| ty.text_collation().unwrap_or(Collation::BINARY));
    line.extend(collation.map(|own| format!(" COLLATE {}", own.reported_name())));
    if let Some(Computed::Generated(expression)) = def.computed(at) {
        line.push_str(&format!(" GENERATED ALWAYS AS ({}) {}", in_backquotes(expression, mysql), storage(expression)));
    }
    if !column.nullable {
        line.push_str(" NOT NULL");
    }
    match def.computed(at) {
        Some(Computed::Generated(_)) => {}
        Some(Computed::Numbered { sequence, zero }) if is_own(sequence) => {
            let kind = if *zero { " AUTO_INCREMENT".to_owned() } else { own("GENERATED BY DEFAULT AS IDENTITY".to_owned()) };
            line.push_str(&kind);
        }
        Some(Computed::Numbered { sequence, .. }) => {
            line.push_str(&own(format!("DEFAULT nextval('{}')", sequence.replace('\'', "''"))));
        }
        Some(Computed::Default(_)) if let Some(expression) = defaults::expression(def, at) => {
            let now = defaults::current_timestamp(expression)
                .filter(|_| mysql && matches!(ty, DataType::Timestamp | DataType::Instant));
            let text = || computed(&in_backquotes(&StoredSql { zone: None, ..expression }.encode(), mysql));
            line.push_str(&format!(" DEFAULT {}{}", now.unwrap_or_else(text), expression.zone_comment(mysql)));
        }
        Some(Computed::Default(_)) | None => match default_literal(def, at, ty, mysql)? {
            Some(value) => line.push_str(&format!(" DEFAULT {value}")),
            None if column.nullable => line.push_str(" DEFAULT NULL"),
            None => {}
        },
    }
    line.extend(defaults::on_update(def, at, true).map(|now| format!(" ON UPDATE {now}")));
    line.push_str(&create_keys::comment("COMMENT ", def.declarations().column_comment(&column.name), mysql));
    line.extend((def.series_timestamp() == Some(at)).then(|| own("SERIES TIMESTAMP".to_owned())));
    line.extend(super::types::type_option(column.column_type(), mysql).map(own));
    line.extend(collation.filter(|own| mysql && own.is_superseded()).map(|own| ours(&format!("COLLATE {}", own.written_name()))));
    line.extend(collation.filter(|own| mysql && own.is_binary()).map(|_| ours("COLLATE `binary`")));
    line.push_str(&match column.bitmap_index {
        BitmapIndex::Auto => String::new(),
        BitmapIndex::Declared => own("WITH (BITMAP INDEX)".to_owned()),
        BitmapIndex::None => own("WITHOUT (BITMAP INDEX)".to_owned()),
    });
    Ok(line)
}

/// How a generated column is declared. Its values are stored in either case.
pub(super) fn storage(expression: &str) -> &'static str {
    if StoredSql::decode(expression).is_virtual { "VIRTUAL" } else { "STORED" }
}

/// An expression without the parentheses around all of it.
pub(super) fn unenclosed(expression: &str) -> &str {
    let inner = expression.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    inner.filter(|_| closes_at_end(expression)).unwrap_or(expression)
}

/// An expression in parentheses, unless it has some around it or is a call.
fn computed(expression: &str) -> String {
    let is_word = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let is_call = expression.strip_suffix("()").is_some_and(is_word) || is_word(expression);
    let is_enclosed = expression.starts_with('(') && closes_at_end(expression);
    if is_call || is_enclosed { expression.to_owned() } else { format!("({expression})") }
}

/// Whether the first parenthesis closes with the last character.
fn closes_at_end(text: &str) -> bool {
    let (mut depth, mut quote) = (0, false);
    for (at, c) in text.char_indices() {
        match c {
            '\'' => quote = !quote,
            '(' if !quote => depth += 1,
            ')' if !quote => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return at + 1 == text.len();
        }
    }
    false
}

/// The constant default of a column, as its text; `None`: NULL.
pub(super) fn default_text(def: &TableDef, at: usize) -> Result<Option<String>> {
    let Some(value) = defaults::constant(def, at)?.filter(|value| !value.is_null(0)) else { return Ok(None) };
    if let Some(text) = stoa_files::mysql_time_text(&value) {
        return Ok(Some(text));
    }
    let text = crate::stored_values::value_text(&value, 0)?;
    let is_time = matches!(value.data_type(), arrow::datatypes::DataType::Timestamp(..));
    Ok(Some(if is_time { text.replace('T', " ") } else { text }))
}

fn default_literal(def: &TableDef, at: usize, ty: DataType, mysql: bool) -> Result<Option<String>> {
    let Some(text) = default_text(def, at)? else { return Ok(None) };
    if defaults::constant(def, at)?.is_some_and(|value| stoa_files::mysql_time_text(&value).is_some()) {
        return Ok(Some(if mysql { format!("'{text}'") } else { crate::stored_values::mysql_time_literal(&text, ty) }));
    }
    Ok(Some(match ty {
        DataType::Binary if !text.is_empty() => format!("X'{text}'"),
        DataType::Bit(_) if mysql && let Ok(bits) = text.parse::<u64>() => format!("b'{bits:b}'"),
        DataType::Bit(_) => text,
        DataType::Bool => text,
        DataType::Instant => format!("'{text}+00:00'"),
        ty if ty.is_numeric() => text,
        _ if mysql => format!("'{}'", text.replace('\'', "''").replace('\\', "\\\\")),
        _ => format!("'{}'", text.replace('\'', "''")),
    }))
}
