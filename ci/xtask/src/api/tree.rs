//! Loads the libraries of a workspace into one table of definitions, with their own macros expanded.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use proc_macro2::TokenStream;
use quote::quote;
use syn::{ImplItem, Item, UseTree};

use super::attributes::{Attributes, Features, is_public};
use super::listing::Entry;
use super::outline::outline;
use super::{macros, read};

/// An index into [`Tree::definitions`].
pub type Id = usize;

#[derive(Default)]
pub struct Tree {
    pub definitions: Vec<Definition>,
    pub crates: BTreeMap<String, Id>,
    /// The folder and features of each package.
    pub packages: Vec<(String, Entry)>,
    /// Each `impl` block and its module.
    pub impls: Vec<(Id, syn::ItemImpl)>,
    macros: HashMap<String, TokenStream>,
}

#[derive(Default)]
pub struct Definition {
    pub name: String,
    pub parent: Option<Id>,
    /// `None` for a module.
    pub item: Option<Item>,
    /// The features include those of the enclosing modules.
    pub attributes: Attributes,
    /// The names in a module. Glob imports are under `*`.
    pub bindings: BTreeMap<String, Vec<Binding>>,
}

pub struct Binding {
    pub public: bool,
    pub features: Features,
    pub source: Source,
}

pub enum Source {
    Definition(Id),
    Import(Vec<String>),
}

impl Tree {
    pub fn load(root: &Path) -> Result<Tree, String> {
        let workspace = manifest(root)?;
        let mut tree = Tree::default();
        for folder in strings(setting(&workspace, "workspace", "members")).filter(|folder| !folder.starts_with("ci/")) {
            tree.load_package(root, folder)?;
        }
        Ok(tree)
    }

    /// The root module of a definition's crate.
    pub fn root(&self, id: Id) -> Id {
        self.definitions[id].parent.map_or(id, |parent| self.root(parent))
    }

    pub fn crate_name(&self, id: Id) -> &str {
        &self.definitions[self.root(id)].name
    }

    fn load_package(&mut self, root: &Path, folder: &str) -> Result<(), String> {
        let manifest = manifest(&root.join(folder))?;
        let text = |table, key| setting(&manifest, table, key).and_then(toml::Value::as_str);
        let package = text("package", "name").ok_or_else(|| format!("the package in {folder} has no name"))?;
        let file = root.join(folder).join(text("lib", "path").unwrap_or("src/lib.rs"));
        if !file.exists() || strings(setting(&manifest, "lib", "crate-type")).eq(["cdylib"]) {
            return Ok(());
        }
        let mut entry = Entry::new(format!("folder {folder}"));
        for (feature, enabled) in manifest.get("features").and_then(toml::Value::as_table).into_iter().flatten() {
            entry.add("feature", feature, "");
            for other in strings(Some(enabled)).filter(|other| !other.contains([':', '/'])) {
                entry.add("feature", &format!("{feature} enables {other}"), "");
            }
        }
        self.packages.push((format!("package {package}"), entry));
        let (name, id) = (text("lib", "name").unwrap_or(package).replace('-', "_"), self.definitions.len());
        self.crates.insert(name.clone(), id);
        self.definitions.push(Definition { name, ..Definition::default() });
        self.load_file(id, &file, &file.with_file_name(""))
    }

    /// `folder` holds the files of submodules.
    fn load_file(&mut self, module: Id, file: &Path, folder: &Path) -> Result<(), String> {
        let tokens = read(file)?.parse::<TokenStream>().map_err(syn::Error::from);
        let parsed: syn::File =
            tokens.and_then(|tokens| syn::parse2(outline(tokens))).map_err(|error| format!("{}: {error}", file.display()))?;
        let (inner, outer) = (Attributes::of(&parsed.attrs), &mut self.definitions[module].attributes);
        outer.features.extend(inner.features);
        outer.hidden |= inner.hidden;
        if inner.disabled { Ok(()) } else { self.add_items(module, parsed.items, file, folder) }
    }

    fn add_items(&mut self, module: Id, items: Vec<Item>, file: &Path, folder: &Path) -> Result<(), String> {
        let in_file = |error| format!("{}: {error}", file.display());
        // A submodule can import a macro that is defined after it.
        for item in &items {
            if let Item::Macro(syn::ItemMacro { ident: Some(name), mac, .. }) = item {
                self.macros.insert(name.to_string(), mac.tokens.clone());
            }
        }
        for item in items {
            let Some((attributes, public, name)) = header(&item).filter(|(attributes, ..)| !attributes.disabled) else {
                continue;
            };
            match item {
                Item::Use(import) => self.add_import(module, &import.tree, Vec::new(), public, &attributes.features),
                Item::Impl(mut block) => {
                    block.items = self.expand_members(block.items).map_err(in_file)?;
                    self.impls.push((module, block));
                }
                Item::Macro(call) if call.ident.is_none() => {
                    let expanded: syn::File = self.expand(&call.mac).and_then(syn::parse2).map_err(in_file)?;
                    self.add_items(module, expanded.items, file, folder)?;
                }
                Item::Macro(_) => {
                    _ = self.define(self.root(module), format!("{name}!"), attributes.macro_export, attributes, Some(item));
                }
                Item::Mod(declaration) => {
                    let (folder, path) = (folder.join(&name), attributes.path.clone());
                    let id = self.define(module, name, public, attributes, None);
                    match (declaration.content, path) {
                        (Some((_, items)), _) => self.add_items(id, items, file, &folder)?,
                        // The schemas stand in for their generated code.
                        (None, Some(path)) if path.starts_with("generated/") => {}
                        (None, Some(path)) => {
                            self.load_file(id, &file.with_file_name(&path), &file.with_file_name(&path).with_file_name(""))?;
                        }
                        (None, None) if folder.join("mod.rs").exists() => self.load_file(id, &folder.join("mod.rs"), &folder)?,
                        (None, None) => self.load_file(id, &folder.with_extension("rs"), &folder)?,
                    }
                }
                item => _ = self.define(module, name, public, attributes, Some(item)),
            }
        }
        Ok(())
    }

