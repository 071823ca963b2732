//! Spells declarations canonically, so that two spellings differ only if callers can notice.
//!
//! Paths are resolved, aliases and constants are expanded, generic parameters are numbered, and bounds are sorted into a `where` clause.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};

use quote::ToTokens;
use syn::{
    Expr, FnArg, GenericArgument, GenericParam, Generics, Item, PathArguments, ReturnType, Type, TypeParamBound, WherePredicate,
};

use super::resolve::{Namespace, Target};
use super::tree::{Id, Tree};

/// Names that several modules of `std` or Arrow define. Their other items are identified by name, as each has several paths.
const AMBIGUOUS: [&str; 19] = [
    "Builder",
    "Bytes",
    "Cursor",
    "Drain",
    "Entry",
    "Error",
    "IntoIter",
    "Iter",
    "IterMut",
    "Keys",
    "Lines",
    "Ordering",
    "Reader",
    "Result",
    "SocketAddr",
    "Values",
    "Weak",
    "Write",
    "Writer",
];

/// The canonical paths of definitions.
pub struct Names<'a> {
    pub tree: &'a Tree,
    pub public: HashMap<Id, String>,
    /// The definitions that were rendered, in order.
    pub mentioned: RefCell<Vec<Id>>,
}

impl Names<'_> {
    /// A type without a public path can still occur in a signature. It is called `CRATE::_::NAME`.
    pub fn of(&self, id: Id) -> String {
        let definition = &self.tree.definitions[id];
        match self.public.get(&id) {
            _ if definition.parent.is_none() => definition.name.clone(),
            Some(path) => path.clone(),
            None => format!("{}::_::{}", self.tree.crate_name(id), definition.name),
        }
    }

    pub fn of_target(&self, target: &Target) -> String {
        match target {
            Target::Workspace(id, rest) => [&[self.of(*id)], &rest[..]].concat().join("::"),
            Target::External(path) => {
                let [first, .., name] = &path[..] else { return path.concat() };
                let prefix = match first.as_str() {
                    "std" | "core" | "alloc" => "",
                    "arrow" | "arrow_array" | "arrow_buffer" | "arrow_schema" => "arrow::",
                    _ => return path.join("::"),
                };
                let is_ambiguous = AMBIGUOUS.contains(&name.as_str()) && path[1] != "result";
                prefix.to_owned() + &if is_ambiguous { path[1..].join("::") } else { name.clone() }
            }
        }
    }
}

/// The context of a declaration.
#[derive(Clone)]
pub struct Scope<'a> {
    names: &'a Names<'a>,
    module: Id,
    /// The canonical path of the item that is being described.
    owner: &'a str,
    /// Replacements for generic parameters and `Self`.
    pub parameters: HashMap<String, String>,
    numbered: usize,
}

