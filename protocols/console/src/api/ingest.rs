//! Uploads into a table: the headers and query parameters of a request, as an [`Upload`].

use serde_json::json;
use stoa_engine::Error;
use stoa_engine::internal::{Upload, Uploaded};
use stoa_exec::CancelToken;
use stoa_rpc::WebResponse;
use stoa_rpc::internal::WebExchange;
use stoa_sql::OnDuplicate;
use url::form_urlencoded;

use super::{Refusal, content_type, folded_header, login, success};
use crate::Console;

const MAX_KEY_BYTES: usize = 255;

/// Media types, and their values of the option `format`.
const FORMATS: [(&str, &str); 10] = [
    ("application/json", "json"),
    ("application/x-ndjson", "json"),
    ("application/ndjson", "json"),
    ("application/jsonl", "json"),
    ("application/x-jsonlines", "json"),
    ("text/csv", "csv"),
    ("text/tab-separated-values", "tsv"),
    ("application/vnd.apache.parquet", "parquet"),
    ("application/x-parquet", "parquet"),
    ("application/vnd.apache.arrow.stream", "arrow"),
];

/// The media types that an HTML form can send.
const FORM_TYPES: [&str; 3] = ["application/x-www-form-urlencoded", "multipart/form-data", "text/plain"];

pub(super) fn run(console: &Console, exchange: &WebExchange, database: &str, table: &str) -> Result<WebResponse, Refusal> {
    let upload = Upload { table: unescaped(table), spool_folder: console.spool_folder.clone(), ..described(exchange)? };
    let (inner, _) = login::enter(console, exchange, login::credentials(console, exchange)?, &unescaped(database))?;
    let (sql, cancel) = (upload.sql(), CancelToken::from(exchange.cancelled().clone()));
    let (mut input, mut outcome) = (Some((upload, exchange.body(Upload::MAX_BYTES)?)), None);
    let ran = inner.run(&sql, exchange.cancelled(), &mut || {
        let run = |(upload, body): (Upload, _)| upload.run(inner.session(), Box::new(body), &cancel);
        outcome = input.take().map(run).transpose().map_err(Error::into_failure)?;
        Ok(())
    });
    ran.map_err(|failure| exchange.body_error().map_or_else(|| Refusal::from(failure), Refusal::from))?;
    let (rows, is_duplicate) = match outcome {
        Some(Uploaded::Loaded(rows)) => (rows, false),
        Some(Uploaded::Duplicate(rows)) => (rows, true),
        Some(Uploaded::KeyReused) => {
            return Err(Refusal::invalid(
                422,
                "this Idempotency-Key was used with another body or other options: nothing was loaded",
            ));
        }
        None => return Err(Refusal::invalid(500, "the upload was not run")),
    };
    Ok(success(format!("{}\n", json!({ "rowsAffected": rows, "duplicate": is_duplicate })).into_bytes()))
}

/// Decodes a segment of a path, in which the separators of a query string are ordinary characters.
fn unescaped(segment: &str) -> String {
    let escaped = segment.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    form_urlencoded::parse(escaped.as_bytes()).map(|(name, _)| name).collect()
}

/// How the body is to be read.
fn described(exchange: &WebExchange) -> Result<Upload, Refusal> {
    let (media_type, charset) = content_type(exchange);
    let hint = "use Content-Type: application/x-ndjson, text/csv or application/vnd.apache.parquet";
    if FORM_TYPES.contains(&media_type.as_str()) {
        return Err(Refusal::invalid(415, format!("Content-Type {media_type} is not allowed: {hint}")));
    }
    // The readers recognize both by their first bytes.
    let encoding = folded_header(exchange, "content-encoding");
    if !["", "identity", "gzip", "x-gzip", "zstd"].contains(&encoding.as_str()) {
        return Err(Refusal::invalid(415, format!("Content-Encoding {encoding} is not supported: use gzip or zstd")));
    }
    let mut upload = Upload { idempotency_key: idempotency_key(exchange)?, ..Upload::default() };
    for (name, value) in form_urlencoded::parse(exchange.query().as_bytes()) {
        match name.to_ascii_lowercase().as_str() {
            "columns" => upload.columns.extend(value.split(',').map(|column| column.trim().to_owned())),
            "on_duplicate" => upload.on_duplicate = on_duplicate(&value)?,
            name => upload.options.push((name.to_owned(), value.into_owned())),
        }
    }
    let lacks = |upload: &Upload, option: &str| upload.options.iter().all(|(name, _)| name != option);
    if lacks(&upload, "format") {
        let known = FORMATS.iter().find(|(name, _)| *name == media_type);
        let (_, format) = known.ok_or_else(|| Refusal::invalid(415, format!("unknown format: {hint}, or ?format=")))?;
        upload.options.push(("format".to_owned(), (*format).to_owned()));
    }
    if let Some(charset) = charset.filter(|charset| charset != "utf-8" && lacks(&upload, "encoding")) {
        upload.options.push(("encoding".to_owned(), charset));
    }
    Ok(upload)
}

fn on_duplicate(value: &str) -> Result<OnDuplicate, Refusal> {
    match value.to_ascii_lowercase().as_str() {
        "error" => Ok(OnDuplicate::Refuse),
        "ignore" => Ok(OnDuplicate::Skip),
        "replace" => Ok(OnDuplicate::Replace),
        _ => Err(Refusal::invalid(400, format!("invalid value '{value}' for on_duplicate: expected error, ignore or replace"))),
    }
}

fn idempotency_key(exchange: &WebExchange) -> Result<Option<String>, Refusal> {
    let Some(key) = exchange.header("idempotency-key") else { return Ok(None) };
    let key = str::from_utf8(key).ok().filter(|key| (1..=MAX_KEY_BYTES).contains(&key.len()));
    let invalid = || Refusal::invalid(400, format!("an Idempotency-Key must be 1 to {MAX_KEY_BYTES} bytes of UTF-8"));
    key.map(|key| Some(key.to_owned())).ok_or_else(invalid)
}
