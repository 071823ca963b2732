//! Finds the end of a stored program, whose body contains semicolons. No statement of a body may be taken for one of the text.
//!
//! BEGIN and END can also be column names, so counting them could end a body early. But only a block has a statement that begins with END
//! or UNTIL, and programs do not nest. A body therefore extends to the last such statement before the next program.

use stoa_error::Cause;

use super::{MySqlPart, MySqlStatement, MySqlToken};
use crate::SqlError;

/// Reduces each program among the pieces between semicolons to its verb, kind and name. A function whose body is one RETURN
/// only loses its BEGIN and END.
pub(super) fn without_bodies(mut pieces: Vec<MySqlStatement<'_>>) -> Result<Vec<MySqlStatement<'_>>, SqlError> {
    let mut at = 0;
    while at < pieces.len() {
        if let Some((position, is_block)) = simple_function(&pieces[at..]) {
            if is_block {
                pieces[at].parts.remove(position - 1);
                pieces.remove(at + 1);
            }
        } else if let Some(kind) = kind_position(&pieces[at].parts) {
            let length = if has_body(&pieces[at].parts) { program_length(&pieces[at..])? } else { 1 };
            pieces.drain(at + 1..at + length);
            let parts = &mut pieces[at].parts;
            let name = kind + 1 + parts[kind + 1..].iter().take_while(|part| is_any(part, &["IF", "NOT", "EXISTS"])).count();
            let is_qualified = parts.get(name + 1).is_some_and(|part| part.token == MySqlToken::Symbol(b'.'));
            parts.truncate(name + if is_qualified { 3 } else { 1 });
            parts.drain(1..kind);
        }
        at += 1;
    }
    Ok(pieces)
}

/// The position of RETURN in a function, if no statement precedes it, and whether it follows BEGIN. `is_any` tests a token for words.
pub(crate) fn single_return<T>(tokens: &[T], is_any: impl Fn(&T, &[&str]) -> bool) -> Option<(usize, bool)> {
    let returns = tokens.iter().position(|token| is_any(token, &["RETURNS"]))?;
    let at = returns + tokens[returns..].iter().position(|token| is_any(token, &["RETURN"]))?;
    let is_block = is_any(&tokens[at - 1], &["BEGIN"]);
    let mut head = tokens[returns..at - usize::from(is_block)].iter();
    (!head.any(|token| is_any(token, &["BEGIN", "THEN", "DO", "LOOP", "REPEAT", "DECLARE"]))).then_some((at, is_block))
}

/// [`single_return`] of the CREATE FUNCTION that the pieces begin with, if its block ends after that statement.
fn simple_function(pieces: &[MySqlStatement<'_>]) -> Option<(usize, bool)> {
    let parts = &pieces[0].parts;
    (parts[kind_position(parts)?].token.is("FUNCTION") && parts[0].token.is("CREATE")).then_some(())?;
    let is_closed = pieces.get(1).is_some_and(|next| matches!(&next.parts[..], [only] if only.token.is("END")));
    single_return(parts, is_any).filter(|(_, is_block)| is_closed || !is_block)
}

fn is_any(part: &MySqlPart<'_>, words: &[&str]) -> bool {
    words.iter().any(|word| part.token.is(word))
}

/// The position of `kind` in `CREATE | ALTER [OR REPLACE] [DEFINER = account] [AGGREGATE] kind`.
fn kind_position(parts: &[MySqlPart<'_>]) -> Option<usize> {
    is_any(parts.first()?, &["CREATE", "ALTER"]).then_some(())?;
    let is_prefix = |pair: &[MySqlPart<'_>]| {
        !matches!(pair[1].token, MySqlToken::Word(_))
            || matches!(pair[0].token, MySqlToken::Symbol(b'=' | b'@' | b'.' | b'-'))
            || is_any(&pair[1], &["OR", "REPLACE", "DEFINER", "AGGREGATE"])
    };
    let at = 1 + parts.windows(2).position(|pair| !is_prefix(pair))?;
    is_any(&parts[at], &ProgramKind::ALL.map(ProgramKind::keyword)).then_some(at)
}

fn has_body(parts: &[MySqlPart<'_>]) -> bool {
    kind_position(parts).is_some() && parts.iter().any(|part| is_any(part, &["CREATE", "DO"]))
}

/// The number of pieces of the program that they begin with.
fn program_length(pieces: &[MySqlStatement<'_>]) -> Result<usize, SqlError> {
    let next = 1 + pieces[1..].iter().take_while(|piece| !has_body(&piece.parts)).count();
    let closes = |piece: &MySqlStatement<'_>| piece.parts.first().is_some_and(|part| is_any(part, &["END", "UNTIL"]));
    let length = 1 + pieces[..next].iter().rposition(closes).unwrap_or(0);
    // A client without DELIMITER sends the rest of the body as statements, unless an error stops it.
    if (length > 1 && length == pieces.len()) || is_closed(&pieces[..length]) {
        return Ok(length);
    }
    Err(SqlError::new("could not find the END of the stored program: send it as one statement, with DELIMITER")
        .because(Cause::Syntax))
}

/// Whether there is an END for everything that looks like the start of a block.
fn is_closed(pieces: &[MySqlStatement<'_>]) -> bool {
    let (mut opened, mut closed) = (0, 0);
    for piece in pieces {
        let mut after_if = false;
        for (at, part) in piece.parts.iter().enumerate() {
            let before = piece.parts[..at].last();
            if before.is_some_and(|before| before.token == MySqlToken::Symbol(b'.')) {
                continue;
            }
            closed += usize::from(part.token.is("END"));
            let precedes_word = piece.parts.get(at + 1).is_some_and(|next| !matches!(next.token, MySqlToken::Symbol(_)));
            let opens = is_any(part, &["CASE", "LOOP", "WHILE"]) || (precedes_word && is_any(part, &["BEGIN", "REPEAT"]));
            opened += usize::from(opens && !before.is_some_and(|before| before.token.is("END")));
            // The function IF has no THEN.
            opened += usize::from(after_if && part.token.is("THEN"));
            after_if = part.token.is("IF") || (after_if && !is_any(part, &["THEN", "WHEN"]));
        }
    }
    opened <= closed
}

/// A kind of stored program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgramKind {
    /// A stored procedure.
    Procedure,
    /// A stored or loadable function.
    Function,
    /// A trigger.
    Trigger,
    /// A scheduled event.
    Event,
}

impl ProgramKind {
    pub(crate) const ALL: [ProgramKind; 4] = [Self::Procedure, Self::Function, Self::Trigger, Self::Event];

    /// Its name in SQL.
    #[must_use]
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Procedure => "PROCEDURE",
            Self::Function => "FUNCTION",
            Self::Trigger => "TRIGGER",
            Self::Event => "EVENT",
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Quoting, mysql_statements};

    fn split(text: &str) -> Option<String> {
        let statements = mysql_statements(text.as_bytes(), Quoting::default()).ok()?;
        let texts: Vec<String> = statements.iter().map(super::MySqlStatement::to_sql).collect();
        Some(texts.join(" ; ").split_whitespace().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_body_yields_no_statements() {
        for body in [
            "DELETE FROM t",
            "BEGIN END",
            "SELECT IF(a, REPEAT('a', 2), 1), CASE WHEN a THEN 1 END",
            "BEGIN SELECT end FROM t; DELETE FROM t; END",
            "l: BEGIN DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END; BEGIN DO 1; END; DROP EVENT e; END l",
            "IF (a) THEN DO 1; ELSEIF b THEN DO 2; ELSE DELETE FROM t; END IF",
            "REPEAT DO 1; DELETE FROM t; UNTIL a END REPEAT",
            "WHILE a DO CASE a WHEN 1 THEN DO 1; END CASE; DELETE FROM t; END WHILE",
        ] {
            let program = format!("/*!50003 CREATE*/ /*!50017 DEFINER=event@localhost*/ /*!50003 PROCEDURE d.p() {body} */");
            let expected = "CREATE PROCEDURE d.p ; SELECT 1 ; CREATE PROCEDURE d.p";
            assert_eq!(split(&format!("{program}; SELECT 1; {program}")).as_deref(), Some(expected), "{body}");
        }
    }

    #[test]
    fn a_function_keeps_a_body_of_one_return() {
        for (body, kept) in [
            ("RETURN 1", "() RETURNS INT RETURN 1"),
            ("BEGIN RETURN CASE WHEN a THEN 1 END; END", "() RETURNS INT RETURN CASE WHEN a THEN 1 END"),
            ("BEGIN RETURN 1; DELETE FROM t; END", ""),
            ("BEGIN DECLARE a INT; RETURN a; END", ""),
            ("IF a THEN RETURN 1; END IF", ""),
        ] {
            let found = split(&format!("CREATE FUNCTION f() RETURNS INT {body}; SELECT 1"));
            assert_eq!(found, Some(format!("CREATE FUNCTION f{kept} ; SELECT 1")), "{body}");
        }
    }

    #[test]
    fn an_unfinished_body_is_an_error() {
        for body in ["BEGIN DO 1", "IF a THEN DO 1; DELETE FROM t", "BEGIN IF a THEN DO 1; END IF; DELETE FROM t"] {
            assert_eq!(split(&format!("CREATE PROCEDURE p() {body}")), None, "{body}");
        }
    }
}
