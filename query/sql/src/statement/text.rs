//! Statements as they were written.
//!
//! A statement keeps its syntax tree for the binder. It is parsed again if the tree is too deep or too large to keep, if the grammar
//! depends on the value of a parameter, or if its tokens are replaced, as for variables in DDL, sequence calls and file names.

use std::sync::{Arc, OnceLock};

use sqlparser::ast::{Query, Statement as Ast, VisitMut, With};
use sqlparser::tokenizer::TokenWithSpan;
use stoa_plan::Literal;

use crate::lexeme::Lexemes;
use crate::parameters::{Located, Parameters};
use crate::parse::tree;
use crate::rewrite;
use crate::{Delete, Dialect, Insert, Merge, Shape, Source, SqlError, Statement, Update, placeholders, token};

/// A longer DML statement is parsed again when it is bound: the trees of a dump would take several times the memory of its tokens.
const MAX_DML_TOKENS: usize = 1000;

/// The syntax tree of a [`QueryText`].
#[derive(Clone)]
enum Tree {
    Query(Arc<Query>),
    Dml(Arc<(Ast, Option<With>)>),
}

/// A query as it was written, ready to be bound.
#[derive(Clone)]
pub struct QueryText {
    /// Made when they are needed, where the text was read without them.
    tokens: OnceLock<Arc<[TokenWithSpan]>>,
    sql: Arc<str>,
    dialect: Dialect,
    /// Its tree, unless that is so deep that it must end on the stack that it was made on.
    tree: Option<Tree>,
    /// The values that its tokens have in the places of parameters.
    values: Arc<[Literal]>,
    /// The tokens before those values were substituted. If present, `tree` is theirs and still has placeholders.
    unbound: Option<Arc<[TokenWithSpan]>>,
    /// Present if it is a client's whole text, with its tokens as they were parsed.
    pub(crate) located: Option<Arc<Located>>,
    /// Records its literals in place of [`crate::Catalog::parameters`], which released catalogs lack.
    pub(crate) parameters: Option<Parameters>,
    /// [`QueryText::has_limit`] of the text that this is the outline of.
    pub(crate) is_limited: Option<bool>,
    /// Whether it has the modifier `SQL_CALC_FOUND_ROWS`.
    pub(crate) counts_found_rows: bool,
    /// The clauses of the view that it defines.
    pub view_security: crate::ViewSecurity,
    /// Whether it is the query of `EXPLAIN (OPTIMIZERS)`.
    pub traces_optimizer: bool,
    /// The INSERT, UPDATE or DELETE that it is, if it follows EXPLAIN.
    pub(crate) explained: Option<Arc<Statement>>,
}

impl PartialEq for QueryText {
    fn eq(&self, other: &QueryText) -> bool {
        (&self.tokens, &self.sql, self.dialect) == (&other.tokens, &other.sql, other.dialect)
    }
}

impl std::fmt::Debug for QueryText {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("QueryText").field(&self.sql).finish()
    }
}

impl QueryText {
    pub(crate) fn new(tokens: Vec<TokenWithSpan>, sql: impl Into<Arc<str>>) -> Self {
        QueryText { tokens: OnceLock::from(Arc::from(tokens)), ..QueryText::of_text(sql) }
    }

    /// The same in a dialect.
    pub(crate) fn of(self, dialect: Dialect) -> Self {
        QueryText { dialect, ..self }
    }

    /// The same with the tree of its tokens.
    pub(crate) fn parsed(self, tree: Query) -> Self {
        let tree = token::is_shallow(self.tokens()).then(|| Tree::Query(Arc::new(tree)));
        QueryText { tree, ..self }
    }

    /// Its tree.
    pub(crate) fn tree(&self) -> Result<Arc<Query>, SqlError> {
        match &self.tree {
            Some(Tree::Query(tree)) if self.unbound.is_none() => Ok(tree.clone()),
            Some(Tree::Query(tree)) if let Some(tree) = self.filled(&**tree) => Ok(Arc::new(tree)),
            _ => tree::parse_query(self.tokens()).map(Arc::new),
        }
    }

    /// Whether a DML statement is too long to keep its tree.
    pub(crate) fn is_long_dml(tokens: &[TokenWithSpan]) -> bool {
        tokens.len() > MAX_DML_TOKENS
    }

    /// The same with the tree of its tokens, which are a DML statement.
    pub(crate) fn parsed_dml(self, statement: Ast, with: Option<With>) -> Self {
        let keeps = !Self::is_long_dml(self.tokens()) && token::is_shallow(self.tokens());
        QueryText { tree: keeps.then(|| Tree::Dml(Arc::new((statement, with)))), ..self }
    }

    /// The tree of a DML statement, and its WITH.
    pub(crate) fn dml_tree(&self) -> Result<(Ast, Option<With>), SqlError> {
        match &self.tree {
            Some(Tree::Dml(tree)) if self.unbound.is_none() => Ok((**tree).clone()),
            // This fails if the WITH has a parameter.
            Some(Tree::Dml(tree)) if let Some(statement) = self.filled(&tree.0) => Ok((statement, tree.1.clone())),
            _ => tree::parse_change(self.tokens()),
        }
    }

