//! Writer schemas, and the normalized schemas that `arrow-avro` decodes.
//!
//! | writer | normalized |
//! |---|---|
//! | named type | expanded in place |
//! | enum, uuid | string |
//! | fixed | bytes |
//! | null | optional string |
//! | record without fields | map |
//! | union with one branch other than null | optional value |
//! | decimal of more than 76 digits | string |
//! | other union | optional record with an optional field for each branch |

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use arrow::datatypes::{DECIMAL256_MAX_PRECISION, i256};
use serde_json::{Value, json};

use super::unions::{BRANCH, UNION};
use crate::connect::{BITS, DECIMAL, Temporal, VARIABLE_DECIMAL};

const MAX_DEPTH: usize = 32;
/// References to named types can make a short schema expand exponentially.
const MAX_TYPES: usize = 10_000;
const MAX_NAME_BYTES: usize = 1024;

pub(super) type Parsed = Result<Arc<Type>, String>;
pub(super) type Members = Vec<(String, Arc<Type>)>;

#[derive(Clone)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    /// With its size in bytes.
    Float(usize),
    String,
    /// With the size of a `fixed`.
    Bytes(Option<usize>),
    /// `limit` is ten to the power of `precision`.
    Decimal {
        size: Option<usize>,
        precision: u32,
        scale: u64,
        limit: i256,
    },
    FixedUuid,
    Enum(Vec<String>),
    Array(Arc<Type>),
    Map(Arc<Type>),
    Record(Members),
    Union(Vec<Arc<Type>>),
    /// A reference to a record from within its own definition.
    Recursive(Definition),
    /// [`super::projection`] has decided to read the type in another form.
    Read(Form, Arc<Type>),
}

/// Set once the definition is complete.
type Definition = Arc<OnceLock<Weak<Type>>>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// An empty string.
    Skipped,
    /// The text of a [`Meaning`].
    Text,
    Json,
}

/// A logical type that [`crate::connect`] converts to text.
#[derive(Clone, Copy)]
pub(super) enum Meaning {
    Temporal(Temporal),
    /// With its scale.
    Decimal(i64),
    VariableDecimal,
    /// Little-endian bytes, which are not converted.
    Bits,
}

#[derive(Clone)]
pub(super) struct Type {
    pub kind: Kind,
    /// Its name as a branch of a union.
    pub name: String,
    /// Its `logicalType`.
    pub logical: Option<String>,
    pub meaning: Option<Meaning>,
    /// The number of types in it, including itself.
    pub width: usize,
    depth: usize,
    /// A whole schema keeps the targets of its recursive references alive.
    definitions: Vec<Arc<Type>>,
}

impl Type {
    /// Parses a schema, which may use the named types of `references`.
    pub fn parse(text: &str, references: &[String]) -> Parsed {
        let mut names = Names::default();
        let mut parse = |text: &str| names.parse(&serde_json::from_str::<Value>(text).map_err(|error| error.to_string())?, "");
        let parsed = references.iter().try_for_each(|text| parse(text).map(drop)).and_then(|()| parse(text));
        Ok(parsed.map_err(|reason| format!("invalid Avro schema: {reason}"))?.owning(names.0.into_values()))
    }

    /// A copy that keeps further definitions alive.
    pub fn owning(&self, definitions: impl IntoIterator<Item = Arc<Type>>) -> Arc<Type> {
        let mut copy = self.clone();
        copy.definitions.extend(definitions);
        Arc::new(copy)
    }

    /// `schema` has its annotations.
    pub fn checked(kind: Kind, name: &str, schema: &Value) -> Parsed {
        let children: Vec<&Arc<Type>> = match &kind {
            Kind::Array(item) | Kind::Map(item) => vec![item],
            Kind::Record(fields) => fields.iter().map(|(_, field)| field).collect(),
            Kind::Union(branches) => branches.iter().collect(),
            _ => Vec::new(),
        };
        let width = 1 + children.iter().map(|child| child.width).sum::<usize>();
        let depth = 1 + children.iter().map(|child| child.depth).max().unwrap_or(0);
        if width > MAX_TYPES || depth > MAX_DEPTH {
            return Err(format!("it has more than {MAX_TYPES} types or {MAX_DEPTH} levels"));
        }
        let (logical, meaning) = (identifier(&schema["logicalType"]).ok().map(str::to_owned), meaning(&kind, name, schema));
        Ok(Arc::new(Type { kind, name: name.to_owned(), logical, meaning, width, depth, definitions: vec![] }))
    }

