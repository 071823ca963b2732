//! The statements that manage a cluster.

use sqlparser::tokenizer::Token;
use stoa_admin::{AdminCommand, parse_address};

use super::collations;
use super::cursor::Cursor;
use crate::{CreateTable, SqlError, Statement};

/// `CREATE DATABASE [IF NOT EXISTS] d [PARTITIONS n] [REDUNDANCY n] [DURABILITY SYNC | ASYNC]`, behind CREATE DATABASE.
pub(super) fn create_database(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_not_exists = cursor.take("IF");
    if if_not_exists {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
    }
    let name = cursor.name()?;
    if cursor.take("FROM") {
        return super::catalog_database::create(cursor, name, if_not_exists);
    }
    let (mut partitions, mut redundancy, mut asynchronous) = (0, 0, false);
    let mut options = CreateTable::default();
    let mut substituted = None;
    loop {
        substituted = collations::substituted(&cursor).or(substituted);
        if cursor.take("DURABILITY") {
            cursor.take_token(&Token::Eq);
            asynchronous = is_async(&mut cursor)?;
        } else if cursor.take("PARTITIONS") {
            cursor.take_token(&Token::Eq);
            partitions = positive(&mut cursor)?;
        } else if cursor.take("REDUNDANCY") {
            cursor.take_token(&Token::Eq);
            redundancy = positive(&mut cursor)?;
        } else if cursor.take("ENCRYPTION") || cursor.take_two("DEFAULT", "ENCRYPTION") {
            cursor.take_token(&Token::Eq);
            if !super::set::name(&mut cursor)?.eq_ignore_ascii_case("N") {
                return Err(SqlError::unsupported("ENCRYPTION"));
            }
        } else if collations::option(&mut cursor, &mut options)? {
        } else {
            break;
        }
    }
    cursor.expect_end()?;
    Ok(Statement::Admin(
        match options
            .collation
            .filter(|collation| !collation.is_coercible())
            .map(|own| collations::command_name(own, substituted))
        {
            Some(collation) => {
                AdminCommand::CreateCollatedDatabase { name, if_not_exists, partitions, redundancy, asynchronous, collation }
            }
            None => AdminCommand::CreateDatabase { name, if_not_exists, partitions, redundancy, asynchronous },
        },
    ))
}

/// `d {[SET] REDUNDANCY [=] n | SPLIT PARTITIONS | COLLATE c}`, after ALTER DATABASE.
pub(super) fn alter_database(mut cursor: Cursor<'_>, explain: bool) -> Result<Statement, SqlError> {
    // Without a name, the session supplies its current database.
    if !explain
        && cursor.peek().is_some()
        && let Ok(statement) = collations::alter_database(cursor.clone(), String::new())
    {
        return Ok(statement);
    }
    let database = cursor.name()?;
    let command = if cursor.take("REDUNDANCY") || cursor.take_two("SET", "REDUNDANCY") {
        cursor.take_token(&Token::Eq);
        let redundancy = number(&mut cursor)?;
        if explain {
            AdminCommand::ExplainSetRedundancy { database, redundancy }
        } else {
            AdminCommand::SetRedundancy { database, redundancy }
        }
    } else if cursor.take("SPLIT") {
        cursor.expect("PARTITIONS")?;
        if explain { AdminCommand::ExplainSplitPartitions { database } } else { AdminCommand::SplitPartitions { database } }
    } else if explain || cursor.peek_word().as_deref() == Some("PARTITIONS") {
        return Err(cursor.error("expected REDUNDANCY or SPLIT PARTITIONS"));
    } else {
        return collations::alter_database(cursor, database);
    };
    cursor.expect_end()?;
    Ok(Statement::Admin(command))
}

/// SYNC or ASYNC.
fn is_async(cursor: &mut Cursor<'_>) -> Result<bool, SqlError> {
    if cursor.take("SYNC") {
        return Ok(false);
    }
    if cursor.take("ASYNC") { Ok(true) } else { Err(cursor.error("expected SYNC or ASYNC")) }
}

