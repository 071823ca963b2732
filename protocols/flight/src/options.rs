//! Options of a session: the database. `arrow-flight` does not have their messages.

use std::collections::HashMap;

use crate::logins::Login;
use crate::metadata::CATALOG;

/// The name of the option that is the database.
const SCHEMA: &str = "schema";

/// The value of an option.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct OptionValue {
    /// Those of other types mean nothing here.
    #[prost(string, optional, tag = "1")]
    pub text: Option<String>,
}

/// Options to set, by name.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SetSessionOptionsRequest {
    #[prost(map = "string, message", tag = "1")]
    pub options: HashMap<String, OptionValue>,
}

/// Why an option was not set.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct OptionError {
    #[prost(int32, tag = "1")]
    pub kind: i32,
}

const INVALID_NAME: i32 = 1;
const INVALID_VALUE: i32 = 2;

/// The options that were not set.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SetSessionOptionsResult {
    #[prost(map = "string, message", tag = "1")]
    pub errors: HashMap<String, OptionError>,
}

/// All options.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct GetSessionOptionsResult {
    #[prost(map = "string, message", tag = "1")]
    pub options: HashMap<String, OptionValue>,
}

/// The end of a session.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CloseSessionResult {
    #[prost(int32, tag = "1")]
    pub status: i32,
}

impl CloseSessionResult {
    pub fn closed() -> CloseSessionResult {
        CloseSessionResult { status: 1 }
    }
}

impl Login {
    pub fn options(&self) -> GetSessionOptionsResult {
        let value = |name: &str, text: String| (name.to_owned(), OptionValue { text: Some(text) });
        let options = [value("catalog", CATALOG.to_owned()), value(SCHEMA, self.inner.session().database())];
        GetSessionOptionsResult { options: options.into() }
    }

    pub fn set_options(&self, request: &SetSessionOptionsRequest) -> SetSessionOptionsResult {
        let set = |(name, value): (&String, &OptionValue)| {
            let text = value.text.as_deref().unwrap_or_default();
            let kind = match name.as_str() {
                SCHEMA => self.inner.session().use_database(text).err().map(|_| INVALID_VALUE),
                "catalog" => (text != CATALOG).then_some(INVALID_VALUE),
                _ => Some(INVALID_NAME),
            };
            kind.map(|kind| (name.clone(), OptionError { kind }))
        };
        SetSessionOptionsResult { errors: request.options.iter().filter_map(set).collect() }
    }
}
