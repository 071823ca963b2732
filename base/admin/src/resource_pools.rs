//! Definitions of resource pools, and the commands that change them. Names of pools and users are in lower case.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{if_set, text};

/// The built-in pool, which has no limits.
pub const DEFAULT_POOL: &str = "default_pool";

/// A limit of a resource pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PoolSetting {
    /// The pool's share of a node's memory limit.
    MemoryPercentage,
    /// The statement timeout, in seconds.
    QueryTimeout,
    /// Statements that run at once.
    MaxConcurrency,
    /// The pool's CPU weight under contention.
    SoftCpuLimitPercentage,
    /// Statements that wait.
    MaxQueueDepth,
    /// One query's share of the pool's memory.
    QueryMemoryPercentage,
}

impl PoolSetting {
    /// All settings, in the order of SHOW RESOURCE POOLS.
    pub const ALL: [PoolSetting; 6] = [
        PoolSetting::MemoryPercentage,
        PoolSetting::QueryTimeout,
        PoolSetting::MaxConcurrency,
        PoolSetting::SoftCpuLimitPercentage,
        PoolSetting::MaxQueueDepth,
        PoolSetting::QueryMemoryPercentage,
    ];

    /// Its keyword, spelled as a column of SHOW RESOURCE POOLS.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            PoolSetting::MemoryPercentage => "Memory_Percentage",
            PoolSetting::QueryTimeout => "Query_Timeout",
            PoolSetting::MaxConcurrency => "Max_Concurrency",
            PoolSetting::SoftCpuLimitPercentage => "Soft_CPU_Limit_Percentage",
            PoolSetting::MaxQueueDepth => "Max_Queue_Depth",
            PoolSetting::QueryMemoryPercentage => "Query_Memory_Percentage",
        }
    }

    /// The value to store; `None` if it means no limit.
    fn checked(self, value: Option<u32>) -> Result<Option<u32>, String> {
        match (self, value) {
            (PoolSetting::QueryTimeout | PoolSetting::MaxConcurrency, _) => Ok(value.filter(|value| *value > 0)),
            (PoolSetting::MaxQueueDepth, _) | (_, None | Some(1..=100)) => Ok(value),
            _ => Err(format!("{} must be between 1 and 100", self.name().to_uppercase())),
        }
    }
}

/// The limits that a pool has.
pub type PoolSettings = BTreeMap<PoolSetting, u32>;

/// A change of the resource pools.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolCommand {
    /// `CREATE RESOURCE POOL`.
    Create {
        /// Its name.
        name: String,
        /// Whether an existing one is fine.
        if_not_exists: bool,
        /// Its limits.
        settings: Vec<(PoolSetting, Option<u32>)>,
    },
    /// `ALTER RESOURCE POOL`.
    Alter {
        /// Its name.
        name: String,
        /// The limits that change; `None` removes one.
        settings: Vec<(PoolSetting, Option<u32>)>,
    },
    /// `DROP RESOURCE POOL`.
    Drop {
        /// Its name.
        name: String,
        /// Whether a missing one is fine.
        if_exists: bool,
    },
    /// `ALTER USER ... SET DEFAULT RESOURCE POOL`.
    Assign {
        /// The user.
        user: String,
        /// The pool.
        pool: String,
    },
}

impl PoolCommand {
    pub(crate) fn sql(&self) -> String {
        let list = |keyword: &str, settings: &[(PoolSetting, Option<u32>)]| {
            let items = settings.iter().map(|(setting, value)| {
                format!("{} = {}", setting.name().to_uppercase(), value.map_or("NULL".to_owned(), |value| value.to_string()))
            });
            if settings.is_empty() { String::new() } else { format!(" {keyword} {}", items.collect::<Vec<_>>().join(", ")) }
        };
        match self {
            PoolCommand::Create { name, if_not_exists, settings } => {
                format!(
                    "CREATE RESOURCE POOL {}{}{}",
                    if_set(*if_not_exists, "IF NOT EXISTS "),
                    text(name),
                    list("WITH", settings)
                )
            }
            PoolCommand::Alter { name, settings } => format!("ALTER RESOURCE POOL {}{}", text(name), list("SET", settings)),
            PoolCommand::Drop { name, if_exists } => {
                format!("DROP RESOURCE POOL {}{}", if_set(*if_exists, "IF EXISTS "), text(name))
            }
            PoolCommand::Assign { user, pool } => format!("ALTER USER {} SET DEFAULT RESOURCE POOL = {}", text(user), text(pool)),
        }
    }
}

