//! The text of a view, which keeps its columns when its tables get others.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;
use stoa_plan::Query;

use super::scope::Visible;
use super::{Binder, bind_query};
use crate::token::{self, Lines, on_deep_stack};
use crate::{Catalog, QueryText, SqlError, file_tables};

/// As [`bind_query`], for the query of a view.
///
/// # Errors
/// As [`bind_query`].
pub fn bind_view(query: &QueryText, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    bind_query(&query.with_tokens(file_tables::of_view(query.tokens().to_vec())?.0), catalog)
}

/// The stored text of a view: its query, with the names of the columns in place of each `*`.
///
/// A view of another database than the session's (`elsewhere`) has the names of tables with their database.
///
/// # Errors
/// As [`bind_query`].
pub fn view_text(query: &QueryText, catalog: &dyn Catalog, elsewhere: bool) -> Result<String, SqlError> {
    let dialect = query.dialect();
    let bound = bind_view(query, catalog)?;
    let written = on_deep_stack(query.tokens(), || {
        let mut binder = Binder::new(catalog, dialect);
        binder.stars = Some(vec![]);
        binder.home = if elsewhere { catalog.session().database } else { None };
        binder.query(&token::parse_query(&file_tables::of_view(token::tokenize_as(query.sql(), dialect)?)?.0)?)?;
        Ok(replaced(query.sql(), binder.stars.unwrap_or_default()))
    })?;
    let marked = |text: &str| dialect.mark() + text;
    let Some(written) = written else { return Ok(marked(query.sql())) };
    // Where names are ambiguous the star stays.
    let again = QueryText::new(token::tokenize_as(&written, dialect)?, written.as_str()).of(dialect);
    let same = bind_view(&again, catalog).is_ok_and(|again| {
        let mut columns = again.output.iter().zip(&bound.output);
        again.output.len() == bound.output.len() && columns.all(|(a, b)| (&a.name, a.ty) == (&b.name, b.ty))
    });
    if elsewhere && !same {
        return Err(SqlError::new("two tables have columns of one name: list the columns of the view in the place of *"));
    }
    Ok(marked(if same { &written } else { query.sql() }))
}

impl Binder<'_> {
    /// Notes the whole name of a table of the session's database, if the text is for another one.
    pub(super) fn note_table(&mut self, name: &Ident) {
        let (Some(home), Some(stars)) = (&self.home, &mut self.stars) else { return };
        let is_new = stars.iter().all(|(known, _)| *known != name.span);
        if self.views == 0 && name.span.start.line > 0 && is_new && !file_tables::is_file(name) {
            stars.push((name.span, format!("{}.{}", quoted(home), quoted(&token::folded(name)))));
        }
    }

    /// Notes what a `*` of the text stands for; what is in a view keeps its own text.
    pub(super) fn note_star(&mut self, span: Span, columns: &[Visible]) {
        if self.views > 0 || span.start.line == 0 {
            return;
        }
        let Some(stars) = &mut self.stars else { return };
        if stars.iter().any(|(known, _)| *known == span) {
            return;
        }
        let column = |column: &Visible| match &column.table {
            Some(table) => format!("{}.{}", quoted(table), quoted(&column.name)),
            None => quoted(&column.name),
        };
        stars.push((span, columns.iter().map(column).collect::<Vec<_>>().join(", ")));
    }
}

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// The text with other words in some places; `None` if there are none.
fn replaced(text: &str, mut places: Vec<(Span, String)>) -> Option<String> {
    if places.is_empty() {
        return None;
    }
    let lines = Lines::new(text);
    places.sort_by_key(|(span, _)| (span.start.line, span.start.column));
    let (mut written, mut end) = (String::new(), 0);
    for (span, columns) in places {
        let start = lines.offset(span.start);
        written.push_str(text.get(end..start)?);
        written.push_str(&columns);
        end = lines.offset(span.end);
    }
    written.push_str(text.get(end..)?);
    Some(written)
}
