//! The metrics of the statements of a server or coordinator. The engine counts them, because a point query has no time for a recorder.

use stoa_engine::internal::{Ending, StatementMetrics};

use crate::measures::HISTOGRAMS;

/// Updates the counters, and returns the histogram for Prometheus.
pub(crate) fn render(statements: &StatementMetrics) -> String {
    for (ending, count) in Ending::ALL.into_iter().zip(statements.endings) {
        metrics::counter!("stoa_statements_total", "outcome" => ending.name()).absolute(count);
    }
    let ((name, help), all, mut below) = (HISTOGRAMS[0], statements.endings.iter().sum::<u64>(), 0);
    let mut lines = vec![format!("# HELP {name} {help}"), format!("# TYPE {name} histogram")];
    for (bound, count) in StatementMetrics::BOUNDS.into_iter().zip(statements.buckets) {
        below += count;
        lines.push(format!("{name}_bucket{{le=\"{bound}\"}} {below}"));
    }
    lines.push(format!("{name}_bucket{{le=\"+Inf\"}} {all}"));
    lines.push(format!("{name}_sum {}\n{name}_count {all}\n\n", statements.time.as_secs_f64()));
    lines.join("\n")
}
