//! Adapts a writer's schema to the fields of a pipeline.
//!
//! A recursive part that no field reads is skipped. A value with a `connect.name` is converted if its column needs that, so an integer
//! column or a variable gets the number that was written.

use std::sync::Arc;

use serde_json::Value;

use super::schema::{Form, Kind, Meaning, Parsed, Type};
use crate::connect::is_temporal;
use crate::format::fields::{Fields, Target};

/// The rest of a field's path, which is empty within the value that it reads.
type Path<'a> = (&'a [String], &'a Target);

#[derive(Clone, Copy)]
pub(super) struct Projection<'a> {
    pub fields: &'a Fields,
    /// Each value is read as JSON text.
    pub is_json: bool,
}

impl Projection<'_> {
    pub fn apply(self, schema: &Arc<Type>) -> Parsed {
        if self.is_json {
            return read_as(Form::Json, schema);
        }
        let targets = self.fields.targets.iter().filter(|target| !target.is_discarded());
        Ok(project(schema, &Vec::from_iter(targets.map(|target| (&target.path[..], target))))?.owning([schema.clone()]))
    }

    /// The largest block or record, before and after decoding.
    pub fn max_bytes(self) -> usize {
        self.fields.memory.max_record
    }
}

fn read_as(form: Form, schema: &Arc<Type>) -> Parsed {
    Type::checked(Kind::Read(form, schema.clone()), &schema.name, &Value::Null)
}

fn project(schema: &Arc<Type>, paths: &[Path<'_>]) -> Parsed {
    let below = |is_step: &dyn Fn(&str) -> bool| {
        let continuing = paths.iter().filter(|(path, _)| path.first().is_none_or(|step| is_step(step)));
        Vec::from_iter(continuing.map(|(path, target)| (path.get(1..).unwrap_or_default(), *target)))
    };
    let member = |name: &str| below(&|step| step == name || name.trim().eq_ignore_ascii_case(step));
    let kind = match &schema.kind {
        _ if paths.iter().any(|(path, target)| path.is_empty() && needs_text(schema, target)) => {
            return read_as(Form::Text, schema);
        }
        // A BIT column would take the bytes for big-endian.
        _ if matches!(schema.meaning, Some(Meaning::Bits)) && paths.iter().any(|(_, target)| target.ty.stored().is_numeric()) => {
            return Err("Debezium's Bits cannot be loaded into a BIT or numeric column: use BLOB".to_owned());
        }
        Kind::Recursive(_) if paths.is_empty() => return read_as(Form::Skipped, schema),
        Kind::Recursive(_) => return Err(format!("recursive Avro type '{}' cannot be loaded: omit its field", schema.name)),
        Kind::Array(item) => Kind::Array(project(item, &below(&|_| false))?),
        Kind::Map(item) => Kind::Map(project(item, &below(&|_| true))?),
        Kind::Record(fields) => {
            let fields = fields.iter().map(|(name, field)| Ok((name.clone(), project(field, &member(name))?)));
            Kind::Record(fields.collect::<Result<_, String>>()?)
        }
        Kind::Union(branches) => {
            // A path may omit the branch of an optional value.
            let is_optional = branches.iter().filter(|branch| !branch.is_null()).count() == 1;
            let direct = Vec::from_iter(paths.iter().filter(|(path, _)| is_optional && !path.is_empty()).copied());
            let branches = branches.iter().map(|branch| project(branch, &[&member(&branch.name)[..], &direct].concat()));
            Kind::Union(branches.collect::<Result<_, _>>()?)
        }
        _ => return Ok(schema.clone()),
    };
    Type::checked(kind, &schema.name, &Value::Null)
}

fn needs_text(schema: &Type, target: &Target) -> bool {
    match (schema.meaning, &schema.kind) {
        (Some(Meaning::Temporal(_)), _) => schema.logical.is_none() && is_temporal(target.ty),
        (Some(Meaning::Decimal(_)), Kind::Bytes(_)) => schema.logical.is_some() || target.ty.is_numeric(),
        (Some(Meaning::VariableDecimal), _) => target.ty.is_numeric(),
        _ => false,
    }
}