/// The resource pools of a cluster or data directory. A user's pool always exists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourcePools {
    /// All pools except the built-in one.
    pub pools: BTreeMap<String, PoolSettings>,
    /// The pool of each user who is not in the built-in one.
    pub users: BTreeMap<String, String>,
}

impl AsRef<ResourcePools> for ResourcePools {
    fn as_ref(&self) -> &ResourcePools {
        self
    }
}

impl ResourcePools {
    /// Whether only the built-in pool exists.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pools.is_empty()
    }

    /// The default pool of a user.
    #[must_use]
    pub fn of_user(&self, user: &str) -> &str {
        self.users.get(&user.to_lowercase()).map_or(DEFAULT_POOL, String::as_str)
    }

    /// Checks that a pool exists.
    ///
    /// # Errors
    /// If it does not.
    pub fn check_exists(&self, name: &str) -> Result<(), String> {
        let exists = name == DEFAULT_POOL || self.pools.contains_key(name);
        if exists { Ok(()) } else { Err(format!("resource pool '{name}' does not exist")) }
    }

    /// Applies a command, and returns the message for the client. The caller checks that a user exists.
    ///
    /// # Errors
    /// If the command is invalid. Nothing has changed then.
    pub fn apply(&mut self, command: &PoolCommand) -> Result<String, String> {
        match command {
            PoolCommand::Create { name, if_not_exists, .. } if self.check_exists(name).is_ok() => {
                let message = format!("resource pool '{name}' already exists");
                if *if_not_exists { Ok(message + ", skipping") } else { Err(message) }
            }
            PoolCommand::Create { name, settings, .. } => {
                if !(1..=64).contains(&name.len())
                    || !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-'))
                {
                    return Err("invalid resource pool name: use 1 to 64 ASCII letters, digits, '_' and '-'".to_owned());
                }
                self.set(name, settings).map(|()| format!("resource pool '{name}' created"))
            }
            PoolCommand::Alter { name, .. } | PoolCommand::Drop { name, .. } if name == DEFAULT_POOL => {
                Err(format!("resource pool '{name}' is built in and cannot be altered or dropped"))
            }
            PoolCommand::Alter { name, settings } => {
                self.check_exists(name)?;
                self.set(name, settings).map(|()| format!("resource pool '{name}' altered"))
            }
            PoolCommand::Drop { name, if_exists } => {
                if let Err(message) = self.check_exists(name) {
                    return if *if_exists { Ok(message + ", skipping") } else { Err(message) };
                }
                if let Some((user, _)) = self.users.iter().find(|(_, pool)| *pool == name) {
                    return Err(format!(
                        "resource pool '{name}' is the default of user '{user}': assign another with ALTER USER"
                    ));
                }
                self.pools.remove(name);
                Ok(format!("resource pool '{name}' dropped"))
            }
            PoolCommand::Assign { user, pool } => {
                self.check_exists(pool)?;
                self.users.insert(user.to_lowercase(), pool.clone());
                self.users.retain(|_, pool| pool != DEFAULT_POOL);
                Ok(format!("default resource pool of '{user}' is '{pool}'"))
            }
        }
    }

    fn set(&mut self, name: &str, changes: &[(PoolSetting, Option<u32>)]) -> Result<(), String> {
        let mut settings = self.pools.get(name).cloned().unwrap_or_default();
        for (setting, value) in changes {
            match setting.checked(*value)? {
                Some(value) => settings.insert(*setting, value),
                None => settings.remove(setting),
            };
        }
        self.pools.insert(name.to_owned(), settings);
        Ok(())
    }
}
