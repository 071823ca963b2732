//! Pipeline statements: syntax, the canonical text, binding and redaction. ci/pipelines/tests/test_sql.py checks the loaded values.

use stoa_plan::pipeline::RecordFormat;
use stoa_sql::{
    BoundPipeline, Catalog, Dialect, MySqlSource, PipelineDefinition, PipelineOffsets, PipelineStatement, Quoting, Source,
    SqlError, Statement,
};

use crate::catalog::Tables;

const FS: &str = "CREATE PIPELINE p AS LOAD DATA FS 'in/*'";

const DEFINITIONS: [&str; 10] = [
    "create pipeline if not exists d.p as load data fs 'it''s/*' into table t",
    r#"CREATE OR REPLACE AGGREGATOR PIPELINE p AS LOAD DATA S3 "b/k" CONFIG '{"region": "r", "suffixes": ["csv"]}' BATCH_INTERVAL 0
       MAX_PARTITIONS_PER_BATCH 2 DISABLE OUT_OF_ORDER OPTIMIZATION IGNORE SKIP PARSER ERRORS INTO TABLE `t` CHARACTER SET latin1
       FIELDS TERMINATED BY '\t' OPTIONALLY ENCLOSED BY '"' ESCAPED BY '\\' LINES TERMINATED BY '|\n' STARTING BY '' IGNORE 1 LINES
       (`t`.`a`,@,@,@v,@) NULL DEFINED BY '\\N' OPTIONALLY ENCLOSED TRAILING NULLCOLS"#,
    "CREATE PIPELINE p AS LOAD DATA KAFKA 'h:1/t' MAX_OFFSETS_PER_BATCH_PARTITION 9 RESOURCE POOL slow REPLACE SKIP ALL ERRORS
     STOP_ON_ERROR OFF INTO TABLE t (a<-x::Y DEFAULT -1, c <- %, @v <- %::`a b` DEFAULT NULL) FORMAT AVRO SCHEMA REGISTRY 'h:2'",
    r#"CREATE PIPELINE p AS LOAD DATA FS 'x' FORMAT AVRO INTO TABLE t (a <- %) SCHEMA '"int"'"#,
    r"CREATE PIPELINE p AS LOAD DATA FS 'x' INTO TABLE t (a <- a, @v <- v) SET b = @v * 2, c = 'a\\b' WHERE b > 1
      ON DUPLICATE KEY UPDATE b = b + VALUES(b) FORMAT JSON",
    "CREATE PIPELINE pipeline AS LOAD DATA FS 'x' INTO TABLE t FORMAT Parquet SET c = pipeline_source_file()",
    "CREATE PIPELINE p AS LOAD DATA KAFKA 'h:1/t' INTO TABLE t FORMAT JSON ROOT a::`B c` ENVELOPE DEBEZIUM DELETE WHEN a > 1 WHERE b",
    "CREATE PIPELINE p AS LOAD DATA KAFKA 'h:1/t' IGNORE INTO TABLE t KAFKA KEY (a, @) IGNORE 1 LINES (b) ON TOMBSTONE DELETE",
    r#"CREATE PIPELINE p AS LOAD DATA KAFKA 'h:1/t' INTO TABLE t KAFKA KEY FORMAT AVRO SCHEMA '"int"' (a <- %) ON TOMBSTONE DELETE
       SET c = pipeline_message_header('h') DELETE WHEN c IS NULL ON DUPLICATE KEY UPDATE b = 1"#,
    r#"CREATE PIPELINE p AS LOAD DATA POSTGRES 'h/d' INTO TABLES CONFIG '{"tables": ["a", "it''s"]}' RESOURCE POOL slow"#,
];

fn dialects() -> [Dialect; 2] {
    [Dialect::Stoa, Dialect::mysql("")]
}

/// Parses a statement as a client of the dialect sends it.
fn parse(sql: &str, dialect: Dialect) -> Result<PipelineStatement, SqlError> {
    let mut parsed = if dialect == Dialect::Stoa {
        Source::of(sql).parse()?
    } else {
        let statements = stoa_sql::mysql_statements(sql.as_bytes(), Quoting::default())?;
        let source = MySqlSource::new(statements.first().ok_or_else(|| SqlError::new("empty"))?);
        source.in_dialect(dialect).parse()?
    };
    match parsed.pop().map(|parsed| parsed.statement) {
        Some(Statement::Pipeline(statement)) => Ok(*statement),
        _ => Err(SqlError::new("not a pipeline statement")),
    }
}

fn definition(sql: &str, dialect: Dialect) -> PipelineDefinition {
    match parse(sql, dialect) {
        Ok(PipelineStatement::Create { definition, .. }) => *definition,
        other => panic!("{sql}: {other:?}"),
    }
}

