//! The attributes that affect an API.

use std::collections::BTreeSet;

use quote::ToTokens;
use syn::punctuated::Punctuated;
use syn::{Attribute, Meta, Token};

/// The conditions on Cargo features under which an item exists.
pub type Features = BTreeSet<String>;

#[derive(Default)]
pub struct Attributes {
    /// Only for tests or for another platform.
    pub disabled: bool,
    pub features: Features,
    pub hidden: bool,
    pub non_exhaustive: bool,
    pub macro_export: bool,
    /// `#[from]` of thiserror.
    pub from: bool,
    pub path: Option<String>,
    pub derives: Vec<(syn::Path, Features)>,
}

impl Attributes {
    pub fn of(attributes: &[Attribute]) -> Attributes {
        let mut found = Attributes::default();
        attributes.iter().for_each(|attribute| found.add(&attribute.meta, &Features::new()));
        found
    }

    fn add(&mut self, meta: &Meta, condition: &Features) {
        match (name(meta).as_str(), &arguments(meta)[..]) {
            ("cfg", [predicate]) => {
                self.disabled |= !holds(predicate);
                self.features.extend(features(predicate));
            }
            ("cfg_attr", [predicate, rest @ ..]) if holds(predicate) => {
                rest.iter().for_each(|meta| self.add(meta, &features(predicate)));
            }
            ("derive", traits) => self.derives.extend(traits.iter().map(|meta| (meta.path().clone(), condition.clone()))),
            ("doc", options) => self.hidden |= options.iter().any(|option| name(option) == "hidden"),
            ("non_exhaustive", _) => self.non_exhaustive = true,
            ("macro_export", _) => self.macro_export = true,
            ("from", _) => self.from = true,
            ("path", _) => self.path = Some(value(meta)),
            _ => {}
        }
    }
}

/// Appends ` #FEATURE` to a declaration for each condition.
pub fn gated(declaration: &str, features: &Features) -> String {
    features.iter().fold(declaration.to_owned(), |text, feature| format!("{text} #{feature}"))
}

pub fn is_public(visibility: &syn::Visibility) -> bool {
    matches!(visibility, syn::Visibility::Public(_))
}

fn holds(predicate: &Meta) -> bool {
    match name(predicate).as_str() {
        "all" => arguments(predicate).iter().all(holds),
        "any" => arguments(predicate).iter().any(holds),
        "not" => !arguments(predicate).iter().any(holds),
        "feature" | "unix" => true,
        _ => ["x86_64", "linux", "unix", "little", "64"].contains(&value(predicate).as_str()),
    }
}

fn features(predicate: &Meta) -> Features {
    if name(predicate) == "feature" {
        [value(predicate)].into()
    } else {
        arguments(predicate).iter().flat_map(features).collect()
    }
}

fn name(meta: &Meta) -> String {
    meta.path().get_ident().map(ToString::to_string).unwrap_or_default()
}

fn value(meta: &Meta) -> String {
    let Meta::NameValue(pair) = meta else { return String::new() };
    pair.value.to_token_stream().to_string().replace('"', "")
}

fn arguments(meta: &Meta) -> Vec<Meta> {
    let Meta::List(list) = meta else { return Vec::new() };
    list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated).into_iter().flatten().collect()
}
