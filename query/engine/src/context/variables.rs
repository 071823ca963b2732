//! Session variables: those that work, those that are accepted without effect, and those that cannot be set.

mod consequences;
pub(crate) mod global;
pub(crate) mod preset;
pub(super) mod shared;
mod sql_mode;
mod table;
mod timeouts;

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_error::Cause;
use stoa_plan::types::Charset;
use stoa_plan::{Collation, DataType, Literal, Value, optimizer};
use stoa_sql::{Dialect, IsolationLevel, Quoting, Zone};

use self::Effect::{Fixed, Global, Ignored, WorksGlobally};
use self::Form::{Bytes, Choice, Count, Level, Milliseconds, Number, Period, Retention, Seconds, Switch, Text};
use self::table::{SAME, VARIABLES};
use self::timeouts::{Timeouts, parse_milliseconds};
use crate::information_schema::COLLATION;
use crate::settings::parse_bytes;
use crate::{Error, Result, SessionDefaults, parse_retention};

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
    /// It is a setting of the node, which only SET GLOBAL changes.
    Global,
    /// The same, but a session may set it without effect.
    WorksGlobally,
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
    /// An integer of at least this value.
    Count(u64),
    /// A size with an optional unit, of at least so many MiB.
    Bytes(usize),
    /// Seconds in the range that options accept.
    Period,
    /// Seconds, or a period with a unit from `s` to `d`.
    Retention,
    /// One of these words.
    Choice(&'static [&'static str]),
}

