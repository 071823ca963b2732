//! The periods of heartbeats, leases and elections. Each derives from one of a few settings, which tests can shorten.
//!
//! `STOA_TEST_PERIODS=lock_lease=4000,heartbeat=100` gives settings in milliseconds. A test shortens only those that it waits out, so
//! the other timeouts keep their margin on a busy machine.
//!
//! Nodes with different settings remain safe, because a setting must be between a fifth of its default and its default:
//!
//! - A master's lease can only shrink, and a replica's promise is fixed, so every promise outlasts every lease.
//! - The same holds for the leases on REFERENCE tables and on ranges of IDs, whose revocation always waits for the default.
//! - A session whose table locks or snapshot expire early gets an error. Named locks must expire on their holder first, so their lease is fixed.
//! - A lock lease or an in-doubt limit that ends early aborts a transaction, and its client gets an error.
//! - The shortest silence that permits a recovery still spans five default heartbeats.
//! - The safety of Raft does not depend on time.

use std::sync::LazyLock;
use std::time::Duration;

/// The timing of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Periods {
    /// The interval between the leader's heartbeats to a leaf.
    pub heartbeat: Duration,
    /// How long a leaf may take to answer a heartbeat.
    pub heartbeat_timeout: Duration,
    /// How long a master relies on a replica's grant, from when it sent the request.
    pub lease: Duration,
    /// How long a leaf keeps the row locks of a silent coordinator.
    pub lock_lease: Duration,
    /// How long a coordinator keeps the table locks of another one without a renewal.
    pub table_lease: Duration,
    /// How long a leaf holds the snapshots of a silent coordinator.
    pub snapshot_lease: Duration,
    /// How long a coordinator relies on a confirmation that the REFERENCE tables of the online leaves are current.
    pub reference_lease: Duration,
    /// How long a coordinator uses its range of a sequence or an auto-increment column without checking it.
    pub id_lease: Duration,
    /// The longest Raft election timeout.
    pub election: Duration,
    /// How long a catalog change waits for a majority of the coordinators.
    pub quorum_timeout: Duration,
    /// How long a transaction may be in doubt before the leader resolves it.
    pub in_doubt: Duration,
}

impl Periods {
    /// The periods outside tests.
    pub const DEFAULT: Periods = Periods {
        heartbeat: Duration::from_millis(200),
        heartbeat_timeout: Duration::from_secs(1),
        lease: Duration::from_millis(900),
        lock_lease: Duration::from_secs(10),
        table_lease: Duration::from_secs(10),
        snapshot_lease: Duration::from_secs(30),
        reference_lease: Duration::from_millis(50),
        id_lease: Duration::from_millis(100),
        election: Duration::from_secs(1),
        quorum_timeout: Duration::from_secs(10),
        in_doubt: Duration::from_secs(2),
    };
    /// How long a grant binds a replica: the longest lease and a margin for clock drift.
    pub const PROMISE: Duration = Periods::DEFAULT.lease.saturating_add(Duration::from_millis(100));
    /// The environment variable with the settings.
    pub const VARIABLE: &str = "STOA_TEST_PERIODS";

