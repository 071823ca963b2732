//! The shell on a pseudo-terminal, and its terminators and help in scripts.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::{FromRawFd, OwnedFd};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::ptr::null_mut;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_testing::wait_until;

use crate::binary::{fails, stoa};

const FIRST_ROW: &str = "*************************** 1. row ***************************\n";
const TALL: &str = "SELECT i * 1001 AS n FROM generate_series(1, 9000) t (i) ORDER BY i;";
/// Numbers the lines, so that they differ from those that the shell prints itself.
const NUMBERING: &str = "cat -n";

fn sql(folder: &Path) -> Command {
    let mut command = stoa(&["sql", "--threads", "1", "--data", folder.join("data").to_str().unwrap()]);
    command.env("STOA_HISTORY", folder.join("history")).env("TERM", "xterm").env_remove("STOA_PAGER").env_remove("PAGER");
    command
}

/// A shell on a terminal of 80 columns and 24 rows.
struct Terminal {
    child: Child,
    keys: File,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    /// Standard output goes to the terminal too, unless there is a file for it.
    fn start(command: &mut Command, output: Option<File>) -> Terminal {
        let (mut master, mut slave) = (0, 0);
        let mut size = libc::winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
        // SAFETY: the pointers are valid or null, and on success both descriptors are new and owned by nothing else.
        let (master, slave) = unsafe {
            assert_eq!(libc::openpty(&raw mut master, &raw mut slave, null_mut(), null_mut(), &raw mut size), 0);
            (File::from_raw_fd(master), OwnedFd::from_raw_fd(slave))
        };
        // Unlike the originals, clones are not inherited by the children of other tests.
        let (keys, mut shown) = (master.try_clone().unwrap(), master.try_clone().unwrap());
        let terminal = || Stdio::from(slave.try_clone().unwrap());
        command.stdin(terminal()).stdout(output.map_or_else(terminal, Stdio::from)).stderr(terminal());
        drop((master, slave));
        let (child, screen) = (command.spawn().unwrap(), Arc::<Mutex<Vec<u8>>>::default());
        let (filled, mut buffer) = (screen.clone(), [0; 4096]);
        std::thread::spawn(move || {
            while let Ok(length @ 1..) = shown.read(&mut buffer) {
                filled.lock().extend_from_slice(&buffer[..length]);
            }
        });
        Terminal { child, keys, screen }
    }

    fn with(folder: &Path, variables: &[(&str, &str)]) -> Terminal {
        let terminal = Terminal::start(sql(folder).envs(variables.iter().copied()), None);
        terminal.until_prompt_after("for help");
        terminal
    }

    fn until_prompt_after(&self, text: &str) -> String {
        let shown = wait_until(&format!("the shell prompts after '{text}'"), || {
            let shown = String::from_utf8_lossy(&self.screen.lock()).replace('\r', "");
            if shown.rsplit_once(text).is_some_and(|(_, rest)| rest.contains("stoa> ")) { Ok(shown) } else { Err(shown) }
        });
        self.screen.lock().clear();
        shown
    }

    /// Types lines, and returns all that is shown until the prompt after `last`.
    fn enter(&mut self, lines: &str, last: &str) -> String {
        write!(self.keys, "{}\r", lines.replace('\n', "\r")).unwrap();
        self.until_prompt_after(last)
    }

    fn run(&mut self, lines: &str) -> String {
        self.enter(lines, " ms\n")
    }

