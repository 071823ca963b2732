//! Session variables: those that work, those that are accepted without effect, and those that cannot be set.

mod consequences;
pub(super) mod preset;
mod sql_mode;

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_error::Cause;
use stoa_plan::types::Charset;
use stoa_plan::{Collation, DataType, Literal, Value, optimizer};
use stoa_sql::{Dialect, IsolationLevel, Quoting, Zone};

use super::timeouts::{Timeouts, parse_milliseconds};
use crate::information_schema::COLLATION;
use crate::{Error, Result, SessionDefaults};

/// The version that MySQL clients see: at 5.7 they ask by SHOW statements, at 8.0 by joins of system tables.
pub const MYSQL_VERSION: &str = concat!("5.7.99-Stoa-", env!("CARGO_PKG_VERSION"));
/// The maximum total size of a session's user variables.
const MAX_USER_BYTES: usize = 64 << 20;

/// What setting a variable does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// What its name promises.
    Works,
    /// Nothing, which SHOW WARNINGS lists.
    Ignored,
    /// It is an error.
    Fixed,
}

/// The form of its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Text,
    Number,
    /// A number, or a time with a unit.
    Milliseconds,
    /// A number that may have a fraction.
    Seconds,
    /// ON and OFF, in expressions 1 and 0.
    Switch,
    /// An isolation level.
    Level,
}

use Effect::{Fixed, Ignored, Works};
use Form::{Level, Milliseconds, Number, Seconds, Switch, Text};

