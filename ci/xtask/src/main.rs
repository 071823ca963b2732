//! `cargo run -p xtask -- COMMAND`.

use std::process::ExitCode;

const USAGE: &str = "usage: cargo run -p xtask -- COMMAND
  generate           writes schema/src/generated/ from schema/capnp/
  generate --check   fails if what is committed there differs
  api check [DIR]    fails if the Rust API of this checkout, or of DIR, is incompatible with the last release
  api list DIR       prints the Rust API of a checkout, for ci/api/released.txt";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match args[..] {
        ["generate"] => xtask::generate::write(&xtask::repository()),
        ["generate", "--check"] => xtask::generate::check(&xtask::repository()),
        ["api", "check"] => xtask::api::check(&xtask::repository()),
        ["api", "check", root] => xtask::api::check(root.as_ref()),
        ["api", "list", root] => xtask::api::list(root.as_ref()),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(message) => {
            println!("{message}");
            ExitCode::SUCCESS
        }
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}