    fn quit(mut self) {
        self.keys.write_all(b"quit\r").unwrap();
        assert!(wait_until("the shell ends", || self.child.try_wait().unwrap()).success());
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn only_results_that_do_not_fit_are_paged() {
    let folder = tempfile::tempdir().unwrap();
    let mut shell = Terminal::with(folder.path(), &[("STOA_PAGER", NUMBERING), ("PAGER", "false")]);
    let is_paged = |shown: String| shown.contains("     1\t");
    assert!(!is_paged(shell.run("SELECT repeat('é', 76) AS a;")));
    assert!(is_paged(shell.run("SELECT repeat('é', 77) AS a;")));
    assert!(is_paged(shell.run("SELECT repeat('漢', 39) AS a;")));
    assert!(!is_paged(shell.run("SELECT * FROM generate_series(1, 15); SELECT * FROM generate_series(1, 15);")));
    assert!(is_paged(shell.run("SELECT * FROM generate_series(1, 15)\\G")));
    assert!(!is_paged(shell.enter("help date_trunc", "Example")));
    let tall = shell.run(TALL);
    assert!(tall.contains("\t│ 9009000 │") && tall.contains("\t9000 rows"), "{tall}");
    shell.enter("\\pager off", "pager is off");
    assert!(!is_paged(shell.run(TALL)));
    shell.enter("\\pager on", "pager is cat -n");
    shell.enter("\\format csv", "\n");
    assert!(shell.run(TALL).contains("9001\t9009000\n"));
    shell.quit();
}

#[test]
fn a_pager_may_quit_early_or_be_missing() {
    let folder = tempfile::tempdir().unwrap();
    for (variable, prints_all) in [
        (("PAGER", "head -n 5"), false),
        (("PAGER", "no-such-pager"), true),
        (("STOA_PAGER", ""), true),
        (("PATH", folder.path().to_str().unwrap()), true),
    ] {
        let mut shell = Terminal::with(folder.path(), &[variable]);
        let shown = shell.run(&format!("{TALL} CREATE TABLE later (a INT);"));
        assert!(shown.contains(" 1001 ") && !shown.contains("error"), "{variable:?}: {shown}");
        assert_eq!(shown.contains("9009000"), prints_all, "{variable:?}");
        assert!(shell.run("DROP TABLE later;").contains("dropped"), "{variable:?}");
        shell.quit();
    }
}

#[test]
fn redirected_output_is_not_paged() {
    let folder = tempfile::tempdir().unwrap();
    let (path, mut command) = (folder.path().join("output"), sql(folder.path()));
    let mut shell = Terminal::start(command.env("STOA_PAGER", NUMBERING), Some(File::create(&path).unwrap()));
    let written = |text: &str| Some(fs::read_to_string(&path).unwrap()).filter(|written| written.contains(text));
    wait_until("the shell prompts", || written("stoa> "));
    write!(shell.keys, "{TALL}\r").unwrap();
    assert!(wait_until("the result is written", || written("9000 rows")).contains("\n│ 9009000 │\n"));
}

#[test]
fn the_shell_takes_help_and_backslash_terminators() {
    let folder = tempfile::tempdir().unwrap();
    let mut shell = Terminal::with(folder.path(), &[("STOA_PAGER", "")]);
    for command in ["help", "help;", "HELP", "\\h", "\\?"] {
        assert!(shell.enter(command, "describe a scalar function").contains("\\G"), "{command}");
    }
    assert!(shell.enter("\\h upper", "Example").contains("upper("));
    shell.enter("help nothing", "error: no help for 'nothing'");
    let shown = shell.run("SELECT 'a\\G\nb' AS text, -- \\G\n2 AS n\\G");
    assert!(shown.contains(&format!("{FIRST_ROW}text: a\\G\nb\n   n: 2\n1 row\n")), "{shown}");
    assert!(shell.run("SELECT 6 * 7 AS n\\g").contains("│ 42 │"));
    shell.quit();
}

#[test]
fn scripts_take_help_and_backslash_terminators() {
    let folder = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| sql(folder.path()).args(["--format", "csv"]).args(arguments).output().unwrap();
    let printed = |output: Output| {
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let script =
        "SELECT 1 AS a; SELECT NULL AS \"\\G\", '\\g' AS 名前 /* \\G */\\G\nSELECT 3 AS c\\gSELECT 4 WHERE false\\G -- end";
    let expected = format!("a\n1\n{FIRST_ROW}  \\G: NULL\n名前: \\g\n1 row\nc\n3\n0 rows\n");
    let path = folder.path().join("script.sql");
    fs::write(&path, script).unwrap();
    assert_eq!(printed(run(&["-c", script])), expected);
    assert_eq!(printed(run(&["-f", path.to_str().unwrap()])), expected);
    assert_eq!(
        printed(sql(folder.path()).args(["--format", "csv"]).stdin(File::open(&path).unwrap()).output().unwrap()),
        expected
    );
    fails(&run(&["-c", "SELECT 1\\G\nSELECT 2\\g SELECT nothing\\G"]), "line 2, column 19");
    let in_mysql = printed(run(&["-c", "/* dialect: mysql */ SELECT 5 / 2 AS q\\G SELECT 5 / 2 AS q\\G"]));
    assert_eq!(in_mysql, format!("{FIRST_ROW}q: 2.5000\n1 row\n").repeat(2));
    let helped = printed(run(&["-c", "help iif\nhelp functions; SELECT 1 AS help"]));
    assert!(helped.starts_with("if(condition, a, b)") && helped.contains("regexp_replace") && helped.ends_with("\nhelp\n1\n"));
}

#[test]
fn the_shell_archives_its_last_commits_before_it_ends() {
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("archive").display().to_string();
    let start = format!("CREATE TABLE t (a INT); ALTER DATABASE SET ARCHIVE TO '{archive}'");
    assert!(sql(folder.path()).args(["-c", &start]).status().unwrap().success());
    for round in 1..=5 {
        let mut shell = Terminal::with(folder.path(), &[]);
        shell.run("INSERT INTO t VALUES (1);");
        shell.quit();
        let restore = format!("RESTORE DATABASE FROM '{archive}' AT LATEST; SELECT count(*) AS n FROM t");
        let restored = sql(&folder.path().join(round.to_string())).args(["--format", "csv", "-c", &restore]).output().unwrap();
        assert!(restored.stdout.ends_with(format!("n\n{round}\n").as_bytes()), "{restored:?}");
    }
}