/// Name, value of a new session, form and effect; in the order of their names.
static VARIABLES: &[(&str, &str, Form, Effect)] = &[
    ("aggregator_id", "1", Number, Fixed),
    ("auto_increment_increment", "1", Number, Works),
    ("auto_increment_offset", "1", Number, Works),
    ("autocommit", "ON", Switch, Works),
    ("basedir", "", Text, Fixed),
    ("big_tables", "OFF", Switch, Ignored),
    ("binlog_format", "ROW", Text, Ignored),
    ("binlog_row_image", "FULL", Text, Ignored),
    ("bulk_insert_buffer_size", "8388608", Number, Ignored),
    ("character_set_client", "utf8mb4", Text, Works),
    ("character_set_connection", "utf8mb4", Text, Works),
    ("character_set_database", "utf8mb4", Text, Ignored),
    ("character_set_filesystem", "binary", Text, Fixed),
    ("character_set_results", "utf8mb4", Text, Works),
    ("character_set_server", "utf8mb4", Text, Ignored),
    ("character_set_system", "utf8mb4", Text, Fixed),
    ("character_sets_dir", "", Text, Fixed),
    ("check_constraint_checks", "ON", Switch, Ignored),
    ("collation_connection", "utf8mb4_bin", Text, Works),
    ("collation_database", "utf8mb4_bin", Text, Ignored),
    ("collation_server", "utf8mb4_bin", Text, Works),
    ("completion_type", "NO_CHAIN", Text, Works),
    ("connect_timeout", "10", Number, Fixed),
    ("datadir", "", Text, Fixed),
    ("debug_force_optimizers", "OFF", Switch, Works),
    ("default_authentication_plugin", "caching_sha2_password", Text, Fixed),
    ("default_collation_for_utf8mb4", "utf8mb4_general_ci", Text, Ignored),
    ("default_storage_engine", "columnstore", Text, Ignored),
    ("default_tmp_storage_engine", "columnstore", Text, Ignored),
    ("default_transaction_isolation", "AUTO", Level, Works),
    ("default_week_format", "0", Number, Fixed),
    ("disabled_optimizers", "", Text, Works),
    ("div_precision_increment", "4", Number, Fixed),
    ("enable_extended_types_metadata", "OFF", Switch, Ignored),
    ("error_count", "0", Number, Fixed),
    ("event_scheduler", "DISABLED", Text, Fixed),
    ("explicit_defaults_for_timestamp", "ON", Switch, Ignored),
    ("foreign_key_checks", "ON", Switch, Ignored),
    ("general_log", "OFF", Switch, Fixed),
    ("group_concat_max_len", "18446744073709551615", Number, Works),
    ("gtid_executed", "", Text, Fixed),
    ("gtid_mode", "OFF", Text, Fixed),
    ("gtid_purged", "", Text, Fixed),
    ("have_openssl", "YES", Text, Fixed),
    ("have_query_cache", "NO", Text, Fixed),
    ("have_ssl", "YES", Text, Fixed),
    ("hostname", "", Text, Fixed),
    ("identity", "0", Number, Fixed),
    ("idle_in_transaction_session_timeout", "0", Milliseconds, Works),
    ("idle_readonly_transaction_timeout", "0", Number, Works),
    ("idle_transaction_timeout", "0", Number, Works),
    ("idle_write_transaction_timeout", "0", Number, Works),
    ("information_schema_stats_expiry", "0", Number, Ignored),
    ("init_connect", "", Text, Fixed),
    ("innodb_lock_wait_timeout", "50", Number, Works),
    ("innodb_read_only", "OFF", Switch, Fixed),
    ("innodb_strict_mode", "ON", Switch, Ignored),
    ("interactive_timeout", "28800", Number, Ignored),
    ("join_buffer_size", "262144", Number, Ignored),
    ("last_insert_id", "0", Number, Fixed),
    ("lc_messages", "en_US", Text, Ignored),
    ("lc_time_names", "en_US", Text, Ignored),
    ("license", "Apache-2.0", Text, Fixed),
    ("local_infile", "ON", Switch, Fixed),
    ("lock_timeout", "0", Milliseconds, Works),
    ("lock_wait_timeout", "86400", Number, Works),
    ("log_bin", "OFF", Switch, Fixed),
    ("long_query_time", "10", Seconds, Ignored),
    ("lower_case_file_system", "OFF", Switch, Fixed),
    ("lower_case_table_names", "1", Number, Fixed),
    ("max_allowed_packet", "67108864", Number, Fixed),
    ("max_connections", "1000", Number, Fixed),
    ("max_execution_time", "0", Number, Works),
    ("max_heap_table_size", "16777216", Number, Ignored),
    ("max_join_size", "18446744073709551615", Number, Ignored),
    ("max_prepared_stmt_count", "4096", Number, Fixed),
    ("max_sort_length", "8388608", Number, Ignored),
    ("max_statement_time", "0", Seconds, Works),
    ("max_user_connections", "0", Number, Fixed),
    ("memsql_version", "8.5.0", Text, Fixed),
    ("mysql_column_case", "OFF", Switch, Works),
    ("mysql_column_types", "OFF", Switch, Works),
    ("mysql_conversions", "OFF", Switch, Works),
    ("mysql_datetime_precision", "OFF", Switch, Works),
    ("mysql_enum_order", "OFF", Switch, Works),
    ("mysql_skip_stored_programs", "OFF", Switch, Works),
    ("mysql_timestamp_zones", "OFF", Switch, Works),
    ("native_types", "OFF", Switch, Works),
    ("net_buffer_length", "16384", Number, Ignored),
    ("net_read_timeout", "30", Number, Ignored),
    ("net_write_timeout", "60", Number, Ignored),
    ("new", "OFF", Switch, Ignored),
    ("note_verbosity", "basic", Text, Ignored),
    ("old_passwords", "0", Number, Ignored),
    ("optimizer_search_depth", "62", Number, Ignored),
    ("optimizer_switch", "", Text, Ignored),
    ("performance_schema", "OFF", Switch, Fixed),
    ("profiling", "OFF", Switch, Ignored),
    ("protocol_version", "10", Number, Fixed),
    ("query_cache_size", "0", Number, Ignored),
    ("query_cache_type", "OFF", Text, Ignored),
    ("read_buffer_size", "131072", Number, Ignored),
    ("read_only", "OFF", Switch, Fixed),
    ("resource_pool", "", Text, Works),
    ("server_id", "1", Number, Fixed),
    ("session_track_gtids", "OFF", Text, Ignored),
    ("session_track_schema", "OFF", Switch, Ignored),
    ("session_track_state_change", "OFF", Switch, Ignored),
    ("session_track_system_variables", "", Text, Ignored),
    ("session_track_transaction_info", "OFF", Text, Ignored),
    ("show_create_table_skip_secondary_engine", "OFF", Switch, Ignored),
    ("show_gipk_in_create_table_and_information_schema", "ON", Switch, Ignored),
    ("slow_query_log", "OFF", Switch, Fixed),
    ("socket", "", Text, Fixed),
    ("sort_buffer_size", "262144", Number, Ignored),
    ("sql_auto_is_null", "OFF", Switch, Ignored),
    ("sql_big_selects", "ON", Switch, Ignored),
    ("sql_buffer_result", "OFF", Switch, Ignored),
    ("sql_generate_invisible_primary_key", "OFF", Switch, Fixed),
    ("sql_log_bin", "OFF", Switch, Ignored),
    ("sql_log_off", "OFF", Switch, Ignored),
    ("sql_mode", "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES", Text, Works),
    ("sql_notes", "ON", Switch, Ignored),
    ("sql_quote_show_create", "ON", Switch, Ignored),
    ("sql_require_primary_key", "OFF", Switch, Works),
    ("sql_safe_updates", "OFF", Switch, Works),
    ("sql_select_limit", "18446744073709551615", Number, Works),
    ("sql_warnings", "OFF", Switch, Ignored),
    ("statement_timeout", "0", Milliseconds, Works),
    ("storage_engine", "columnstore", Text, Ignored),
    ("super_read_only", "OFF", Switch, Fixed),
    ("system_time_zone", "UTC", Text, Fixed),
    ("terminology_use_previous", "NONE", Text, Ignored),
    ("time_zone", "SYSTEM", Text, Works),
    ("timestamp", "0", Seconds, Works),
    ("tmp_table_size", "16777216", Number, Ignored),
    ("transaction_isolation", "AUTO", Level, Works),
    ("transaction_read_only", "OFF", Switch, Works),
    ("tx_isolation", "AUTO", Level, Works),
    ("tx_read_only", "OFF", Switch, Works),
    ("unique_checks", "ON", Switch, Ignored),
    ("updatable_views_with_limit", "YES", Text, Ignored),
    ("vector_type_project_format", "JSON", Text, Ignored),
    ("version", MYSQL_VERSION, Text, Fixed),
    ("version_comment", "Stoa", Text, Fixed),
    ("version_compile_machine", std::env::consts::ARCH, Text, Fixed),
    ("version_compile_os", std::env::consts::OS, Text, Fixed),
    ("wait_timeout", "28800", Number, Works),
    ("warning_count", "0", Number, Fixed),
    ("windowing_use_high_precision", "ON", Switch, Ignored),
];