    /// The periods of this process. An invalid variable gives the defaults; the `stoa` binary refuses it at startup.
    #[must_use]
    pub fn current() -> &'static Periods {
        static CURRENT: LazyLock<Periods> =
            LazyLock::new(|| Periods::parse(&std::env::var(Periods::VARIABLE).unwrap_or_default()).unwrap_or(Periods::DEFAULT));
        &CURRENT
    }

    /// Applies comma-separated settings to the defaults.
    ///
    /// # Errors
    /// Describes the expected input.
    pub fn parse(settings: &str) -> Result<Periods, String> {
        let (mut periods, mut defaults) = (Periods::DEFAULT, Periods::DEFAULT);
        for setting in settings.split_terminator(',') {
            let (name, value) = setting.split_once('=').ok_or("NAME=MILLISECONDS")?;
            let max = *defaults.setting(name)?;
            let min = max / 5;
            let value = value.parse().ok().map(Duration::from_millis).filter(|value| (min..=max).contains(value));
            *periods.setting(name)? = value.ok_or_else(|| format!("{name} from {} to {}", min.as_millis(), max.as_millis()))?;
        }
        Ok(periods)
    }

    fn setting(&mut self, name: &str) -> Result<&mut Duration, &'static str> {
        match name {
            "heartbeat" => Ok(&mut self.heartbeat),
            "heartbeat_timeout" => Ok(&mut self.heartbeat_timeout),
            "lease" => Ok(&mut self.lease),
            "lock_lease" => Ok(&mut self.lock_lease),
            "table_lease" => Ok(&mut self.table_lease),
            "snapshot_lease" => Ok(&mut self.snapshot_lease),
            "reference_lease" => Ok(&mut self.reference_lease),
            "id_lease" => Ok(&mut self.id_lease),
            "election" => Ok(&mut self.election),
            "quorum_timeout" => Ok(&mut self.quorum_timeout),
            "in_doubt" => Ok(&mut self.in_doubt),
            _ => Err("heartbeat, heartbeat_timeout, lease, lock_lease, table_lease, snapshot_lease, reference_lease, id_lease, \
                      election, quorum_timeout or in_doubt"),
        }
    }

    /// How often the leader looks for lost leaves.
    #[must_use]
    pub fn failure_check(&self) -> Duration {
        self.heartbeat / 4
    }

    /// How often the leader retries a leaf that is back but cannot take part yet.
    #[must_use]
    pub fn rejoin_retry(&self) -> Duration {
        self.heartbeat * 5 / 2
    }

    /// How often a coordinator checks the health of the other nodes.
    #[must_use]
    pub fn health_check(&self) -> Duration {
        self.heartbeat * 10
    }

    /// The silence after which new coordinators may recover a leaf.
    #[must_use]
    pub fn orphaned(&self) -> Duration {
        self.heartbeat * 25
    }

    /// The silence after which a leaf warns that it is cut off from the coordinators.
    #[must_use]
    pub fn cut_off(&self) -> Duration {
        self.heartbeat * 50
    }

    /// A heartbeat that fails within this time was refused rather than unanswered.
    #[must_use]
    pub fn refusal(&self) -> Duration {
        self.heartbeat_timeout / 2
    }

    /// How often a master renews its leases.
    #[must_use]
    pub fn lease_renewal(&self) -> Duration {
        self.lease * 2 / 9
    }

    /// How often a coordinator renews its table locks and named locks.
    #[must_use]
    pub fn table_lease_renewal(&self) -> Duration {
        self.table_lease / 10
    }

    /// The interval between Raft heartbeats.
    #[must_use]
    pub fn raft_heartbeat(&self) -> Duration {
        self.election * 3 / 20
    }

    /// The shortest Raft election timeout.
    #[must_use]
    pub fn election_min(&self) -> Duration {
        self.election / 2
    }

    /// How long a statement waits for a leader.
    #[must_use]
    pub fn leader_wait(&self) -> Duration {
        self.quorum_timeout * 3 / 2
    }

    /// The interval between the rounds that confirm, resolve and forget transactions.
    #[must_use]
    pub fn transaction_round(&self) -> Duration {
        self.in_doubt / 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_match_released_nodes() {
        let periods = Periods::parse("").unwrap();
        assert_eq!(Periods::PROMISE.as_millis(), 1000);
        assert_eq!(periods.failure_check().as_millis(), 50);
        assert_eq!(periods.rejoin_retry().as_millis(), 500);
        assert_eq!(periods.health_check().as_millis(), 2000);
        assert_eq!(periods.orphaned().as_millis(), 5000);
        assert_eq!(periods.cut_off().as_millis(), 10000);
        assert_eq!(periods.refusal().as_millis(), 500);
        assert_eq!(periods.lease_renewal().as_millis(), 200);
        assert_eq!(periods.table_lease_renewal().as_millis(), 1000);
        let leases = [periods.table_lease, periods.snapshot_lease, periods.reference_lease, periods.id_lease];
        assert_eq!(leases.map(|lease| lease.as_millis()), [10_000, 30_000, 50, 100]);
        assert_eq!(periods.raft_heartbeat().as_millis(), 150);
        assert_eq!(periods.election_min().as_millis(), 500);
        assert_eq!(periods.leader_wait().as_millis(), 15000);
        assert_eq!(periods.transaction_round().as_millis(), 500);
    }

    #[test]
    fn a_setting_changes_only_its_own_periods() {
        let periods = Periods::parse("lease=450,heartbeat=40").unwrap();
        let derived = [periods.lease_renewal(), periods.orphaned(), periods.leader_wait()];
        assert_eq!(derived.map(|period| period.as_millis()), [100, 1000, 15_000]);
    }

    #[test]
    fn each_lease_has_its_own_setting() {
        let periods = Periods::parse("table_lease=2000,snapshot_lease=6000,reference_lease=10,id_lease=20").unwrap();
        let leases = [periods.table_lease, periods.snapshot_lease, periods.reference_lease, periods.id_lease];
        assert_eq!(leases.map(|lease| lease.as_millis()), [2000, 6000, 10, 20]);
    }

    #[test]
    fn unsafe_and_malformed_settings_are_refused() {
        assert_eq!(Periods::parse("lease=901").unwrap_err(), "lease from 180 to 900");
        for settings in ["promise=500", "heartbeat=39", "heartbeat=40,heartbeat=8", "lease", "lease=", "lease=-1", ","] {
            assert!(Periods::parse(settings).is_err(), "{settings}");
        }
    }
}
