//! Data that a released binary wrote, frozen by `compatibility/freeze.sh`: it opens, gives the same output and accepts writes.

mod features;
mod offsets;

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};

use stoa_testing::{satisfies, wait_until};

use crate::binary::stoa;
use crate::faults::compile_library;
use crate::nodes::text;
use crate::ports::Reserved;

/// The option that names a data directory or a cluster.
type Target<'a> = [&'a str; 2];

const RELEASES: [&str; 2] = ["74246764", "e199dac3"];
const ENVIRONMENT: [(&str, &str); 5] = [
    ("STOA_SECRET", "compatibility-fixture"),
    ("STOA_PASSWORD", "root-password"),
    ("STOA_PARTITIONS", "3"),
    ("STOA_FILES", "/proc/self/cwd"),
    ("STOA_TTL_INTERVAL", "1"),
];
/// The address in the catalog, which `ports.c` redirects to a free port.
const COORDINATOR: Target<'_> = ["--connect", "127.0.0.1:17420"];
/// The number of ports that `ports.c` redirects.
const FROZEN_PORTS: usize = 6;
/// Reads JSON, an array and an enum in their released forms, and a generated column.
const TYPED_REPORT: &str = "SELECT mood, count(*) AS n, sum(twice * price) AS total, max(doc->>'$.b') AS b,
    count(numbers[1]) AS firsts, approx_median(n) AS middle FROM typed GROUP BY mood";

struct Fixture {
    nodes: Vec<Child>,
    ports: Vec<Reserved>,
    /// The allow-list of its pipelines.
    sources: String,
    folder: tempfile::TempDir,
}