/// Other names of variables.
const SAME: [(&str, &str); 3] = [
    ("transaction_isolation", "default_transaction_isolation"),
    ("tx_isolation", "default_transaction_isolation"),
    ("tx_read_only", "transaction_read_only"),
];

/// The variables of a session. `autocommit` belongs to its transaction mode.
#[derive(Debug)]
pub(super) struct Variables {
    /// The system variables that were set.
    set: BTreeMap<&'static str, String>,
    defaults: SessionDefaults,
    /// The values that SET LOCAL has replaced.
    pub locals: BTreeMap<&'static str, String>,
    pub effective: Effective,
    user: BTreeMap<String, Literal>,
    user_bytes: usize,
}

/// The parsed values of the variables that have an effect.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Effective {
    pub read_only: bool,
    pub isolation: IsolationLevel,
    pub lock_timeout: Duration,
    pub select_limit: Option<u64>,
    pub quoting: Quoting,
    pub dialect: Dialect,
    /// `NO_AUTO_VALUE_ON_ZERO`.
    pub stores_zero_ids: bool,
    pub zone: Zone,
    pub native_types: bool,
    pub skips_stored_programs: bool,
    /// The announced version, as versioned comments write it.
    pub version: u32,
    pub client_charset: Charset,
    pub result_charset: Charset,
    /// `None`: binary.
    pub server_collation: Option<Collation>,
    /// `auto_increment_increment` and `auto_increment_offset`.
    pub id_series: [i64; 2],
    /// `completion_type` is CHAIN.
    pub chains: bool,
    pub safe_updates: bool,
    pub requires_primary_key: bool,
    /// In microseconds since 1970.
    pub timestamp: Option<i64>,
    pub timeouts: Timeouts,
    /// `wait_timeout` was set. Its initial value is only for drivers that read it.
    pub closes_idle: bool,
    pub optimizer: optimizer::Options,
}

