//! XML as steps: elements that begin and end, and texts between them.

use std::borrow::Cow;
use std::error::Error as _;
use std::io::{BufRead, Read};

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

/// Bytes of one tag or text node. Excel allows 32,767 characters in a cell.
pub(super) const MAX_NODE: usize = 4 << 20;
/// Nesting levels of elements.
const MAX_DEPTH: usize = 64;

/// The next thing in a text of XML. Names are those without a namespace.
pub(super) enum Step<'a> {
    Begin(&'a BytesStart<'a>),
    Text(&'a str),
    End(&'a str),
}

/// Hands all steps to `each`, until it fails.
pub(super) fn walk(xml: &mut dyn BufRead, mut each: impl FnMut(Step<'_>) -> Result<(), String>) -> Result<(), String> {
    let (mut reader, mut buffer, mut depth) = (Reader::from_reader(Read::take(xml, 0)), Vec::new(), 0);
    reader.config_mut().expand_empty_elements = true;
    loop {
        buffer.clear();
        reader.get_mut().set_limit(MAX_NODE as u64);
        let event = reader.read_event_into(&mut buffer);
        if reader.get_ref().limit() == 0 {
            return Err(format!("an XML node exceeds the limit of {MAX_NODE} bytes"));
        }
        // The error itself names only the kind of fault.
        match event.map_err(|error| error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")))? {
            Event::Start(_) if depth == MAX_DEPTH => return Err(format!("the XML is nested more than {MAX_DEPTH} levels deep")),
            Event::Start(tag) => {
                depth += 1;
                each(Step::Begin(&tag))?;
            }
            Event::End(tag) => {
                depth = depth.saturating_sub(1);
                each(Step::End(tag.local_name().as_ref()))?;
            }
            Event::Text(text) => each(Step::Text(&text.xml10_content()))?,
            Event::CData(text) => each(Step::Text(&text.xml10_content()))?,
            Event::GeneralRef(name) => {
                let reference = format!("&{};", &*name);
                each(Step::Text(&unescape(&reference).map_err(|error| error.to_string())?))?;
            }
            Event::Eof if depth > 0 => return Err("the XML is truncated".into()),
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}

/// The value of an attribute as it is written.
pub(super) fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    let mut attributes = tag.attributes();
    attributes.with_checks(false);
    let found = attributes.flatten().find(|attribute| attribute.key.local_name().as_ref() == name)?;
    Some(unescape(&found.value).map_or_else(|_| found.value.to_string(), Cow::into_owned))
}