/// `DROP DATABASE [IF EXISTS] d [CASCADE] [PURGE]`, behind DROP DATABASE. What it has is dropped in any case.
pub(super) fn drop_database(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_exists = cursor.take("IF");
    if if_exists {
        cursor.expect("EXISTS")?;
    }
    let name = cursor.name()?;
    cursor.take("CASCADE");
    if cursor.take("PURGE") {
        return super::recycle::end(&cursor, crate::Recycle::DropDatabase { name, if_exists });
    }
    cursor.expect_end()?;
    Ok(Statement::Admin(AdminCommand::DropDatabase { name, if_exists }))
}

/// `ADD LEAF 'HOST:PORT' [INTO GROUP n]`, `ADD AGGREGATOR 'HOST:PORT'`.
pub(super) fn add(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("AGGREGATOR") || cursor.take("COORDINATOR") {
        let address = address(&mut cursor)?;
        cursor.expect_end()?;
        return Ok(Statement::Admin(AdminCommand::AddCoordinator { address }));
    }
    if !cursor.take("LEAF") {
        return Err(cursor.error("expected LEAF or AGGREGATOR"));
    }
    let address = address(&mut cursor)?;
    let mut group = 0;
    if cursor.take("INTO") {
        cursor.expect("GROUP")?;
        group = positive(&mut cursor)?;
    }
    cursor.expect_end()?;
    Ok(Statement::Admin(AdminCommand::AddLeaf { address, group }))
}

/// `REMOVE LEAF 'HOST:PORT' [FORCE]`, `REMOVE AGGREGATOR 'HOST:PORT'`.
pub(super) fn remove(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("AGGREGATOR") || cursor.take("COORDINATOR") {
        let address = address(&mut cursor)?;
        cursor.expect_end()?;
        return Ok(Statement::Admin(AdminCommand::RemoveCoordinator { address }));
    }
    if !cursor.take("LEAF") {
        return Err(cursor.error("expected LEAF or AGGREGATOR"));
    }
    let address = address(&mut cursor)?;
    let force = cursor.take("FORCE");
    cursor.expect_end()?;
    Ok(Statement::Admin(AdminCommand::RemoveLeaf { address, force }))
}

/// `ATTACH LEAF {'HOST:PORT' | ALL}`, `DETACH LEAF 'HOST:PORT' [FORCE]`.
pub(super) fn attach_or_detach(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let attach = cursor.take("ATTACH");
    if !attach {
        cursor.expect("DETACH")?;
    }
    cursor.expect("LEAF")?;
    let command = if attach {
        let all = cursor.take("ALL");
        let address = if all { String::new() } else { address(&mut cursor)? };
        // Accepted for compatibility: it is the default here.
        cursor.take_two("NO", "REBALANCE");
        AdminCommand::AttachLeaf { address }
    } else {
        let address = address(&mut cursor)?;
        AdminCommand::DetachLeaf { address, force: cursor.take("FORCE") }
    };
    cursor.expect_end()?;
    Ok(Statement::Admin(command))
}

/// `REBALANCE PARTITIONS ON d [FULL]`, `REBALANCE ALL DATABASES [FULL]`.
pub(super) fn rebalance(mut cursor: Cursor<'_>, explain: bool) -> Result<Statement, SqlError> {
    cursor.expect("REBALANCE")?;
    let database = if cursor.take_two("ALL", "DATABASES") {
        String::new()
    } else {
        cursor.expect("PARTITIONS")?;
        cursor.expect("ON")?;
        cursor.name()?
    };
    let full = cursor.take("FULL");
    cursor.expect_end()?;
    let command =
        if explain { AdminCommand::ExplainRebalance { database, full } } else { AdminCommand::Rebalance { database, full } };
    Ok(Statement::Admin(command))
}

/// `RESTORE REDUNDANCY ON d`, behind RESTORE REDUNDANCY.
pub(super) fn restore_redundancy(mut cursor: Cursor<'_>, explain: bool) -> Result<Statement, SqlError> {
    cursor.expect("ON")?;
    let database = cursor.name()?;
    cursor.expect_end()?;
    let command =
        if explain { AdminCommand::ExplainRestoreRedundancy { database } } else { AdminCommand::RestoreRedundancy { database } };
    Ok(Statement::Admin(command))
}

