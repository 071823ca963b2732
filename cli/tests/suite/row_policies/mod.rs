//! Row policies, as their users see them. Each test body takes a [`Site`], so it can run wherever there are accounts.

mod accounts;
mod isolation;
mod routes;

use std::fmt::Write as _;
use std::path::PathBuf;

use arrow::util::display::array_value_to_string;
use stoa_client::{Cancelled, Client, Output, Rows};
use stoa_testing::wait_until;

use crate::nodes::Cluster;

/// A server or cluster with the administrator `boss`, and the users `ada` and `bob`, who have all other privileges.
struct Site {
    /// The administrator uses the first, and the other users the last.
    addresses: Vec<String>,
    /// The folder whose files statements may use.
    files: PathBuf,
}

impl Site {
    fn connect(&self, user: &str) -> Session {
        let address = if user == "boss" { self.addresses.first() } else { self.addresses.last() }.unwrap();
        Session(wait_until("the user can log in", || Client::builder([address]).user(user).password("secret").connect()))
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
    body(&Site { addresses, files: files.path().to_owned() }.with_users());
}

struct Session(Client);

impl Session {
    /// All output of some statements, which ends with their error if they fail.
    fn output(&self, sql: &str) -> Result<String, String> {
        let mut text = String::new();
        let done = self.0.execute(sql, &Cancelled::default(), &mut |output| {
            match output {
                Output::Rows(rows) => text += &lines(&rows),
                Output::Text(words) | Output::Plan(words) => writeln!(text, "{words}").unwrap(),
            }
            Ok(())
        });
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

/// One line per row, with commas between values.
fn lines(rows: &Rows) -> String {
    let mut text = String::new();
    for batch in &rows.batches {
        for row in 0..batch.num_rows() {
            let values = batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap());
            writeln!(text, "{}", Vec::from_iter(values).join(",")).unwrap();
        }
    }
    text
}
