//! Row policies, as their users see them. Each test body takes a [`Site`], so it can run wherever there are accounts.

mod accounts;
mod isolation;
mod pruning;
mod routes;

use std::fmt::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use stoa_client::{Cancelled, Client, Output};
use stoa_engine::internal::Principal;
use stoa_engine::{Error, Outcome, Store};
use stoa_exec::{CancelToken, Progress};
use stoa_testing::wait_until;

use crate::nodes::Cluster;

/// A server or cluster with the administrator `boss`, and the users `ada` and `bob`, who have all other privileges.
struct Site {
    entrance: Entrance,
    /// The folder whose files statements may use.
    files: PathBuf,
}

enum Entrance {
    /// The administrator uses the first address, and the other users the last.
    Coordinators(Vec<String>),
    /// `stoa serve` has no native port, so sessions are opened on a data directory as it opens them.
    Directory(Arc<dyn Store>),
}

impl Site {
    fn connect(&self, user: &str) -> Session {
        match &self.entrance {
            Entrance::Coordinators(addresses) => {
                let address = if user == "boss" { addresses.first() } else { addresses.last() }.unwrap();
                let connect = || Client::builder([address]).user(user).password("secret").connect();
                Session::Remote(Box::new(wait_until("the user can log in", connect)))
            }
            Entrance::Directory(store) => {
                let accounts = store.deployment().auth_context().unwrap().accounts;
                let store = store.for_principal(user, Principal::logged_in(&accounts, user)).unwrap();
                Session::Local(Box::new(stoa_engine::Session::new(store).with_files_below(vec![self.files.clone()].into())))
            }
        }
    }

    /// Creates the users other than `boss`.
    fn with_users(self) -> Site {
        let boss = self.connect("boss");
        for user in ["ada", "bob"] {
            boss.ok(&format!(
                "CREATE USER {user} IDENTIFIED BY 'secret'; GRANT ALL ON stoa.* TO {user}; GRANT FILE ON *.* TO {user}"
            ));
        }
        self
    }

    /// Writes a file, and returns its path.
    fn file(&self, name: &str, text: &str) -> String {
        std::fs::write(self.files.join(name), text).unwrap();
        self.files.join(name).to_str().unwrap().to_owned()
    }
}

fn on_cluster(coordinators: u32, leaves: u32, body: fn(&Site)) {
    let files = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(coordinators, leaves, &[("STOA_FILES", files.path().to_str().unwrap())]);
    cluster.ok("CREATE USER boss IDENTIFIED BY 'secret'");
    let addresses = (0..coordinators as usize).map(|node| cluster.address(node)).collect();
    body(&Site { entrance: Entrance::Coordinators(addresses), files: files.path().to_owned() }.with_users());
}

fn on_directory(body: fn(&Site)) {
    let (data, files) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let owner = crate::ddl::open(&data.path().join("data"));
    crate::ddl::ok(&owner, "CREATE USER boss IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO boss");
    body(&Site { entrance: Entrance::Directory(owner.store()), files: files.path().canonicalize().unwrap() }.with_users());
}

enum Session {
    Remote(Box<Client>),
    Local(Box<stoa_engine::Session>),
}

impl Session {
    /// All output of some statements, which ends with their error if they fail.
    fn output(&self, sql: &str) -> Result<String, String> {
        let mut text = String::new();
        let done = match self {
            Session::Remote(client) => client.execute(sql, &Cancelled::default(), &mut |output| {
                match output {
                    Output::Rows(rows) => text += &lines(&rows.batches),
                    Output::Text(words) | Output::Plan(words) => writeln!(text, "{words}").unwrap(),
                }
                Ok(())
            }),
            Session::Local(session) => session
                .run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
                    append(&mut text, outcome);
                    Ok::<(), Error>(())
                })
                .map_err(Error::into_failure),
        };
        done.map(|()| text.trim_end().to_owned()).map_err(|failure| format!("{text}{:?}: {failure}", failure.kind))
    }

    /// The last line of the output.
    fn ok(&self, sql: &str) -> String {
        self.output(sql).unwrap_or_else(|error| panic!("{sql}: {error}")).lines().last().unwrap_or_default().to_owned()
    }

    fn fails(&self, sql: &str, what: &str) {
        let output = self.output(sql);
        assert!(output.as_ref().is_err_and(|error| error.contains(what)), "{sql}: {output:?} instead of {what}");
    }
}

fn append(text: &mut String, outcome: Outcome) {
    match outcome {
        Outcome::Rows { batches, .. } | Outcome::More(batches) => text.push_str(&lines(&batches)),
        Outcome::Done(words) | Outcome::Plan(words) => writeln!(text, "{words}").unwrap(),
    }
}

/// One line per row, with commas between values.
fn lines(batches: &[RecordBatch]) -> String {
    let mut text = String::new();
    for batch in batches {
        for row in 0..batch.num_rows() {
            let values = batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap());
            writeln!(text, "{}", Vec::from_iter(values).join(",")).unwrap();
        }
    }
    text
}
