//! The Kafka client of pipelines, built on librdkafka.

#![cfg(feature = "librdkafka")]
