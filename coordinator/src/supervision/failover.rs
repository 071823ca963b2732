//! Takes leaves offline: those that are gone, and those that are fenced.

use std::time::Duration;

use stoa_catalog::decisions::{Contact, is_gone};
use stoa_catalog::{Catalog, NodeId};

use super::latency::LATE_REPORT;
use super::{Known, Watch};
use crate::admin::mark_offline;

impl Watch {
    /// For how long an online leaf has not answered, if it counts as gone.
    fn gone_for(&self, catalog: &Catalog, id: NodeId) -> Option<Duration> {
        let (mut contact, waited) = {
            let mut known = self.supervision().known.lock();
            let known = known.entry(id).or_insert_with(Known::new);
            let contact = Contact { silent: known.heard.elapsed(), refused: known.refused.map(|since| since.elapsed()) };
            (contact, known.awaited.map_or(Duration::ZERO, |since| since.elapsed()))
        };
        if contact.silent >= LATE_REPORT && catalog.is_online(id) {
            self.supervision().alarm.raise();
        }
        if contact.silent >= self.timeouts.silent {
            let (fencing, now) = self.shared.admin.monitor().observations();
            if fencing.excuses_silence(catalog, id, waited, now) {
                contact.silent = Duration::ZERO;
            }
        }
        (catalog.is_online(id) && is_gone(contact, self.timeouts)).then(|| contact.refused.unwrap_or(contact.silent))
    }

    /// Takes out the leaves that are gone.
    pub(super) fn look(&self, catalog: &Catalog) {
        for (id, leaf) in catalog.leaves.iter().filter(|(id, _)| self.gone_for(catalog, **id).is_some()) {
            let _deciding = self.supervision().deciding.lock();
            // The lock can take as long as several catalog changes.
            let Some(silent) = self.gone_for(&self.shared.admin.catalog(), *id) else { continue };
            let leaf = &leaf.address;
            match mark_offline(&self.shared.admin, *id) {
                Ok(()) => tracing::warn!(leaf, ?silent, "leaf is not responding: marked offline, failing over to replicas"),
                Err(error) => tracing::warn!(leaf, %error, "leaf is not responding and cannot be marked offline"),
            }
        }
    }

    /// Takes out a leaf that is slow, or has a wrong clock or a broken link.
    pub(super) fn fence(&self) {
        let Some(_deciding) = self.supervision().deciding.try_lock() else { return };
        let (admin, catalog) = (&self.shared.admin, self.shared.admin.catalog());
        let Some((id, fault)) = admin.monitor().verdicts(&catalog).to_take_out(&catalog) else { return };
        let Some(leaf) = catalog.leaves.get(&id) else { return };
        match mark_offline(admin, id) {
            Ok(()) => tracing::warn!(leaf = leaf.address, fault, "leaf is fenced: marked offline, failing over to replicas"),
            Err(error) => tracing::info!(leaf = leaf.address, fault, %error, "leaf cannot be fenced"),
        }
    }
}