impl<'a> Scope<'a> {
    pub fn new(names: &'a Names<'a>, module: Id, owner: &'a str) -> Scope<'a> {
        Scope { names, module, owner, parameters: HashMap::new(), numbered: 0 }
    }

    /// Brings generic parameters into scope, and returns them with their bounds.
    pub fn declare(&mut self, generics: &Generics) -> String {
        for parameter in &generics.params {
            let prefix = if matches!(parameter, GenericParam::Lifetime(_)) { '\'' } else { 'T' };
            self.parameters.insert(parameter_name(parameter), format!("{prefix}{}", self.numbered));
            self.numbered += 1;
        }
        let (mut declared, mut bounds) = (Vec::new(), BTreeSet::new());
        for parameter in &generics.params {
            let name = &self.parameters[&parameter_name(parameter)];
            declared.push(self.default(parameter).map_or_else(|| name.clone(), |default| format!("{name}={default}")));
            match parameter {
                GenericParam::Type(ty) => bounds.extend(ty.bounds.iter().map(|bound| format!("{name}:{}", self.bound(bound)))),
                GenericParam::Lifetime(own) => {
                    bounds.extend(own.bounds.iter().map(|bound| format!("{name}:{}", self.word(bound))));
                }
                GenericParam::Const(constant) => bounds.extend([format!("const {name}:{}", self.ty(&constant.ty))]),
            }
        }
        for predicate in generics.where_clause.iter().flat_map(|clause| &clause.predicates) {
            match predicate {
                WherePredicate::Type(on) => {
                    bounds.extend(on.bounds.iter().map(|bound| format!("{}:{}", self.ty(&on.bounded_ty), self.bound(bound))));
                }
                other => bounds.extend([text(other)]),
            }
        }
        enclose("<", &(declared.join(",") + &enclose(" where ", &join(bounds, ","), "")), ">")
    }

    fn default(&self, parameter: &GenericParam) -> Option<String> {
        match parameter {
            GenericParam::Type(ty) => ty.default.as_ref().map(|(_, ty)| self.ty(ty)),
            GenericParam::Const(constant) => constant.default.as_ref().map(|(_, value)| self.value(value)),
            GenericParam::Lifetime(_) => None,
        }
    }

    pub fn signature(&self, signature: &syn::Signature) -> String {
        let mut scope = self.clone();
        let generics = scope.declare(&signature.generics);
        let inputs = signature.inputs.iter().map(|input| match input {
            FnArg::Receiver(receiver) => scope.receiver(receiver).replace("Self", "self"),
            FnArg::Typed(parameter) => scope.ty(&parameter.ty),
        });
        let qualifiers = text(&signature.asyncness) + &text(&signature.safety) + &text(&signature.abi);
        format!("{qualifiers}{generics}{}", scope.call(inputs, &signature.output))
    }

    fn receiver(&self, receiver: &syn::Receiver) -> String {
        match &receiver.kind {
            syn::ReceiverKind::Reference(_, lifetime, mutability) => self.ty(&syn::parse_quote!(&#lifetime #mutability Self)),
            syn::ReceiverKind::Typed(_, ty) => self.ty(ty),
            _ => self.ty(&syn::parse_quote!(Self)),
        }
    }

    fn call(&self, inputs: impl Iterator<Item = String>, output: &ReturnType) -> String {
        let output = if let ReturnType::Type(_, ty) = output { self.ty(ty) } else { String::new() };
        format!("({}){}", join(inputs, ","), enclose("->", &output, ""))
    }

    pub fn ty(&self, ty: &Type) -> String {
        match ty {
            Type::Array(array) => format!("[{};{}]", self.ty(&array.elem), self.value(&array.len)),
            Type::FnPtr(function) => {
                let call = self.call(function.inputs.iter().map(|input| self.ty(&input.ty)), &function.output);
                format!("{}{}fn{call}", text(&function.unsafety), text(&function.abi))
            }
            Type::ImplTrait(ty) => format!("impl {}", self.bounds(&ty.bounds)),
            Type::Paren(inner) => self.ty(&inner.elem),
            Type::Path(syn::TypePath { qself: Some(of), path, .. }) => {
                format!("<{}>{}", self.ty(&of.ty), self.path(path, Namespace::Type))
            }
            Type::Path(ty) => self.path(&ty.path, Namespace::Type),
            Type::Ptr(pointer) => format!("*{} {}", text(&pointer.mutability), self.ty(&pointer.elem)),
            Type::Reference(to) => {
                let qualifiers = [self.word(&to.lifetime), text(&to.mutability)].map(|word| enclose("", &word, " "));
                format!("&{}{}", qualifiers.concat(), self.ty(&to.elem))
            }
            Type::Slice(slice) => format!("[{}]", self.ty(&slice.elem)),
            Type::TraitObject(ty) => format!("dyn {}", self.bounds(&ty.bounds)),
            Type::Tuple(tuple) => format!("({})", join(tuple.elems.iter().map(|ty| self.ty(ty)), ",")),
            other => text(other),
        }
    }

    pub fn bounds<'b>(&self, bounds: impl IntoIterator<Item = &'b TypeParamBound>) -> String {
        join(bounds.into_iter().map(|bound| self.bound(bound)).collect::<BTreeSet<_>>(), "+")
    }

    fn bound(&self, bound: &TypeParamBound) -> String {
        match bound {
            TypeParamBound::Trait(bound) => text(&bound.maybe) + &self.path(&bound.path, Namespace::Type),
            TypeParamBound::PreciseCapture(used) => format!("use<{}>", join(used.params.iter().map(|name| self.word(name)), ",")),
            other => self.word(other),
        }
    }

    /// An array length, a discriminant or a constant argument.
    pub fn value(&self, value: &Expr) -> String {
        match value {
            Expr::Binary(binary) => format!("({}{}{})", self.value(&binary.left), text(&binary.op), self.value(&binary.right)),
            Expr::Cast(cast) => self.value(&cast.expr),
            Expr::Lit(syn::ExprLit { lit: syn::Lit::Int(integer), .. }) => integer.base10_digits().into(),
            Expr::Paren(inner) => self.value(&inner.expr),
            Expr::Path(constant) => self.path(&constant.path, Namespace::Value),
            other => text(other),
        }
    }

    fn word(&self, word: &impl ToTokens) -> String {
        let word = text(word);
        self.parameters.get(&word).cloned().unwrap_or(word)
    }

    pub fn path(&self, path: &syn::Path, namespace: Namespace) -> String {
        let mut segments: Vec<String> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        let arguments: Vec<String> = path.segments.iter().flat_map(|segment| self.arguments(&segment.arguments)).collect();
        let suffix = enclose("<", &arguments.join(","), ">");
        if let Some(replacement) = self.parameters.get(&segments[0]) {
            segments[0].clone_from(replacement);
            return segments.join("::") + &suffix;
        }
        let target = self.names.tree.resolve(self.module, &segments, namespace).unwrap_or(Target::External(segments));
        if let Target::Workspace(id, rest) = &target {
            if let Some(expansion) = self.expand(*id, &arguments) {
                return expansion + &enclose("::", &rest.join("::"), "");
            }
            if let ([name], Namespace::Value) = (&rest[..], namespace)
                && let Some(value) = self.associated_constant(*id, name)
            {
                return value;
            }
            self.names.mentioned.borrow_mut().push(*id);
        }
        let name = self.names.of_target(&target);
        match name.split_once("::") {
            _ if name == self.owner => format!("Self{suffix}"),
            Some((first, rest)) if self.owner.split("::").next() == Some(first) => format!("::{rest}{suffix}"),
            _ => name + &suffix,
        }
    }

    fn arguments(&self, arguments: &PathArguments) -> Vec<String> {
        let render = |argument: &GenericArgument| match argument {
            GenericArgument::Type(ty) => self.ty(ty),
            GenericArgument::Const(value) => self.value(value),
            GenericArgument::AssocType(binding) => format!("{}={}", binding.ident, self.ty(&binding.ty)),
            other => self.word(other),
        };
        match arguments {
            PathArguments::None => Vec::new(),
            PathArguments::AngleBracketed(list) => list.args.iter().map(render).collect(),
            PathArguments::Parenthesized(call) => {
                vec![self.call(call.inputs.iter().map(|input| self.ty(&input.ty)), &call.output)]
            }
        }
    }

    fn associated_constant(&self, owner: Id, name: &str) -> Option<String> {
        let tree = self.names.tree;
        let mut blocks = tree.impls.iter().filter(|(module, block)| {
            tree.root(*module) == tree.root(owner) && text(&block.self_ty) == tree.definitions[owner].name
        });
        blocks.find_map(|(module, block)| {
            block.items.iter().find_map(|member| match member {
                syn::ImplItem::Const(it) if it.ident == name => Some(Scope::new(self.names, *module, self.owner).value(&it.expr)),
                _ => None,
            })
        })
    }

    /// The meaning of a type alias or a constant.
    fn expand(&self, id: Id, arguments: &[String]) -> Option<String> {
        let definition = &self.names.tree.definitions[id];
        let mut scope = Scope::new(self.names, definition.parent?, self.owner);
        match definition.item.as_ref()? {
            Item::Const(constant) => Some(scope.value(&constant.expr)),
            Item::Type(alias) => {
                for (at, parameter) in alias.generics.params.iter().enumerate() {
                    let argument = arguments.get(at).cloned().or_else(|| scope.default(parameter));
                    scope.parameters.insert(parameter_name(parameter), argument.unwrap_or_else(|| "'_".into()));
                }
                Some(scope.ty(&alias.ty))
            }
            _ => None,
        }
    }
}

fn parameter_name(parameter: &GenericParam) -> String {
    match parameter {
        GenericParam::Type(ty) => ty.ident.to_string(),
        GenericParam::Const(constant) => constant.ident.to_string(),
        GenericParam::Lifetime(own) => own.lifetime.to_string(),
    }
}

pub fn text(tokens: &impl ToTokens) -> String {
    tokens.to_token_stream().to_string().replace([' ', '\n'], "")
}

pub fn join(parts: impl IntoIterator<Item = String>, separator: &str) -> String {
    parts.into_iter().collect::<Vec<_>>().join(separator)
}

/// Empty if `content` is empty.
pub fn enclose(open: &str, content: &str, close: &str) -> String {
    if content.is_empty() { String::new() } else { format!("{open}{content}{close}") }
}
