//! The meaning of one Debezium event: the rows that it deletes and writes, each as a JSON object with a member for each field.

use std::borrow::Cow;
use std::sync::LazyLock;

use arrow::datatypes::DataType as Arrow;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;
use stoa_json::{Kind, Value, quote};

use super::typed_json::Schema;
use crate::FieldSpec;
use crate::connect::bytes_text;

/// Before the name of a member of the envelope, as in Debezium's own flattening.
const METADATA: &str = "__";
const PLACEHOLDER: &str = "__debezium_unavailable_value";
const UNAVAILABLE: &str = "the event lacks this unchanged TOAST value: set REPLICA IDENTITY FULL on the source table";

/// The converted forms of the placeholder: a string, bytes, an hstore, and arrays of strings, bytes, UUIDs and integers.
static PLACEHOLDERS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let (bytes, map) = (bytes_text(PLACEHOLDER.as_bytes()), json!({PLACEHOLDER: PLACEHOLDER}));
    let (base64, uuid) = (BASE64_STANDARD.encode(PLACEHOLDER), "b68a35a7-17ad-35b3-af2a-ae46edb4545a");
    let forms = json!([PLACEHOLDER, bytes, base64, map, map.to_string(), [PLACEHOLDER], [bytes], [uuid], PLACEHOLDER.as_bytes()]);
    forms.as_array().into_iter().flatten().map(ToString::to_string).collect()
});

/// Whether a field reads a member of the envelope.
pub(crate) fn is_metadata(field: &FieldSpec) -> bool {
    let name = field.path.first().and_then(|name| name.strip_prefix(METADATA));
    matches!(name, Some("op" | "source" | "transaction" | "ts_ms" | "ts_us" | "ts_ns"))
}

/// An object whose members were scanned once.
pub(super) struct Object<'a> {
    value: Value<'a>,
    schema: &'a Schema,
    members: Vec<(Cow<'a, str>, Value<'a>)>,
}

impl<'a> Object<'a> {
    pub fn new(value: Value<'a>, schema: &'a Schema) -> Object<'a> {
        Object { value, schema, members: value.members().filter_map(|(key, member)| Some((key.string()?, member))).collect() }
    }

    /// The schema and the payload, if these are its only members.
    pub fn as_wrapper(&self) -> Option<(Value<'a>, Value<'a>)> {
        let schema = self.get("schema").filter(|own| self.members.len() == 2 && matches!(own.kind(), Kind::Object | Kind::Null));
        schema.zip(self.get("payload"))
    }

    fn get(&self, wanted: &str) -> Option<Value<'a>> {
        self.position(wanted, 0, false).map(|at| self.members[at].1)
    }

    fn position(&self, wanted: &str, likely: usize, ignores_case: bool) -> Option<usize> {
        let count = self.members.len();
        let exact = (likely..count).chain(0..likely.min(count)).find(|at| self.members[*at].0 == wanted);
        exact.or_else(|| self.members.iter().position(|(name, _)| ignores_case && name.eq_ignore_ascii_case(wanted)))
    }

    fn object(&self, name: &str) -> Option<Object<'a>> {
        self.get(name).filter(|value| value.kind() == Kind::Object).map(|value| Object::new(value, self.schema.member(name)))
    }

    fn at_path(&self, member: usize, rest: &[String]) -> Option<(Value<'a>, &'a Schema)> {
        let (name, value) = &self.members[member];
        rest.iter().try_fold((*value, self.schema.member(name)), |(value, schema), name| {
            Some((value.member(name)?, schema.member(name)))
        })
    }
}

pub(super) struct Field {
    pub spec: FieldSpec,
    pub ty: Arrow,
    /// The primary key depends on it.
    pub is_key: bool,
}

/// A row that an event writes or deletes.
pub(super) struct Change {
    pub json: String,
    pub deletes: bool,
    /// Fields with the [`crate::format::Misfit::reason`] why they are NULL.
    pub misfits: Vec<(usize, String)>,
}

/// The fields of a pipeline, whose paths start in the row of an event.
pub(super) struct Mapping {
    pub fields: Vec<Field>,
    pub implicit: bool,
}

