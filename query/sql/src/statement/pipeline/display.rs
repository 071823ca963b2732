//! The canonical CREATE PIPELINE statement of a definition. Parsing it gives the same definition without its credentials.

use stoa_admin::backquote_identifier;
use stoa_plan::names;
use stoa_plan::pipeline::RecordFormat;

use super::properties::REDACTED;
use super::{FieldMapping, FieldTarget, PipelineDefinition, PipelineSkip};
use crate::dialect::{SqlMode, StoredSql};
use crate::{Dialect, FileOptions, OnDuplicate, in_backquotes};

impl PipelineDefinition {
    /// The text that the catalog stores. It has no secrets, and does not depend on the names of the pipeline and its database.
    #[must_use]
    pub fn stored_sql(&self) -> String {
        let text = Printer { definition: self, escapes: false }.statement("pipeline", false);
        StoredSql { rules: self.rules, ..self.with_settings(&text, self.dialect) }.encode()
    }

    /// The result of SHOW CREATE PIPELINE for a session in the dialect `reader`.
    #[must_use]
    pub fn show_create(&self, name: &str, reader: Dialect) -> String {
        let escapes = reader.is_mysql() && !reader.has(SqlMode::NO_BACKSLASH_ESCAPES);
        let text = Printer { definition: self, escapes }.statement(names::parted(name).1, !self.credentials.0.is_empty());
        self.with_settings(&text, if reader.is_mysql() { Dialect::Stoa } else { self.dialect }).encode_for(reader.is_mysql())
    }

    fn with_settings<'a>(&self, text: &'a str, dialect: Dialect) -> StoredSql<'a> {
        StoredSql { text, dialect, zone: self.zone, native_types: self.native_types, ..StoredSql::default() }
    }
}

struct Printer<'a> {
    definition: &'a PipelineDefinition,
    /// Whether the reader treats a backslash in a string as an escape character.
    escapes: bool,
}

