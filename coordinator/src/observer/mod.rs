//! Monitoring of the cluster by one coordinator, for `/health`, `/metrics` and the log.
//!
//! Every coordinator asks the others, and the leaves, every two seconds. What is wrong is a [`Trouble`]: it is logged when it begins and
//! when it ends, by the coordinator that leads unless it is about coordinators.

mod measures;
mod troubles;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_engine::Result;
use stoa_replication::internal::Periods;

use crate::admin::probes::Standing;
use crate::admin::{ClusterAdmin, freshness};
use crate::cluster::Shared;
use crate::supervision::thread;

pub use troubles::LITTLE_ROOM;
pub(crate) use troubles::{FAILED_DISK, clock, room};
use troubles::{Subject, Trouble, troubles};

/// A trouble of this age does not end by itself.
const LONG: Duration = Duration::from_secs(60);

/// See the module.
pub struct Observer {
    admin: Arc<ClusterAdmin>,
    /// What nodes answered when they were last asked.
    standing: Mutex<Arc<Standing>>,
    /// Databases that have metrics.
    measured: Mutex<BTreeSet<String>>,
}

impl Observer {
    /// Looks as long as it lives.
    ///
    /// # Errors
    /// If there is no thread for it.
    pub fn start(shared: &Shared) -> Result<Arc<Observer>> {
        let (admin, standing, measured) = (shared.admin.clone(), Mutex::default(), Mutex::default());
        let observer = Arc::new(Observer { admin, standing, measured });
        let observes = Arc::downgrade(&observer);
        thread("stoa-observer", move || observe(&observes))?;
        Ok(observer)
    }

    /// What is wrong with the cluster, a line each; nothing for a coordinator without a part in one.
    #[must_use]
    pub fn troubles(&self) -> Vec<String> {
        self.found().into_iter().map(|trouble| trouble.text).collect()
    }

    /// The archives by database, while this coordinator leads.
    #[doc(hidden)]
    #[must_use]
    pub fn archives(&self) -> Vec<(String, stoa_engine::internal::ArchiveStatus)> {
        self.admin.archivers.by_name(&self.admin).into_iter().map(|(database, archiver)| (database, archiver.status())).collect()
    }

    fn found(&self) -> Vec<Trouble> {
        let catalog = self.admin.catalog();
        if catalog.coordinators.is_empty() {
            return vec![];
        }
        let standing = self.standing.lock().clone();
        let mut all = troubles(&catalog, &standing, self.admin.majority());
        all.extend(freshness::fault(&self.admin).map(|text| Trouble { subject: Subject::Catalog, text }));
        all.extend(crate::ttl::warnings(&self.admin).into_iter().map(troubles::of_expiry));
        all.extend(troubles::of_fencing(&catalog, &self.admin.monitor().verdicts(&catalog)));
        all.extend(self.admin.monitor().unreachable(&catalog).into_iter().map(troubles::of_unreachable));
        all
    }
}

/// Looks again and again.
fn observe(observer: &Weak<Observer>) {
    let mut known = BTreeMap::new();
    while let Some(observer) = observer.upgrade() {
        let standing = Arc::new(observer.admin.ask_around());
        *observer.standing.lock() = standing.clone();
        // A coordinator needs the watermarks as soon as it becomes the leader.
        for (id, probe) in standing.leaves.iter().filter(|_| !observer.admin.leads()) {
            probe.iter().for_each(|probe| observer.admin.note_progress(*id, &probe.answer));
        }
        let (leads, found) = (observer.admin.leads(), observer.found());
        drop(observer);
        // The leader logs lost leaves when it takes them out.
        let logged = |subject: &Subject| subject.is_of_coordinators() || leads && !matches!(subject, Subject::Leaf(_));
        note(&mut known, found.into_iter().filter(|trouble| logged(&trouble.subject)).collect(), Instant::now());
        std::thread::sleep(Periods::current().health_check());
    }
}

/// A trouble that was logged.
struct Known {
    since: Instant,
    text: String,
    /// It was logged that it does not end by itself.
    lasts: bool,
}

/// Logs what is new, what lasts, and what has ended.
fn note(known: &mut BTreeMap<Subject, Known>, found: Vec<Trouble>, now: Instant) {
    let subjects: BTreeSet<Subject> = found.iter().map(|trouble| trouble.subject.clone()).collect();
    for (_, ended) in known.extract_if(.., |subject, _| !subjects.contains(subject)) {
        tracing::info!("over: {}", ended.text);
    }
    for Trouble { subject, text } in found {
        let needs_operator = subject.needs_operator();
        let before = known.entry(subject).or_insert_with(|| {
            tracing::warn!("{text}");
            Known { since: now, text: String::new(), lasts: false }
        });
        before.text = text;
        if needs_operator && !before.lasts && now.duration_since(before.since) >= LONG {
            before.lasts = true;
            tracing::error!("for a minute: {}", before.text);
        }
    }
}
