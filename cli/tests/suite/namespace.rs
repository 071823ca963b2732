//! Mount and network namespaces that end with the test. Without root they belong to an unprivileged user namespace.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use crate::nodes::text;

pub struct Namespace {
    /// Holds the namespace until its input ends.
    holder: Child,
    /// The option of unshare(1) and nsenter(1): `--mount` or `--net`.
    kind: &'static str,
    unprivileged: bool,
}

impl Namespace {
    pub fn new(kind: &'static str) -> Result<Namespace, String> {
        Namespace::hold(&mut Command::new("unshare"), kind, false)
            .or_else(|_| Namespace::hold(Command::new("unshare").arg("--map-root-user"), kind, true))
    }

    /// Another namespace with the same owner, so that devices can move between them.
    pub fn sibling(&self) -> Result<Namespace, String> {
        Namespace::hold(self.command().arg("unshare"), self.kind, self.unprivileged)
    }

    fn hold(unshare: &mut Command, kind: &'static str, unprivileged: bool) -> Result<Namespace, String> {
        unshare.args([kind, "sh", "-c", "echo && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut holder = unshare.spawn().map_err(|error| format!("unshare: {error}"))?;
        if BufReader::new(holder.stdout.as_mut().unwrap()).lines().next().is_none() {
            return Err(text(&holder.wait_with_output().unwrap()));
        }
        Ok(Namespace { holder, kind, unprivileged })
    }

    /// A process in the namespace.
    pub fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// The prefix of a command line that runs in the namespace.
    pub fn enter(&self) -> Vec<String> {
        let mut words = vec!["nsenter".to_owned(), self.kind.to_owned(), format!("--target={}", self.pid())];
        if self.unprivileged {
            words.extend(["--user", "--preserve-credentials"].map(str::to_owned));
        }
        words
    }

    fn command(&self) -> Command {
        let words = self.enter();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    }

    /// Runs a shell script in the namespace, up to its first failure.
    pub fn run(&self, script: &str) -> Result<(), String> {
        let output = self.command().args(["sh", "-ec", script]).output().map_err(|error| format!("nsenter: {error}"))?;
        if output.status.success() { Ok(()) } else { Err(format!("{script}: {}", text(&output))) }
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
