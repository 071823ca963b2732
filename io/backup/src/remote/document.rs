//! Fetches a small document over HTTP, such as a schema from a registry.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::RequestBuilder;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap};
use url::Url;

use super::{parse, source_client, wait_unless, with_reason};

/// The bounds of one request with its response.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub time: Duration,
    pub bytes: usize,
}

impl Limits {
    pub const SMALL: Limits = Limits { time: Duration::from_secs(10), bytes: 8 << 20 };
}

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
    send(request, Limits::SMALL, &|| cancelled.load(Ordering::Relaxed))
}

/// As [`get_document`], but with the caller's headers and limits, and asks for JSON.
pub(super) fn get_json(url: Url, headers: HeaderMap, limits: Limits, cancelled: &dyn Fn() -> bool) -> io::Result<(u16, Vec<u8>)> {
    let request = source_client::shared().map_err(failed)?.get(url).headers(headers);
    send(request.header(ACCEPT, "application/json"), limits, cancelled)
}

/// As [`get_document`], but posts a form and asks for JSON.
pub(super) fn post_form(
    url: &str,
    login: Option<&(String, String)>,
    form: &[(&str, &str)],
    cancelled: &dyn Fn() -> bool,
) -> io::Result<(u16, Vec<u8>)> {
    let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    let mut request = source_client::shared().map_err(failed)?.post(parse(url)?).body(body);
    if let Some((user, password)) = login {
        request = request.basic_auth(user, Some(password));
    }
    let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").header(ACCEPT, "application/json");
    send(request, Limits::SMALL, cancelled)
}

fn send(request: RequestBuilder, limits: Limits, cancelled: &dyn Fn() -> bool) -> io::Result<(u16, Vec<u8>)> {
    wait_unless(cancelled, async move {
        let mut response = request.timeout(limits.time).send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > limits.bytes {
                return Err(io::Error::other(format!("the response exceeds {} MiB", limits.bytes >> 20)));
            }
        }
        Ok((response.status().as_u16(), body))
    })
}

fn failed(error: reqwest::Error) -> io::Error {
    with_reason(&error.without_url())
}
