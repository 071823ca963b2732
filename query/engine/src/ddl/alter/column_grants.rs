//! Column privileges follow ALTER TABLE by comparing definitions. A statement in which they would end up elsewhere is refused.

use stoa_catalog::internal::followed_column;
use stoa_columnstore::TableDef;

use super::draft::Draft;
use crate::authorization::account::Account;
use crate::{Error, Result, Store};

pub(super) fn check(store: &dyn Store, table: &TableDef, draft: &Draft<'_>) -> Result<()> {
    let Some(auth) = store.deployment().auth_context() else { return Ok(()) };
    let scope = auth.table(&table.name);
    for column in auth.accounts.details.keys().flat_map(|grantee| auth.accounts.columns(grantee, None, &scope)) {
        let slot = table.columns.iter().position(|own| own.name.to_lowercase() == column);
        let mut new = draft.columns.iter().zip(&draft.def.columns);
        let successor = new.find(|(source, _)| Some(source.slot) == slot).map(|(_, def)| def.name.to_lowercase());
        if successor != followed_column(table, &draft.def, !draft.rebuilds, &column) {
            let way_out = "rename or drop it in a statement of its own";
            return Err(Error::Invalid(format!("column '{column}' of table '{}' has column privileges: {way_out}", table.name)));
        }
    }
    Ok(())
}
