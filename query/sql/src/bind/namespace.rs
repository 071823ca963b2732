//! Where the names of tables and databases are looked up. It changes inside a view.

use std::rc::Rc;

use super::changes::own_table::{ADDRESS, OwnTable};
use super::row_policies::Filtered;
use super::scope::Visible;
use super::sql_functions::Inlining;
use super::view_text::Definition;
use crate::Catalog;
use crate::search_path::SearchPath;

pub(super) struct Namespace<'a> {
    /// For relations only: the session is read through `Settings`.
    pub(super) catalog: &'a dyn Catalog,
    pub(super) own: Option<OwnTable>,
    pub(super) search_path: SearchPath,
    /// The database of the view that is bound, if that is another one than the session's.
    pub(super) database: Option<String>,
    /// The number of views and functions around the part that is bound.
    pub(super) views: u32,
    /// The tables whose row policies are being bound, outermost first.
    pub(super) filtered: Vec<Rc<Filtered>>,
    /// The tables that views and functions have scanned with the privileges of their definers.
    pub(super) stored_scans: Vec<String>,
    /// The edits to the text of a view that is being defined.
    pub(super) definition: Option<Definition>,
    pub(super) functions: Inlining,
}

impl<'a> Namespace<'a> {
    pub(super) fn new(catalog: &'a dyn Catalog) -> Self {
        Namespace {
            catalog,
            own: None,
            search_path: SearchPath::Session,
            database: None,
            views: 0,
            filtered: vec![],
            stored_scans: vec![],
            definition: None,
            functions: Inlining::new(catalog.refuses_functions()),
        }
    }

    /// Whether a column is the address of a row that the statement changes, which `*` omits.
    pub(super) fn is_address(&self, column: &Visible) -> bool {
        self.own.is_some() && column.name == ADDRESS
    }
}
