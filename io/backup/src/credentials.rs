//! Access to object stores: the `AWS_*` variables of the environment and the shared credentials file.
//!
//! Both are read for every place that is opened, so that a session token that was renewed in the file counts at once.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path as File, PathBuf};
use std::time::Duration;

use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsCredentialProvider};

/// How long a request may go without an answer, or an answer without a further byte.
const SILENCE: Duration = Duration::from_secs(120);

const WAYS: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (and AWS_SESSION_TOKEN if there is one), or name a profile of the \
                    shared credentials file in AWS_PROFILE";

/// Files in which Linux has the firmware's description of the machine, and the words that EC2 instances have there.
const FIRMWARE: [(&str, &str); 3] = [
    ("/sys/class/dmi/id/sys_vendor", "amazon ec2"),
    ("/sys/class/dmi/id/bios_vendor", "amazon ec2"),
    ("/sys/class/dmi/id/bios_version", "amazon"),
];

/// The variables of object stores.
type Variables = BTreeMap<String, String>;

/// Keys of the shared credentials file.
#[derive(Debug, PartialEq, Eq)]
struct Keys {
    id: String,
    secret: String,
    token: Option<String>,
}

/// Where the credentials of this process are.
enum Found {
    Nothing,
    /// In the variables, or with a role that `object_store` assumes.
    Environment,
    File(Keys),
}

/// The store of a bucket's URL, as the environment describes the access to it.
pub(crate) fn open(url: &url::Url) -> Result<AmazonS3, String> {
    let (variables, home) = (variables(std::env::vars_os()), std::env::home_dir());
    let keys = credentials(&variables, home.as_deref(), &|file| std::fs::read_to_string(file))?;
    builder(url, variables, keys).build().map_err(|e| e.to_string())
}

/// The settings in the environment, such as the endpoint and the region.
pub(crate) fn settings(url: &url::Url) -> AmazonS3Builder {
    builder(url, variables(std::env::vars_os()), None)
}

/// The credentials of this process, if it has any.
pub(crate) fn provider(url: &url::Url) -> Result<Option<AwsCredentialProvider>, String> {
    let (variables, home) = (variables(std::env::vars_os()), std::env::home_dir());
    let keys = match find_credentials(&variables, home.as_deref(), &|file| std::fs::read_to_string(file))? {
        Found::Nothing => return Ok(None),
        Found::Environment => None,
        Found::File(keys) => Some(keys),
    };
    Ok(Some(builder(url, variables, keys).build().map_err(|e| e.to_string())?.credentials().clone()))
}

/// The value of a boolean variable.
pub(crate) fn is_true(value: &str) -> bool {
    matches!(&*value.to_ascii_lowercase(), "true" | "1" | "on")
}

fn builder(url: &url::Url, variables: Variables, keys: Option<Keys>) -> AmazonS3Builder {
    // The usual limit of 30 seconds for a request with all of its bytes is too short for slow lines.
    let options = ClientOptions::new().with_timeout_disabled().with_read_timeout(SILENCE);
    // Not every store that speaks S3 deletes many objects at once.
    let builder = AmazonS3Builder::new().with_url(url.as_str()).with_client_options(options).with_disable_bulk_delete(true);
    let set = |builder: AmazonS3Builder, (name, value): (String, String)| match name.to_ascii_lowercase().parse() {
        Ok(key) => builder.with_config(key, value),
        Err(_) => builder,
    };
    let builder = variables.into_iter().fold(builder, set);
    let Some(Keys { id, secret, token }) = keys else { return builder };
    let builder = builder.with_access_key_id(id).with_secret_access_key(secret);
    token.into_iter().fold(builder, AmazonS3Builder::with_token)
}

/// The variables that are about object stores; others, and what is no Unicode, are left alone.
fn variables(all: impl Iterator<Item = (OsString, OsString)>) -> Variables {
    let text = |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
    all.filter_map(text).filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty()).collect()
}

/// The keys of the shared credentials file, if those count; `None`: the variables are complete, or the instance has a role of EC2. Elsewhere what
/// is missing is an error, and no metadata service is asked unless the variables name it.
fn credentials(
    variables: &Variables,
    home: Option<&File>,
    read: &dyn Fn(&File) -> std::io::Result<String>,
) -> Result<Option<Keys>, String> {
    match find_credentials(variables, home, read)? {
        Found::Nothing => Err(format!("no credentials: {WAYS}")),
        Found::Environment => Ok(None),
        Found::File(keys) => Ok(Some(keys)),
    }
}