impl Printer<'_> {
    fn statement(&self, name: &str, has_credentials: bool) -> String {
        let definition = self.definition;
        let aggregator = if definition.aggregator { "AGGREGATOR " } else { "" };
        let mut lines = vec![
            format!("CREATE {aggregator}PIPELINE {}", backquote_identifier(name)),
            format!("AS LOAD DATA {} {}", definition.source_name(), self.string(&definition.location)),
        ];
        lines.extend((!definition.config.0.is_empty()).then(|| format!("CONFIG {}", self.string(&definition.config.to_json()))));
        lines.extend(has_credentials.then(|| format!("CREDENTIALS '{REDACTED}'")));
        self.settings(&mut lines);
        if definition.is_mirror() {
            return lines.join("\n") + "\nINTO TABLES";
        }
        lines.push(format!("INTO TABLE {}", backquote_identifier(names::parted(&definition.table).1)));
        self.format(&definition.format, &mut lines);
        let stream = &definition.stream;
        lines.extend((!stream.root.is_empty()).then(|| format!("ROOT {}", path(&stream.root))));
        lines.extend(stream.is_debezium.then(|| "ENVELOPE DEBEZIUM".to_owned()));
        lines.extend(definition.has_field_list().then(|| self.fields(&definition.fields)));
        if let Some(format) = &stream.key_format {
            let mut clauses = vec![];
            self.format(format, &mut clauses);
            lines.push(format!("KAFKA KEY {} {}", clauses.join(" "), self.fields(&stream.key_fields)));
        }
        lines.extend(
            stream.tombstones_delete.map(|deletes| format!("ON TOMBSTONE {}", if deletes { "DELETE" } else { "IGNORE" })),
        );
        for (clause, text) in [
            ("SET", &definition.assignments),
            ("WHERE", &definition.condition),
            ("DELETE WHEN", &stream.delete_when),
            ("ON DUPLICATE KEY UPDATE", &definition.update),
        ] {
            let Some(text) = text else { continue };
            lines.push(format!("{clause} {}", if self.escapes { in_backquotes(text, true) } else { text.clone() }));
        }
        lines.join("\n")
    }

    fn format(&self, format: &RecordFormat, lines: &mut Vec<String>) {
        lines.push(format!("FORMAT {}", format.name()));
        match format {
            RecordFormat::Csv(options) => csv_clauses(options, lines),
            RecordFormat::Avro { registry, schema } => {
                lines.extend(registry.iter().map(|url| format!("SCHEMA REGISTRY {}", self.string(url))));
                lines.extend(schema.iter().map(|schema| format!("SCHEMA {}", self.string(schema))));
            }
            RecordFormat::Json | RecordFormat::Parquet => {}
        }
    }

    fn fields(&self, fields: &[FieldMapping]) -> String {
        format!("({})", fields.iter().map(|field| self.field(field)).collect::<Vec<_>>().join(", "))
    }

    fn settings(&self, lines: &mut Vec<String>) {
        let definition = self.definition;
        lines.push(format!("BATCH_INTERVAL {}", definition.batch_interval.as_millis()));
        lines.extend(definition.max_partitions_per_batch.map(|count| format!("MAX_PARTITIONS_PER_BATCH {count}")));
        lines.extend(definition.max_offsets_per_batch_partition.map(|count| format!("MAX_OFFSETS_PER_BATCH_PARTITION {count}")));
        lines.extend(definition.resource_pool.iter().map(|pool| format!("RESOURCE POOL {}", backquote_identifier(pool))));
        let (skip, skips_all) = (definition.skip, definition.skip == PipelineSkip::ALL);
        let flags = [
            ("REPLACE", definition.on_duplicate == OnDuplicate::Replace),
            ("IGNORE", definition.on_duplicate == OnDuplicate::Skip),
            ("SKIP ALL ERRORS", skips_all),
            ("SKIP PARSER ERRORS", skip.parser && !skips_all),
            ("SKIP CONSTRAINT ERRORS", skip.constraint && !skips_all),
            ("SKIP DUPLICATE KEY ERRORS", skip.duplicate_key && !skips_all),
            ("STOP_ON_ERROR OFF", !definition.stop_on_error),
        ];
        lines.extend(flags.into_iter().filter(|(_, is_set)| *is_set).map(|(clause, _)| clause.to_owned()));
    }

    fn field(&self, field: &FieldMapping) -> String {
        let target = match &field.target {
            FieldTarget::Column(name) => backquote_identifier(name),
            FieldTarget::Variable(name) => format!("@{}", backquote_identifier(name)),
            FieldTarget::Discard => "@".to_owned(),
        };
        let path = match field.path.as_deref() {
            None => return target,
            Some([]) => "%".to_owned(),
            Some(names) => path(names),
        };
        match &field.default {
            None => format!("{target} <- {path}"),
            Some(None) => format!("{target} <- {path} DEFAULT NULL"),
            Some(Some(value)) => format!("{target} <- {path} DEFAULT {}", self.string(value)),
        }
    }

    fn string(&self, value: &str) -> String {
        let quoted = format!("'{}'", value.replace('\'', "''"));
        if self.escapes { quoted.replace('\\', "\\\\") } else { quoted }
    }
}

fn path(names: &[String]) -> String {
    names.iter().map(|name| backquote_identifier(name)).collect::<Vec<_>>().join("::")
}

fn csv_clauses(options: &FileOptions, lines: &mut Vec<String>) {
    let value = |name: &str| options.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str());
    let clause = |name: &str, words: &str| value(name).map(|value| format!("{words} {}", separator(value)));
    lines.extend(clause("encoding", "CHARACTER SET"));
    let groups: [(&str, &[(&str, &str)]); 2] = [
        ("FIELDS", &[("delimiter", "TERMINATED BY"), ("quote", "ENCLOSED BY"), ("escape", "ESCAPED BY")]),
        ("LINES", &[("terminator", "TERMINATED BY"), ("prefix", "STARTING BY")]),
    ];
    for (group, members) in groups {
        let clauses: Vec<String> = members.iter().filter_map(|&(name, words)| clause(name, words)).collect();
        lines.extend((!clauses.is_empty()).then(|| format!("{group} {}", clauses.join(" "))));
    }
    lines.extend(value("skip").map(|count| format!("IGNORE {count} LINES")));
    let enclosed = value("null_enclosed").map_or("", |_| " OPTIONALLY ENCLOSED");
    let marker = value("null").map(|marker| marker.replace('\\', "\\\\").replace('\'', "''"));
    lines.extend(marker.map(|marker| format!("NULL DEFINED BY '{marker}'{enclosed}")));
    lines.extend(value("null_padding").map(|_| "TRAILING NULLCOLS".to_owned()));
}

/// These clauses take backslash escapes in both dialects.
fn separator(value: &str) -> String {
    let escaped = value.replace('\\', "\\\\").replace('\t', "\\t").replace('\r', "\\r").replace('\n', "\\n");
    format!("'{}'", escaped.replace('\'', "''"))
}
