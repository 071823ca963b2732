//! Plants each kind of change in a small workspace.

use super::*;

const LIBRARY: &str = r#"
use std::io::Error;
mod shapes { pub struct Id(u8); pub struct Other(u8); }
mod constants { pub const NAMES: [&str; super::COUNT] = []; }
mod private { pub struct Guard(u8); impl Guard { pub fn release(self) {} } }
pub use shapes::{Id, Other};
pub use constants::*;
pub mod prelude { pub use crate::Id; }
use shapes::Id as Key;
const COUNT: usize = 2;
type Result<T> = std::result::Result<T, Error>;
pub fn find<T: Copy + Send>(key: Key, hint: T) -> Result<u8> {}
pub fn stop() -> ! {}
#[derive(Clone, Debug)] pub struct Options { pub size: u32 }
pub struct Engine { pub name: String, state: u8 }
impl Engine { pub const fn open() -> Engine {} pub fn lock(&self) -> private::Guard {} }
impl Iterator for Engine { type Item = u8; }
impl From<Engine> for String {}
#[derive(thiserror::Error)] pub enum Failure { Io(#[from] Error), Range { low: u8 } }
pub enum Encoding { Plain = 1, Runs }
#[non_exhaustive] pub enum Status { Up }
pub trait Store: Send { fn get(&self); fn flush(&self) {} }
macro_rules! causes { ($($(#[$doc:meta])* $name:ident $(= $code:literal)?),*) => { pub enum Cause { $($name $(= $code)?),* } }; }
causes! { #[doc = "a"] Syntax = 3, Missing }
#[cfg(feature = "net")] pub fn connect() {}
// end
"#;

const FILES: [(&str, &str); 6] = [
    ("Cargo.toml", "[workspace]\nmembers = ['first', 'ci/exempt']"),
    ("first/Cargo.toml", "[package]\nname = 'a'\n[features]\ndefault = ['net']\nnet = []\ntls = []"),
    ("first/src/lib.rs", LIBRARY),
    (
        "schema/capnp/a.capnp",
        "@0xab; # a; {\nstruct Row { id @0 :Text; union { x @1 :Void; y @2 :Void; } }\ninterface Leaf { run @0 (sql :Text) -> (); }",
    ),
    (ADDITIONS, "# additions"),
    (MANUAL, "### Enums that may grow\n| `a::Encoding` | not `a::Cause` |"),
];

fn write(root: &Path, path: &str, text: &str) {
    fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
    fs::write(root.join(path), text).unwrap();
}

fn released() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    FILES.iter().for_each(|(path, text)| write(root.path(), path, text));
    write(root.path(), RELEASED, &list(root.path()).unwrap());
    root
}

fn check_after(edits: &[(&str, &str)]) -> Result<String, String> {
    let root = released();
    for (from, to) in edits {
        let (path, _) = FILES.iter().find(|(_, text)| text.contains(from)).expect(from);
        write(root.path(), path, &read(&root.path().join(path)).unwrap().replacen(from, to, 1));
    }
    check(root.path())
}

fn assert_rejected(cases: &[(&str, &str, &str)]) {
    for (from, to, expected) in cases {
        let report = check_after(&[(from, to)]).expect_err(expected);
        assert!(report.contains(expected), "{from} -> {to}: {report}");
    }
}

#[test]
fn paths_and_signatures_are_kept() {
    assert_rejected(&[
        ("pub fn find", "pub(crate) fn find", "a::find(): removed"),
        ("pub fn find", "#[cfg(test)] pub fn find", "a::find(): removed"),
        ("pub fn find", "#[cfg(feature = \"net\")] pub fn find", "a::find(): changed"),
        ("pub fn find", "pub unsafe fn find", "a::find(): changed"),
        ("pub use constants::*;", "", "a::NAMES: removed"),
        ("pub use crate::Id;", "pub use crate::Other as Id;", "a::prelude::Id: changed"),
        ("Id as Key", "Other as Key", "a::find(): changed"),
        ("std::io::Error", "std::fmt::Error", "a::find(): changed"),
        ("Result<T, Error>", "Result<T, String>", "a::find(): changed"),
        ("Copy + Send", "Copy + Send + Sync", "a::find(): changed"),
        ("usize = 2", "usize = 3", "a::NAMES: changed from `const [&str;2]` to `const [&str;3]`"),
        ("lock(&self)", "lock(&mut self)", "a::Engine: fn lock changed"),
        ("const fn open", "fn open", "no longer allows const open"),
        ("pub fn release", "fn release", "a::_::Guard: fn release removed"),
    ]);
}

#[test]
fn structs_and_enums_keep_their_shape() {
    assert_rejected(&[
        ("size: u32", "size: u64", "a::Options: field size changed"),
        ("size: u32", "size: u32, #[doc(hidden)] pub more: u8", "field more added"),
        ("size: u32", "size: u32, more: u8", "a::Options: no longer allows literal"),
        ("pub struct Options", "#[non_exhaustive] pub struct Options", "no longer allows literal"),
        ("pub enum Encoding", "#[non_exhaustive] pub enum Encoding", "no longer allows exhaustive match"),
        ("Range {", "#[non_exhaustive] Range {", "variant Range changed"),
        ("low: u8", "low: u8, high: u8", "variant Range changed"),
        ("Range {", "#[doc(hidden)] More, Range {", "a::Failure: variant More added"),
        ("Missing", "Missing, More", "a::Cause: variant More added"),
        ("Syntax = 3", "Syntax = 4", "variant Missing changed from `4` to `5`"),
        ("Runs", "More, Runs", "variant Runs changed from `2` to `3`"),
        ("Runs", "Runs, More(u8)", "a::Encoding: no longer allows cast"),
    ]);
}

#[test]
fn traits_and_implementations_are_kept() {
    assert_rejected(&[
        ("Clone, Debug", "Debug", "a::Options: impl Clone removed"),
        ("#[from]", "", "impl From<io::Error> removed"),
        ("impl From<Engine> for String {}", "", "a::Engine: impl From<Self> for String removed"),
        ("Item = u8", "Item = u16", "impl Iterator changed"),
        ("Store: Send", "Store: Send + Sync", "a::Store: changed"),
        ("fn get", "#[doc(hidden)] fn put(&self); fn get", "put needs a default"),
        ("flush(&self) {}", "flush(&self);", "flush needs a default"),
        ("fn get", "#[doc(hidden)] fn put<T>(&self) {} fn get", "no longer allows dyn"),
    ]);
}

#[test]
fn types_with_public_fields_gain_no_destructor() {
    assert_rejected(&[
        ("// end", "impl Drop for Engine {}", "a::Engine: Drop added"),
        ("// end", "impl Drop for Failure {}", "a::Failure: Drop added"),
    ]);
    check_after(&[("// end", "impl Drop for Id {}")]).unwrap();

    let root = released();
    write(root.path(), "first/src/lib.rs", &LIBRARY.replace("// end", "impl Drop for Engine {}"));
    write(root.path(), RELEASED, &list(root.path()).unwrap());
    check(root.path()).unwrap();
    write(root.path(), "first/src/lib.rs", LIBRARY);
    check(root.path()).unwrap();
}

#[test]
fn packages_and_schemas_are_kept() {
    assert_rejected(&[
        ("name = 'a'", "name = 'b'", "package a: removed"),
        ("tls = []", "", "feature tls removed"),
        ("['net']", "[]", "feature default enables net removed"),
        ("@0xab", "@0xac", "@0xab removed"),
        ("struct Row", "struct Record", "a.capnp.Row: removed"),
        ("x @1 :Void; y @2", "x @2 :Void; y @1", "member x changed"),
        ("id @0 :Text; union {", "union { id @0 :Text;", "member id removed"),
        ("(sql :Text)", "(user :Text, sql :Text)", "member run.in0 changed"),
    ]);
    let root = released();
    fs::rename(root.path().join("first"), root.path().join("second")).unwrap();
    write(root.path(), "Cargo.toml", "[workspace]\nmembers = ['second']");
    assert!(check(root.path()).unwrap_err().contains("changed from `folder first` to `folder second`"));
}

#[test]
fn additions_are_internal_or_listed() {
    assert_rejected(&[
        ("// end", "#[doc(hidden)] pub fn more() {}", "a::more(): new public item"),
        ("// end", "pub mod internal {}", "a::internal: new public item"),
        ("// end", "#[doc(hidden)] pub mod internal { pub fn f() {} } pub use internal::*;", "a::f(): new public item"),
        ("// end", "impl Engine { pub fn more() {} }", "a::Engine::more: new public item"),
        (", state: u8", "", "must stay #[non_exhaustive] or opaque"),
        ("# additions", "a::Engine", "not a new public item"),
        ("`a::Encoding`", "`a::Options`", "not the canonical path of a released enum"),
    ]);
    let listed = |item| check_after(&[("// end", item), ("# additions", "a::New")]);
    listed("pub struct New(u8); impl New { pub fn get() {} }").unwrap();
    listed("#[non_exhaustive] pub enum New { A }").unwrap();
    for item in ["pub struct New { pub a: u8 }", "pub enum New { A }"] {
        assert!(listed(item).unwrap_err().contains("must be #[non_exhaustive] or opaque"));
    }
}

#[test]
fn unreadable_source_is_an_error() {
    assert_rejected(&[
        ("// end", "unknown! {}", "cannot expand unknown!"),
        ("// end", "mod gone;", "gone.rs"),
        ("// end", "{", "lib.rs"),
    ]);
}

#[test]
fn compatible_changes_pass() {
    for edit in [
        ("pub struct Id(u8);", "mod compat { use super::*; pub struct OldId(u8); } pub use self::compat::OldId as Id;"),
        (
            "<T: Copy + Send>(key: Key, hint: T) -> Result<u8>",
            "<H: Send>(mut id: prelude::Id, _: H) -> core::result::Result<u8, Error> where H: Copy",
        ),
        ("use std::io::Error;", "use std::io::{self}; use io::Error;"),
        ("pub use constants::*;", "pub use constants::NAMES;"),
        ("pub use shapes::{Id, Other};", "pub use shapes::*;"),
        ("super::COUNT", "2"),
        ("usize = 2;", "usize = Engine::TWO; impl Engine { const TWO: usize = 2; }"),
        ("// end", "struct Debug;"),
        ("pub mod prelude", "pub use moved as prelude; mod moved"),
        ("open() -> Engine", "open() -> Self"),
        ("pub fn lock", "#[doc(hidden)] #[deprecated] pub const fn lock"),
        ("#[derive(Clone, Debug)]", "impl std::fmt::Debug for Options {} #[derive(Clone, Default)]"),
        ("state: u8", "state: u16, more: u8"),
        ("Runs", "Runs, More"),
        ("Up", "Up, Down"),
        ("fn get(&self);", "fn get(&self) {} #[doc(hidden)] fn put(&self) {}"),
        ("#[cfg(feature = \"net\")]", ""),
        (
            "// end",
            "#[doc(hidden)] pub mod internal { pub struct New; } impl Engine { #[doc(hidden)] pub fn f(_: internal::New) {} }",
        ),
        ("(sql :Text) -> ();", "(sql :Text, user :Text) -> (rows :List(Row)); stop @1 ();"),
    ] {
        check_after(&[edit]).expect(edit.1);
    }
}

#[test]
fn an_item_may_move_to_another_crate() {
    let root = released();
    write(root.path(), "Cargo.toml", "[workspace]\nmembers = ['first', 'second']");
    write(root.path(), "second/Cargo.toml", "[package]\nname = 'b'");
    write(root.path(), "second/src/lib.rs", "#[doc(hidden)] pub mod internal;");
    write(root.path(), "second/src/internal.rs", "pub struct Id(u8);");
    write(root.path(), "first/src/lib.rs", &LIBRARY.replace("pub struct Id(u8);", "pub use b::internal::Id;"));
    check(root.path()).unwrap();
}

#[test]
fn the_workspace_is_compatible_with_the_last_release() {
    check(&crate::repository()).unwrap_or_else(|report| panic!("{report}"));
}
