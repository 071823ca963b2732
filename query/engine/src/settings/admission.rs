//! The settings that limit the queries of a node.

use std::sync::Arc;
use std::time::Duration;

use stoa_exec::Admission;

use super::GlobalSettings;

impl GlobalSettings {
    /// Has an admission follow the settings. Its present limits, and `query_memory`, are the configured ones.
    pub fn register_admission(&self, admission: &Arc<Admission>, query_memory: usize) {
        let (limits, max_memory) = (admission.limits(), admission.max_memory());
        let own = admission.clone();
        self.register_parsed("queries", limits.running, move |count| own.change_limits(|limits| limits.running = count));
        let own = admission.clone();
        self.register_parsed("queue", limits.waiting, move |count| own.change_limits(|limits| limits.waiting = count));
        let own = admission.clone();
        self.register_seconds("queue_timeout", limits.queue_timeout, move |time| {
            own.change_limits(|limits| limits.queue_timeout = time);
        });
        let own = admission.clone();
        self.register_parsed("query_memory", query_memory, move |bytes| own.set_query_limit(bytes));
        let own = admission.clone();
        self.register("memory_limit", max_memory, move |value| {
            let bytes = value.parse().ok().filter(|bytes| *bytes <= max_memory);
            let refusal = || format!("{value} exceeds the {max_memory} bytes that this node started with (--memory-limit)");
            bytes.map(|bytes| own.set_memory_limit(bytes)).ok_or_else(refusal)
        });
    }

    /// As [`GlobalSettings::register`], for a setting in seconds.
    pub fn register_seconds(&self, name: &'static str, configured: Duration, apply: impl Fn(Duration) + Send + 'static) {
        self.register(name, configured.as_secs_f64(), move |value| {
            let time = value.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            time.map(&apply).ok_or_else(|| format!("{value} seconds is out of range"))
        });
    }
}
