//! The `help` command of `stoa sql`: the commands of the shell, and the scalar functions as the manual describes them.

use stoa_plan::functions::{FAMILIES, Function, NestedFunction};
use stoa_sql::{DEFINED, SPELLINGS};

use crate::{Error, Result};

pub(crate) const COMMANDS: &str = "\
Statements may span lines. Ctrl-C cancels a running query, Ctrl-D exits.
  ; or \\g         end a statement
  \\G              end a statement, and print each column on its own line
  \\d              list tables and views
  \\d NAME         describe a table or view
  \\timing         toggle statement timing
  \\format F       set the output format: table, csv, json, tsv, arrow or none
  \\pager [P]      set the pager: on, off or a command
  \\i FILE         run the statements in a file
  \\q, quit, exit  quit
  help, \\h, \\?    show this help
  help functions  list the scalar functions
  help FUNCTION   describe a scalar function";

/// Names per line in the list of functions.
const PER_LINE: usize = 3;

/// Whether a text starts with the command. No SQL statement does.
pub(crate) fn is_command(text: &[u8]) -> bool {
    ["help", "\\help", "\\h", "\\?"].iter().any(|word| {
        text.split_at_checked(word.len()).is_some_and(|(start, rest)| {
            start.eq_ignore_ascii_case(word.as_bytes())
                && rest.first().is_none_or(|next| *next == b';' || next.is_ascii_whitespace())
        })
    })
}

/// The answer to a command.
///
/// # Errors
/// If its topic is unknown.
pub(crate) fn answer(command: &str) -> Result<String> {
    let argument = command.split_once(char::is_whitespace).map_or("", |(_, argument)| argument);
    let topic = argument.trim_matches(|c: char| c.is_whitespace() || ";'\"()".contains(c)).to_lowercase();
    if topic.is_empty() {
        return Ok(COMMANDS.to_owned());
    }
    let entries = entries();
    if topic == "functions" {
        let mut names: Vec<&str> = entries.iter().flat_map(|entry| entry.names.iter().copied()).collect();
        names.sort_unstable();
        names.dedup();
        let line =
            |names: &[&str]| names.iter().map(|name| format!("{name:25}")).collect::<Vec<_>>().join(" ").trim_end().to_owned();
        return Ok(names.chunks(PER_LINE).map(line).collect::<Vec<_>>().join("\n"));
    }
    let found: Vec<String> = entries.iter().filter(|entry| entry.names.contains(&topic.as_str())).map(Entry::describe).collect();
    if found.is_empty() {
        return Err(Error::Invalid(format!("no help for '{topic}': the topics are the names that 'help functions' lists")));
    }
    Ok(found.join("\n\n"))
}

/// The description of a function.
struct Entry {
    names: Vec<&'static str>,
    usage: String,
    meaning: &'static str,
    /// A call and its result.
    example: Option<(&'static str, &'static str)>,
}

impl Entry {
    fn describe(&self) -> String {
        let example = self.example.map(|(call, result)| format!("\n  Example: {call} → {result}")).unwrap_or_default();
        format!("{}\n  {}{example}", self.usage, self.meaning)
    }
}

/// The functions that users can call by name. Internal ones are omitted, and so are the JSON overloads of list functions.
pub(crate) fn is_listed(function: Function) -> bool {
    match function {
        Function::Nested(_) => !function.name().contains(' '),
        _ => NestedFunction::named(function.name()).is_none(),
    }
}

fn entries() -> Vec<Entry> {
    let functions = FAMILIES.iter().filter(|(title, _)| !title.is_empty()).flat_map(|(_, members)| members());
    let native = functions.filter(|function| is_listed(*function)).map(Function::signature).map(|signature| Entry {
        names: [&[signature.name], signature.aliases].concat(),
        usage: signature.usage(),
        meaning: signature.meaning,
        example: signature.examples.first().copied(),
    });
    let spelled = SPELLINGS.into_iter().map(|spelling| Entry {
        names: names_in(spelling.usage),
        usage: spelling.usage.to_owned(),
        meaning: spelling.meaning,
        example: spelling.example,
    });
    let defined = DEFINED.iter().filter(|defined| !defined.name.contains(' ')).map(|defined| Entry {
        names: vec![defined.name],
        usage: format!("{}({})", defined.name, defined.parameters.join(", ")),
        meaning: defined.meaning.unwrap_or(defined.body),
        example: defined.example,
    });
    native.chain(spelled).chain(defined).collect()
}

/// The names in a usage such as `if(condition, a, b), iff, iif`.
fn names_in(usage: &str) -> Vec<&str> {
    let mut depth = 0;
    let calls = usage.split(|c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == ',' && depth == 0
    });
    calls.filter_map(|call| call.trim().split(['(', ' ']).next()).collect()
}