/// `EXPLAIN` of a statement that manages a cluster, behind EXPLAIN; `None` if it is another one.
pub(super) fn explain(cursor: &mut Cursor<'_>) -> Option<Result<Statement, SqlError>> {
    if cursor.peek_word().as_deref() == Some("REBALANCE") {
        return Some(rebalance(cursor.clone(), true));
    }
    if cursor.take_two("ALTER", "DATABASE") || cursor.take_two("ALTER", "SCHEMA") {
        return Some(alter_database(cursor.clone(), true));
    }
    if cursor.take_two("RESTORE", "REDUNDANCY") {
        return Some(restore_redundancy(cursor.clone(), true));
    }
    if cursor.peek_word().as_deref() == Some("RECOVER") {
        return Some(recover(cursor.clone(), true));
    }
    (cursor.peek_word().as_deref() == Some("CLEAR")).then(|| clear_orphans(cursor.clone(), true))
}

/// `RECOVER FROM LEAVES 'HOST:PORT', ...`.
pub(super) fn recover(mut cursor: Cursor<'_>, explain: bool) -> Result<Statement, SqlError> {
    cursor.expect("RECOVER")?;
    cursor.expect("FROM")?;
    cursor.expect("LEAVES")?;
    let mut leaves = vec![address(&mut cursor)?];
    while cursor.take_token(&Token::Comma) {
        leaves.push(address(&mut cursor)?);
    }
    cursor.expect_end()?;
    let command = if explain { AdminCommand::ExplainRecover { leaves } } else { AdminCommand::Recover { leaves } };
    Ok(Statement::Admin(command))
}

/// `CANCEL REBALANCE [ON d]`.
pub(super) fn cancel(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.expect("CANCEL")?;
    cursor.expect("REBALANCE")?;
    let database = on_database(&mut cursor)?;
    cursor.expect_end()?;
    Ok(Statement::Admin(AdminCommand::CancelRebalance { database }))
}

/// `[ON d]`; empty without it.
fn on_database(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    if cursor.take("ON") { cursor.name() } else { Ok(String::new()) }
}

/// `CLEAR ORPHAN DATABASES`.
pub(super) fn clear_orphans(mut cursor: Cursor<'_>, explain: bool) -> Result<Statement, SqlError> {
    cursor.expect("CLEAR")?;
    cursor.expect("ORPHAN")?;
    cursor.expect("DATABASES")?;
    cursor.expect_end()?;
    Ok(Statement::Admin(if explain { AdminCommand::ExplainClearOrphans } else { AdminCommand::ClearOrphans }))
}

/// `KILL [CONNECTION | QUERY] n`.
pub(super) fn kill(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let is_query = cursor.take("QUERY");
    let connection = !is_query && cursor.take("CONNECTION");
    let id = number(&mut cursor)?;
    cursor.expect_end()?;
    Ok(if is_query { Statement::Admin(AdminCommand::KillQuery { query: id }) } else { Statement::Kill { id, connection } })
}

/// `SHOW ...`, behind SHOW; `None` if it is not of a cluster.
pub(super) fn show(cursor: &mut Cursor<'_>) -> Result<Option<Statement>, SqlError> {
    let command = if cursor.take("LEAVES") {
        AdminCommand::Leaves
    } else if cursor.take("AGGREGATORS") || cursor.take("COORDINATORS") {
        AdminCommand::Coordinators
    } else if cursor.take("PARTITIONS") {
        AdminCommand::Partitions { database: on_database(cursor)? }
    } else if cursor.take_two("CLUSTER", "NODES") {
        AdminCommand::ClusterNodes
    } else if cursor.take_two("CLUSTER", "STATUS") {
        AdminCommand::ClusterStatus
    } else if cursor.take("REBALANCE") {
        cursor.take_two("ALL", "DATABASES");
        cursor.expect("STATUS")?;
        AdminCommand::RebalanceStatus { database: on_database(cursor)? }
    } else {
        return Ok(None);
    };
    cursor.expect_end()?;
    Ok(Some(Statement::Admin(command)))
}