    pub fn is_null(&self) -> bool {
        matches!(self.kind, Kind::Null)
    }

    /// The schema of the bytes that [`super::datum::normalize`] writes.
    pub fn normalized(&self) -> Value {
        match &self.kind {
            Kind::Null => json!(["null", "string"]),
            Kind::Int | Kind::Long if self.logical.is_some() => json!({"type": self.name, "logicalType": self.logical}),
            Kind::Boolean | Kind::Int | Kind::Long | Kind::Float(_) => json!({"type": self.name}),
            Kind::String | Kind::Enum(_) | Kind::FixedUuid | Kind::Recursive(_) | Kind::Read(..) => json!({"type": "string"}),
            Kind::Bytes(_) => json!({"type": "bytes"}),
            Kind::Decimal { precision, scale, .. } => {
                json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
            }
            Kind::Array(item) => json!({"type": "array", "items": item.normalized()}),
            Kind::Map(item) => json!({"type": "map", "values": item.normalized()}),
            Kind::Record(fields) if fields.is_empty() => json!({"type": "map", "values": "string"}),
            Kind::Record(fields) => record(fields.iter().map(|(name, field)| (name.as_str(), field.normalized()))),
            Kind::Union(branches) => {
                let branches: Vec<&Arc<Type>> = branches.iter().filter(|branch| !branch.is_null()).collect();
                let (mut value, key, label) = match branches.as_slice() {
                    [] => return json!(["null", "string"]),
                    [only] => (only.normalized(), BRANCH, only.name.as_str()),
                    all => {
                        (record(all.iter().map(|branch| (branch.name.as_str(), json!(["null", branch.normalized()])))), UNION, "")
                    }
                };
                value[key] = label.into();
                json!(["null", value])
            }
        }
    }
}

pub(super) fn record<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    let fields: Vec<Value> = fields.into_iter().map(|(name, schema)| json!({"name": name, "type": schema})).collect();
    json!({"type": "record", "name": "normalized", "fields": fields})
}

/// The named types by full name.
#[derive(Default)]
struct Names(HashMap<String, Arc<Type>>);

impl Names {
    fn parse(&mut self, schema: &Value, namespace: &str) -> Parsed {
        let name = match (schema, &schema["type"]) {
            (Value::Array(branches), _) => return self.union(branches, namespace),
            (Value::String(name), _) | (_, Value::String(name)) => name.as_str(),
            (_, Value::Null) => return Err("a type is missing".to_owned()),
            (_, nested) => return self.parse(nested, namespace),
        };
        let kind = match name {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "int" => Kind::Int,
            "long" => Kind::Long,
            "float" => Kind::Float(4),
            "double" => Kind::Float(8),
            "string" => Kind::String,
            "bytes" => binary(schema, None)?,
            "array" if schema.is_object() => Kind::Array(self.parse(&schema["items"], namespace)?),
            "map" if schema.is_object() => Kind::Map(self.parse(&schema["values"], namespace)?),
            "record" | "error" | "enum" | "fixed" if schema.is_object() => return self.define(name, schema, namespace),
            _ => {
                let found = self.0.get(&full_name(name, namespace)).or_else(|| self.0.get(name));
                return found.cloned().ok_or_else(|| format!("type '{name}' is not defined"));
            }
        };
        Type::checked(kind, name, schema)
    }

    fn union(&mut self, branches: &[Value], namespace: &str) -> Parsed {
        let branches = branches.iter().map(|branch| self.parse(branch, namespace)).collect::<Result<Vec<_>, _>>()?;
        if branches.iter().any(|branch| matches!(branch.kind, Kind::Union(_))) {
            return Err("a union contains a union".to_owned());
        }
        Type::checked(Kind::Union(branches), "union", &Value::Null)
    }

