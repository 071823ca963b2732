//! Name resolution through imports, re-exports and globs, and the public paths that follow from it.

use std::collections::BTreeMap;

use syn::Item;

use super::attributes::Features;
use super::tree::{Binding, Id, Source, Tree};

#[derive(Clone, Copy, PartialEq)]
pub enum Namespace {
    Type,
    Value,
    /// Derive macros, which all come from other projects.
    Derive,
}

pub enum Target {
    /// A definition, and the rest of the path, such as a variant or an item of generated code.
    Workspace(Id, Vec<String>),
    External(Vec<String>),
}

/// The target of each public path, and the features that the path needs.
pub type Exports = BTreeMap<String, (Target, Features)>;

/// The lookups in progress. Imports can form cycles.
type Pending = Vec<(Id, String, Namespace)>;

impl Tree {
    pub fn resolve(&self, module: Id, path: &[String], namespace: Namespace) -> Option<Target> {
        self.follow(module, path, namespace, &mut Pending::new())
    }

    fn follow(&self, module: Id, path: &[String], last: Namespace, pending: &mut Pending) -> Option<Target> {
        let mut target = Target::Workspace(module, Vec::new());
        for (at, name) in path.iter().enumerate() {
            let namespace = if at + 1 == path.len() { last } else { Namespace::Type };
            match &mut target {
                Target::Workspace(id, _) if !self.definitions[*id].bindings.is_empty() || at == 0 => {
                    target = self.look_up(*id, name, namespace, pending).or_else(|| (at == 0).then(|| self.prelude(name)))?;
                }
                Target::Workspace(_, rest) | Target::External(rest) => rest.push(name.clone()),
            }
        }
        Some(target)
    }

    fn prelude(&self, name: &str) -> Target {
        self.crates.get(name).map_or_else(|| Target::External(vec![name.into()]), |id| Target::Workspace(*id, Vec::new()))
    }

    fn look_up(&self, module: Id, name: &str, namespace: Namespace, pending: &mut Pending) -> Option<Target> {
        let key = (module, name.to_owned(), namespace);
        match name {
            "crate" => return Some(Target::Workspace(self.root(module), Vec::new())),
            "self" => return Some(Target::Workspace(module, Vec::new())),
            "super" => return Some(Target::Workspace(self.definitions[module].parent?, Vec::new())),
            _ if pending.contains(&key) => return None,
            _ => pending.push(key),
        }
        let found =
            self.bindings(module, name).find_map(|binding| self.target(module, binding, namespace, pending)).or_else(|| {
                self.bindings(module, "*").find_map(|glob| {
                    let Target::Workspace(source, _) = self.target(module, glob, Namespace::Type, pending)? else { return None };
                    self.look_up(source, name, namespace, pending)
                })
            });
        pending.pop();
        found
    }

    fn bindings(&self, module: Id, name: &str) -> impl Iterator<Item = &Binding> {
        self.definitions[module].bindings.get(name).into_iter().flatten()
    }

    fn target(&self, module: Id, binding: &Binding, namespace: Namespace, pending: &mut Pending) -> Option<Target> {
        match &binding.source {
            Source::Import(path) => self.follow(module, path, namespace, pending),
            Source::Definition(id) => {
                let is_value = matches!(self.definitions[*id].item, Some(Item::Fn(_) | Item::Const(_) | Item::Static(_)));
                (namespace == if is_value { Namespace::Value } else { Namespace::Type })
                    .then(|| Target::Workspace(*id, Vec::new()))
            }
        }
    }

    /// All public paths outside `#[doc(hidden)] mod internal`.
    pub fn exports(&self) -> Exports {
        let mut exports = Exports::new();
        for (name, id) in &self.crates {
            self.export(*id, name, &Features::new(), &[], &mut exports);
        }
        exports
    }

    fn export(&self, module: Id, prefix: &str, features: &Features, enclosing: &[Id], exports: &mut Exports) {
        if enclosing.contains(&module) {
            return;
        }
        let enclosing = [enclosing, &[module]].concat();
        // In reverse order, names come before the globs that they shadow.
        let bindings =
            self.definitions[module].bindings.iter().rev().flat_map(|(name, all)| all.iter().map(move |one| (name, one)));
        for (name, binding) in bindings.filter(|(_, binding)| binding.public) {
            // A glob imports from a module or an enum. As a value, its name would be taken for an external crate.
            let namespaces: &[Namespace] = if name == "*" { &[Namespace::Type] } else { &[Namespace::Type, Namespace::Value] };
            for &namespace in namespaces {
                let Some(target) = self.target(module, binding, namespace, &mut Pending::new()) else { continue };
                let (mut path, mut features) = (format!("{prefix}::{name}"), features | &binding.features);
                if let Target::Workspace(id, rest) = &target
                    && rest.is_empty()
                {
                    let definition = &self.definitions[*id];
                    features.extend(definition.attributes.features.clone());
                    match definition.item {
                        None if name == "*" => {
                            self.export(*id, prefix, &features, &enclosing, exports);
                            continue;
                        }
                        None if name == "internal" && definition.attributes.hidden => continue,
                        None => self.export(*id, &path, &features, &enclosing, exports),
                        Some(Item::Fn(_)) => path += "()",
                        Some(_) => {}
                    }
                }
                exports.entry(path).or_insert((target, features));
            }
        }
    }
}
