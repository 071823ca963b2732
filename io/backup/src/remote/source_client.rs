//! The HTTP client of pipelines. It follows no redirects, because they could lead past the allow-list.

use std::sync::OnceLock;
use std::time::Duration;

use reqwest::Client;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which a server may send nothing.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The connection pool of all buckets and schema registries.
pub(super) fn shared() -> reqwest::Result<&'static Client> {
    static CLIENT: OnceLock<Client> = OnceLock::new();
    if let Some(client) = CLIENT.get() {
        return Ok(client);
    }
    crate::tls::install_provider();
    let client = Client::builder()
        .user_agent(concat!("stoa/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        .http1_only()
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    Ok(CLIENT.get_or_init(|| client))
}