impl Default for Variables {
    fn default() -> Variables {
        let mut variables = Variables {
            set: BTreeMap::new(),
            defaults: SessionDefaults::default(),
            locals: BTreeMap::new(),
            effective: Effective::default(),
            user: BTreeMap::new(),
            user_bytes: 0,
        };
        variables.parse_effective();
        variables
    }
}

fn find(name: &str) -> Result<&'static (&'static str, &'static str, Form, Effect)> {
    let name = SAME.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| *new);
    let at = VARIABLES.binary_search_by_key(&name, |(known, ..)| known);
    at.map(|at| &VARIABLES[at]).map_err(|_| Error::Known(Cause::UnknownVariable, format!("Unknown system variable '{name}'")))
}

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    VARIABLES.iter().map(|(name, ..)| *name)
}

/// A new value of a variable as SHOW VARIABLES prints it; `None` is the default.
pub(super) fn normalized(name: &str, value: Option<&str>) -> Result<String> {
    let (name, initial, form, _) = *find(name)?;
    let value = value.unwrap_or(initial);
    let wrong = || Error::Known(Cause::WrongSetting, format!("Variable '{name}' can't be set to the value of '{value}'"));
    Ok(match form {
        Text if name == "sql_mode" => sql_mode::expanded(value),
        Text if name.starts_with("collation_") || name.starts_with("character_set_") => value.to_ascii_lowercase(),
        Text if name == "completion_type" => match value.to_ascii_uppercase().as_str() {
            "0" | "NO_CHAIN" => "NO_CHAIN".to_owned(),
            "1" | "CHAIN" => "CHAIN".to_owned(),
            "2" | "RELEASE" => "RELEASE".to_owned(),
            _ => return Err(wrong()),
        },
        Number if name.starts_with("auto_increment_") => value.parse::<i64>().map_err(|_| wrong())?.clamp(1, 65_535).to_string(),
        Seconds if name == "timestamp" && value.parse::<f64>().is_ok_and(|seconds| seconds > f64::from(u32::MAX)) => {
            return Err(wrong());
        }
        Text => value.to_owned(),
        // MySQL also numbers the levels.
        Level => match value {
            "0" | "1" => IsolationLevel::ReadCommitted,
            "2" => IsolationLevel::RepeatableRead,
            "3" => IsolationLevel::Serializable,
            name => IsolationLevel::named(name).ok_or_else(wrong)?,
        }
        .name()
        .to_owned(),
        Milliseconds => parse_milliseconds(value).ok_or_else(wrong)?.to_string(),
        Seconds => value.parse::<f64>().ok().filter(|seconds| seconds.is_finite()).ok_or_else(wrong)?.max(0.0).to_string(),
        Number => value.parse::<u64>().or_else(|_| value.parse::<i64>().map(|_| 0)).map_err(|_| wrong())?.to_string(),
        Switch => match value.to_ascii_uppercase().as_str() {
            "1" | "ON" | "TRUE" => "ON".to_owned(),
            "0" | "OFF" | "FALSE" => "OFF".to_owned(),
            _ => return Err(wrong()),
        },
    })
}

/// A normalized value as expressions see it.
pub(super) fn typed(name: &str, value: String) -> Result<Literal> {
    Ok(match find(name)?.2 {
        Seconds if value.contains('.') => {
            Literal { ty: DataType::Float64, value: Value::Float(value.parse().unwrap_or_default()) }
        }
        Number | Milliseconds | Seconds => unsigned(value.parse().unwrap_or_default()),
        Switch => integer((value == "ON").into()),
        Text | Level => string(value),
    })
}

pub(super) fn integer(value: i64) -> Literal {
    Literal { ty: DataType::Int64, value: Value::Int(value) }
}

/// A BIGINT if it fits, like a literal.
pub(super) fn unsigned(value: u64) -> Literal {
    i64::try_from(value).map_or(Literal { ty: DataType::UInt64, value: Value::UInt(value) }, integer)
}

pub(super) fn string(value: String) -> Literal {
    Literal { ty: DataType::Utf8, value: Value::Str(value) }
}

impl Variables {
    pub fn with_defaults(defaults: SessionDefaults) -> Variables {
        let mut variables = Variables { defaults: defaults.clone(), ..Variables::default() };
        for (name, value) in &*defaults {
            if let Err(error) = variables.set(name, Some(value)) {
                tracing::warn!(%error, "ignoring an invalid session default");
            }
        }
        variables
    }