impl Mapping {
    /// The changes of an event, or of the key of a tombstone, in order.
    pub fn changes(&self, event: &Object<'_>, is_key: bool) -> Result<[Option<Change>; 2], String> {
        let deletion = |row: &Object<'_>| self.key(row, event).next().map(|_| self.change(row, event, true));
        if is_key {
            let change = deletion(event).ok_or("it lacks the primary key")?;
            return Ok([Some(change), None]);
        }
        match event.get("op").and_then(Value::string).as_deref() {
            _ if event.value.kind() == Kind::Null => Ok([None, None]),
            Some("c" | "r" | "u") => {
                let after = event.object("after").ok_or("the event has no row in 'after'")?;
                let moved = event.object("before").filter(|before| !self.key(before, event).eq(self.key(&after, event)));
                Ok([moved.as_ref().and_then(deletion), Some(self.change(&after, event, false))])
            }
            Some("d") => {
                let change = event.object("before").as_ref().and_then(deletion);
                Ok([Some(change.ok_or("the delete event has no primary key in 'before'")?), None])
            }
            Some("t") => Err("a truncate event is not supported: truncate the table, and continue after the event".to_owned()),
            Some(other) => Err(format!("the Debezium operation '{other:.20}' is not supported")),
            None => Err("the record is not a Debezium event: it has no 'op'".to_owned()),
        }
    }

    /// The values that a row has for the primary key.
    fn key<'a>(&'a self, row: &'a Object<'a>, event: &'a Object<'a>) -> impl Iterator<Item = &'a str> {
        let fields = (0..self.fields.len()).filter(|at| self.fields[*at].is_key);
        fields
            .filter_map(|at| self.find(at, row, event, &mut |_| ()))
            .map(|(value, _)| value.text())
            .filter(|text| *text != "null")
    }

    /// The value of a field. `note` receives the position of the row's member that has it.
    fn find<'a>(
        &self,
        field: usize,
        row: &Object<'a>,
        event: &Object<'a>,
        note: &mut dyn FnMut(usize),
    ) -> Option<(Value<'a>, &'a Schema)> {
        let spec = &self.fields[field].spec;
        let Some((first, rest)) = spec.path.split_first() else { return Some((row.value, row.schema)) };
        match row.position(first, field, self.implicit).inspect(|at| note(*at)) {
            None if is_metadata(spec) => event.at_path(event.position(&first[METADATA.len()..], 0, false)?, rest),
            member => row.at_path(member?, rest),
        }
    }

    fn change(&self, row: &Object<'_>, event: &Object<'_>, deletes: bool) -> Change {
        let (mut json, mut misfits) = (String::with_capacity(row.value.text().len() + 64), vec![]);
        let mut is_mapped = vec![deletes || !self.implicit; row.members.len()];
        json.push('{');
        for (at, Field { spec, ty, is_key }) in self.fields.iter().enumerate() {
            // The other columns of an old row may have made-up values.
            if deletes && !is_key && !is_metadata(spec) {
                continue;
            }
            let Some((value, schema)) = self.find(at, row, event, &mut |member| is_mapped[member] = true) else {
                if spec.default.is_none() && !self.implicit {
                    // Without the member, the decoder would apply the column's default.
                    begin_member(&spec.name, &mut json).push_str("null");
                    misfits.push((at, String::new()));
                } else if self.implicit && deletes && is_metadata(spec) {
                    misfits.push((at, "the deleting record lacks this member".to_owned()));
                }
                continue;
            };
            let start = begin_member(&spec.name, &mut json).len();
            let written = schema.write(value, ty, &mut json);
            let is_unavailable = is_placeholder(&json[start..]) || (spec.path.is_empty() && has_placeholder(&json[start..]));
            if let Some(reason) = is_unavailable.then(|| UNAVAILABLE.to_owned()).or(written.err()) {
                json.replace_range(start.., "null");
                misfits.push((at, reason));
            }
        }
        // The decoder reports members without a column.
        for ((name, _), _) in row.members.iter().zip(is_mapped).filter(|(_, is_mapped)| !is_mapped) {
            let field = self.fields.iter().position(|field| field.spec.name == *name);
            misfits.extend(field.map(|at| (at, "the row has this member more than once".to_owned())));
            begin_member(name, &mut json).push_str("null");
        }
        json.push('}');
        Change { json, deletes, misfits }
    }
}

fn begin_member<'a>(name: &str, json: &'a mut String) -> &'a mut String {
    json.extend((json.len() > 1).then_some(','));
    quote(name, json);
    json.push(':');
    json
}

fn is_placeholder(json: &str) -> bool {
    json.len() > PLACEHOLDER.len() && PLACEHOLDERS.iter().any(|form| form == json)
}

fn has_placeholder(row: &str) -> bool {
    PLACEHOLDERS.iter().any(|form| row.contains(form))
}
