//! [`Declarations`] as Cap'n Proto messages.

use capnp::{Result, struct_list, text_list};
use stoa_schema::manifest_capnp::{self as stored, declarations, declared_key, foreign_key, key_part, named_text};
use stoa_types::declarations::{Declarations, ForeignKey, Key, KeyKind, KeyPart, KeyValue, ReferentialAction};

pub(crate) fn write(from: &Declarations, mut to: declarations::Builder<'_>) {
    to.set_comment(&from.comment);
    write_pairs(&from.column_comments, to.reborrow().init_column_comments(from.column_comments.len() as u32));
    write_pairs(&from.options, to.reborrow().init_options(from.options.len() as u32));
    let mut keys = to.reborrow().init_keys(from.keys.len() as u32);
    (0..).zip(&from.keys).for_each(|(at, key)| write_key(key, keys.reborrow().get(at)));
    let mut keys = to.init_foreign_keys(from.foreign_keys.len() as u32);
    (0..).zip(&from.foreign_keys).for_each(|(at, key)| write_foreign_key(key, keys.reborrow().get(at)));
}

pub(crate) fn read(from: declarations::Reader<'_>) -> Result<Declarations> {
    Ok(Declarations {
        comment: from.get_comment()?.to_string()?,
        column_comments: from.get_column_comments()?.iter().map(read_pair).collect::<Result<_>>()?,
        keys: from.get_keys()?.iter().map(read_key).collect::<Result<_>>()?,
        foreign_keys: from.get_foreign_keys()?.iter().map(read_foreign_key).collect::<Result<_>>()?,
        options: from.get_options()?.iter().map(read_pair).collect::<Result<_>>()?,
    })
}

fn write_pairs(pairs: &[(String, String)], mut to: struct_list::Builder<'_, named_text::Owned>) {
    for (at, (name, value)) in (0..).zip(pairs) {
        let mut out = to.reborrow().get(at);
        out.set_name(name);
        out.set_value(value);
    }
}

fn read_pair(from: named_text::Reader<'_>) -> Result<(String, String)> {
    Ok((from.get_name()?.to_string()?, from.get_value()?.to_string()?))
}

fn write_key(key: &Key, mut to: declared_key::Builder<'_>) {
    to.set_name(&key.name);
    to.set_kind(match key.kind {
        KeyKind::Index => stored::KeyKind::Index,
        KeyKind::Unique => stored::KeyKind::Unique,
        KeyKind::Unenforced => stored::KeyKind::Unenforced,
        KeyKind::UnenforcedRely => stored::KeyKind::UnenforcedRely,
        KeyKind::FullText => stored::KeyKind::FullText,
        KeyKind::Spatial => stored::KeyKind::Spatial,
    });
    to.set_method(&key.method);
    to.set_parser(&key.parser);
    to.set_comment(&key.comment);
    to.set_invisible(key.invisible);
    to.set_implicit(key.implicit);
    let mut parts = to.init_parts(key.parts.len() as u32);
    for (at, part) in (0..).zip(&key.parts) {
        let mut out = parts.reborrow().get(at);
        match &part.value {
            KeyValue::Column(name) => out.set_column(name),
            KeyValue::Expression(text) => out.set_expression(text),
        }
        out.set_prefix(part.prefix.unwrap_or(0));
        out.set_descending(part.descending);
    }
}

fn read_key(from: declared_key::Reader<'_>) -> Result<Key> {
    Ok(Key {
        name: from.get_name()?.to_string()?,
        kind: match from.get_kind()? {
            stored::KeyKind::Index => KeyKind::Index,
            stored::KeyKind::Unique => KeyKind::Unique,
            stored::KeyKind::Unenforced => KeyKind::Unenforced,
            stored::KeyKind::UnenforcedRely => KeyKind::UnenforcedRely,
            stored::KeyKind::FullText => KeyKind::FullText,
            stored::KeyKind::Spatial => KeyKind::Spatial,
        },
        parts: from.get_parts()?.iter().map(read_part).collect::<Result<_>>()?,
        method: from.get_method()?.to_string()?,
        parser: from.get_parser()?.to_string()?,
        comment: from.get_comment()?.to_string()?,
        invisible: from.get_invisible(),
        implicit: from.get_implicit(),
    })
}

fn read_part(from: key_part::Reader<'_>) -> Result<KeyPart> {
    let value = match from.which()? {
        key_part::Which::Column(name) => KeyValue::Column(name?.to_string()?),
        key_part::Which::Expression(text) => KeyValue::Expression(text?.to_string()?),
    };
    Ok(KeyPart { value, prefix: Some(from.get_prefix()).filter(|length| *length > 0), descending: from.get_descending() })
}

fn write_foreign_key(key: &ForeignKey, mut to: foreign_key::Builder<'_>) {
    let action = |action| match action {
        ReferentialAction::NoAction => stored::ReferentialAction::NoAction,
        ReferentialAction::Restrict => stored::ReferentialAction::Restrict,
        ReferentialAction::Cascade => stored::ReferentialAction::Cascade,
        ReferentialAction::SetNull => stored::ReferentialAction::SetNull,
        ReferentialAction::SetDefault => stored::ReferentialAction::SetDefault,
    };
    to.set_name(&key.name);
    to.set_database(key.database.as_deref().unwrap_or_default());
    to.set_parent(&key.parent);
    to.set_on_delete(action(key.on_delete));
    to.set_on_update(action(key.on_update));
    write_names(&key.columns, to.reborrow().init_columns(key.columns.len() as u32));
    write_names(&key.parent_columns, to.init_parent_columns(key.parent_columns.len() as u32));
}

fn read_foreign_key(from: foreign_key::Reader<'_>) -> Result<ForeignKey> {
    let action = |action| match action {
        stored::ReferentialAction::NoAction => ReferentialAction::NoAction,
        stored::ReferentialAction::Restrict => ReferentialAction::Restrict,
        stored::ReferentialAction::Cascade => ReferentialAction::Cascade,
        stored::ReferentialAction::SetNull => ReferentialAction::SetNull,
        stored::ReferentialAction::SetDefault => ReferentialAction::SetDefault,
    };
    Ok(ForeignKey {
        name: from.get_name()?.to_string()?,
        columns: read_names(from.get_columns()?)?,
        database: Some(from.get_database()?.to_string()?).filter(|name| !name.is_empty()),
        parent: from.get_parent()?.to_string()?,
        parent_columns: read_names(from.get_parent_columns()?)?,
        on_delete: action(from.get_on_delete()?),
        on_update: action(from.get_on_update()?),
    })
}

fn write_names(names: &[String], mut to: text_list::Builder<'_>) {
    (0..).zip(names).for_each(|(at, name)| to.set(at, name.as_str()));
}

fn read_names(from: text_list::Reader<'_>) -> Result<Vec<String>> {
    from.iter().map(|name| Ok(name?.to_string()?)).collect()
}