fn bind(clauses: &str, dialect: Dialect) -> Result<BoundPipeline, SqlError> {
    let (tables, definition) = (Tables::all(), definition(&format!("{FS} INTO TABLE t {clauses}"), dialect));
    // The last column, j, counts as generated.
    stoa_sql::bind_pipeline(&definition, &tables.table("t").unwrap(), &[9], &tables)
}

#[test]
fn stored_and_shown_definitions_parse_to_the_same_definition() {
    for dialect in dialects() {
        for sql in DEFINITIONS {
            let original = definition(sql, dialect);
            assert_eq!(PipelineDefinition::from_stored(&original.stored_sql()).unwrap(), original);
            for reader in [dialect, Dialect::Stoa] {
                assert_eq!(definition(&original.show_create("p", reader), reader), original);
            }
        }
    }
}

#[test]
fn csv_clauses_become_file_options() {
    let expected = [
        ("delimiter", "\t"),
        ("encoding", "windows-1252"),
        ("escape", "\\"),
        ("null", "\\N"),
        ("null_enclosed", "true"),
        ("null_padding", "true"),
        ("quote", "\""),
        ("skip", "1"),
        ("terminator", "|\n"),
    ];
    let expected = RecordFormat::Csv(expected.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec());
    for dialect in dialects() {
        assert_eq!(definition(DEFINITIONS[1], dialect).format, expected);
    }
}

#[test]
fn commands_parse() {
    use PipelineStatement as P;
    let name = || "p".to_owned();
    for (sql, expected) in [
        ("START PIPELINE IF NOT RUNNING p", P::Start { name: name(), if_not_running: true }),
        ("START PIPELINE P FOREGROUND LIMIT 2 BATCHES", P::Foreground { name: name(), if_not_running: false, batches: Some(2) }),
        ("START ALL PIPELINES", P::StartAll),
        ("STOP ALL PIPELINES", P::StopAll),
        ("STOP PIPELINE IF RUNNING p", P::Stop { name: name(), if_running: true }),
        ("TEST PIPELINE p LIMIT 0", P::Test { name: name(), limit: Some(0) }),
        ("DROP PIPELINE IF EXISTS `p`", P::Drop { name: name(), if_exists: true }),
        (
            r#"ALTER PIPELINE p SET OFFSETS '{"1": 7}'"#,
            P::SetOffsets { name: name(), offsets: PipelineOffsets::At([(1, 7)].into()) },
        ),
        ("ALTER PIPELINE p DROP FILE 'f'", P::DropFile { name: name(), file: "f".into() }),
        ("ALTER PIPELINE p DROP ORPHAN FILES", P::DropOrphanFiles { name: name() }),
        ("SHOW CREATE PIPELINE p", P::ShowCreate { name: name() }),
        ("CLEAR PIPELINE ERRORS", P::ClearErrors),
    ] {
        for dialect in dialects() {
            assert_eq!(parse(sql, dialect).as_ref(), Ok(&expected), "{sql}");
        }
    }
    stoa_sql::parse("CREATE TABLE pipeline (pipelines INT, stop INT, test INT); ALTER TABLE pipeline DROP pipelines").unwrap();
}

#[test]
fn statements_of_mirrors_parse() {
    use stoa_sql::internal::{MirrorAction, MirrorStatement};
    for (sql, action) in [
        ("SYNC PIPELINE p TIMEOUT 3", MirrorAction::Sync(Some(std::time::Duration::from_secs(3)))),
        ("ALTER PIPELINE p RESYNC TABLE t", MirrorAction::Resync(Some("t".into()))),
    ] {
        assert_eq!(stoa_sql::parse(sql).unwrap(), [Statement::Mirror(Box::new(MirrorStatement { name: "p".into(), action }))]);
    }
}

#[test]
fn unsupported_and_contradictory_clauses_are_named() {
    for (clauses, message) in [
        ("INTO PROCEDURE f", "INTO PROCEDURE is not supported"),
        ("WITH TRANSFORM ('u', '', '') INTO TABLE t", "WITH TRANSFORM is not supported"),
        ("INTO TABLE t FORMAT ICEBERG", "FORMAT ICEBERG is not supported"),
        ("INTO TABLE t (a <- b)", "requires FORMAT JSON"),
        ("INTO TABLE t FORMAT JSON IGNORE 1 LINES", "require FORMAT CSV"),
        ("REPLACE INTO TABLE t ON DUPLICATE KEY UPDATE a = 1", "cannot be combined"),
        ("BATCH_INTERVAL 1 BATCH_INTERVAL 2 INTO TABLE t", "more than once"),
        ("MAX_PARTITIONS_PER_BATCH 0 INTO TABLE t", "an integer from 1"),
        ("MAX_OFFSETS_PER_BATCH_PARTITION 1 INTO TABLE t", "requires a KAFKA source"),
        ("INTO TABLE t SET a = ?", "a parameter"),
        ("FORMAT JSON", "expected INTO TABLE"),
        ("INTO TABLES", "expected TABLE"),
    ] {
        for dialect in dialects() {
            let error = parse(&format!("{FS} {clauses}"), dialect).unwrap_err();
            assert!(error.message.contains(message), "{clauses}: {error}");
        }
    }
}

