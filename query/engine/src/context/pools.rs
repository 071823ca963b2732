//! The resource pool of a session.

use std::sync::Arc;
use std::time::Duration;

use stoa_admin::{DEFAULT_POOL, PoolSetting, ResourcePools};
use stoa_error::Cause;
use stoa_exec::{PoolLimits, ResourcePool};

use super::Context;
use crate::resource_pools::is_administrator;
use crate::{Error, Result};

/// See the module.
pub(crate) struct Pools<'a> {
    pub(super) cx: &'a Context,
}

impl Pools<'_> {
    /// The session's pool with its current limits, and its timeout.
    pub(crate) fn pool(&self) -> Option<(Arc<ResourcePool>, Option<Duration>)> {
        let stored = self.cx.store.resource_pools();
        let pools = Some((*stored).as_ref()).filter(|pools| !pools.is_empty())?;
        let (name, settings) = pools.pools.get_key_value(&self.pool_name_in(pools))?;
        let get = |setting| settings.get(&setting).copied();
        let limits = PoolLimits {
            memory_percentage: get(PoolSetting::MemoryPercentage),
            query_memory_percentage: get(PoolSetting::QueryMemoryPercentage),
            cpu_percentage: get(PoolSetting::SoftCpuLimitPercentage),
            concurrency: get(PoolSetting::MaxConcurrency),
            queue_depth: get(PoolSetting::MaxQueueDepth),
        };
        let timeout = get(PoolSetting::QueryTimeout).map(|seconds| Duration::from_secs(seconds.into()));
        Some((self.cx.store.admission()?.pool(name, limits), timeout))
    }

    /// The value of `@@resource_pool`.
    pub(crate) fn pool_name(&self) -> String {
        self.pool_name_in((*self.cx.store.resource_pools()).as_ref())
    }

    /// A chosen pool lapses when it is dropped, or when the user loses the right to it.
    fn pool_name_in(&self, pools: &ResourcePools) -> String {
        let chosen = self.cx.variables.lock().get("resource_pool").unwrap_or(DEFAULT_POOL).to_lowercase();
        if !chosen.is_empty() && self.check_pool(pools, &chosen).is_ok() {
            chosen
        } else {
            pools.of_user(&self.cx.store.deployment().user_name()).to_owned()
        }
    }

    /// Checks `SET resource_pool`.
    pub(crate) fn check_pool_choice(&self, name: &str) -> Result<()> {
        let check = || self.check_pool((*self.cx.store.resource_pools()).as_ref(), &name.to_lowercase());
        check().or_else(|error| if self.cx.store.deployment().catch_up(0) { check() } else { Err(error) })
    }

    fn check_pool(&self, pools: &ResourcePools, name: &str) -> Result<()> {
        pools.check_exists(name).map_err(|message| Error::Known(Cause::WrongSetting, message))?;
        let user = self.cx.store.deployment().user_name();
        if pools.of_user(&user) == name || is_administrator(&*self.cx.store) {
            return Ok(());
        }
        Err(Error::Denied(format!("user '{user}' cannot switch to resource pool '{name}': the CLUSTER privilege is required")))
    }
}
