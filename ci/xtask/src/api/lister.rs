//! Describes each public item once, under its canonical path. Its other paths are listed as re-exports.

use std::collections::{BTreeSet, HashMap};

use syn::{Fields, Item, TraitItem};

use super::attributes::{Attributes, Features, gated, is_public};
use super::impls::{self, Impls};
use super::listing::{Entry, Listing};
use super::render::{Names, Scope, enclose, join, text};
use super::resolve::{Exports, Target};
use super::tree::{Definition, Id, Tree};

pub fn list(tree: &Tree, released: &Listing) -> Listing {
    let exports = tree.exports();
    let names = Names { tree, public: canonical_paths(tree, &exports, released), mentioned: Vec::new().into() };
    let impls = Impls::index(&names);
    let mut listing: Listing = tree.packages.iter().cloned().collect();
    for (path, (target, features)) in &exports {
        let is_module = matches!(target, Target::Workspace(id, rest) if rest.is_empty() && tree.definitions[*id].item.is_none());
        let shape = if is_module { "mod".into() } else { format!("use {}", names.of_target(target)) };
        listing.insert(path.clone(), Entry::new(gated(&shape, features)));
    }
    let (mut pending, mut described): (BTreeSet<Id>, _) = (names.public.keys().copied().collect(), BTreeSet::new());
    while let Some(id) = pending.pop_first() {
        let (definition, path) = (&tree.definitions[id], names.of(id));
        let Some(module) = definition.parent.filter(|_| described.insert(id)) else { continue };
        // Callers can neither name nor implement a sealed trait.
        if matches!(definition.item, Some(Item::Trait(_))) && !names.public.contains_key(&id) {
            continue;
        }
        let features = exports.get(&path).map(|(_, features)| features.clone()).unwrap_or_default();
        let mut entry = describe(definition, Scope::new(&names, module, &path));
        entry.shape = gated(&entry.shape, &features);
        impls.describe(id, &features, &mut entry);
        // A hidden member may use internal types.
        let visible =
            join(entry.members.iter().filter(|(key, _)| !entry.hidden.contains(key)).map(|(_, text)| text.clone()), " ")
                + &entry.shape;
        let is_exposed =
            |id: &Id| visible.contains(&format!("::_::{}", tree.definitions[*id].name)) || released.contains_key(&names.of(*id));
        pending.extend(names.mentioned.take().into_iter().filter(is_exposed));
        listing.insert(path, entry);
    }
    listing
}

/// Prefers the release's choice, so that an item can move. Otherwise takes the shortest path in the defining crate.
fn canonical_paths(tree: &Tree, exports: &Exports, released: &Listing) -> HashMap<Id, String> {
    let mut candidates = Vec::new();
    for (path, (target, _)) in exports {
        if let Target::Workspace(id, rest) = target
            && rest.is_empty()
        {
            let is_new = released.get(path).is_none_or(|entry| entry.reexport_of().is_some());
            let is_foreign = path.split("::").next() != Some(tree.crate_name(*id));
            candidates.push((is_new, is_foreign, path.len(), path, *id));
        }
    }
    candidates.sort_unstable();
    candidates.into_iter().rev().map(|(.., path, id)| (id, path.clone())).collect()
}

fn describe(definition: &Definition, mut scope: Scope<'_>) -> Entry {
    let is_exhaustive = !definition.attributes.non_exhaustive;
    let mut entry = match &definition.item {
        None => Entry::new("mod"),
        Some(Item::Const(item)) => Entry::new(format!("const {}", scope.ty(&item.ty))),
        Some(Item::Static(item)) => {
            Entry::new(format!("static{} {}", enclose(" ", &text(&item.mutability), ""), scope.ty(&item.ty)))
        }
        Some(Item::Type(item)) => Entry::new(format!("type{} {}", scope.declare(&item.generics), scope.ty(&item.ty))),
        Some(Item::Fn(item)) => {
            let mut entry = Entry::new(format!("fn {}", scope.signature(&item.sig)));
            entry.allow_if(item.sig.constness.is_some(), "const");
            entry
        }
        Some(Item::Struct(item)) => describe_struct(item, is_exhaustive, &mut scope),
        Some(Item::Enum(item)) => describe_enum(item, is_exhaustive, &mut scope),
        Some(Item::Trait(item)) => describe_trait(item, &mut scope),
        Some(Item::Macro(_)) => Entry::new("macro"),
        Some(other) => Entry::new(text(other)),
    };
    impls::add_derives(&definition.attributes, &scope, &mut entry);
    entry
}

fn fields(fields: &Fields) -> impl Iterator<Item = (String, &syn::Field, Attributes)> {
    let all = fields.members().zip(fields).map(|(name, field)| (text(&name), field, Attributes::of(&field.attrs)));
    all.filter(|(.., attributes)| !attributes.disabled)
}

fn add_conversions(of: &Fields, features: &Features, scope: &Scope<'_>, entry: &mut Entry) {
    for (_, field, _) in fields(of).filter(|(.., attributes)| attributes.from) {
        entry.add("impl", &format!("From<{}>", scope.ty(&field.ty)), gated("", features));
    }
}

