//! Optimizer hints: the `/*+ ... */` comment after SELECT. As in MySQL, an unknown or malformed hint has no effect.

use std::time::Duration;

use super::{MySqlStatement, MySqlToken};

impl MySqlStatement<'_> {
    /// The limit of a `MAX_EXECUTION_TIME(milliseconds)` hint on the first SELECT of the main query.
    pub(crate) fn max_execution_time(&self) -> Option<Duration> {
        let mut select = self.parts.iter().position(|part| part.token != MySqlToken::Symbol(b'('))?;
        if self.parts[select].token.is("WITH") {
            let mut depth = 0;
            select += self.parts[select..].iter().position(|part| {
                depth += i32::from(part.token == MySqlToken::Symbol(b'(')) - i32::from(part.token == MySqlToken::Symbol(b')'));
                depth == 0 && part.token.is("SELECT")
            })?;
        }
        let gap = self.text.get(self.parts[select].place.end..self.parts.get(select + 1)?.place.start)?;
        let comment = String::from_utf8_lossy(gap.trim_ascii_start().strip_prefix(b"/*+")?).to_ascii_uppercase();
        let (_, call) = comment.split_once("*/")?.0.split_once("MAX_EXECUTION_TIME")?;
        let milliseconds: u32 = call.trim_start().strip_prefix('(')?.split_once(')')?.0.trim().parse().ok()?;
        (milliseconds > 0).then(|| Duration::from_millis(milliseconds.into()))
    }
}