/// The variables of a session. `autocommit` belongs to its transaction mode.
#[derive(Clone, Debug)]
pub(crate) struct Variables {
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
pub(crate) struct Effective {
    pub read_only: bool,
    pub isolation: IsolationLevel,
    /// `innodb_snapshot_isolation` is OFF.
    pub writes_latest: bool,
    pub lock_timeout: Duration,
    pub select_limit: Option<u64>,
    pub quoting: Quoting,
    pub dialect: Dialect,
    /// `NO_AUTO_VALUE_ON_ZERO`.
    pub stores_zero_ids: bool,
    pub zone: Zone,
    pub native_types: bool,
    pub mysql_index_ddl: bool,
    pub skips_stored_programs: bool,
    pub locks_tables: bool,
    pub ddl_wait_timeout: Duration,
    pub strict_alter_algorithm: bool,
    pub shows_mysql8_metadata: bool,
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
    pub caches_plans: bool,
    pub adapts_joins: bool,
    pub forces_adaptation: bool,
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

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    VARIABLES.iter().map(|(name, ..)| *name)
}

/// A new value of a variable as SHOW VARIABLES prints it; `None` is the default.
pub(crate) fn normalized(name: &str, value: Option<&str>) -> Result<String> {
    let (name, initial, form, _) = *find(name)?;
    let value = value.unwrap_or(initial);
    let wrong = || Error::Known(Cause::WrongSetting, format!("Variable '{name}' can't be set to the value of '{value}'"));
    let expected = |what: &str| Error::Known(Cause::WrongSetting, format!("{}: expected {what}", wrong()));
    Ok(match form {
        Count(least) => {
            let count = value.parse::<u64>().ok().filter(|count| *count >= least);
            count.ok_or_else(|| expected(&format!("an integer of at least {least}")))?.to_string()
        }
        Bytes(least) => {
            let bytes = parse_bytes(value).ok().filter(|bytes| *bytes >= least << 20);
            bytes.ok_or_else(|| expected(&format!("a size of at least '{least}MiB'")))?.to_string()
        }
        Period => {
            let seconds = value.parse::<f64>().ok().filter(|seconds| (0.0..=1e6).contains(seconds));
            seconds.ok_or_else(|| expected("0 to 1000000 seconds"))?.abs().to_string()
        }
        Retention => parse_retention(value).map_err(|_| expected("seconds, or a period such as '12h'"))?.as_secs().to_string(),
        Choice(words) => {
            let word = words.iter().find(|word| word.eq_ignore_ascii_case(value));
            (*word.ok_or_else(|| expected(&format!("one of {}", words.join(", "))))?).to_owned()
        }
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
pub(crate) fn typed(name: &str, value: String) -> Result<Literal> {
    Ok(match find(name)?.2 {
        Seconds | Period if value.contains('.') => {
            Literal { ty: DataType::Float64, value: Value::Float(value.parse().unwrap_or_default()) }
        }
        Number | Milliseconds | Seconds | Count(_) | Bytes(_) | Period | Retention => unsigned(value.parse().unwrap_or_default()),
        Switch => integer((value == "ON").into()),
        Text | Level | Choice(_) => string(value),
    })
}

pub(crate) fn integer(value: i64) -> Literal {
    Literal { ty: DataType::Int64, value: Value::Int(value) }
}

/// A BIGINT if it fits, like a literal.
pub(crate) fn unsigned(value: u64) -> Literal {
    i64::try_from(value).map_or(Literal { ty: DataType::UInt64, value: Value::UInt(value) }, integer)
}

pub(crate) fn string(value: String) -> Literal {
    Literal { ty: DataType::Utf8, value: Value::Str(value) }
}

impl Variables {
    pub fn with_defaults(defaults: SessionDefaults) -> Variables {
        let mut variables = Variables { defaults, ..Variables::default() };
        for (name, value) in variables.defaults.clone().iter().filter(|(name, _)| !global::is_global_only(name)) {
            if let Err(error) = variables.set(name, Some(value)) {
                tracing::warn!(%error, "ignoring an invalid session default");
            }
        }
        variables
    }

    /// The value that the server gave this session, if it had one.
    pub fn default_of(&self, name: &str) -> Option<&str> {
        self.defaults.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    /// Makes DEFAULT stand for the variable's value among the current global ones.
    pub fn renew_default(&mut self, name: &str, global: &SessionDefaults) {
        let is_named = |(known, _): &&(&str, String)| *known == global::stored_name(name);
        let others = self.defaults.iter().filter(|default| !is_named(default));
        self.defaults = others.chain(global.iter().filter(is_named)).cloned().collect();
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
        if effect == Global {
            let what = format!("Variable '{name}' is a GLOBAL variable and should be set with SET GLOBAL");
            return Err(Error::Known(Cause::GlobalVariable, what));
        }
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
        let warning = warning.or_else(|| {
            matches!(effect, Ignored | WorksGlobally).then(|| format!("variable '{name}' is accepted but has no effect"))
        });
        self.set.insert(name, value);
        self.parse_effective();
        Ok(warning)
    }

    fn parse_effective(&mut self) {
        let get = |name| self.get(name).unwrap_or_default();
        let has = |mode: &str| get("sql_mode").split(',').any(|one| one.trim().eq_ignore_ascii_case(mode));
        // Byte order is reported as `utf8mb4_bin`. Dumps save and restore that name, which must then mean byte order again.
        let is_own = |collation: &Collation| !collation.is_binary() && collation.in_version_1().name() != COLLATION;
        let server_collation = Collation::written(get("collation_server")).filter(is_own);
        let collation = Collation::written(get("collation_connection"))
            .filter(|own| is_own(own) || self.default_of("collation_connection").is_some());
        let client_charset = Charset::named(get("character_set_client")).unwrap_or_default();
        self.effective = Effective {
            read_only: get("transaction_read_only") == "ON",
            isolation: IsolationLevel::named(get("transaction_isolation")).unwrap_or_default(),
            writes_latest: get("innodb_snapshot_isolation") == "OFF",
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
            mysql_index_ddl: get("mysql_index_ddl") == "ON",
            locks_tables: get("mysql_table_locks") == "ON",
            ddl_wait_timeout: Duration::from_millis(get("ddl_wait_timeout").parse().unwrap_or_default()),
            strict_alter_algorithm: get("strict_alter_algorithm") == "ON",
            shows_mysql8_metadata: get("show_mysql8_metadata") == "ON",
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
            caches_plans: get("plan_cache") == "ON",
            adapts_joins: get("adaptive_joins") == "ON",
            forces_adaptation: get("debug_force_adaptive_joins") == "ON",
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
