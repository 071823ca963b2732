//! The cryptography of HTTPS clients.

/// Makes `ring` the provider of the process, unless it has one. `reqwest` is built without its own.
#[expect(deprecated, reason = "ring has no post-quantum key exchange; see docs/development/dependencies.md")]
pub(crate) fn install_provider() {
    let _ = rustls::crypto::ring::default_provider().install_default();
}