impl Fixture {
    fn unpack(release: &str) -> Fixture {
        let archive = format!("{}/tests/compatibility/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let folder = tempfile::tempdir().unwrap();
        assert!(Command::new("tar").args(["-xzf", &archive]).current_dir(folder.path()).status().unwrap().success());
        Fixture { nodes: vec![], ports: vec![], sources: "s3://fixture".to_owned(), folder }
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = stoa(args);
        command.current_dir(self.folder.path()).envs(ENVIRONMENT).env("STOA_PIPELINE_SOURCES", &self.sources);
        if !self.ports.is_empty() {
            let ports = Vec::from_iter(self.ports.iter().map(|port| port.address().port().to_string()));
            command.env("LD_PRELOAD", compile_library(include_str!("../compatibility/ports.c")));
            command.env("FIXTURE_PORTS", ports.join(" "));
        }
        command
    }

    /// Starts the nodes in `folder`, from the last to the first. The first ones are its coordinators.
    fn start_nodes(&mut self, folder: &str, coordinators: usize, leaves: usize) {
        self.ports.resize_with(FROZEN_PORTS, Reserved::any);
        for number in (0..coordinators + leaves).rev() {
            let kind = if number < coordinators { "coordinator" } else { "leaf" };
            let mut node =
                self.command(&[kind, "--data", &format!("{folder}/{number}"), "--listen", &format!("127.0.0.1:1742{number}")]);
            let mut node = node.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
            let line = BufReader::new(node.stdout.as_mut().unwrap()).lines().next();
            self.nodes.push(node);
            assert!(line.is_some(), "{kind} {number} did not start");
        }
    }

    fn start_cluster(&mut self) {
        self.start_nodes("cluster", 1, 2);
        // Release 74246764 left this table half swapped, so the leader must repair it first.
        self.wait_for(COORDINATOR, "SELECT a FROM t", "a\n42\n");
    }

    fn run(&self, target: Target<'_>, format: &str, sql: &str) -> Output {
        self.command(&["sql", "--format", format, "-c", sql]).args(target).output().unwrap()
    }

    fn output(&self, target: Target<'_>, format: &str, sql: &str) -> String {
        let output = self.run(target, format, sql);
        assert!(output.status.success(), "{target:?}, {sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    fn wait_for(&self, target: Target<'_>, sql: &str, ending: &str) {
        wait_until(&format!("the output of {sql} ends with {ending:?}"), || {
            satisfies(self.run(target, "csv", sql), |output| output.stdout.ends_with(ending.as_bytes()))
        });
    }

    fn check(&self, target: Target<'_>, formats: &[&str]) {
        let read = |name: &str| fs::read_to_string(self.folder.path().join(name)).unwrap();
        for format in formats {
            assert_eq!(self.output(target, format, &read("queries.sql")), read(&format!("output.{format}")), "{target:?}");
        }
        // Each key is found only in the partition that the release chose for it.
        let writes = "INSERT IGNORE INTO typed (id, n) SELECT id, n FROM typed; ALTER TABLE typed ALTER n TYPE BIGINT;
            INSERT INTO orders (note) VALUES ('new'); INSERT INTO shop.items (name) VALUES ('ink'); CREATE TABLE unused.t (a INT);
            SELECT count(DISTINCT ticket) AS tickets, sum(added) AS added, (SELECT count(*) FROM typed) AS typed FROM orders";
        assert_eq!(self.output(target, "csv", writes), "tickets,added,typed\n3,21,12\n");
        assert!(text(&self.run(target, "csv", "UPDATE typed SET n = 0")).contains("CHECK"));
    }

    /// Creates a materialized view, which must equal its query and use states, also after a write.
    fn check_view(&self, target: Target<'_>, query: &str, write: &str) {
        self.check_states(target, "report", query, &format!("CREATE OR REPLACE MATERIALIZED VIEW report AS {query}"));
        self.check_states(target, "report", query, write);
    }

    fn check_states(&self, target: Target<'_>, view: &str, query: &str, change: &str) {
        let read = format!("SELECT * FROM {view} ORDER BY 1");
        let found = self.output(target, "csv", &format!("{change}; {read}"));
        assert_eq!(found, self.output(target, "csv", &format!("SET disabled_optimizers = 'materialized_views'; {read}")));
        let profile = self.output(target, "csv", &format!("EXPLAIN ANALYZE {query}"));
        let uses_states = |line: &str| line.contains(" from states, ") && !line.contains(" 0 from states, 0 corrected");
        assert!(profile.lines().any(uses_states) && !profile.contains("states not used"), "{target:?}, {change}: {profile}");
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill().and_then(|()| node.wait());
        }
    }
}

#[test]
fn all_files_are_intact() {
    for release in RELEASES {
        let fixture = Fixture::unpack(release);
        for name in ["flushed", "logged", "backup", "cluster/1", "cluster/2", "cluster-backup"] {
            let output = fixture.command(&["check", "--data", name]).output().unwrap();
            assert!(output.status.success(), "{release}, {name}: {}", text(&output));
        }
    }
}

#[test]
fn released_view_states_are_rebuilt() {
    let (fixture, target) = (Fixture::unpack("e199dac3"), ["--data", "flushed"]);
    let states = fs::read_dir(fixture.folder.path().join("flushed/states")).unwrap();
    let released = Vec::from_iter(states.map(|entry| entry.unwrap().path()));
    fixture.output(target, "csv", "SELECT 1");
    assert!(!released.is_empty() && !released.iter().any(|path| path.exists()), "{released:?}");
    fixture.check_states(target, "totals", "SELECT * FROM totals", "REFRESH MATERIALIZED VIEW totals");
}

#[test]
fn directories_and_backups_open() {
    for fixture in RELEASES.map(Fixture::unpack) {
        fixture.check(["--data", "flushed"], &["table", "csv", "json", "tsv"]);
        fixture.check(["--data", "logged"], &["csv"]);
        fixture.output(["--data", "restored"], "csv", "RESTORE DATABASE FROM 'backup'");
        fixture.check(["--data", "restored"], &["csv"]);
    }
}

#[test]
fn materialized_views_cover_released_data() {
    let fixture = Fixture::unpack("74246764");
    let altered = "SELECT name, sum(added * id) AS total FROM orders JOIN sizes USING (size) GROUP BY name";
    for name in ["flushed", "logged"] {
        fixture.check_view(["--data", name], TYPED_REPORT, "DELETE FROM typed WHERE n = 12");
        fixture.check_view(["--data", name], altered, "INSERT INTO orders (size) VALUES (1)");
    }
    // Release 754e178 wrote this directory.
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/../columnstore/tests/golden/v3");
    assert!(Command::new("cp").args(["-R", golden]).arg(fixture.folder.path()).status().unwrap().success());
    let query = "SELECT kind, count(*) AS n, sum(price) AS prices, sum(total) AS totals FROM wide GROUP BY kind";
    fixture.check_view(["--data", "v3"], query, "UPDATE wide SET kind = 'new' WHERE id % 100 = 7");
}

#[test]
fn text_columns_are_converted_to_native_types() {
    let (fixture, target) = (Fixture::unpack("74246764"), ["--data", "flushed"]);
    let version = |name: &str| fs::read_to_string(fixture.folder.path().join(name).join("stoa.version")).unwrap();
    let update = "UPDATE typed SET numbers = [n], point = {'x': n, 'y': 'z'}, span = INTERVAL '2 days' WHERE n = 10";
    let query = "SELECT id, numbers, numbers[1], words, point, counts.k, span FROM typed ORDER BY id";
    let expected = fixture.output(target, "csv", &format!("{update}; {query}"));
    assert_eq!(version("flushed"), "3\n");
    let convert = "ALTER TABLE typed ALTER numbers TYPE INT[], ALTER words TYPE TEXT[], ALTER point TYPE STRUCT(x INT, y TEXT),
        ALTER counts TYPE MAP(TEXT, INT), ALTER span TYPE INTERVAL; OPTIMIZE TABLE typed FULL;
        INSERT IGNORE INTO typed (id, n) SELECT id, n FROM typed; BACKUP DATABASE TO 'native'";
    fixture.output(target, "csv", convert);
    fixture.output(["--data", "restored"], "csv", "RESTORE DATABASE FROM 'native'");
    for name in ["flushed", "restored"] {
        assert_eq!(fixture.output(["--data", name], "csv", query), expected);
        assert_eq!(version(name), "4\n");
    }
}

#[test]
fn single_tables_are_restored_from_backups() {
    for fixture in RELEASES.map(Fixture::unpack) {
        let query = "SELECT * FROM typed ORDER BY id; SELECT * FROM orders JOIN sizes USING (size) ORDER BY id";
        let expected = fixture.output(["--data", "flushed"], "csv", query);
        for place in ["backup", "cluster-backup"] {
            let restore = ["typed", "orders", "sizes"].map(|table| format!("RESTORE TABLE {table} FROM '{place}'")).join(";");
            let sql = format!("{restore}; INSERT INTO orders (note) VALUES ('new'); {query}");
            assert_eq!(fixture.output(["--data", &format!("from-{place}")], "csv", &sql), expected);
        }
    }
}

#[test]
fn databases_are_restored_from_either_kind_of_backup() {
    let query = "SELECT * FROM typed ORDER BY id; SELECT * FROM orders JOIN sizes USING (size) ORDER BY id";
    let cluster = crate::nodes::Cluster::start(1);
    for (release, fixture) in RELEASES.map(|release| (release, Fixture::unpack(release))) {
        let expected = fixture.output(["--data", "flushed"], "csv", query);
        let restore = |place: &str| {
            let place = fixture.folder.path().join(place);
            format!("RESTORE DATABASE stoa AS of_{release} FROM '{}'; USE of_{release}; {query}", place.display())
        };
        assert_eq!(fixture.output(["--data", "moved"], "csv", &restore("cluster-backup")), expected);
        assert_eq!(cluster.ok(&restore("backup")), expected);
    }
}

#[test]
fn interrupted_ddl_is_repaired() {
    for fixture in RELEASES.map(Fixture::unpack) {
        let sql = "INSERT INTO t (a) VALUES (1); SELECT * EXCLUDE (id) FROM t ORDER BY id;
        SELECT table_name AS name FROM information_schema.tables WHERE table_schema = 'stoa'";
        for entry in fs::read_dir(fixture.folder.path().join("interrupted")).unwrap() {
            let path = entry.unwrap().path();
            let output = fixture.output(["--data", path.to_str().unwrap()], "csv", sql);
            assert_eq!(output.split_whitespace().collect::<Vec<_>>(), ["a", "42", "1", "name", "t"], "{path:?}");
        }
    }
}

#[test]
fn a_cluster_starts() {
    let mut fixture = Fixture::unpack("74246764");
    fixture.start_cluster();
    fixture.check(COORDINATOR, &["csv"]);
    let backup = fixture.folder.path().join("cluster-backup");
    let restore = format!("RESTORE DATABASE stoa AS copy FROM '{}'; SELECT count(*) AS n FROM copy.typed", backup.display());
    assert_eq!(fixture.output(COORDINATOR, "csv", &restore), "n\n12\n");
    fixture.wait_for(COORDINATOR, "SHOW CLUSTER NODES", ",2,2\n");
    fixture.check_view(COORDINATOR, TYPED_REPORT, "DELETE FROM typed WHERE n = 12");
}
