//! The options of a catalog, by Iceberg's names. No error quotes a value.

use std::collections::BTreeMap;

use url::Url;

use super::{Result, invalid, is_name};
use crate::remote::oauth::is_token;

const KEYS: [&str; 10] = [
    "namespace",
    "warehouse",
    "prefix",
    "token",
    "credential",
    "oauth2-server-uri",
    "scope",
    "rest.sigv4-enabled",
    "rest.signing-name",
    "rest.signing-region",
];

type Properties = BTreeMap<String, String>;

#[derive(PartialEq)]
pub(super) struct Options {
    /// Without a final slash.
    pub url: String,
    pub warehouse: Option<String>,
    pub prefix: Option<String>,
    /// Its levels.
    pub namespace: Vec<String>,
    pub authentication: Authentication,
}

#[derive(PartialEq)]
pub(super) enum Authentication {
    Anonymous,
    Token(String),
    /// The client credentials grant. `credential` is `id:secret`, or only a secret.
    OAuth {
        url: String,
        credential: String,
        scope: String,
    },
    /// With the server's AWS credentials, by default in their region.
    SigV4 {
        service: String,
        region: Option<String>,
    },
}

impl Options {
    pub fn parse(url: &str, mut properties: Properties) -> Result<Options> {
        if let Some(key) = properties.keys().find(|key| !KEYS.contains(&key.as_str())) {
            return Err(invalid(format!("unknown option '{key}': valid options are {}", KEYS.join(", "))));
        }
        let url = web_url(url, "the catalog's URL")?.trim_end_matches('/').to_owned();
        let (warehouse, prefix) = (properties.remove("warehouse"), properties.remove("prefix"));
        if !prefix.as_deref().is_none_or(is_prefix) {
            return Err(invalid("option 'prefix' must be a relative URL path"));
        }
        let namespace = levels(&properties.remove("namespace").ok_or_else(|| invalid("option 'namespace' is required"))?)?;
        let authentication = Authentication::take(&url, &mut properties)?;
        if let Some(key) = properties.keys().next() {
            let required = if key.starts_with("rest.") { "rest.sigv4-enabled" } else { "credential" };
            return Err(invalid(format!("option '{key}' requires '{required}'")));
        }
        Ok(Options { url, warehouse, prefix, namespace, authentication })
    }
}

impl Authentication {
    /// Removes the properties of the chosen method.
    fn take(url: &str, properties: &mut Properties) -> Result<Authentication> {
        let signs = match properties.remove("rest.sigv4-enabled").map(|value| value.to_ascii_lowercase()).as_deref() {
            Some("true") => true,
            Some("false") | None => false,
            Some(_) => return Err(invalid("option 'rest.sigv4-enabled' must be true or false")),
        };
        match (properties.remove("token"), properties.remove("credential"), signs) {
            (None, None, false) => Ok(Authentication::Anonymous),
            (Some(token), None, false) if is_token(&token) => Ok(Authentication::Token(token)),
            (Some(_), None, false) => Err(invalid("option 'token' is not a bearer token")),
            (None, Some(credential), false) => {
                let url = properties.remove("oauth2-server-uri").unwrap_or_else(|| format!("{url}/v1/oauth/tokens"));
                web_url(&url, "option 'oauth2-server-uri'")?;
                let scope = properties.remove("scope").unwrap_or_else(|| "catalog".to_owned());
                Ok(Authentication::OAuth { url, credential, scope })
            }
            (None, None, true) => {
                let service = label(properties, "rest.signing-name")?.unwrap_or_else(|| "execute-api".to_owned());
                Ok(Authentication::SigV4 { service, region: label(properties, "rest.signing-region")? })
            }
            _ => Err(invalid("only one of the options 'token', 'credential' and 'rest.sigv4-enabled' can be used")),
        }
    }
}

