//! The values of the `pipeline_message_` functions.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, Int64Array, StringViewArray, TimestampMicrosecondArray};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use stoa_plan::internal::MessageAttribute;

use crate::internal::{Attributes, MessageAttributes};

/// An attribute of the messages at some positions.
pub(super) fn column(attribute: &MessageAttribute, partition: i32, all: &Attributes, positions: &[usize]) -> ArrayRef {
    let messages = positions.iter().map(|at| &all.messages[*at]);
    match attribute {
        MessageAttribute::Key => Arc::new(messages.map(|message| key(all, message)).collect::<BinaryArray>()),
        MessageAttribute::Header(wanted) => {
            let value = |message| headers(all, message).rfind(|(name, _)| *name == wanted.as_bytes())?.1;
            Arc::new(messages.map(value).collect::<BinaryArray>())
        }
        MessageAttribute::Headers => Arc::new(StringViewArray::from_iter_values(messages.map(|message| object(all, message)))),
        MessageAttribute::Timestamp => {
            let micros: TimestampMicrosecondArray = messages.map(|message| message.timestamp?.checked_mul(1000)).collect();
            Arc::new(micros.with_data_type(attribute.data_type().to_arrow()))
        }
        MessageAttribute::Partition => Arc::new(Int64Array::from_value(partition.into(), positions.len())),
        MessageAttribute::Offset => Arc::new(Int64Array::from_iter_values(messages.map(|message| message.offset))),
    }
}

/// The size of the key and the headers of a message.
pub(super) fn size(all: &Attributes, message: &MessageAttributes) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    length(key(all, message)) + headers(all, message).map(|(name, value)| name.len() + length(value)).sum::<usize>()
}

pub(super) fn key<'a>(all: &'a Attributes, message: &MessageAttributes) -> Option<&'a [u8]> {
    message.key.clone().map(|range| &all.bytes[range])
}

fn headers<'a>(
    all: &'a Attributes,
    message: &'a MessageAttributes,
) -> impl DoubleEndedIterator<Item = (&'a [u8], Option<&'a [u8]>)> {
    let places = all.headers[message.headers.clone()].iter().cloned();
    places.map(|(name, value)| (&all.bytes[name], value.map(|value| &all.bytes[value])))
}

fn object(all: &Attributes, message: &MessageAttributes) -> String {
    let value =
        |bytes: &[u8]| str::from_utf8(bytes).map_or_else(|_| json!({"base64": BASE64_STANDARD.encode(bytes)}), Value::from);
    let members = headers(all, message).map(|(name, bytes)| (String::from_utf8_lossy(name), bytes.map_or(Value::Null, value)));
    members.collect::<Value>().to_string()
}
