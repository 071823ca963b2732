//! Fetches a small document over HTTP, such as a schema from a registry.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::RequestBuilder;
use reqwest::header::{ACCEPT, CONTENT_TYPE};

use super::{parse, source_client, wait_unless, with_reason};

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BYTES: usize = 8 << 20;

/// Sends a GET, with basic authentication if `login` has a user and a password, and returns the status and the body.
/// Redirects are not followed, because the caller has checked only this URL.
///
/// # Errors
/// If no complete response arrives in time, the body exceeds 8 MiB, or the request is cancelled.
pub fn get_document(url: &str, login: Option<&(String, String)>, cancelled: &AtomicBool) -> io::Result<(u16, Vec<u8>)> {
    let url = parse(url)?;
    let mut request = source_client::shared().map_err(failed)?.get(url);
    if let Some((user, password)) = login {
        request = request.basic_auth(user, Some(password));
    }
    send(request, &|| cancelled.load(Ordering::Relaxed))
}

/// As [`get_document`], but posts a form and asks for JSON.
///
/// # Errors
/// As that function.
pub fn post_form(
    url: &str,
    login: &(String, String),
    form: &[(&str, &str)],
    cancelled: &dyn Fn() -> bool,
) -> io::Result<(u16, Vec<u8>)> {
    let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    let request = source_client::shared().map_err(failed)?.post(parse(url)?).basic_auth(&login.0, Some(&login.1)).body(body);
    send(request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").header(ACCEPT, "application/json"), cancelled)
}

fn send(request: RequestBuilder, cancelled: &dyn Fn() -> bool) -> io::Result<(u16, Vec<u8>)> {
    wait_unless(cancelled, async move {
        let mut response = request.timeout(TIMEOUT).send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_BYTES {
                return Err(io::Error::other(format!("the response exceeds {} MiB", MAX_BYTES >> 20)));
            }
        }
        Ok((response.status().as_u16(), body))
    })
}

fn failed(error: reqwest::Error) -> io::Error {
    with_reason(&error.without_url())
}
