//! Text as nested values. Numbers go from their digits to the target type, never through a DOUBLE.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryBuilder, Int64Array, NullBufferBuilder, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::DataType as Arrow;
use stoa_plan::{DataType, StructType};

use super::Conversion;
use super::mismatch::{Converted, Mismatch, excerpt};
use super::tokens::Token;
use super::write::HEX_PREFIX;
use crate::arguments::Arguments;
use crate::digits::Number;
use crate::flattened::Flattened;
use crate::{Result, budget, cast, json, refused};

/// The items of lists or maps.
struct Items<'a> {
    offsets: OffsetBuffer<i32>,
    nulls: Option<NullBuffer>,
    /// Empty for lists.
    keys: Vec<Token<'a>>,
    values: Vec<Token<'a>>,
}

impl Conversion<'_> {
    pub(super) fn read(self, array: &ArrayRef, to: DataType) -> Converted {
        let texts = cast(array, &Arrow::Utf8View, false)?;
        let texts = texts.as_string_view();
        let commas: usize = texts.iter().flatten().map(|text| memchr::memchr_iter(b',', text.as_bytes()).count()).sum();
        budget::reserve((commas + array.len()) * size_of::<Token<'_>>())?;
        budget::spend(commas)?;
        self.parse(&texts.iter().map(|text| text.map_or(Token::NULL, Token::new)).collect::<Vec<_>>(), to)
    }

    fn parse(self, tokens: &[Token<'_>], to: DataType) -> Converted {
        match to {
            _ if let Some(element) = to.element() => {
                let Items { offsets, nulls, values, .. } = self.split(tokens, to)?;
                let elements = self.parse_items(&values, element).map_err(|bad| bad.in_list(&offsets))?;
                self.lists(Flattened { offsets, elements, nulls }, element, to)
            }
            DataType::Map(map) => {
                let Items { offsets, nulls, keys, values } = self.split(tokens, to)?;
                let located = |bad: Mismatch| contents(&keys).map_or_else(Mismatch::from, |keys| bad.in_map(&offsets, &keys));
                let elements = self.parse_items(&keys, map.key()).map_err(located)?;
                let values = self.parse_items(&values, map.value()).map_err(located)?;
                self.maps(Flattened { offsets, elements, nulls }, values, map)
            }
            DataType::Struct(ty) => self.parse_structs(tokens, ty),
            DataType::Binary => Ok(blobs(tokens)?),
            _ if to.is_json() => Ok(texts(tokens, write_document)?),
            _ if to.is_integer() => match plain_integers(tokens) {
                Some(integers) => self.scalars(&integers, DataType::Int64, to),
                None => self.scalars(&integer_texts(tokens)?, DataType::Utf8, to),
            },
            _ => self.scalars(&contents(tokens)?, DataType::Utf8, to),
        }
    }

    /// An inner nested value may be in quotes: a row in a PostgreSQL array, or a map key in JSON.
    fn parse_items(self, tokens: &[Token<'_>], to: DataType) -> Converted {
        if to.is_nested() && tokens.iter().any(|token| token.is_quoted()) {
            let unquote = |token: Token<'_>, out: &mut String| {
                out.push_str(&if token.is_quoted() { token.content() } else { Cow::Borrowed(token.text) });
            };
            return self.read(&texts(tokens, unquote)?, to);
        }
        self.parse(tokens, to)
    }

    fn split<'a>(self, tokens: &[Token<'a>], to: DataType) -> Converted<Items<'a>> {
        let (mut offsets, mut nulls, mut keys, mut values) = (vec![0], NullBufferBuilder::new(tokens.len()), vec![], vec![]);
        let is_map = matches!(to, DataType::Map(_));
        for (row, token) in tokens.iter().enumerate() {
            let start = values.len();
            let found = if is_map { token.entries(&mut keys, &mut values) } else { token.elements(&mut values) };
            if found.is_none() && !token.is_null() {
                self.reject(row, || malformed(*token, to))?;
                keys.truncate(start);
                values.truncate(start);
            }
            nulls.append(found.is_some());
            offsets.push(i32::try_from(values.len()).or_else(|_| refused("the lists of a batch have too many elements"))?);
        }
        Ok(Items { offsets: OffsetBuffer::new(offsets.into()), nulls: nulls.finish(), keys, values })
    }

    /// A missing field is NULL. An unknown field is an error, because dropping it would lose data.
    fn parse_structs(self, tokens: &[Token<'_>], ty: StructType) -> Converted {
        let (fields, to) = (ty.fields(), DataType::Struct(ty));
        budget::reserve(fields.len() * tokens.len() * size_of::<Token<'_>>())?;
        let mut columns = vec![vec![Token::NULL; tokens.len()]; fields.len()];
        let (mut nulls, mut keys, mut values) = (NullBufferBuilder::new(tokens.len()), vec![], vec![]);
        for (row, token) in tokens.iter().enumerate() {
            keys.clear();
            values.clear();
            if token.entries(&mut keys, &mut values).is_some() {
                for (at, (key, value)) in keys.iter().zip(&values).enumerate() {
                    let name = key.content();
                    let in_order = fields.get(at).is_some_and(|(own, _)| *own == name).then_some(at);
                    match in_order.or_else(|| ty.position(&name)) {
                        Some(field) => columns[field][row] = *value,
                        None => self.reject(row, || format!("{} has no field {}", to.name(), excerpt(&name)))?,
                    }
                }
            } else if token.row_fields(&mut values).is_some() && values.len() == fields.len() {
                columns.iter_mut().zip(&values).for_each(|(column, value)| column[row] = *value);
            } else {
                if !token.is_null() {
                    self.reject(row, || malformed(*token, to))?;
                }
                nulls.append_null();
                continue;
            }
            nulls.append_non_null();
        }
        let arrays =
            fields.iter().zip(columns).map(|((name, ty), own)| self.parse_items(&own, *ty).map_err(|bad| bad.in_field(name)));
        Ok(Arc::new(StructArray::try_new(ty.arrow_fields(), arrays.collect::<Converted<_>>()?, nulls.finish())?))
    }
}

fn malformed(token: Token<'_>, to: DataType) -> String {
    format!("cannot cast {} to {}", excerpt(token.text), to.name())
}

/// A string for each token that is not NULL.
fn texts(tokens: &[Token<'_>], mut write: impl FnMut(Token<'_>, &mut String)) -> Result<ArrayRef> {
    Arguments::new(&[], tokens.len(), false).write_some_texts(|row, out| {
        let is_valid = !tokens[row].is_null();
        if is_valid {
            write(tokens[row], out);
        }
        Ok(is_valid)
    })
}

fn contents(tokens: &[Token<'_>]) -> Result<ArrayRef> {
    texts(tokens, |token, out| out.push_str(&token.content()))
}

fn write_document(token: Token<'_>, out: &mut String) {
    if token.is_json || json::check(token.text).is_ok() { out.push_str(token.text) } else { json::quote(&token.content(), out) }
}

/// The values, if all are NULL or unquoted BIGINTs.
fn plain_integers(tokens: &[Token<'_>]) -> Option<ArrayRef> {
    let (mut values, mut nulls) = (Vec::with_capacity(tokens.len()), NullBufferBuilder::new(tokens.len()));
    for token in tokens {
        let value = token.text.parse::<i64>().ok();
        values.push(value.or_else(|| token.is_null().then_some(0))?);
        nulls.append(value.is_some());
    }
    Some(Arc::new(Int64Array::new(values.into(), nulls.finish())))
}

/// Numbers without fraction or exponent. Fractions are truncated, as in a cast of a scalar.
fn integer_texts(tokens: &[Token<'_>]) -> Result<ArrayRef> {
    use std::fmt::Write;
    const SCALE: i8 = 18;
    let mut number = Number::default();
    texts(tokens, |token, out| {
        let text = token.content();
        match number.read(&text).then(|| number.scaled(SCALE)).flatten() {
            Some(scaled) => _ = write!(out, "{}", scaled / 10i128.pow(SCALE as u32)),
            None => out.push_str(&text),
        }
    })
}

fn blobs(tokens: &[Token<'_>]) -> Result<ArrayRef> {
    let bytes = tokens.iter().map(|token| token.text.len()).sum();
    budget::check_length(bytes)?;
    budget::reserve(bytes)?;
    let (mut blobs, mut decoded) = (BinaryBuilder::with_capacity(tokens.len(), bytes), vec![]);
    let is_hex = |digits: &&str| digits.len().is_multiple_of(2) && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    for token in tokens {
        let text = token.content();
        match text.strip_prefix(HEX_PREFIX).filter(is_hex) {
            _ if token.is_null() => blobs.append_null(),
            Some(digits) => {
                decoded.clear();
                decoded.extend((0..digits.len()).step_by(2).filter_map(|at| u8::from_str_radix(&digits[at..at + 2], 16).ok()));
                blobs.append_value(&decoded);
            }
            None => blobs.append_value(text.as_bytes()),
        }
    }
    Ok(Arc::new(blobs.finish()))
}
