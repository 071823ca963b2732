//! Adds methods and trait implementations to the entries of their types. A derive is equivalent to a written implementation.

use std::collections::{BTreeSet, HashMap};

use syn::{ImplItem, ItemImpl};

use super::attributes::{Attributes, Features, gated, is_public};
use super::listing::Entry;
use super::render::{Names, Scope, enclose, join};
use super::resolve::Namespace;
use super::tree::Id;

pub struct Impls<'a> {
    names: &'a Names<'a>,
    by_owner: HashMap<Id, Vec<&'a (Id, ItemImpl)>>,
}

impl<'a> Impls<'a> {
    /// A block belongs to the first type or trait of the workspace in its header, and matters only if the others are public.
    pub fn index(names: &'a Names<'a>) -> Impls<'a> {
        let mut by_owner: HashMap<Id, Vec<_>> = HashMap::new();
        for located @ (module, block) in &names.tree.impls {
            let mut scope = Scope::new(names, *module, "");
            scope.declare(&block.generics);
            names.mentioned.take();
            scope.ty(&block.self_ty);
            if let Some((path, _)) = &block.trait_ {
                scope.path(path, Namespace::Type);
            }
            if let [owner, others @ ..] = &names.mentioned.take()[..]
                && others.iter().all(|id| names.public.contains_key(id))
            {
                by_owner.entry(*owner).or_default().push(located);
            }
        }
        Impls { names, by_owner }
    }

    /// `implied` has the features that the owner itself needs.
    pub fn describe(&self, owner: Id, implied: &Features, entry: &mut Entry) {
        let path = self.names.of(owner);
        for (module, block) in self.by_owner.get(&owner).into_iter().flatten() {
            let mut attributes = Attributes::of(&block.attrs);
            attributes.features = &(&attributes.features | &self.names.tree.definitions[*module].attributes.features) - implied;
            let mut scope = Scope::new(self.names, *module, &path);
            let (generics, target) = (scope.declare(&block.generics), scope.ty(&block.self_ty));
            let header = if target == "Self" { generics } else { format!("{generics}{target}") };
            scope.parameters.insert("Self".into(), target);
            let Some((implemented, _)) = &block.trait_ else {
                block.items.iter().for_each(|member| add_member(member, &header, &attributes, &scope, entry));
                continue;
            };
            let types = block.items.iter().filter_map(|member| match member {
                ImplItem::Type(associated) => Some(format!("{}={}", associated.ident, scope.ty(&associated.ty))),
                _ => None,
            });
            let name = scope.path(implemented, Namespace::Type) + &enclose(" for ", &header, "");
            if !implemented.is_ident("Drop") {
                entry.add("impl", &name, gated(&join(types.collect::<BTreeSet<_>>(), ","), &attributes.features));
            } else if entry.has_fields_or_variants() {
                // Callers cannot call `drop`, but it keeps them from moving fields out.
                entry.add("destructor", "Drop", "");
            }
        }
    }
}

fn add_member(member: &ImplItem, header: &str, block: &Attributes, scope: &Scope<'_>, entry: &mut Entry) {
    let (kind, name, attributes, declaration) = match member {
        ImplItem::Fn(it) if is_public(&it.vis) => ("fn", &it.sig.ident, &it.attrs, scope.signature(&it.sig)),
        ImplItem::Const(it) if is_public(&it.vis) => ("const", &it.ident, &it.attrs, scope.ty(&it.ty)),
        _ => return,
    };
    let (name, attributes) = (format!("{name}{}", enclose(" for ", header, "")), Attributes::of(attributes));
    if attributes.disabled {
        return;
    }
    let in_constants = format!("const {name}");
    entry.add(kind, &name, gated(&declaration, &(&attributes.features | &block.features)));
    entry.allow_if(matches!(member, ImplItem::Fn(it) if it.sig.constness.is_some()), &in_constants);
    if attributes.hidden || block.hidden {
        entry.hide(kind, &name);
        entry.hide("allows", &in_constants);
    }
}

pub fn add_derives(attributes: &Attributes, scope: &Scope<'_>, entry: &mut Entry) {
    for (path, features) in &attributes.derives {
        let name = scope.path(path, Namespace::Derive);
        let traits = if name == "thiserror::Error" { vec!["Display", "error::Error"] } else { vec![name.as_str()] };
        traits.into_iter().for_each(|name| entry.add("impl", name, gated("", features)));
    }
}
