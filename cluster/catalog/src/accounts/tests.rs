//! The rules of accounts, on a catalog without objects.

use stoa_admin::ResourcePools;

use super::*;
use crate::Catalog;

fn changed(accounts: &Accounts, changes: &[AccountChange]) -> Result<Accounts, String> {
    let changed = accounts.clone().changed(ResourcePools::default(), changes, &Catalog::default(), 1);
    changed.map(|(accounts, _)| accounts).map_err(|error| error.to_string())
}

fn member(grantee: &str, role: &str) -> AccountChange {
    AccountChange::GrantRole(grantee.into(), role.into(), false)
}

fn example() -> Accounts {
    let user = |name: &str| AccountChange::CreateUser(name.into(), format!("hash of {name}"));
    let role = |name: &str| AccountChange::CreateRole(name.into());
    let grant = AccountChange::Grant("inner".into(), vec![Permit::new(Right::Process, Scope::Everywhere)]);
    let changes =
        [user("root"), user("Ada"), role("Outer"), role("inner"), member("ada", "outer"), member("outer", "INNER"), grant];
    changed(&Accounts::default(), &changes).unwrap()
}

#[test]
fn roles_nest_without_cycles() {
    let accounts = example();
    assert_eq!(Vec::from_iter(accounts.with_nested(accounts.details("ADA").roles.keys())), ["inner", "outer"]);
    for (grantee, role) in [("inner", "outer"), ("inner", "inner")] {
        assert!(changed(&accounts, &[member(grantee, role)]).unwrap_err().contains("cycle"));
    }
    let dropped = changed(&accounts, &[AccountChange::Drop("outer".into()), AccountChange::CreateRole("outer".into())]).unwrap();
    assert!(dropped.details("ada").roles.is_empty() && dropped.details("outer").roles.is_empty());
}

#[test]
fn an_administrator_remains() {
    let root = || "root".to_owned();
    for change in [AccountChange::Drop(root()), AccountChange::Lock(root(), true), AccountChange::RevokeEverything(root())] {
        assert!(changed(&example(), &[change]).unwrap_err().contains("last cluster administrator"));
    }
}

#[test]
fn an_import_restores_an_export() {
    let import = |accounts: Accounts| {
        let json = serde_json::to_string(&AccountExport { accounts, pools: ResourcePools::default() }).unwrap();
        changed(&Accounts::default(), &[AccountChange::Import(serde_json::from_str(&json).unwrap())])
    };
    assert_eq!(import(example()), Ok(example()));
    let of_server = changed(&example(), &[AccountChange::SetPassword("root".into(), String::new())]).unwrap();
    assert!(import(of_server).unwrap_err().contains("stored password"));
}
