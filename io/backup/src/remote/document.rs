//! Fetches a small document over HTTP, such as a schema from a registry.

use std::io;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::{parse, source_client, wait, with_reason};

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BYTES: usize = 8 << 20;

/// Sends a GET, with basic authentication if `login` has a user and a password, and returns the status and the body.
/// Redirects are not followed, because the caller has checked only this URL.
///
/// # Errors
/// If no complete response arrives in time, the body exceeds 8 MiB, or the request is cancelled.
pub fn get_document(url: &str, login: Option<&(String, String)>, cancelled: &AtomicBool) -> io::Result<(u16, Vec<u8>)> {
    let url = parse(url)?;
    let mut request = source_client::shared().map_err(failed)?.get(url).timeout(TIMEOUT);
    if let Some((user, password)) = login {
        request = request.basic_auth(user, Some(password));
    }
    wait(cancelled, async move {
        let mut response = request.send().await.map_err(failed)?;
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
