//! `--compatibility`.

use std::str::FromStr;

use stoa_engine::SessionDefaults;

/// A preset of session variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compatibility {
    /// Stoa's own defaults.
    Stoa,
    /// Those of MySQL 8.0.
    MySql,
}

impl Compatibility {
    /// The value of the `compatibility` setting.
    #[cfg(feature = "cluster")]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Compatibility::Stoa => "stoa",
            Compatibility::MySql => "mysql",
        }
    }

    pub(crate) fn defaults(self) -> SessionDefaults {
        match self {
            Compatibility::Stoa => SessionDefaults::default(),
            Compatibility::MySql => stoa_engine::mysql_defaults(),
        }
    }
}

impl FromStr for Compatibility {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Compatibility, &'static str> {
        match name.to_ascii_lowercase().as_str() {
            "stoa" | "" => Ok(Compatibility::Stoa),
            "mysql" => Ok(Compatibility::MySql),
            _ => Err("expected stoa or mysql"),
        }
    }
}
