//! JSON where MySQL's rules differ: the text of computed documents, `->>`, CASE and some functions.

use sqlparser::ast::Function as Call;
use stoa_plan::functions::{Function, JsonFunction as J};
use stoa_plan::{DataType, Expr};

use crate::SqlError;
use crate::bind::calls::plain_arguments;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, is_text, plain_text};
use crate::bind::operators::concatenation;
use crate::bind::{Conversions, json};
use crate::dialect::SqlMode;

impl Conversions<'_> {
    /// The result of a call, with MySQL's spacing and key order if the call builds a document.
    pub(in crate::bind) fn formatted_json(&self, call: &Call, value: Expr) -> Expr {
        if self.settings.dialect.has(SqlMode::CONVERSIONS) && value.data_type().is_json() && builds_document(call) {
            json::call(J::Format, vec![value])
        } else {
            value
        }
    }

    /// `document ->> path`. MySQL returns the string `null` for JSON null.
    pub(in crate::bind) fn unquoted_at(&self, document: Expr, path: Expr) -> Result<Expr, SqlError> {
        if !self.settings.dialect.has(SqlMode::CONVERSIONS) {
            return json::at(document, path, true);
        }
        Ok(json::call(J::Unquote, vec![cast(json::at(document, path, false)?, DataType::Utf8)?]))
    }

    /// The operand of CASE for one WHEN. MySQL compares a string with the JSON text of a document.
    pub(in crate::bind) fn case_operand(&self, operand: Expr, when: &Expr) -> Result<Expr, SqlError> {
        let as_text = self.settings.dialect.is_mysql()
            && operand.data_type() == DataType::Json
            && is_text(when.data_type())
            && (self.settings.dialect.has(SqlMode::CONVERSIONS) || constant_text(&plain_text(when.clone())) == Some("null"));
        if as_text { cast(operand, DataType::Utf8) } else { Ok(operand) }
    }
}

/// A call of a JSON function under `mysql_conversions`; `None` if it is that of the default dialect.
pub(in crate::bind) fn json_call(rules: &Conversions<'_>, function: J, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
    match (function, args) {
        (J::Quote, [text]) => cast(json::call(J::Quote, vec![plain_text(rules.text(text.clone())?)]), DataType::Utf8).map(Some),
        // The suffix makes the text of any number invalid, and keeps NULL.
        (J::Valid, [value]) if value.data_type().is_numeric() => {
            Ok(Some(json::call(J::Valid, vec![concatenation(rules.text(value.clone())?, json::text("?"))?])))
        }
        (J::Remove, [_, paths @ ..]) if paths.iter().any(|path| constant_text(path) == Some("$")) => {
            Err(SqlError::new("json_remove cannot remove the whole document: the path '$' is not allowed"))
        }
        _ => Ok(None),
    }
}

fn builds_document(call: &Call) -> bool {
    let name = call.name.to_string().to_ascii_lowercase();
    match Function::named(&name) {
        // A single value keeps its stored text, so that scans can read it from a shredded column.
        Some(Function::Json(J::Extract)) => plain_arguments(&name, call).is_ok_and(|args| match args[..] {
            [_, path] => ["*", " to "].into_iter().any(|wildcard| path.to_string().contains(wildcard)),
            _ => true,
        }),
        Some(Function::Json(J::Array | J::Object | J::Keys | J::Set | J::Insert | J::Replace | J::Remove)) => true,
        Some(Function::Json(J::Merge | J::MergePreserve | J::ArrayAppend | J::ArrayInsert)) => true,
        _ => matches!(name.as_str(), "json_arrayagg" | "json_objectagg"),
    }
}
