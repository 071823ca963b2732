//! ALTER DATABASE ... REDUNDANCY. One catalog change stores the number and starts the job that creates or drops replicas.

use stoa_catalog::decisions::steps;
use stoa_catalog::{Catalog, Command, Job};
use stoa_engine::{Outcome, Result, count};
use stoa_exec::CancelToken;

use super::moves::is_online;
use super::steps::check_room;
use super::{ClusterAdmin, invalid};

impl ClusterAdmin {
    pub(super) fn set_redundancy(&self, name: &str, redundancy: u8, cancel: &CancelToken) -> Result<String> {
        let (command, planned) = self.plan_redundancy(name, redundancy)?;
        let database = planned.resolve(name).map_err(invalid)?;
        let steps = steps(&planned, database, Job::ChangeRedundancy).map_err(invalid)?;
        check_room(&planned, &self.ask_reports(is_online), database, &steps)?;
        self.start_and_wait(&command, &database.name, Job::ChangeRedundancy, steps.len(), cancel)?;
        let done = format!("database {name} altered: redundancy {redundancy}, {}", count(steps.len(), "step"));
        self.unless_offline(done, std::slice::from_ref(&database.name))
    }

    pub(super) fn explain_redundancy(&self, name: &str, redundancy: u8) -> Result<Outcome> {
        self.explain_job(&self.plan_redundancy(name, redundancy)?.1, Job::ChangeRedundancy, Some(name))
    }

    /// The command, and the catalog that it would produce.
    fn plan_redundancy(&self, name: &str, redundancy: u8) -> Result<(Command, Catalog)> {
        let mut planned = Catalog::clone(&self.catalog());
        let command = Command::SetRedundancy { database: planned.resolve(name).map_err(invalid)?.name.clone(), redundancy };
        planned.require(command.level(), "changing the redundancy").map_err(invalid)?;
        planned.apply(&command).map_err(invalid)?;
        Ok((command, planned))
    }
}