    /// The value that the server gives new sessions, if it has one.
    fn default_of(&self, name: &str) -> Option<&str> {
        self.defaults.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    /// A variable with the value that it has once the transaction ends.
    pub fn outside_transaction(&self, name: &str) -> Result<(&'static str, String)> {
        let name = find(name)?.0;
        Ok((name, self.locals.get(name).map_or(self.get(name)?, String::as_str).to_owned()))
    }

    /// Ends the effect of SET LOCAL.
    pub fn restore_locals(&mut self) {
        if !self.locals.is_empty() {
            self.set.append(&mut self.locals);
            self.parse_effective();
        }
    }

    /// The value of a variable as SHOW VARIABLES has it.
    pub fn get(&self, name: &str) -> Result<&str> {
        let (name, initial, ..) = find(name)?;
        Ok(self.set.get(name).map_or(initial, String::as_str))
    }

    /// Sets a variable, `None`: to the value that a new session has. Returns a warning if that has no effect.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<Option<String>> {
        let (name, _, _, effect) = *find(name)?;
        let given = value.or(self.default_of(name));
        let (value, is_given) = (normalized(name, given)?, given.is_some());
        self.locals.remove(name);
        if name == "wait_timeout" {
            self.effective.closes_idle = is_given;
        }
        if name.starts_with("character_set_") && Charset::named(&value).is_none() {
            let what = format!("character set '{value}' is not supported: connect with utf8mb4");
            return Err(Error::Known(Cause::UnknownCharacterSet, what));
        }
        if name == "character_set_connection" {
            self.set("collation_connection", None)?;
        }
        if let Some(warning) = consequences::of_refusal(name, &value) {
            return Ok(Some(warning));
        }
        let warning = consequences::of(name, &value);
        if self.get(name)?.eq_ignore_ascii_case(&value) {
            return Ok(warning);
        }
        if effect == Fixed && self.default_of(name) != Some(value.as_str()) {
            return Err(Error::Known(Cause::ReadOnlyVariable, format!("Variable '{name}' is a read only variable")));
        }
        if name == "time_zone" {
            let unknown = |error| Error::Known(Cause::UnknownTimeZone, stoa_exec::Error::from(error).to_string());
            self.effective.zone = Zone::parse(&value).map_err(unknown)?;
        }
        if name == "disabled_optimizers" {
            self.effective.optimizer.disabled = value.parse().map_err(|message| Error::Known(Cause::WrongSetting, message))?;
        }
        let warning = warning.or_else(|| (effect == Ignored).then(|| format!("variable '{name}' is accepted but has no effect")));
        self.set.insert(name, value);
        self.parse_effective();
        Ok(warning)
    }

    fn parse_effective(&mut self) {
        let get = |name| self.get(name).unwrap_or_default();
        let has = |mode: &str| get("sql_mode").split(',').any(|one| one.trim().eq_ignore_ascii_case(mode));
        // Byte order is reported as `utf8mb4_bin`. Dumps save and restore that name, which must then mean byte order again.
        let is_own = |collation: &Collation| !collation.is_binary() && collation.name() != COLLATION;
        let server_collation = Collation::named(get("collation_server")).filter(is_own);
        let collation = Collation::named(get("collation_connection"))
            .filter(|own| is_own(own) || self.default_of("collation_connection").is_some());
        let client_charset = Charset::named(get("character_set_client")).unwrap_or_default();
        self.effective = Effective {
            read_only: get("transaction_read_only") == "ON",
            isolation: IsolationLevel::named(get("transaction_isolation")).unwrap_or_default(),
            lock_timeout: self.lock_timeout(),
            select_limit: get("sql_select_limit").parse().ok().filter(|limit| *limit < u64::MAX),
            quoting: Quoting { ansi_quotes: has("ANSI_QUOTES") || has("ANSI"), plain_backslashes: has("NO_BACKSLASH_ESCAPES") },
            dialect: Dialect::mysql(get("sql_mode"))
                .with_variables(|name| get(name) == "ON")
                .with_collation(collation)
                .with_charset(client_charset),
            stores_zero_ids: has("NO_AUTO_VALUE_ON_ZERO"),
            zone: self.effective.zone,
            native_types: get("native_types") == "ON",
            skips_stored_programs: get("mysql_skip_stored_programs") == "ON",
            closes_idle: self.effective.closes_idle,
            version: preset::version_number(get("version")),
            client_charset,
            result_charset: Charset::named(get("character_set_results")).unwrap_or_default(),
            server_collation,
            id_series: ["auto_increment_increment", "auto_increment_offset"].map(|name| get(name).parse().unwrap_or(1)),
            chains: get("completion_type") == "CHAIN",
            safe_updates: get("sql_safe_updates") == "ON",
            requires_primary_key: get("sql_require_primary_key") == "ON",
            timestamp: get("timestamp")
                .parse::<f64>()
                .ok()
                .map(|seconds| (seconds * 1e6).round() as i64)
                .filter(|time| *time > 0),
            timeouts: Timeouts::parse(get),
            optimizer: optimizer::Options { forced: get("debug_force_optimizers") == "ON", ..self.effective.optimizer },
        };
    }