fn find_credentials(
    variables: &Variables,
    home: Option<&File>,
    read: &dyn Fn(&File) -> std::io::Result<String>,
) -> Result<Found, String> {
    let set = |name: &str| variables.contains_key(name);
    let is_true = |name: &str| variables.get(name).is_some_and(|value| is_true(value));
    if is_true("AWS_SKIP_SIGNATURE") {
        return Ok(Found::Environment);
    }
    match (set("AWS_ACCESS_KEY_ID"), set("AWS_SECRET_ACCESS_KEY")) {
        (true, true) => return Ok(Found::Environment),
        (true, false) => return Err("AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not".into()),
        (false, true) => return Err("AWS_SECRET_ACCESS_KEY is set, but AWS_ACCESS_KEY_ID is not".into()),
        (false, false) => {}
    }
    let named = set("AWS_PROFILE") || set("AWS_SHARED_CREDENTIALS_FILE");
    let profile = variables.get("AWS_PROFILE").map_or("default", String::as_str);
    let file = variables.get("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
    if let Some(file) = file.or_else(|| Some(home?.join(".aws").join("credentials"))) {
        match read(&file).map_err(|e| e.to_string()).and_then(|text| profile_keys(&text, profile)) {
            Ok(keys) => return Ok(Found::File(keys)),
            Err(why) if named => return Err(format!("{}: {why}", file.display())),
            Err(_) => {}
        }
    }
    let others = [
        &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"][..],
        &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
        &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
        &["AWS_METADATA_ENDPOINT"],
    ];
    let has_role = || !is_true("AWS_EC2_METADATA_DISABLED") && is_ec2(read);
    match others.iter().any(|names| names.iter().all(|name| set(name))) || has_role() {
        true => Ok(Found::Environment),
        false => Ok(Found::Nothing),
    }
}

/// Whether the firmware calls this machine an EC2 instance.
fn is_ec2(read: &dyn Fn(&File) -> std::io::Result<String>) -> bool {
    FIRMWARE.iter().any(|(file, word)| read(File::new(file)).is_ok_and(|text| text.to_ascii_lowercase().contains(word)))
}

/// The keys of a profile in the text of a shared credentials file.
fn profile_keys(text: &str, profile: &str) -> Result<Keys, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
    let section = |line: &str| line.strip_prefix('[').and_then(|line| line.strip_suffix(']')).map(|name| name.trim() == profile);
    let (mut here, mut known, mut found) = (false, false, BTreeMap::new());
    for line in lines {
        if let Some(is_it) = section(line) {
            (here, known) = (is_it, known || is_it);
        } else if let (true, Some((name, value))) = (here, line.split_once('=')) {
            found.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
        }
    }
    if !known {
        return Err(format!("profile '{profile}' does not exist"));
    }
    let mut take = |name: &str| found.remove(name).filter(|value| !value.is_empty());
    let (id, secret, token) = (take("aws_access_key_id"), take("aws_secret_access_key"), take("aws_session_token"));
    let missing = "has no aws_access_key_id and aws_secret_access_key (other authentication methods are not supported)";
    let (Some(id), Some(secret)) = (id, secret) else { return Err(format!("profile '{profile}' {missing}")) };
    Ok(Keys { id, secret, token })
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::*;

    const FILE: &str = "# keys\n[default]\naws_access_key_id = a\naws_secret_access_key=b=c\n\n[other]\naws_access_key_id = d\n\
                        AWS_SECRET_ACCESS_KEY = e\naws_session_token = f\n[ sso ]\nsso_session = g\n";

    /// Where credentials come from, given variables and the shared credentials file at its usual place.
    fn ask(set: &[(&str, &str)], file: Option<&str>) -> Result<Option<Keys>, String> {
        let variables = variables(set.iter().map(|(name, value)| (name.into(), value.into())));
        credentials(&variables, Some(File::new("/home/ada")), &|path| match file {
            Some(text) if path == File::new("/home/ada/.aws/credentials") => Ok(text.into()),
            _ => Err(ErrorKind::NotFound.into()),
        })
    }

    fn keys(id: &str, secret: &str, token: Option<&str>) -> Keys {
        Keys { id: id.into(), secret: secret.into(), token: token.map(Into::into) }
    }

    #[test]
    fn missing_credentials_are_errors_before_any_request() {
        let (id, secret) = (("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b"));
        for (set, message) in [
            (&[][..], "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
            (&[id], "AWS_SECRET_ACCESS_KEY is not"),
            (&[secret], "AWS_ACCESS_KEY_ID is not"),
            (&[id, ("AWS_SECRET_ACCESS_KEY", "")], "AWS_SECRET_ACCESS_KEY is not"),
            (&[("AWS_ROLE_ARN", "r")], "no credentials"),
            (&[("AWS_PROFILE", "other")], "/home/ada/.aws/credentials: "),
            (&[("AWS_SHARED_CREDENTIALS_FILE", "/keys")], "/keys: "),
        ] {
            let error = ask(set, None).unwrap_err();
            assert!(error.contains(message), "{set:?}: {error}");
        }
        for set in [
            &[id, secret][..],
            &[("AWS_SKIP_SIGNATURE", "true")],
            &[("AWS_METADATA_ENDPOINT", "http://127.0.0.1:1")],
            &[("AWS_ROLE_ARN", "r"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "t")],
        ] {
            assert_eq!(ask(set, None), Ok(None), "{set:?}");
        }
    }

    #[test]
    fn an_ec2_instance_has_a_role() {
        let ask = |set: &[(&str, &str)], vendor: &str| {
            let variables = variables(set.iter().map(|(name, value)| (name.into(), value.into())));
            credentials(&variables, None, &|path| match path == File::new("/sys/class/dmi/id/sys_vendor") {
                true => Ok(vendor.into()),
                false => Err(ErrorKind::NotFound.into()),
            })
        };
        assert_eq!(ask(&[], "Amazon EC2\n"), Ok(None));
        assert!(ask(&[], "QEMU\n").is_err());
        assert!(ask(&[("AWS_EC2_METADATA_DISABLED", "true")], "Amazon EC2\n").is_err());
    }

    #[test]
    fn only_silence_ends_a_request() {
        use object_store::ClientConfigKey::{ReadTimeout, Timeout};
        use object_store::aws::AmazonS3ConfigKey::{AccessKeyId, Client, Region};
        let url = url::Url::parse("s3://bucket/a").unwrap();
        let made = builder(&url, Variables::from([("AWS_REGION".into(), "r".into())]), Some(keys("a", "b", None)));
        let set = |key| made.get_config_value(&key);
        assert_eq!((set(Client(Timeout)), set(AccessKeyId), set(Region)), (None, Some("a".into()), Some("r".into())));
        assert!(set(Client(ReadTimeout)).is_some());
        let made = builder(&url, Variables::from([("AWS_TIMEOUT".into(), "7s".into())]), None);
        assert!(made.get_config_value(&Client(Timeout)).is_some_and(|timeout| timeout.starts_with('7')));
    }

    #[test]
    fn the_shared_credentials_file() {
        assert_eq!(ask(&[], Some(FILE)), Ok(Some(keys("a", "b=c", None))));
        assert_eq!(ask(&[("AWS_PROFILE", "other")], Some(FILE)), Ok(Some(keys("d", "e", Some("f")))));
        for (profile, message) in [("none", "profile 'none' does not exist"), ("sso", "profile 'sso' has no aws_access_key_id")] {
            let error = ask(&[("AWS_PROFILE", profile)], Some(FILE)).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
        // Keys in the environment come first.
        let own = [("AWS_ACCESS_KEY_ID", "x"), ("AWS_SECRET_ACCESS_KEY", "y"), ("AWS_PROFILE", "other")];
        assert_eq!(ask(&own, Some(FILE)), Ok(None));
    }

    #[cfg(unix)]
    #[test]
    fn what_is_no_unicode_is_left_alone() {
        use std::os::unix::ffi::OsStringExt;
        let odd = || OsString::from_vec(vec![0xff]);
        let all = [("X".into(), odd()), ("AWS_REGION".into(), "r".into()), (odd(), "y".into()), ("AWS_TOKEN".into(), odd())];
        assert_eq!(variables(all.into_iter()), Variables::from([("AWS_REGION".into(), "r".into())]));
    }
}
