//! The records of an object container as trees of values, for metadata such as Iceberg's manifests.

use stoa_exec::MemoryBudget;

use super::container::Containers;
use super::datum::{self, Malformed};
use super::input::Input;
use super::schema::{Kind, Type};
use crate::format::memory::Memory;
use crate::{Error, Origin};

/// A value. That of a union is the value of its branch.
#[derive(Debug)]
pub enum AvroValue<'a> {
    /// Also stands for a missing field.
    Null,
    /// A boolean.
    Boolean(bool),
    /// An `int`, a `long`, or the index of a symbol.
    Integer(i64),
    /// A `float` or a `double`.
    Float(f64),
    /// A `string`, `bytes` or `fixed`.
    Bytes(&'a [u8]),
    /// The big-endian digits of a decimal.
    Decimal(&'a [u8]),
    /// The items of an array, or the values of a map.
    Array(Vec<AvroValue<'a>>),
    /// Fields with their names.
    Record(Vec<(&'a str, AvroValue<'a>)>),
}

impl<'a> AvroValue<'a> {
    /// The field of a record.
    #[must_use]
    pub fn field(&self, name: &str) -> &AvroValue<'a> {
        let AvroValue::Record(fields) = self else { return &AvroValue::Null };
        fields.iter().find(|(own, _)| *own == name).map_or(&AvroValue::Null, |(_, value)| value)
    }

    /// The value, if it is an integer.
    #[must_use]
    pub fn integer(&self) -> Option<i64> {
        if let AvroValue::Integer(value) = self { Some(*value) } else { None }
    }

    /// The value, if it is a string or has bytes.
    #[must_use]
    pub fn bytes(&self) -> Option<&'a [u8]> {
        if let AvroValue::Bytes(value) = self { Some(value) } else { None }
    }

    /// The value, if it is a valid string.
    #[must_use]
    pub fn text(&self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// The items of an array; none of another value.
    #[must_use]
    pub fn items(&self) -> &[AvroValue<'a>] {
        if let AvroValue::Array(items) = self { items } else { &[] }
    }

    /// Consumes a value that [`datum::normalize`] has checked, which bounds its size.
    fn read(schema: &'a Type, input: &mut &'a [u8]) -> Result<AvroValue<'a>, Malformed> {
        Ok(match &schema.kind {
            Kind::Null => AvroValue::Null,
            Kind::Boolean => AvroValue::Boolean(datum::take(input, 1)? != [0]),
            Kind::Int | Kind::Long | Kind::Enum(_) => AvroValue::Integer(datum::long(input)?),
            Kind::Float(size) => AvroValue::Float(match *datum::take(input, *size)? {
                [a, b, c, d] => f32::from_le_bytes([a, b, c, d]).into(),
                ref bytes => f64::from_le_bytes(bytes.try_into().map_err(|_| Malformed::Truncated)?),
            }),
            Kind::String => AvroValue::Bytes(datum::bytes(input)?),
            Kind::Bytes(size) => AvroValue::Bytes(datum::binary(input, *size)?),
            Kind::FixedUuid => AvroValue::Bytes(datum::take(input, 16)?),
            Kind::Decimal { size, .. } => AvroValue::Decimal(datum::binary(input, *size)?),
            Kind::Array(item) | Kind::Map(item) => {
                let mut items = vec![];
                while let count @ 1.. = datum::item_count(input)? {
                    for _ in 0..count {
                        if matches!(schema.kind, Kind::Map(_)) {
                            datum::bytes(input)?;
                        }
                        items.push(AvroValue::read(item, input)?);
                    }
                }
                AvroValue::Array(items)
            }
            Kind::Record(fields) => {
                let fields = fields.iter().map(|(name, field)| Ok((name.as_str(), AvroValue::read(field, input)?)));
                AvroValue::Record(fields.collect::<Result<_, _>>()?)
            }
            Kind::Union(branches) => {
                let branch = usize::try_from(datum::long(input)?).ok().and_then(|at| branches.get(at));
                AvroValue::read(branch.ok_or(Malformed::Invalid("a union has no such branch"))?, input)?
            }
            Kind::Recursive(_) | Kind::Read(..) => return Err(Malformed::Invalid("recursive types are not supported")),
        })
    }
}

/// Visits the records of a container. A block may take an eighth of `memory_limit`.
///
/// # Errors
/// What is wrong with the file, or the error of the visitor.
pub fn read_avro_values(
    mut bytes: &[u8],
    memory_limit: usize,
    visit: &mut dyn FnMut(&AvroValue<'_>) -> Result<(), String>,
) -> Result<(), String> {
    let memory = Memory::new(MemoryBudget::new(memory_limit));
    let read = Input::new(&mut bytes, Origin::File { name: String::new(), line: None }, &memory).and_then(|mut input| {
        Containers::unprojected(&memory).read(&mut input, &mut |record| {
            let value = AvroValue::read(record.schema, &mut { record.bytes }).map_err(|malformed| malformed.to_string());
            value.and_then(|value| visit(&value)).map_err(Error::Invalid)
        })
    });
    read.map_err(|error| if let Error::Record(damage) = error { damage.reason } else { error.to_string() })
}
