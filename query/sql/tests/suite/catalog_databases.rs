//! `CREATE DATABASE ... FROM ICEBERG`: its syntax, its stored entry, and its secrets.

use stoa_sql::internal::{CatalogDatabase, IcebergCatalog};
use stoa_sql::{Dialect, Statement, has_credentials, parse, redact_statement};

const SECRETS: [&str; 3] = [
    r#"CREATE DATABASE lake FROM ICEBERG 'https://h' CONFIG '{"namespace": "a"}' CREDENTIALS '{"token": "hush"}'"#,
    r#"create schema if not exists lake from iceberg 'https://h' config = '{"namespace": "a", "credential": "id:hush"}'"#,
    r#"CREATE DATABASE "it's" FROM ICEBERG 'https://h' CONFIG '{"namespace": ["a''b", "c\"d"]}' CREDENTIALS '{"token": "hush''"}'"#,
];

fn parsed(sql: &str) -> CatalogDatabase {
    match parse(sql).unwrap().remove(0) {
        Statement::CatalogDatabase(create) => *create,
        other => panic!("{sql}: {other:?}"),
    }
}

#[test]
fn the_forwarded_text_and_the_entry_keep_everything() {
    for sql in SECRETS {
        let create = parsed(sql);
        assert_eq!(parsed(&create.sql()), create, "{sql}");
        assert_eq!(IcebergCatalog::decode(&create.catalog.encode()).unwrap(), create.catalog, "{sql}");
        assert_eq!((create.if_not_exists, create.catalog.url.as_str()), (sql == SECRETS[1], "https://h"));
    }
    assert!(IcebergCatalog::decode("SELECT 1").is_err());
}

#[test]
fn secrets_are_separated_and_masked() {
    for sql in SECRETS {
        let create = parsed(sql);
        assert_eq!((create.catalog.config.0.len(), create.catalog.credentials.0.len()), (1, 1), "{sql}");
        let shown = create.catalog.shown(Dialect::Stoa);
        for text in [&shown, &format!("{create:?}"), &redact_statement(sql)] {
            assert!(!text.contains("hush"), "{text}");
        }
        assert!(has_credentials(sql) && has_credentials(&create.sql()), "{sql}");
        assert!(parse(&format!("CREATE DATABASE d {shown}")).unwrap_err().message.contains("REDACTED"));
    }
    for sql in ["CREATE DATABASE config", "CREATE DATABASE iceberg", "SELECT config FROM iceberg WHERE a = '{}'"] {
        assert!(!has_credentials(sql), "{sql}");
    }
}

#[test]
fn mistakes_are_errors_that_quote_no_secret() {
    for (rest, expected) in [
        ("ICEBERG 'https://h'", "CONFIG"),
        ("DELTA 'https://h'", "ICEBERG"),
        (r#"ICEBERG 'https://h' '{"token": "hush"}'"#, "CONFIG"),
        ("ICEBERG 'https://me:hush@h' CONFIG '{}'", "use CREDENTIALS"),
        ("ICEBERG 'https://h?token=hush' CONFIG '{}'", "query string"),
        (r#"ICEBERG 'https://h' CONFIG '{"token": "hush"'"#, "not valid JSON"),
        (r#"ICEBERG 'https://h' CONFIG '{}' CREDENTIALS '{"hush": "hush"}'"#, "takes only"),
        (r#"ICEBERG 'https://h' CONFIG '{"token": "hush"}' CREDENTIALS '{"token": "hush"}'"#, "in both"),
    ] {
        let error = parse(&format!("CREATE DATABASE lake FROM {rest}")).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hush"), "{rest}: {error}");
    }
}
