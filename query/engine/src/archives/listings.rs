//! SHOW ARCHIVE.

use std::sync::Arc;

use stoa_backup::Place;
use stoa_backup::internal::{Archiver, milestones, shown_time, timelines};
use stoa_sql::internal::shown_keep;

use super::archive_name;
use crate::{Outcome, Result, text_table};

/// A row for each archive that is being written.
pub(super) fn statuses(archivers: &[(String, Arc<Archiver>)]) -> Result<Outcome> {
    let row = |(subject, archiver): &(String, Arc<Archiver>)| {
        let status = archiver.status();
        let (first, last) = (status.windows.first(), status.windows.last());
        [
            subject.clone(),
            status.target.location.clone(),
            status.target.timeline.clone(),
            status.state().to_owned(),
            format!("{:.1}", status.lag.as_secs_f64()),
            first.map(|window| shown_time(window.from)).unwrap_or_default(),
            last.map(|window| shown_time(window.to)).unwrap_or_default(),
            status.gaps().len().to_string(),
            shown_keep(status.target.keep),
            status.warnings(&archive_name(subject)).join("; "),
        ]
    };
    let names = ["Database", "Location", "Archive", "State", "Lag_Seconds", "From", "To", "Gaps", "Keep", "Details"];
    text_table(&names, &Vec::from_iter(archivers.iter().map(row)))
}

/// The windows and milestones in a location.
pub(super) fn contents(place: &Place<'_>) -> Result<Outcome> {
    let (mut rows, milestones) = (Vec::new(), milestones(place)?);
    for timeline in timelines(place)? {
        let state = if timeline.head.is_closed { "closed" } else { "open" };
        let state = if timeline.damage.is_some() { "damaged" } else { state };
        let row = |kind: &str, name: &str, from, to| {
            [&timeline.name, &timeline.database, state, kind, name, &shown_time(from), &shown_time(to)].map(str::to_owned)
        };
        rows.extend(timeline.head.windows.iter().map(|window| row("window", "", window.from, window.to)));
        let own = milestones.iter().filter(|milestone| milestone.point.timeline == timeline.name);
        rows.extend(own.map(|milestone| row("milestone", &milestone.name, milestone.utc, milestone.utc)));
    }
    text_table(&["Archive", "Database", "State", "Kind", "Milestone", "From", "To"], &rows)
}
