//! The sessions of a client, one after the other, and what becomes of statements when one of them breaks.
//!
//! A statement carries a random number, and its client notes any other under which something of it is about to be decided. When the
//! connection breaks another coordinator is asked for the outcome of these numbers: what was not committed under one of them never will be,
//! so that the statement can be run again.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::{Mutex, MutexGuard};
use stoa_rpc::session::{
    Answer, AnswerPart, Decisions, FINDS_OUT_WITHIN, HowFar, SessionService, StatementOutcome, random_number,
};
use stoa_rpc::{Cause, Failure, FailureKind, Io, Result, SessionClient};

use crate::answer::Taker;
use crate::settings::{Settings, last_column};
use crate::{Cancelled, Login, Options};

/// The pause before another coordinator is looked for again.
const PAUSE: Duration = Duration::from_millis(100);
/// How often a statement that waits for its turn checks whether it was cancelled.
const LOOK: Duration = Duration::from_millis(10);
/// How often a statement is run at most: one that is the end of every coordinator is not to be that for ever.
const RUNS: usize = 10;
/// What a statement gives whose own words were lost.
const DONE: &str = "done: the coordinator was lost after it had been committed";

/// See the module.
pub(crate) struct Sessions {
    io: Io,
    options: Options,
    /// The database that another session goes on with.
    database: Mutex<String>,
    /// The settings that it goes on with, once a SET has run.
    settings: Mutex<Option<Settings>>,
    /// The session in which user variables may have been set.
    with_variables: Mutex<Option<Weak<SessionClient>>>,
    now: Mutex<Arc<SessionClient>>,
    /// See [`crate::Client::changed_rows`].
    changed: Mutex<Option<u64>>,
    /// Held while a statement runs.
    turn: Mutex<()>,
}

/// Runs a statement in a session.
pub(crate) type Run<'a> = dyn Fn(&Arc<SessionClient>, &mut dyn Answer) -> Result<()> + 'a;

impl Sessions {
    pub fn connect(options: &Options) -> Result<Sessions> {
        let io = Io::start("stoa-client")?;
        let first = SessionClient::connect_with(&io, &options.addresses, &options.security, &options.login, true)?;
        let (options, database) = (options.clone(), Mutex::new(options.login.database.clone()));
        Ok(Sessions {
            io,
            options,
            database,
            settings: Mutex::default(),
            with_variables: Mutex::default(),
            now: Mutex::new(Arc::new(first)),
            changed: Mutex::default(),
            turn: Mutex::default(),
        })
    }

    pub fn address(&self) -> String {
        self.now.lock().address().to_owned()
    }

    pub fn is_connected(&self) -> bool {
        self.now.lock().alive()
    }

    pub fn in_transaction(&self) -> bool {
        self.now.lock().in_transaction()
    }

    pub fn changed_rows(&self) -> Option<u64> {
        *self.changed.lock()
    }

    /// The session; a new one on any coordinator if the last has broken, which knows whether that took a transaction with it.
    pub fn session(&self) -> Result<Arc<SessionClient>> {
        self.session_with(true)
    }

    /// `last_resort`: a coordinator with an outdated catalog will do.
    fn session_with(&self, last_resort: bool) -> Result<Arc<SessionClient>> {
        let mut now = self.now.lock();
        if !now.alive() {
            let options = &self.options;
            let (lost, database) = (now.in_transaction(), self.database.lock().clone());
            let login = Login { lost, database, ..options.login.clone() };
            let session = SessionClient::connect_with(&self.io, &options.addresses, &options.security, &login, last_resort)?;
            self.settings.lock().iter().try_for_each(|settings| settings.apply(&session))?;
            *now = Arc::new(session);
            if login.lost && !now.finds_out() {
                let what = "the coordinator was lost and the open transaction was rolled back: run the transaction again";
                return Err(Failure::new(FailureKind::Retryable, what));
            }
        }
        Ok(now.clone())
    }

    /// Makes a call that changes nothing, on another coordinator if the connection breaks under it.
    pub fn ask<T>(&self, call: impl Fn(&Arc<SessionClient>) -> Result<T>) -> Result<T> {
        let mut runs = 1;
        loop {
            let session = self.session()?;
            match call(&session) {
                Err(failure) if broke(&session, &failure) && runs < RUNS => runs += 1,
                done => return leave_if_lost(&session, done),
            }
        }
    }

    /// Runs statements by their text, or what only reads (`None`). If the connection breaks under them it finds out what came of them, and
    /// runs them again if that was nothing.
    pub fn run(&self, sql: Option<&str>, taker: &mut dyn Taker, cancelled: &Cancelled, run: &Run<'_>) -> Result<()> {
        let _turn = self.turn(cancelled)?;
        let done = self.run_again(sql, taker, cancelled, run);
        let noted = sql.map_or(Ok(()), |sql| self.note_state(sql));
        done.and(noted)
    }