#[test]
fn values_get_slots_after_the_fields() {
    for dialect in dialects() {
        let bound = bind("(a, @v, @) SET b = @V * 2, a = a + b WHERE a > 1", dialect).unwrap();
        assert_eq!(bound.fields.iter().map(|field| field.name.as_str()).collect::<Vec<_>>(), ["a", "@v", "@"]);
        assert_eq!(bound.columns[..3], [Some(6), Some(5), None]);
        assert_eq!((bound.filter, bound.cacheable), (Some(7), true));
        assert!(!bind("(a) SET g = now()", dialect).unwrap().cacheable);
        assert_eq!(bind("", dialect).unwrap().fields.len(), 9);
    }
}

#[test]
fn expressions_depend_only_on_the_record() {
    for (clauses, message) in [
        ("(a) SET b = @v", "@v is not in the field list"),
        ("(a) SET c = @@time_zone", "system variable"),
        ("(a) WHERE a IN (SELECT 1)", "subquery"),
        ("(a) SET b = sum(a)", "aggregate"),
        ("(a) SET b = nextval('s')", "nextval"),
        ("(a, @v) ON DUPLICATE KEY UPDATE b = @v", "VALUES(column)"),
        ("(a, A)", "more than once"),
        ("(j)", "generated column"),
        ("(a) WHERE j > 0", "cannot be read"),
    ] {
        for dialect in dialects() {
            let error = bind(clauses, dialect).unwrap_err();
            assert!(error.message.contains(message), "{clauses}: {error}");
        }
    }
}

const SECRETS: [&str; 7] = [
    r#"CREATE PIPELINE p AS LOAD DATA KAFKA 'h/t' CONFIG '{"sasl.password": "hush"}' CREDENTIALS '{"k": "hush"}' INTO TABLE t"#,
    r#"ALTER PIPELINE p SET CREDENTIALS "{""k"": ""hush""}""#,
    r#"ALTER PIPELINE p SET CONFIG '{"misspelled": "hush"}'"#,
    r#"ALTER PIPELINE p SET CONFIG '{"endpoint_url": "http://u:hush@h"}'"#,
    "ALTER PIPELINE p SET CREDENTIALS '{'k': 'hush'}'",
    "CREATE PIPELINE p AS LOAD DATA S3 'key:hush/x@bucket' INTO TABLE t",
    "CREATE PIPELINE p AS LOAD DATA KAFKA 'h/t' INTO TABLE t FORMAT AVRO SCHEMA REGISTRY 'https://u:hush@h'",
];

#[test]
fn secrets_are_separated_from_the_definition() {
    let definition = definition(SECRETS[0], Dialect::Stoa);
    assert_eq!((definition.config.0.len(), definition.credentials.0.len()), (0, 2));
    let shown = definition.show_create("p", Dialect::Stoa);
    assert!(!shown.contains("hush") && !definition.stored_sql().contains("hush"));
    assert!(parse(&shown, Dialect::Stoa).unwrap_err().message.contains("REDACTED"));
    for sql in ["SELECT credentials FROM pipeline", "SELECT config, pipeline FROM t", "START PIPELINE config", DEFINITIONS[2]] {
        assert!(!stoa_sql::has_credentials(sql), "{sql}");
    }
}

#[test]
fn a_missing_word_or_a_truncation_reveals_no_secret() {
    for sql in SECRETS {
        let words: Vec<&str> = sql.split(' ').collect();
        let mistyped = (0..words.len()).map(|at| [&words[..at], &words[at + 1..]].concat().join(" "));
        let truncated = (1..=words.len()).map(|end| words[..end].join(" "));
        for sql in mistyped.chain(truncated).filter(|sql| sql.contains("hush")) {
            assert!(stoa_sql::has_credentials(&sql), "{sql}");
            for dialect in dialects() {
                let parsed = parse(&sql, dialect);
                assert!(!format!("{parsed:?}").contains("hush"), "{sql}: {parsed:?}");
                assert!(parsed.is_err() || !stoa_sql::redact_statement(&sql).contains("hush"), "{sql}");
            }
        }
    }
}