/// Removes a property that becomes part of a header.
fn label(properties: &mut Properties, key: &str) -> Result<Option<String>> {
    let is_label = |value: &str| !value.is_empty() && value.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    let value = properties.remove(key);
    if value.as_deref().is_none_or(is_label) { Ok(value) } else { Err(invalid(format!("option '{key}' is not a valid name"))) }
}

fn web_url<'a>(text: &'a str, what: &str) -> Result<&'a str> {
    let is_plain = |url: Url| {
        super::super::is_web(&url)
            && url.username().is_empty()
            && (url.password(), url.query(), url.fragment()) == (None, None, None)
            && !text.contains(|c: char| c.is_whitespace() || c.is_control())
    };
    let wrong = || invalid(format!("{what} must have the form http(s)://HOST[:PORT][/PATH]"));
    if Url::parse(text).is_ok_and(is_plain) { Ok(text) } else { Err(wrong()) }
}

/// `a.b`, or a JSON array for levels that contain dots.
fn levels(text: &str) -> Result<Vec<String>> {
    let levels: Vec<String> = match text.starts_with('[') {
        true => serde_json::from_str(text).unwrap_or_default(),
        false => text.split('.').map(str::to_owned).collect(),
    };
    if levels.is_empty() || !levels.iter().all(|level| is_name(level)) {
        return Err(invalid("option 'namespace' must be a name, names separated by dots, or an array of names"));
    }
    Ok(levels)
}

/// Whether an escaped path stays below the URL that it is appended to. It may have `%2F`, as the ARN of an S3 table bucket does.
pub(super) fn is_prefix(prefix: &str) -> bool {
    let lower = prefix.to_ascii_lowercase();
    lower.chars().all(|c| c.is_ascii_graphic() && !"?#\\".contains(c))
        && !["..", "%0", "%25", "%2e", "%5c", "%c0", "%c1", "%u", "%%"].iter().any(|part| lower.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str, properties: &[(&str, &str)]) -> Result<Options> {
        let given = [("namespace", "a")].iter().chain(properties);
        Options::parse(url, given.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
    }

    #[test]
    fn namespaces_have_levels() {
        assert_eq!(levels("a.b").unwrap(), ["a", "b"]);
        assert_eq!(levels(r#"["a.b","c"]"#).unwrap(), ["a.b", "c"]);
        assert!(["", "a..b", "[]", "[1]", r#"[".."]"#, "a/b"].into_iter().all(|text| levels(text).is_err()));
    }

    #[test]
    fn prefixes_stay_below_the_url() {
        assert!(["", "house", "catalogs/123:x", "arn%3Aaws%3As3tables%3Abucket%2Fb", "main%7Cw"].into_iter().all(is_prefix));
        assert!(!["..", "a/../..", "%2E%2e", "%252e", "a?b", "a#", "a\\b", ".\t."].into_iter().any(is_prefix));
    }

    #[test]
    fn wrong_options_are_named_without_their_values() {
        let cases: [(&[(&str, &str)], &str); 7] = [
            (&[("tokn", "hidden")], "unknown option 'tokn'"),
            (&[("token", "hidden\n")], "not a bearer token"),
            (&[("token", "hidden"), ("credential", "hidden")], "only one of"),
            (&[("scope", "hidden")], "'scope' requires 'credential'"),
            (&[("rest.signing-name", "hidden")], "requires 'rest.sigv4-enabled'"),
            (&[("rest.sigv4-enabled", "true"), ("rest.signing-region", "hidden\n")], "not a valid name"),
            (&[("credential", "a:b"), ("oauth2-server-uri", "http://a:hidden@127.0.0.1")], "must have the form"),
        ];
        for (properties, expected) in cases {
            let error = parse("http://127.0.0.1/", properties).err().unwrap().to_string();
            assert!(error.contains(expected) && !error.contains("hidden"), "{error}");
        }
        assert!(parse("s3://bucket", &[]).is_err());
        assert_eq!(parse("http://127.0.0.1/api/", &[]).ok().unwrap().url, "http://127.0.0.1/api");
    }
}
