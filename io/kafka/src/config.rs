//! The configuration of librdkafka.

use rdkafka::config::{ClientConfig, NativeClientConfig, RDKafkaLogLevel};
use rdkafka::error::KafkaError;
use stoa_ingest::source::kafka::Settings;
use stoa_ingest::{Error, Result};

/// [`Settings`] decides which of these a user may override.
const DEFAULTS: &[(&str, &str)] = &[
    ("client.id", "stoa"),
    ("isolation.level", "read_committed"),
    ("auto.offset.reset", "error"),
    ("enable.auto.commit", "false"),
    ("enable.auto.offset.store", "false"),
    ("allow.auto.create.topics", "false"),
    ("enable.metrics.push", "false"),
    ("check.crcs", "true"),
    ("socket.keepalive.enable", "true"),
    // Ends a range whose last offsets were aborted or compacted.
    ("enable.partition.eof", "true"),
    // Only offsets that exist are read. A long poll at the end of one partition would delay all other requests to its broker.
    ("fetch.wait.max.ms", "1"),
    // Prefetch for each reader. A broker returns a larger record batch whole.
    ("max.partition.fetch.bytes", "1048576"),
    ("fetch.max.bytes", "8388608"),
    ("queued.max.messages.kbytes", "1024"),
    ("queued.min.messages", "16384"),
    // The default pauses for a second whenever the queue was full.
    ("fetch.queue.backoff.ms", "2"),
    ("fetch.error.backoff.ms", "50"),
    ("reconnect.backoff.ms", "50"),
    ("reconnect.backoff.max.ms", "1000"),
];

pub(crate) fn build(settings: &Settings) -> Result<(ClientConfig, NativeClientConfig)> {
    let mut config = ClientConfig::new();
    config.set_log_level(RDKafkaLogLevel::Emerg).set("bootstrap.servers", &settings.brokers);
    for &(key, value) in DEFAULTS {
        config.set(key, value);
    }
    for (key, value) in &settings.properties.0 {
        config.set(key, value);
    }
    let has_roots = settings.properties.0.keys().any(|key| key.starts_with("ssl.ca."))
        || ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().any(|name| std::env::var_os(name).is_some());
    if cfg!(feature = "vendored") && !has_roots {
        // A compiled-in OpenSSL does not know where the system keeps its certificates.
        config.set("ssl.ca.location", "probe");
    }
    let native = config.create_native_config().map_err(|error| match error {
        // The library's own message quotes the value.
        KafkaError::ClientConfig(_, _, key, _) => Error::Invalid(format!("Kafka property '{key}' has an invalid value")),
        other => Error::Invalid(settings.message(&other.to_string())),
    })?;
    Ok((config, native))
}
