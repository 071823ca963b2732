//! Statements about SQL functions.

use std::sync::Arc;

use stoa_admin::quote_identifier;
use stoa_plan::names::{LocalName, TableName};
use stoa_plan::types::internal::ColumnType;
use stoa_plan::{Collation, DataType};

use super::{Access, Ignored};
use crate::dialect::StoredSql;
use crate::{Dialect, SqlError, Zone};

/// A statement about a SQL function.
#[derive(Clone, Debug, PartialEq)]
pub struct FunctionStatement {
    /// The key of the function, qualified like that of a view.
    pub key: String,
    /// What is done with it.
    pub action: FunctionAction,
}

/// See [`FunctionStatement`].
#[derive(Clone, Debug, PartialEq)]
pub enum FunctionAction {
    /// `CREATE FUNCTION`.
    Create {
        /// `OR REPLACE`.
        or_replace: bool,
        /// `IF NOT EXISTS`.
        if_not_exists: bool,
        /// In MySQL's dialect the session decides whether a definition that does not parse is an error or is skipped.
        definition: Result<Box<FunctionDefinition>, SqlError>,
    },
    /// `DROP FUNCTION`.
    Drop {
        /// `IF EXISTS`.
        if_exists: bool,
    },
    /// `SHOW CREATE FUNCTION`.
    ShowCreate,
}

impl FunctionStatement {
    pub(super) fn access(&self) -> Access {
        if self.action == FunctionAction::ShowCreate { Access::Read } else { Access::Ddl }
    }
}

/// The name of the function that a key stands for, without its database.
#[must_use]
pub fn function_name(key: &str) -> Option<&str> {
    if let LocalName::Function(name) = TableName::decode(key).local() { Some(name) } else { None }
}

/// `f` or `database.f`, for messages.
#[must_use]
pub fn shown_function(key: &str) -> String {
    let name = function_name(key).unwrap_or(key);
    TableName::decode(key).database.map_or_else(|| name.to_owned(), |database| format!("{database}.{name}"))
}

/// The type of a parameter or of a result.
#[derive(Clone, Debug, PartialEq)]
pub struct ValueType {
    /// Without its collation.
    pub(crate) ty: DataType,
    /// As a column would declare it.
    pub(crate) sql_type: String,
    /// False after `NOT NULL`.
    pub nullable: bool,
    /// Its text, in the dialect of the signature.
    pub(crate) written: String,
}

impl ValueType {
    /// The type of a column with the same declaration.
    #[must_use]
    pub fn column_type(&self) -> ColumnType<'_> {
        let declared = ColumnType::decode(self.ty, &self.sql_type);
        let collation = declared.collation.filter(|collation| self.ty == DataType::Utf8 && !collation.is_binary());
        ColumnType::decode(collation.map_or(self.ty, DataType::Collated), &self.sql_type)
    }

    /// Its text with the collation that it has now, so that a later change of the default does not affect it.
    fn stored(&self, default: Option<Collation>) -> String {
        match default.filter(|_| self.ty == DataType::Utf8 && self.column_type().collation.is_none()) {
            Some(collation) if collation.version() > 1 => format!("{} COLLATE '{}'", self.written, collation.name()),
            Some(collation) => format!("{} COLLATE '{}'", self.written, collation.written_name()),
            None => self.written.clone(),
        }
    }
}

/// A parameter of a function.
#[derive(Clone, Debug, PartialEq)]
pub struct FunctionParameter {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: Arc<ValueType>,
    /// The text of its default, in the dialect of the body.
    pub default: Option<String>,
}

/// All of a function but its name.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(clippy::struct_excessive_bools)]
pub struct FunctionDefinition {
    /// Its parameters.
    pub parameters: Vec<FunctionParameter>,
    /// The type of its result; `None` for a table function.
    pub returns: Option<ValueType>,
    /// The expression or query after RETURN.
    pub body: String,
    /// The dialect of the body.
    pub dialect: Dialect,
    /// The dialect of the statement, which gives the names of types their meaning.
    pub(crate) signature_dialect: Dialect,
    /// The time zone of the body, unless that is the caller's.
    pub(crate) zone: Option<Zone>,
    /// The body is bound with `native_types`.
    pub(crate) native_types: bool,
    /// `SQL SECURITY INVOKER`.
    pub as_invoker: bool,
    /// `DEFINER` is followed by an account. It is not stored.
    pub names_definer: bool,
    /// `DETERMINISTIC`, which is only shown: the binder sees what the body calls.
    pub is_deterministic: bool,
    /// `READS SQL DATA` or one of its alternatives, which are only shown. `None` is `CONTAINS SQL`.
    pub data_access: Option<&'static str>,
    /// Its comment.
    pub comment: String,
    /// The character sets and collations of its types that Stoa does not have.
    pub ignored: Vec<Ignored>,
}

impl FunctionDefinition {
    /// The body with its settings.
    #[must_use]
    pub fn stored_body(&self) -> StoredSql<'_> {
        let FunctionDefinition { dialect, zone, native_types, .. } = *self;
        StoredSql { text: &self.body, dialect, zone, native_types, ..StoredSql::default() }
    }

    /// The text that a catalog stores; `docs/development/format.md` specifies it. Strings without a collation get `collation`.
    pub(crate) fn encode(&self, collation: Option<Collation>) -> String {
        let parameter = |parameter: &FunctionParameter| {
            let default = parameter.default.as_ref().map(|default| format!(" DEFAULT {default}")).unwrap_or_default();
            format!("{} {}{default}", quote_identifier(&parameter.name), parameter.ty.stored(collation))
        };
        let parameters: Vec<String> = self.parameters.iter().map(parameter).collect();
        let returns = self.returns.as_ref().map_or_else(|| "TABLE".to_owned(), |ty| ty.stored(collation));
        let mut words = vec![format!("({}) RETURNS {returns}", parameters.join(", "))];
        words.extend(self.is_deterministic.then(|| "DETERMINISTIC".to_owned()));
        words.extend(self.data_access.map(str::to_owned));
        words.extend((!self.comment.is_empty()).then(|| format!("COMMENT '{}'", self.comment.replace('\'', "''"))));
        let own_dialect = Some(self.dialect).filter(|dialect| *dialect != self.signature_dialect);
        words.extend((own_dialect == Some(Dialect::Stoa)).then(|| "DIALECT STOA".to_owned()));
        let body = StoredSql { text: &self.body, dialect: own_dialect.unwrap_or_default(), ..StoredSql::default() };
        let text = &format!("{} RETURN {}", words.join(" "), body.encode());
        StoredSql { text, dialect: self.signature_dialect, as_invoker: self.as_invoker, ..self.stored_body() }.encode()
    }
}
