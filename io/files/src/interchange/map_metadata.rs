//! The ADBC Flight SQL driver drops the field metadata of map keys and values, which marks UUID, ENUM and JSON.
//!
//! An exported column therefore has a copy in its own metadata. Each key is prefixed with the path of its field, as in
//! `stoa.map/"tags"/value:ARROW:extension:name`.

use std::borrow::Cow;

use arrow::datatypes::{DataType as Arrow, Field, FieldRef};

const ROOT: &str = "stoa.map";

/// Copies the metadata of all map keys and values to their column.
pub(super) fn save(column: Field) -> Field {
    let mut all = column.metadata().clone();
    visit_entries(&column, ROOT, &mut |prefix, field| {
        all.extend(field.metadata().iter().map(|(key, value)| (format!("{prefix}{key}"), value.clone())));
    });
    column.with_metadata(all)
}

/// Gives the map keys and values that have no metadata the copy from [`save`].
pub(super) fn restore(column: &Field) -> Cow<'_, Field> {
    let all = column.metadata();
    if !all.keys().any(|key| key.starts_with(ROOT)) {
        return Cow::Borrowed(column);
    }
    Cow::Owned(visit_entries(column, ROOT, &mut |prefix, field| {
        if field.metadata().is_empty() {
            let saved = all.iter().filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone())));
            field.metadata_mut().extend(saved);
        }
    }))
}

/// A copy of `field` after `visit` has seen each map key and value in it, with its prefix.
fn visit_entries(field: &Field, path: &str, visit: &mut dyn FnMut(&str, &mut Field)) -> Field {
    let ty = match field.data_type() {
        Arrow::List(item) => Arrow::List(visit_entries(item, &format!("{path}/item"), visit).into()),
        Arrow::Struct(fields) => {
            let child =
                |child: &FieldRef| visit_entries(child, &format!("{path}/\"{}\"", child.name().replace('"', "\"\"")), visit);
            Arrow::Struct(fields.iter().map(child).collect())
        }
        Arrow::Map(entries, sorted) if let Arrow::Struct(fields) = entries.data_type() => {
            let children = fields.iter().zip(["key", "value"]).map(|(child, role)| {
                let mut child = visit_entries(child, &format!("{path}/{role}"), visit);
                visit(&format!("{path}/{role}:"), &mut child);
                child
            });
            Arrow::Map(Field::clone(entries).with_data_type(Arrow::Struct(children.collect())).into(), *sorted)
        }
        _ => return field.clone(),
    };
    field.clone().with_data_type(ty)
}