    /// Remembers what a text may have changed in the session, for one that takes its place.
    fn note_state(&self, sql: &str) -> Result<()> {
        let session = self.now.lock().clone();
        // Without a reply the session is gone, and the next one begins as this one did.
        if has_statement(sql, "use")
            && let Ok(Some(name)) = last_column(&session, "SELECT database()").map(|mut names| names.pop())
        {
            *self.database.lock() = name;
        }
        if has_statement(sql, "set") {
            if has_variable(sql) {
                *self.with_variables.lock() = Some(Arc::downgrade(&session));
            }
            match Settings::of(&session) {
                Ok(settings) => *self.settings.lock() = Some(settings),
                Err(failure) if broke(&session, &failure) => return Err(not_known("the new settings may be lost", &failure)),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Fails if a text reads user variables that were lost with their session, until it sets some again: they would be NULL.
    fn check_variables(&self, sql: &str, session: &Arc<SessionClient>) -> Result<()> {
        let is_lost = self.with_variables.lock().as_ref().is_some_and(|owner| owner.as_ptr() != Arc::as_ptr(session));
        let what = "the coordinator was lost and the user variables were reset: set them again";
        if is_lost && has_variable(sql) && !has_statement(sql, "set") {
            Err(Failure::new(FailureKind::User, what))
        } else {
            Ok(())
        }
    }

    fn run_again(&self, sql: Option<&str>, taker: &mut dyn Taker, cancelled: &Cancelled, run: &Run<'_>) -> Result<()> {
        let (mut runs, mut sent) = (1, SentMessages::default());
        loop {
            let session = self.session()?;
            self.check_variables(sql.unwrap_or_default(), &session)?;
            let noted = (sql.is_some() && session.finds_out()).then(Noted::new);
            let failure =
                match run(&session, &mut Noting { taker, sent: &mut sent, noted: noted.clone(), changed: &self.changed }) {
                    Err(failure) if broke(&session, &failure) => failure,
                    done => return leave_if_lost(&session, done),
                };
            let outcome = match (sql, noted) {
                (None, _) => StatementOutcome::Never,
                _ if session.refused() => StatementOutcome::Never,
                (Some(sql), Some(noted)) => self.find_out(sql, &noted.all(), &session, &Since::now(), cancelled),
                (Some(_), None) => return Err(not_known("", &failure)),
            };
            match outcome {
                StatementOutcome::Committed => {
                    *self.changed.lock() = None;
                    return taker.part(AnswerPart::Text(DONE.to_owned(), None));
                }
                StatementOutcome::Never if taker.handed() => return Err(after_parts(&failure)),
                StatementOutcome::Never if runs == RUNS => return Err(lost_again(&failure)),
                StatementOutcome::Never => {
                    taker.restart();
                    sent.restart();
                }
                StatementOutcome::Unknown(why) => return Err(not_known(&why, &failure)),
            }
            runs += 1;
        }
    }

    /// Asks coordinators what came of a statement whose session broke, until one knows, for a while.
    pub fn find_out(
        &self,
        sql: &str,
        numbers: &[u64],
        lost: &SessionClient,
        since: &Since,
        cancelled: &Cancelled,
    ) -> StatementOutcome {
        loop {
            let asked = self.session_with(false).map(|session| (session.outcome(sql, numbers, cancelled), session));
            let why = match asked {
                // It may have been known once.
                Ok((Ok(StatementOutcome::Never), _)) if lost.suspended() || since.over() => {
                    "the outcome is no longer retained".to_owned()
                }
                Ok((Ok(outcome), _)) => return outcome,
                Ok((Err(failure), session)) if broke(&session, &failure) => failure.message,
                Ok((Err(failure), _)) => return StatementOutcome::Unknown(failure.message),
                Err(failure) => failure.message,
            };
            if lost.suspended() || since.over() || cancelled.load(Ordering::Relaxed) {
                return StatementOutcome::Unknown(why);
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Waits until no other statement runs.
    fn turn(&self, cancelled: &Cancelled) -> Result<MutexGuard<'_, ()>> {
        loop {
            if let Some(turn) = self.turn.try_lock_for(LOOK) {
                return Ok(turn);
            }
            if cancelled.load(Ordering::Relaxed) {
                return Err(Failure::cancelled());
            }
        }
    }
}

/// Whether a text may have a statement that begins with `keyword`.
fn has_statement(sql: &str, keyword: &str) -> bool {
    // A semicolon inside a comment must not hide the statement after it, so comments are skipped in the rest of the text.
    std::iter::once(sql).chain(sql.match_indices(';').map(|(at, _)| &sql[at + 1..])).any(|statement| {
        let mut rest = statement.trim_start_matches('\u{feff}').trim_start();
        while let Some((_, end)) = [("--", "\n"), ("/*", "*/")].iter().find(|(start, _)| rest.starts_with(start)) {
            rest = rest.split_once(end).map_or("", |(_, after)| after.trim_start());
        }
        rest.split(|c: char| !c.is_alphanumeric()).next().is_some_and(|word| word.eq_ignore_ascii_case(keyword))
    })
}

/// Whether a text has a user variable outside its strings.
fn has_variable(sql: &str) -> bool {
    let begins = |three: &[u8]| three[0] != b'@' && three[1] == b'@' && !b"@> ".contains(&three[2]);
    sql.split('\'').step_by(2).any(|code| code.as_bytes().windows(3).any(begins))
}

/// When a session was found broken, by a clock that stands while the machine sleeps and one that does not.
pub(crate) struct Since(Instant, SystemTime);

impl Since {
    pub fn now() -> Since {
        Since(Instant::now(), SystemTime::now())
    }

    /// Outcomes of that time may be forgotten soon.
    fn over(&self) -> bool {
        self.0.elapsed().max(self.1.elapsed().unwrap_or_default()) > FINDS_OUT_WITHIN
    }
}

/// Whether a call failed with its connection, so that its outcome is unknown.
pub(crate) fn broke(session: &SessionClient, failure: &Failure) -> bool {
    failure.kind == FailureKind::Retryable && !session.alive()
}

/// The outcome of a call. After a failure that another coordinator may not have, the next call of the client enters one again.
pub(crate) fn leave_if_lost<T>(session: &SessionClient, outcome: Result<T>) -> Result<T> {
    if outcome.as_ref().is_err_and(|failure| failure.kind == FailureKind::Retryable) {
        session.leave();
    }
    outcome
}

/// What came of a statement cannot be found out.
pub(crate) fn not_known(why: &str, failure: &Failure) -> Failure {
    let why = if why.is_empty() { String::new() } else { format!("{why}; ") };
    let what = "lost connection to the coordinator during a statement: its outcome is unknown";
    Failure::new(FailureKind::Retryable, format!("{what} ({why}{})", failure.message)).because(Cause::UnknownOutcome)
}

fn after_parts(failure: &Failure) -> Failure {
    let what = "lost connection to the coordinator after part of the result was delivered: run the statement again";
    Failure::new(FailureKind::Retryable, format!("{what} ({})", failure.message))
}

fn lost_again(failure: &Failure) -> Failure {
    let what = format!("a coordinator was lost {RUNS} times during the statement: nothing was changed");
    Failure::new(FailureKind::Retryable, format!("{what} ({})", failure.message))
}

/// The numbers of the transactions of a call.
struct Noted {
    number: u64,
    others: Mutex<Vec<u64>>,
}

impl Noted {
    fn new() -> Arc<Noted> {
        Arc::new(Noted { number: random_number(), others: Mutex::default() })
    }

    fn all(&self) -> Vec<u64> {
        std::iter::once(self.number).chain(self.others.lock().iter().copied()).collect()
    }
}

impl Decisions for Noted {
    fn number(&self) -> u64 {
        self.number
    }

    fn note(&self, transaction: u64) -> Result<()> {
        if transaction != self.number {
            self.others.lock().push(transaction);
        }
        Ok(())
    }
}

/// The messages of statements in their order, so that none is handed on twice when they are run again.
#[derive(Default)]
struct SentMessages {
    now: Vec<String>,
    /// Of the run before.
    before: VecDeque<String>,
}

impl SentMessages {
    fn restart(&mut self) {
        self.before.extend(self.now.drain(..));
    }

    /// Whether the caller has heard a text already.
    fn again(&mut self, text: &str) -> bool {
        self.now.push(text.to_owned());
        let again = self.before.front().is_some_and(|before| before == text);
        if again {
            self.before.pop_front();
        } else {
            // It went another way this time.
            self.before.clear();
        }
        again
    }
}

/// Takes what a statement gives, and notes its transactions and the rows that it changed.
struct Noting<'a> {
    taker: &'a mut dyn Taker,
    sent: &'a mut SentMessages,
    noted: Option<Arc<Noted>>,
    changed: &'a Mutex<Option<u64>>,
}

impl Answer for Noting<'_> {
    fn takes_packed(&self) -> bool {
        self.taker.takes_packed()
    }

    fn part(&mut self, part: AnswerPart) -> Result<()> {
        if let AnswerPart::Text(text, changed) = &part {
            if self.sent.again(text) {
                return Ok(());
            }
            *self.changed.lock() = *changed;
        }
        self.taker.part(part)
    }

    fn follows(&self) -> bool {
        self.taker.follows()
    }

    fn follow(&mut self, how_far: HowFar) {
        self.taker.follow(how_far);
    }

    fn decisions(&self) -> Option<Arc<dyn Decisions>> {
        self.noted.clone().map(|noted| noted as Arc<dyn Decisions>)
    }
}

#[cfg(test)]
mod tests {
    use super::has_statement;

    #[test]
    fn texts_with_use() {
        for text in ["USE shop", "use `shop`;", "SELECT 1; use shop; SELECT 2", "-- a comment\n  USE\tshop"] {
            assert!(has_statement(text, "use"), "{text}");
        }
        assert!(!["SELECT 'use', used FROM user", "é", ""].iter().any(|text| has_statement(text, "use")));
        assert!(has_statement("/* a; b */ SET@a = 1", "set") && !has_statement("UPDATE t\nSET a = 1", "set"));
    }
}