fn describe_struct(item: &syn::ItemStruct, is_exhaustive: bool, scope: &mut Scope<'_>) -> Entry {
    let mut entry = Entry::new(format!("struct{}", scope.declare(&item.generics)));
    entry.allow_if(is_exhaustive && fields(&item.fields).all(|(_, field, _)| is_public(&field.vis)), "literal");
    entry.allow_if(is_exhaustive && matches!(item.fields, Fields::Unit), "unit value");
    for (name, field, attributes) in fields(&item.fields).filter(|(_, field, _)| is_public(&field.vis)) {
        entry.add("field", &name, gated(&scope.ty(&field.ty), &attributes.features));
        if attributes.hidden && !entry.has("allows", "literal") {
            entry.hide("field", &name);
        }
    }
    add_conversions(&item.fields, &Features::new(), scope, &mut entry);
    entry
}

fn describe_enum(item: &syn::ItemEnum, is_exhaustive: bool, scope: &mut Scope<'_>) -> Entry {
    let mut entry = Entry::new(format!("enum{}", scope.declare(&item.generics)));
    let variants = item.variants.iter().map(|variant| (variant, Attributes::of(&variant.attrs)));
    let variants: Vec<_> = variants.filter(|(_, attributes)| !attributes.disabled).collect();
    let is_castable = variants.iter().all(|(variant, attributes)| variant.fields.is_empty() && !attributes.non_exhaustive);
    entry.allow_if(is_exhaustive, "exhaustive match");
    entry.allow_if(is_castable, "cast");
    let (mut base, mut offset) = (String::new(), 0i128);
    for (variant, attributes) in variants {
        if let Some((_, value)) = &variant.discriminant {
            let value = scope.value(value);
            (base, offset) = value.parse().map_or((format!("{value}+"), 0), |number| (String::new(), number));
        }
        let types = fields(&variant.fields)
            .map(|(name, field, own)| (name, scope.ty(&field.ty) + &enclose(" if ", &join(own.features, "+"), "")));
        let shape = match variant.fields {
            Fields::Unit => String::new(),
            Fields::Unnamed(_) => format!("({})", join(types.map(|(_, ty)| ty), ",")),
            Fields::Named(_) => {
                format!("{{{}}}", join(types.map(|(name, ty)| format!("{name}:{ty}")).collect::<BTreeSet<_>>(), ","))
            }
        };
        let discriminant = if is_castable { format!("{base}{offset}") } else { String::new() };
        let marker = if attributes.non_exhaustive { "non_exhaustive" } else { "" };
        entry.add("variant", &variant.ident.to_string(), gated(&format!("{marker}{shape}{discriminant}"), &attributes.features));
        if attributes.hidden {
            entry.hide("variant", &variant.ident.to_string());
        }
        add_conversions(&variant.fields, &attributes.features, scope, &mut entry);
        offset += 1;
    }
    entry
}

fn describe_trait(item: &syn::ItemTrait, scope: &mut Scope<'_>) -> Entry {
    let (generics, supertraits) = (scope.declare(&item.generics), scope.bounds(&item.supertraits));
    let mut entry =
        Entry::new(format!("{}trait{generics}{}", enclose("", &text(&item.unsafety), " "), enclose(":", &supertraits, "")));
    let mut allows_dyn = true;
    for member in &item.items {
        let (kind, name, attributes, declaration, has_default) = match member {
            TraitItem::Fn(it) => ("fn", text(&it.sig.ident), &it.attrs, scope.signature(&it.sig), it.default.is_some()),
            TraitItem::Const(it) => ("const", text(&it.ident), &it.attrs, scope.ty(&it.ty), it.default.is_some()),
            TraitItem::Type(it) => {
                ("type", text(&it.ident), &it.attrs, scope.clone().declare(&it.generics) + &scope.bounds(&it.bounds), false)
            }
            TraitItem::Macro(it) => ("macro", text(&it.mac), &it.attrs, String::new(), false),
            _ => continue,
        };
        let attributes = Attributes::of(attributes);
        if attributes.disabled {
            continue;
        }
        allows_dyn &=
            if let TraitItem::Fn(method) = member { is_dyn_compatible(&method.sig, &declaration) } else { kind == "type" };
        entry.add(kind, &name, gated(&declaration, &attributes.features));
        if !has_default {
            entry.add("required", &name, "");
        } else if attributes.hidden {
            entry.hide(kind, &name);
        }
    }
    entry.allow_if(allows_dyn, "dyn");
    entry
}

fn is_dyn_compatible(method: &syn::Signature, declaration: &str) -> bool {
    let is_generic = method.generics.params.len() > method.generics.lifetimes().count() || declaration.contains("impl ");
    let uses_self = declaration.replace("Self::", "").replace("dyn Self", "").contains("Self");
    declaration.contains("Self:Sized") || (method.receiver().is_some() && method.asyncness.is_none() && !is_generic && !uses_self)
}