    fn expand(&self, call: &syn::Macro) -> syn::Result<TokenStream> {
        let name = call.path.segments.last().map(|segment| segment.ident.to_string()).unwrap_or_default();
        match self.macros.get(&name) {
            Some(rules) => macros::expand(rules, &call.tokens).map(outline),
            None => (call.path.segments.len() > 1 || name == "thread_local").then(TokenStream::new),
        }
        .ok_or_else(|| {
            syn::Error::new_spanned(call, format!("cannot expand {name}!; call a macro of another crate by its full path"))
        })
    }

    fn expand_members(&self, members: Vec<ImplItem>) -> syn::Result<Vec<ImplItem>> {
        let mut expanded = Vec::new();
        for member in members {
            if let ImplItem::Macro(call) = member {
                let tokens = self.expand(&call.mac)?;
                expanded.extend(self.expand_members(syn::parse2::<syn::ItemImpl>(quote!(impl T { #tokens }))?.items)?);
            } else {
                expanded.push(member);
            }
        }
        Ok(expanded)
    }

    fn define(&mut self, module: Id, name: String, public: bool, mut attributes: Attributes, item: Option<Item>) -> Id {
        let id = self.definitions.len();
        attributes.features.extend(self.definitions[module].attributes.features.clone());
        self.bind(module, name.clone(), Binding { public, features: Features::new(), source: Source::Definition(id) });
        self.definitions.push(Definition { name, parent: Some(module), item, attributes, bindings: BTreeMap::new() });
        id
    }

    fn bind(&mut self, module: Id, name: String, binding: Binding) {
        self.definitions[module].bindings.entry(name).or_default().push(binding);
    }

    fn add_import(&mut self, module: Id, import: &UseTree, mut path: Vec<String>, public: bool, features: &Features) {
        let (last, alias) = match import {
            UseTree::Path(step) => {
                path.push(step.ident.to_string());
                return self.add_import(module, &step.tree, path, public, features);
            }
            UseTree::Group(group) => {
                return group.items.iter().for_each(|import| self.add_import(module, import, path.clone(), public, features));
            }
            UseTree::Name(name) => (Some(&name.ident), None),
            UseTree::Rename(rename) => (Some(&rename.ident), Some(rename.rename.to_string())),
            UseTree::Glob(_) => (None, Some("*".into())),
        };
        path.extend(last.filter(|last| *last != "self").map(ToString::to_string));
        let name = alias.or_else(|| path.last().cloned()).unwrap_or_default();
        self.bind(module, name, Binding { public, features: features.clone(), source: Source::Import(path) });
    }
}

/// An item's attributes, whether it is `pub`, and its name.
fn header(item: &Item) -> Option<(Attributes, bool, String)> {
    let (attributes, visibility, name) = match item {
        Item::Const(syn::ItemConst { attrs, vis, ident, .. })
        | Item::Enum(syn::ItemEnum { attrs, vis, ident, .. })
        | Item::Fn(syn::ItemFn { attrs, vis, sig: syn::Signature { ident, .. }, .. })
        | Item::Mod(syn::ItemMod { attrs, vis, ident, .. })
        | Item::Static(syn::ItemStatic { attrs, vis, ident, .. })
        | Item::Struct(syn::ItemStruct { attrs, vis, ident, .. })
        | Item::Trait(syn::ItemTrait { attrs, vis, ident, .. })
        | Item::Type(syn::ItemType { attrs, vis, ident, .. })
        | Item::Union(syn::ItemUnion { attrs, vis, ident, .. }) => (attrs, Some(vis), Some(ident)),
        Item::Use(item) => (&item.attrs, Some(&item.vis), None),
        Item::Impl(item) => (&item.attrs, None, None),
        Item::Macro(item) => (&item.attrs, None, item.ident.as_ref()),
        _ => return None,
    };
    Some((Attributes::of(attributes), visibility.is_some_and(is_public), name.map(ToString::to_string).unwrap_or_default()))
}

fn manifest(folder: &Path) -> Result<toml::Table, String> {
    let path = folder.join("Cargo.toml");
    read(&path)?.parse().map_err(|error| format!("{}: {error}", path.display()))
}

fn setting<'a>(manifest: &'a toml::Table, table: &str, key: &str) -> Option<&'a toml::Value> {
    manifest.get(table)?.get(key)
}

fn strings(array: Option<&toml::Value>) -> impl Iterator<Item = &str> {
    array.and_then(toml::Value::as_array).into_iter().flatten().filter_map(toml::Value::as_str)
}
