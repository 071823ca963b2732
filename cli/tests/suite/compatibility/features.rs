//! The objects of `features.sql`, `mysql.sql` and `cluster.sql` keep working, wherever release e199dac3 stored them.

use std::process::Output;

use stoa_testing::wait_until;

use super::{COORDINATOR, Fixture, Target};
use crate::binary::files;
use crate::nodes::text;
use crate::place::write;

const RELEASE: &str = "e199dac3";
const STATES: &str = "SELECT pipeline_name AS name, state AS s FROM information_schema.pipelines ORDER BY 1";

/// Warnings about paused expiry may precede the error.
#[track_caller]
fn fails(output: &Output, error: &str) {
    assert!(output.status.code() == Some(1) && text(output).contains(error), "{error}: {output:?}");
}

impl Fixture {
    #[track_caller]
    fn expect(&self, target: Target<'_>, sql: &str, expected: &str) {
        assert_eq!(self.output(target, "csv", sql), expected, "{target:?}, {sql}");
    }

    /// Everything that a backup holds.
    fn check_features(&self, target: Target<'_>) {
        self.check(target, &["csv"]);
        self.check_rules(target);
        self.check_collations(target);
        self.check_pipelines(target);
        self.check_ttl(target);
        self.output(target, "csv", "REFRESH MATERIALIZED VIEW totals");
        self.check_states(target, "totals", "SELECT * FROM totals", "DELETE FROM encoded WHERE id = 9");
    }

    /// Columns keep version 1 of their collations until they are converted, and join columns of version 2.
    fn check_collations(&self, target: Target<'_>) {
        let report = "SELECT collation_version(max(name)) AS v, count(*) AS n FROM towns WHERE name IN (SELECT name FROM cities)";
        let copy = "CREATE TABLE towns LIKE cities; INSERT INTO towns (name) VALUES ('ZURICH'), ('Oslo');
            ALTER TABLE towns MODIFY name VARCHAR(30) COLLATE utf8mb4_general_ci NOT NULL";
        self.expect(target, &format!("{copy}; {report}"), "v,n\n1,1\n");
        // A cluster has version 2 once its feature level has risen.
        self.wait_for(target, &format!("ALTER TABLE towns CONVERT TO COLLATE utf8mb4_general_ci; {report}"), "v,n\n2,1\n");
        self.output(target, "csv", "DROP TABLE towns");
    }

    fn check_rules(&self, target: Target<'_>) {
        for (sql, error) in [
            ("INSERT INTO encoded (same, id) VALUES (7, 4000)", "duplicate"),
            ("INSERT INTO migrated (title) VALUES ('EMMY')", "duplicate"),
            ("INSERT INTO books (size, title) VALUES (1, '')", "titled"),
            ("UPDATE typed SET mood = 'angry'", "angry"),
        ] {
            fails(&self.run(target, "csv", sql), error);
        }
        for sql in [
            "INSERT IGNORE INTO cities (name) SELECT lower(name) || ' ' FROM cities; SELECT count(*) = 6 AS ok FROM cities",
            "INSERT INTO books (size, title) VALUES (2, 'Kim') RETURNING id > 10 AND id % 10 = 0 AND shelf = 3 AS ok",
            "CREATE TABLE shop.names (s TEXT); INSERT INTO shop.names VALUES ('a'); SELECT s = 'A' AS ok FROM shop.names",
            "UPDATE migrated SET amount = 2 WHERE id = 2; SELECT changed IS NOT NULL AS ok FROM migrated WHERE id = 2",
        ] {
            self.expect(target, sql, "ok\ntrue\n");
        }
    }