    fn define(&mut self, keyword: &str, schema: &Value, namespace: &str) -> Parsed {
        let name = full_name(identifier(&schema["name"])?, identifier(&schema["namespace"]).unwrap_or(namespace));
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        let missing = |key: &str| format!("type '{name}' has no valid '{key}'");
        let list = |key: &str| schema[key].as_array().ok_or_else(|| missing(key));
        let definition = Definition::default();
        self.0.insert(name.clone(), Type::checked(Kind::Recursive(definition.clone()), &name, &Value::Null)?);
        let kind = match keyword {
            "fixed" => binary(schema, Some(schema["size"].as_u64().ok_or_else(|| missing("size"))? as usize))?,
            "enum" => {
                Kind::Enum(list("symbols")?.iter().map(|symbol| identifier(symbol).map(str::to_owned)).collect::<Result<_, _>>()?)
            }
            _ => {
                let mut fields = Members::new();
                for field in list("fields")? {
                    fields.push((identifier(&field["name"])?.to_owned(), self.parse(&field["type"], namespace)?));
                }
                Kind::Record(fields)
            }
        };
        let defined = Type::checked(kind, &name, schema)?;
        definition.get_or_init(|| Arc::downgrade(&defined));
        self.0.insert(name, Arc::clone(&defined));
        Ok(defined)
    }
}

/// More lenient than the specification, as writers are. `arrow-avro` cannot read names that JSON has to escape.
fn identifier(name: &Value) -> Result<&str, String> {
    let is_valid =
        |name: &&str| name.len() <= MAX_NAME_BYTES && !name.contains(|c: char| c.is_control() || c == '"' || c == '\\');
    name.as_str().filter(is_valid).ok_or_else(|| "a name is missing or invalid".to_owned())
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}

fn binary(schema: &Value, size: Option<usize>) -> Result<Kind, String> {
    match schema["logicalType"].as_str() {
        Some("decimal") => {
            let precision = schema["precision"].as_u64().unwrap_or(0);
            let scale = schema.get("scale").map_or(Some(0), Value::as_u64).unwrap_or(u64::MAX);
            if precision == 0 || scale > precision {
                return Err("a decimal needs a positive precision and a scale that is not larger".to_owned());
            }
            if precision > u64::from(DECIMAL256_MAX_PRECISION) {
                return Ok(Kind::Bytes(size));
            }
            let precision = precision as u32;
            Ok(Kind::Decimal { size, precision, scale, limit: i256::from_i128(10).wrapping_pow(precision) })
        }
        Some("uuid") if size == Some(16) => Ok(Kind::FixedUuid),
        _ => Ok(Kind::Bytes(size)),
    }
}

fn meaning(kind: &Kind, name: &str, schema: &Value) -> Option<Meaning> {
    let (connect, logical) = (schema["connect.name"].as_str().unwrap_or(name), schema["logicalType"].as_str());
    match kind {
        Kind::Int | Kind::Long => Temporal::named(connect).or_else(|| temporal(logical?)).map(Meaning::Temporal),
        Kind::Bytes(_) | Kind::Decimal { .. } if logical == Some("decimal") => {
            Some(Meaning::Decimal(schema.get("scale").map_or(Some(0), Value::as_i64)?))
        }
        Kind::Bytes(_) if connect == DECIMAL => {
            schema["connect.parameters"]["scale"].as_str()?.parse().ok().map(Meaning::Decimal)
        }
        Kind::Bytes(_) if connect == BITS => Some(Meaning::Bits),
        Kind::Record(fields) if connect == VARIABLE_DECIMAL => {
            let [(_, scale), (_, value)] = &fields[..] else { return None };
            matches!((&scale.kind, &value.kind), (Kind::Int, Kind::Bytes(None))).then_some(Meaning::VariableDecimal)
        }
        _ => None,
    }
}

fn temporal(logical: &str) -> Option<Temporal> {
    let Some((name, unit)) = logical.rsplit_once('-') else { return (logical == "date").then_some(Temporal::Date) };
    let (_, digits) = [("millis", 3), ("micros", 6), ("nanos", 9)].into_iter().find(|(own, _)| *own == unit)?;
    match name {
        "time" => Some(Temporal::Time(digits)),
        "timestamp" => Some(Temporal::Instant(digits)),
        "local-timestamp" => Some(Temporal::Timestamp(digits)),
        _ => None,
    }
}
