//! JSON where MySQL's rules differ: the text of computed documents, `->>` and CASE.

use sqlparser::ast::Function as Call;
use stoa_plan::functions::{Function, JsonFunction as J};
use stoa_plan::{DataType, Expr};

use crate::SqlError;
use crate::bind::calls::plain_arguments;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, is_text, plain_text};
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