/// `'HOST:PORT'`, or `'HOST':PORT`.
fn address(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let Some(Token::SingleQuotedString(text) | Token::DoubleQuotedString(text)) = cursor.peek() else {
        return Err(cursor.error("expected an address 'HOST:PORT'"));
    };
    cursor.next();
    let text = if cursor.take_token(&Token::Colon) { format!("{text}:{}", number::<u16>(cursor)?) } else { text.clone() };
    parse_address(&text).map_err(SqlError::new)
}

/// `SET SKIP_OFFLINE_PARTITIONS = ON | OFF`, behind the name.
pub(super) fn leave_out(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.expect_token(&Token::Eq)?;
    let offline = cursor.take("ON");
    if !offline && !cursor.take("OFF") {
        return Err(cursor.error("expected ON or OFF"));
    }
    cursor.expect_end()?;
    Ok(Statement::LeaveOut { offline })
}

pub(super) fn number<N: std::str::FromStr>(cursor: &mut Cursor<'_>) -> Result<N, SqlError> {
    let found = match cursor.peek() {
        Some(Token::Number(digits, _)) => digits.parse().ok(),
        _ => None,
    };
    let found = found.ok_or_else(|| cursor.error("expected a number within range"))?;
    cursor.next();
    Ok(found)
}

/// A number above 0, which stands for a default in commands.
pub(super) fn positive<N: std::str::FromStr + Default + PartialEq>(cursor: &mut Cursor<'_>) -> Result<N, SqlError> {
    let at = cursor.clone();
    let found = number(cursor)?;
    if found == N::default() { Err(at.error("expected a positive number")) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use stoa_admin::AdminCommand;

    use crate::{Statement, parse};

    fn one(sql: &str) -> AdminCommand {
        match parse(sql).unwrap().pop() {
            Some(Statement::Admin(command)) => command,
            other => panic!("{sql}: {other:?}"),
        }
    }

    #[test]
    fn cluster_statements() {
        let add = |address: &str, group| AdminCommand::AddLeaf { address: address.into(), group };
        assert_eq!(one("ADD LEAF 'a:1'"), add("a:1", 0));
        assert_eq!(one("add leaf root@'10.0.0.1':3306 into group 2".replace("root@", "").as_str()), add("10.0.0.1:3306", 2));
        assert_eq!(one("ADD LEAF 'root@a:1'"), add("a:1", 0));
        let leaves = || vec!["a:1".to_owned(), "b:2".to_owned()];
        assert_eq!(one("RECOVER FROM LEAVES 'a:1', 'b:2'"), AdminCommand::Recover { leaves: leaves() });
        assert_eq!(one("EXPLAIN RECOVER FROM LEAVES 'a:1', 'b:2'"), AdminCommand::ExplainRecover { leaves: leaves() });
        assert_eq!(one("REMOVE LEAF 'a:1' FORCE"), AdminCommand::RemoveLeaf { address: "a:1".into(), force: true });
        let create = |partitions, redundancy, if_not_exists| AdminCommand::CreateDatabase {
            name: "d".into(),
            if_not_exists,
            partitions,
            redundancy,
            asynchronous: false,
        };
        for (sql, expected) in [("SYNC", false), ("= ASYNC", true)] {
            let created = one(&format!("CREATE DATABASE d DURABILITY {sql} PARTITIONS 8"));
            assert!(
                matches!(created, AdminCommand::CreateDatabase { asynchronous, partitions: 8, .. } if asynchronous == expected)
            );
        }
        assert_eq!(one("CREATE DATABASE d"), create(0, 0, false));
        assert_eq!(one("CREATE DATABASE IF NOT EXISTS d REDUNDANCY 2 PARTITIONS = 8"), create(8, 2, true));
        assert_eq!(one("ADD AGGREGATOR 'a:1'"), AdminCommand::AddCoordinator { address: "a:1".into() });
        assert_eq!(one("REMOVE COORDINATOR 'a:1'"), AdminCommand::RemoveCoordinator { address: "a:1".into() });
        assert_eq!(one("KILL QUERY 7"), AdminCommand::KillQuery { query: 7 });
        assert_eq!(one("SHOW PARTITIONS ON d"), AdminCommand::Partitions { database: "d".into() });
        assert_eq!(one("SHOW CLUSTER STATUS"), AdminCommand::ClusterStatus);
    }

    #[test]
    fn partitions_are_left_out_by_an_explicit_word() {
        for (value, offline) in [("ON", true), ("off", false)] {
            let parsed = parse(&format!("SET skip_offline_partitions = {value}")).unwrap();
            assert!(matches!(parsed[..], [Statement::LeaveOut { offline: found }] if found == offline), "{value}");
        }
        assert!(parse("SET skip_offline_partitions").is_err() && parse("SET skip_offline_partitions = 2").is_err());
    }

    #[test]
    fn statements_that_move_copies() {
        let (database, all) = (|| "d".to_owned(), String::new);
        let rebalance = |database, full| AdminCommand::Rebalance { database, full };
        let explain = |database, full| AdminCommand::ExplainRebalance { database, full };
        assert_eq!(one("REBALANCE PARTITIONS ON d"), rebalance(database(), false));
        assert_eq!(one("REBALANCE PARTITIONS ON d FULL"), rebalance(database(), true));
        assert_eq!(one("EXPLAIN REBALANCE ALL DATABASES FULL"), explain(all(), true));
        assert_eq!(one("REBALANCE ALL DATABASES"), rebalance(all(), false));
        assert_eq!(one("EXPLAIN REBALANCE PARTITIONS ON d"), explain(database(), false));
        assert_eq!(one("RESTORE REDUNDANCY ON d"), AdminCommand::RestoreRedundancy { database: database() });
        assert_eq!(one("EXPLAIN RESTORE REDUNDANCY ON d"), AdminCommand::ExplainRestoreRedundancy { database: database() });
        assert_eq!(one("CANCEL REBALANCE ON d"), AdminCommand::CancelRebalance { database: database() });
        assert_eq!(one("SHOW REBALANCE STATUS ON d"), AdminCommand::RebalanceStatus { database: database() });
        assert_eq!(one("SHOW REBALANCE ALL DATABASES STATUS"), AdminCommand::RebalanceStatus { database: all() });
        assert_eq!(one("CLEAR ORPHAN DATABASES"), AdminCommand::ClearOrphans);
        assert_eq!(one("EXPLAIN CLEAR ORPHAN DATABASES"), AdminCommand::ExplainClearOrphans);
        assert_eq!(one("ATTACH LEAF ALL"), AdminCommand::AttachLeaf { address: all() });
        assert_eq!(one("ATTACH LEAF 'a:1' NO REBALANCE"), AdminCommand::AttachLeaf { address: "a:1".into() });
        assert_eq!(one("DETACH LEAF 'a:1' FORCE"), AdminCommand::DetachLeaf { address: "a:1".into(), force: true });
    }

    #[test]
    fn wrong_cluster_statements_report_the_position() {
        for (sql, what) in [
            ("ADD LEAF", "expected an address"),
            ("ADD LEAF 'nowhere'", "expected HOST:PORT"),
            ("ADD LEAF 'a:99999'", "expected HOST:PORT"),
            ("CREATE DATABASE d PARTITIONS many", "expected a number"),
            ("CREATE DATABASE d DURABILITY 1", "expected SYNC or ASYNC"),
            ("KILL QUERY 99999999999999999999999", "expected a number"),
            ("ALTER DATABASE d SET REDUNDANCY = 256", "expected a number"),
            ("ALTER DATABASE d PARTITIONS 8", "SPLIT PARTITIONS"),
            ("ALTER DATABASE d SPLIT PARTITIONS 8", "expected the end"),
            ("EXPLAIN ALTER DATABASE d COLLATE nocase", "expected REDUNDANCY"),
            ("SHOW LEAVES NOW", "expected the end"),
        ] {
            let error = parse(sql).unwrap_err().to_string();
            assert!(error.contains(what), "{sql}: {error}");
        }
    }
}
