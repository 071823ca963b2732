//! Table definitions as the schema tools of MySQL read them back.

use crate::client::{Client, serve};
use crate::session_state::script;

#[test]
fn show_create_table_restores_the_declarations() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let create = r"CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, p INT COMMENT 'it''s\n', s VARCHAR(20), FULLTEXT (s),
        UNIQUE u (s(3), id) USING BTREE, FOREIGN KEY (p) REFERENCES other.p (id) ON DELETE CASCADE
        ) AUTO_INCREMENT=7 ROW_FORMAT=dynamic COMMENT 'all' PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9))";
    client.results(create).unwrap();
    let show = |client: &mut Client| client.results("SHOW CREATE TABLE t").unwrap()[0][0][1].clone().unwrap();
    let shown = show(&mut client);
    let keys = "
  PRIMARY KEY (`id`),
  UNIQUE KEY `u` (`s`(3),`id`) USING BTREE,
  KEY `p` (`p`),
  FULLTEXT KEY `s` (`s`),
  CONSTRAINT `t_ibfk_1` FOREIGN KEY (`p`) REFERENCES `other`.`p` (`id`) ON DELETE CASCADE /* NOT ENFORCED */
) AUTO_INCREMENT=7 DEFAULT";
    for part in [keys, r"DEFAULT NULL COMMENT 'it''s\n',", " ROW_FORMAT=DYNAMIC COMMENT='all'"] {
        assert!(shown.contains(part), "{shown}");
    }
    client.results(&format!("DROP TABLE t; {shown}")).unwrap();
    assert_eq!(show(&mut client), shown);
}

#[test]
fn indexes_are_named_and_replaced_as_in_mysql() {
    let server = serve("");
    let lines = "
        CREATE TABLE t (a INT, b INT, c INT, UNIQUE (a, b), UNIQUE (a, c), CONSTRAINT f FOREIGN KEY (b) REFERENCES t (a))
        SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_name = 't' ORDER BY 1 => a a_2 f
        CREATE INDEX wide ON t (b, c); ALTER TABLE t DROP FOREIGN KEY f, DROP CONSTRAINT a_2
        SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_name = 't' ORDER BY 1 => a wide
        ALTER TABLE t DROP FOREIGN KEY f => error 1091
        ALTER TABLE t DROP PARTITION a => error 1235
        ALTER TABLE t RENAME INDEX a TO wide => error 1061
        CREATE TEMPORARY TABLE t (d DATE, KEY (d))";
    let mut client = Client::new(server.listener.address());
    script(&mut client, lines);
    assert_eq!(client.results("DESCRIBE t").unwrap()[0][0][3].as_deref(), Some("MUL"));
}

#[test]
fn index_ddl_commits_on_request() {
    let server = serve("");
    let lines = "
        CREATE TABLE t (a INT); SET mysql_index_ddl = ON
        BEGIN; INSERT INTO t VALUES (1); CREATE INDEX i ON t (a); ROLLBACK
        BEGIN; INSERT INTO t VALUES (2); DROP INDEX i ON t; ROLLBACK
        SELECT count(*) FROM t => 2
        DROP INDEX i ON t => error 1091";
    script(&mut Client::new(server.listener.address()), lines);
}
