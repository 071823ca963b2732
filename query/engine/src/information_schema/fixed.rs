//! Tables whose rows are always the same, and the columns of those that have none: there are no triggers and events.

use super::{CHARACTERS, Rows, Source, number, text, texts};

pub(super) const EVENTS: &str = "EVENT_CATALOG EVENT_SCHEMA EVENT_NAME DEFINER TIME_ZONE EVENT_BODY EVENT_DEFINITION EVENT_TYPE \
    EXECUTE_AT INTERVAL_VALUE INTERVAL_FIELD SQL_MODE STARTS ENDS STATUS ON_COMPLETION CREATED LAST_ALTERED LAST_EXECUTED \
    EVENT_COMMENT #ORIGINATOR CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION";
pub(super) const FILES: &str = "#FILE_ID FILE_NAME FILE_TYPE TABLESPACE_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME \
    LOGFILE_GROUP_NAME #LOGFILE_GROUP_NUMBER ENGINE FULLTEXT_KEYS #DELETED_ROWS #UPDATE_COUNT #FREE_EXTENTS #TOTAL_EXTENTS \
    #EXTENT_SIZE #INITIAL_SIZE #MAXIMUM_SIZE #AUTOEXTEND_SIZE CREATION_TIME LAST_UPDATE_TIME LAST_ACCESS_TIME #RECOVER_TIME \
    #TRANSACTION_COUNTER #VERSION ROW_FORMAT #TABLE_ROWS #AVG_ROW_LENGTH #DATA_LENGTH #MAX_DATA_LENGTH #INDEX_LENGTH #DATA_FREE \
    CREATE_TIME UPDATE_TIME CHECK_TIME #CHECKSUM STATUS EXTRA";
pub(super) const PARAMETERS: &str = "SPECIFIC_CATALOG SPECIFIC_SCHEMA SPECIFIC_NAME #ORDINAL_POSITION PARAMETER_MODE \
    PARAMETER_NAME DATA_TYPE #CHARACTER_MAXIMUM_LENGTH #CHARACTER_OCTET_LENGTH #NUMERIC_PRECISION #NUMERIC_SCALE \
    #DATETIME_PRECISION CHARACTER_SET_NAME COLLATION_NAME DTD_IDENTIFIER ROUTINE_TYPE";
pub(super) const PLUGINS: &str = "PLUGIN_NAME PLUGIN_VERSION PLUGIN_STATUS PLUGIN_TYPE PLUGIN_TYPE_VERSION PLUGIN_LIBRARY \
    PLUGIN_LIBRARY_VERSION PLUGIN_AUTHOR PLUGIN_DESCRIPTION PLUGIN_LICENSE LOAD_OPTION";
pub(super) const ROUTINES: &str = "SPECIFIC_NAME ROUTINE_CATALOG ROUTINE_SCHEMA ROUTINE_NAME ROUTINE_TYPE DATA_TYPE \
    #CHARACTER_MAXIMUM_LENGTH #CHARACTER_OCTET_LENGTH #NUMERIC_PRECISION #NUMERIC_SCALE #DATETIME_PRECISION CHARACTER_SET_NAME \
    COLLATION_NAME DTD_IDENTIFIER ROUTINE_BODY ROUTINE_DEFINITION EXTERNAL_NAME EXTERNAL_LANGUAGE PARAMETER_STYLE \
    IS_DETERMINISTIC SQL_DATA_ACCESS SQL_PATH SECURITY_TYPE CREATED LAST_ALTERED SQL_MODE ROUTINE_COMMENT DEFINER \
    CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION";
pub(super) const TRIGGERS: &str = "TRIGGER_CATALOG TRIGGER_SCHEMA TRIGGER_NAME EVENT_MANIPULATION EVENT_OBJECT_CATALOG \
    EVENT_OBJECT_SCHEMA EVENT_OBJECT_TABLE #ACTION_ORDER ACTION_CONDITION ACTION_STATEMENT ACTION_ORIENTATION ACTION_TIMING \
    ACTION_REFERENCE_OLD_TABLE ACTION_REFERENCE_NEW_TABLE ACTION_REFERENCE_OLD_ROW ACTION_REFERENCE_NEW_ROW CREATED SQL_MODE \
    DEFINER CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION";

