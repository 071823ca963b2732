//! Lists the Cap'n Proto schemas in place of their generated code. A type's id follows from its file's id and its name.

use std::path::Path;

use super::listing::{Entry, Listing};
use super::read;

pub fn list(folder: &Path, listing: &mut Listing) -> Result<(), String> {
    for file in folder.read_dir().into_iter().flatten().flatten() {
        if file.path().extension().is_some_and(|extension| extension == "capnp") {
            list_file(format!("schema {}", file.file_name().display()), &read(&file.path())?, listing);
        }
    }
    Ok(())
}

fn list_file(name: String, text: &str, listing: &mut Listing) {
    let code: Vec<&str> = text.lines().filter_map(|line| line.split('#').next()).collect();
    listing.insert(name.clone(), Entry::new("file"));
    let mut scopes = vec![name];
    for statement in code.join(" ").split_inclusive(['{', '}', ';']) {
        let words: Vec<&str> = statement.trim_end_matches(['{', '}', ';']).split_whitespace().collect();
        let (name, declaration) = match &words[..] {
            [keyword, name, rest @ ..] if name.starts_with(char::is_alphabetic) => (*name, format!("{keyword}{}", rest.concat())),
            [name, rest @ ..] => (*name, rest.concat()),
            [] => ("", String::new()),
        };
        match statement.chars().next_back() {
            Some('{') => {
                scopes.push(name.into());
                listing.insert(scopes.join("."), Entry::new(if declaration.is_empty() { name } else { &declaration }));
            }
            Some('}') => drop(scopes.pop()),
            Some(';') => add_member(name, &declaration, listing.entry(scopes.join(".")).or_default()),
            _ => {}
        }
    }
}

/// The parameters and results of a method are numbered by position, and both lists may grow.
fn add_member(name: &str, declaration: &str, entry: &mut Entry) {
    let method = declaration.split_once('(').filter(|(ordinal, _)| !ordinal.contains([':', '=']));
    let Some((ordinal, lists)) = method else { return entry.add("member", name, declaration) };
    entry.add("member", name, ordinal);
    for (direction, list) in ["in", "out"].into_iter().zip(lists.split("->")) {
        let list = list.strip_suffix(')').unwrap_or(list).trim_start_matches('(');
        for (position, field) in list.split_terminator(',').enumerate() {
            entry.add("member", &format!("{name}.{direction}{position}"), field);
        }
    }
}