    fn filled<T: Clone + VisitMut>(&self, tree: &T) -> Option<T> {
        placeholders::filled(tree, self.unbound.as_ref()?, &self.values)
    }

    /// Binds it, on a stack that is deep enough. An error that knows no place is at the beginning of the text.
    pub(crate) fn bound<T: Send>(&self, work: impl FnOnce() -> Result<T, SqlError> + Send) -> Result<T, SqlError> {
        let place = || self.tokens().first().map(|token| token.span.start.into());
        token::on_deep_stack(self.tokens(), work).map_err(|error| SqlError { location: error.location.or_else(place), ..error })
    }

    /// The same text with other tokens.
    pub(crate) fn with_tokens(&self, tokens: Vec<TokenWithSpan>) -> Self {
        QueryText {
            counts_found_rows: self.counts_found_rows,
            view_security: self.view_security,
            traces_optimizer: self.traces_optimizer,
            explained: self.explained.clone(),
            ..QueryText::new(tokens, self.sql.clone()).of(self.dialect)
        }
    }

    /// A text that is known to have tokens.
    pub(crate) fn of_text(sql: impl Into<Arc<str>>) -> Self {
        QueryText {
            tokens: OnceLock::new(),
            sql: sql.into(),
            dialect: Dialect::Stoa,
            tree: None,
            values: Arc::default(),
            unbound: None,
            located: None,
            parameters: None,
            is_limited: None,
            counts_found_rows: false,
            view_security: crate::ViewSecurity::default(),
            traces_optimizer: false,
            explained: None,
        }
    }

    /// The same with tokens that have these values in the places of parameters.
    pub(crate) fn with_values(&self, tokens: Vec<TokenWithSpan>, values: &[Literal]) -> Self {
        QueryText {
            values: values.into(),
            tree: self.tree.clone(),
            unbound: self.tokens.get().cloned(),
            ..self.with_tokens(tokens)
        }
    }

    /// The shape of a statement that changes rows, and its text; `None` if plans for it are for one run.
    pub(crate) fn shape_of_change(&self) -> Option<(Shape, String)> {
        let first = self.tokens().first()?.span.start;
        if (first.line, first.column) != (1, 1) || self.calls_numbers() {
            return None;
        }
        Some((Source::new(&self.sql, self.dialect).shape_of_change().with_values(&self.values)?, self.sql().to_owned()))
    }

    /// The shape under which its compiled form may be cached. See [`Statement::with_shape`].
    pub(crate) fn shape(&self) -> Option<&Shape> {
        self.located.as_ref().map(|located| &located.shape)
    }

    /// The statement of `EXPLAIN INSERT`, `EXPLAIN UPDATE` or `EXPLAIN DELETE`.
    #[must_use]
    pub fn explained_change(&self) -> Option<Statement> {
        Some(self.explained.as_ref()?.with_query_text(self.clone()))
    }

    /// The dialect that it is in.
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Its text.
    #[must_use]
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Whether it was read with tokens.
    pub(crate) fn has_tokens(&self) -> bool {
        self.tokens.get().is_some()
    }

    pub(crate) fn tokens(&self) -> &[TokenWithSpan] {
        self.tokens.get_or_init(|| rewrite::tokenize_as(&self.sql, self.dialect).unwrap_or_default().into())
    }

    /// Its parts, for a reader of plain statements.
    pub(crate) fn lexemes(&self) -> Lexemes<'_> {
        self.tokens.get().map_or(Lexemes::Text(&self.sql), |tokens| Lexemes::Tokens(tokens))
    }
}

impl Statement {
    /// The same, marked as the whole of a text with this shape. Rewriting its tokens removes the mark.
    #[doc(hidden)]
    #[must_use]
    pub fn with_shape(mut self, shape: &Shape, text: &str) -> Statement {
        let is_cacheable = match &self {
            Statement::Query(query) => !query.changes_rows() && !query.counts_found_rows,
            // DML is seldom repeated with the same values.
            _ => !shape.is_whole,
        };
        if let Some(source) = self.source_mut().filter(|_| is_cacheable) {
            source.located = Some(Arc::new(Located { shape: shape.clone(), locations: shape.locations(text) }));
        }
        self
    }

    /// The shape of a marked statement, and an empty record for its parameters.
    #[doc(hidden)]
    #[must_use]
    pub fn shape(&self) -> Option<(&Shape, Parameters)> {
        let located = self.query_text()?.located.as_ref()?;
        Some((&located.shape, Parameters::new(located.clone())))
    }

    fn source_mut(&mut self) -> Option<&mut QueryText> {
        match self {
            Statement::Query(source)
            | Statement::Insert(Insert { source, .. })
            | Statement::Update(Update { source, .. })
            | Statement::Delete(Delete { source, .. })
            | Statement::Merge(Merge { source, .. }) => Some(source),
            _ => None,
        }
    }

    /// What privilege checks, locks and limits need of it: the same kind and target, without a text.
    #[doc(hidden)]
    #[must_use]
    pub fn outline(&self) -> Statement {
        let is_limited = if let Statement::Query(query) = self { query.has_limit().ok() } else { None };
        self.with_query_text(QueryText { is_limited, ..QueryText::of_text("") })
    }
}