/// Name, character set, protocol number, and whether it is that set's default. Stoa's own are in MySQL's range for user-defined collations.
const COLLATIONS: [(&str, &str, u64, bool); 21] = [
    ("latin1_swedish_ci", "latin1", 8, true),
    ("ascii_general_ci", "ascii", 11, true),
    ("utf8_general_ci", "utf8", 33, true),
    ("utf8mb4_general_ci", CHARACTERS, 45, true),
    ("utf8mb4_bin", CHARACTERS, 46, false),
    ("latin1_bin", "latin1", 47, false),
    ("latin1_general_ci", "latin1", 48, false),
    ("binary", "binary", 63, true),
    ("ascii_bin", "ascii", 65, false),
    ("utf8_bin", "utf8", 83, false),
    ("utf8_unicode_ci", "utf8", 192, false),
    ("utf8mb4_unicode_ci", CHARACTERS, 224, false),
    ("utf8mb4_unicode_520_ci", CHARACTERS, 246, false),
    ("utf8mb4_0900_ai_ci", CHARACTERS, 255, false),
    ("utf8mb4_0900_as_ci", CHARACTERS, 305, false),
    ("utf8mb4_0900_bin", CHARACTERS, 309, false),
    ("utf8mb4_general_nopad_ci", CHARACTERS, 1069, false),
    ("nocase", CHARACTERS, 2001, false),
    ("noaccent", CHARACTERS, 2002, false),
    ("nocase.noaccent", CHARACTERS, 2003, false),
    ("utf8mb4_uca1400_ai_ci", CHARACTERS, 2304, false),
];

/// Character sets that clients can use.
const CHARACTER_SETS: [(&str, &str, &str, u64); 5] = [
    ("ascii", "ascii_general_ci", "US ASCII", 1),
    ("binary", "binary", "Binary pseudo charset", 1),
    ("latin1", "latin1_swedish_ci", "cp1252 West European", 1),
    ("utf8", "utf8_general_ci", "UTF-8 Unicode", 3),
    (CHARACTERS, "utf8mb4_general_ci", "UTF-8 Unicode", 4),
];

pub(super) fn collations(_: &Source<'_>) -> Rows {
    let row = |(name, characters, id, default): &(&str, &str, u64, bool)| {
        let default = if *default { "Yes" } else { "" };
        let pads = stoa_plan::Collation::named(name).is_some_and(stoa_plan::Collation::pads);
        vec![
            text(*name),
            text(*characters),
            number(*id),
            text(default),
            text("Yes"),
            number(1),
            text(if pads { "PAD SPACE" } else { "NO PAD" }),
        ]
    };
    Ok(COLLATIONS.iter().map(row).collect())
}

pub(super) fn applicability(_: &Source<'_>) -> Rows {
    Ok(COLLATIONS.iter().map(|(name, characters, ..)| texts([name, characters]).to_vec()).collect())
}

pub(super) fn character_sets(_: &Source<'_>) -> Rows {
    let row = |(name, collation, what, bytes): &(&str, &str, &str, u64)| {
        vec![text(*name), text(*collation), text(*what), number(*bytes)]
    };
    Ok(CHARACTER_SETS.iter().map(row).collect())
}

pub(super) fn engines(_: &Source<'_>) -> Rows {
    let what = "Compressed columns, with transactions";
    Ok(vec![texts([super::tables::ENGINE, "DEFAULT", what, "YES", "NO", "NO"]).to_vec()])
}

pub(super) fn keywords(_: &Source<'_>) -> Rows {
    Ok(stoa_sql::reserved_words().into_iter().map(|word| vec![text(word), number(1)]).collect())
}