    /// The shortest of the lock timeouts that differ from their initial values.
    fn lock_timeout(&self) -> Duration {
        let changed = |(name, unit): (&str, u64)| {
            let value = self.set.get(name).filter(|value| find(name).is_ok_and(|known| known.1 != value.as_str()))?;
            Some(value.parse::<u64>().ok()?.saturating_mul(unit))
        };
        let all = [("innodb_lock_wait_timeout", 1000), ("lock_wait_timeout", 1000), ("lock_timeout", 1)];
        Duration::from_millis(all.into_iter().filter_map(changed).min().unwrap_or(50_000))
    }

    pub fn user(&self, name: &str) -> Option<&Literal> {
        self.user.get(name)
    }

    pub fn set_user(&mut self, name: &str, value: Literal) -> Result<()> {
        let size = |literal: &Literal| name.len() + size_of::<Literal>() + heap_bytes(&literal.value);
        let bytes = self.user_bytes - self.user.get(name).map_or(0, size) + size(&value);
        if bytes > MAX_USER_BYTES {
            return Err(Error::Known(
                Cause::TooLong,
                format!("cannot set @{name}: the user variables of a session are limited to 64 MiB"),
            ));
        }
        self.user_bytes = bytes;
        self.user.insert(name.to_owned(), value);
        Ok(())
    }
}

fn heap_bytes(value: &Value) -> usize {
    match value {
        Value::Str(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::List(values) | Value::Struct(values) => values.iter().map(|value| size_of::<Value>() + heap_bytes(value)).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_works_or_warns_or_is_an_error() {
        let mut variables = Variables::default();
        assert!(VARIABLES.is_sorted_by_key(|(name, ..)| *name));
        assert!(variables.set("unique_checks", Some("0")).unwrap().unwrap().contains("no effect"));
        assert!(variables.set("foreign_key_checks", Some("on")).unwrap().unwrap().contains("not enforced"));
        for (name, value, cause) in [
            ("nonsense", "1", Cause::UnknownVariable),
            ("version", "8", Cause::ReadOnlyVariable),
            ("autocommit", "maybe", Cause::WrongSetting),
            ("character_set_client", "sjis", Cause::UnknownCharacterSet),
            ("time_zone", "Mars", Cause::UnknownTimeZone),
        ] {
            assert_eq!(variables.set(name, Some(value)).unwrap_err().cause(), cause, "{name}");
        }
        variables.set("sql_select_limit", Some("5")).unwrap();
        variables.set("sql_mode", Some("ansi_quotes, NO_BACKSLASH_ESCAPES")).unwrap();
        variables.set("tx_read_only", Some("1")).unwrap();
        let Effective { select_limit, quoting, read_only, .. } = variables.effective;
        assert_eq!((select_limit, quoting, read_only), (Some(5), Quoting { ansi_quotes: true, plain_backslashes: true }, true));
        assert_eq!(variables.get("transaction_read_only").unwrap(), "ON");
    }

    #[test]
    fn user_variables_share_a_size_limit() {
        let (mut variables, half) = (Variables::default(), || string("x".repeat(MAX_USER_BYTES / 2)));
        variables.set_user("a", half()).unwrap();
        variables.set_user("a", half()).unwrap();
        assert_eq!(variables.set_user("b", half()).unwrap_err().cause(), Cause::TooLong);
        variables.set_user("a", integer(1)).unwrap();
        variables.set_user("b", half()).unwrap();
    }
}