    /// Only new files are loaded, and into the right columns although the table has gained one.
    fn check_pipelines(&self, target: Target<'_>) {
        for (name, text) in [("2.csv", "id,price,qty\n3,100,2\n"), ("3.csv", "4,2,100\n"), ("2.json", r#"{"id": 5, "price": 2}"#)]
        {
            write(&self.folder.path().join("incoming"), name, text);
        }
        self.output(target, "csv", "START PIPELINE from_csv FOREGROUND");
        if target != COORDINATOR {
            self.output(target, "csv", "START PIPELINE from_json FOREGROUND");
        }
        self.wait_for(target, "SELECT * FROM sales ORDER BY id", "price\n,1,2,100\n,2,3,150\n,3,2,100\n,4,2,100\n,5,1,200\n");
        self.expect(target, "SELECT count(*) AS n FROM information_schema.pipelines_errors", "n\n2\n");
    }

    /// The downtime since the fixture was written pauses expiry, and so does a restore.
    fn check_ttl(&self, target: Target<'_>) {
        self.wait_for(target, "SELECT state FROM information_schema.table_ttl", "\npaused\npaused\n");
        self.output(target, "csv", "INSERT INTO expiring VALUES (3, '1990-01-01'); ALTER TABLE expiring RESUME TTL");
        self.wait_for(target, "SELECT id FROM expiring, paused ORDER BY id", "id\n1\n2\n");
    }

    /// What a backup omits: the run states of pipelines, resource pools and the recycle bin.
    fn check_original(&self, target: Target<'_>) {
        let failed = if target == COORDINATOR { "Error" } else { "Stopped" };
        self.expect(
            target,
            STATES,
            &format!("name,s\nfailed,{failed}\nfrom_csv,Stopped\nfrom_json,Running\nwith_secret,Stopped\n"),
        );
        let pools = self.output(target, "csv", "SET resource_pool = reports; SHOW RESOURCE POOLS");
        assert!(pools.contains("reports,40,300,4,25,"), "{pools}");
        let undrop = "UNDROP TABLE dropped; UNDROP TABLE replaced AS earlier; UNDROP DATABASE closed;
            INSERT INTO dropped (a) VALUES (2); SELECT d.a, version, v.a AS b FROM dropped d, earlier, closed.v ORDER BY id";
        self.expect(target, undrop, "a,version,b\n1,old,42\n2,old,42\n");
    }

    fn check_users(&self) {
        let run = |user: &str, password: &str, sql: &str| {
            let mut command = self.command(&["sql", "--format", "csv", "--user", user, "--password", password, "-c", sql]);
            command.args(COORDINATOR).output().unwrap()
        };
        for (user, allowed, expected, denied) in [
            ("ada", "INSERT INTO shop.items (name) VALUES ('cap') RETURNING name", "name\ncap\n", "DELETE FROM shop.items"),
            ("ada", "SELECT @@resource_pool AS pool", "pool\nreports\n", "SELECT * FROM labelled"),
            ("bob", "SELECT count(*) AS n FROM labelled", "n\n2\n", "SELECT * FROM orders"),
            ("bob", "SELECT count(*) AS n FROM dropped", "n\n2\n", "SELECT * FROM titles"),
        ] {
            let password = format!("{user}-password");
            let output = run(user, &password, allowed);
            assert_eq!(output.stdout, expected.as_bytes(), "{output:?}");
            fails(&run(user, &password, denied), "permission denied");
            fails(&run(user, "wrong", allowed), "password");
        }
    }

    /// The location also has the full backup on which its latest, differential backup is based.
    fn check_full_backup(&self, target: Target<'_>, location: &str) {
        let backups = self.output(target, "csv", &format!("SHOW BACKUPS IN '{location}'"));
        let first = backups.lines().skip(1).filter(|line| !line.contains("shop")).min().unwrap().split(',').next().unwrap();
        let restore = format!("RESTORE TABLE replaced AS earlier FROM '{first}' IN '{location}'; SELECT * FROM earlier");
        self.expect(target, &restore, "version\nold\n");
    }
}

#[test]
fn directories_keep_working() {
    for name in ["flushed", "logged"] {
        let (fixture, target) = (Fixture::unpack(RELEASE), ["--data", name]);
        for extension in ["index", "state"] {
            assert!(!files(&fixture.folder.path().join(name), extension).is_empty(), "{name} has no {extension} file");
        }
        fixture.check_features(target);
        fixture.check_original(target);
    }
}

#[test]
fn compressed_strings_are_read() {
    let sql = "SELECT count(*) AS n FROM t WHERE body = repeat('long text ', 1700) || i";
    Fixture::unpack(RELEASE).expect(["--data", "compressed"], sql, "n\n1100\n");
}

#[test]
fn a_restored_directory_keeps_working() {
    let (fixture, target) = (Fixture::unpack(RELEASE), ["--data", "restored"]);
    fixture.output(target, "csv", "RESTORE DATABASE FROM 'backup'");
    fixture.check_features(target);
    fixture.check_full_backup(target, "backup");
}

#[test]
fn a_cluster_keeps_working() {
    let mut fixture = Fixture::unpack(RELEASE);
    fixture.start_cluster();
    wait_until("the split partitions have their replicas", || {
        fixture.output(COORDINATOR, "csv", "SHOW PARTITIONS ON stoa").matches(",Slave,").count() == 4
    });
    fixture.check_features(COORDINATOR);
    fixture.check_original(COORDINATOR);
    fixture.check_users();
}

#[test]
#[ignore = "full tier"]
fn a_restored_cluster_keeps_working() {
    let (mut fixture, location) = (Fixture::unpack(RELEASE), "/proc/self/cwd/cluster-backup");
    fixture.start_cluster();
    for name in ["shop", "stoa"] {
        fixture.output(COORDINATOR, "csv", &format!("DROP DATABASE {name} PURGE; RESTORE DATABASE {name} FROM '{location}'"));
    }
    fixture.output(COORDINATOR, "csv", "START PIPELINE from_json");
    fixture.check_features(COORDINATOR);
    fixture.check_full_backup(COORDINATOR, location);
}
