//! Uses of a crate's exported items: every path, and the fields and variants of each type.

use super::paths::{Exports, PublicPaths, crate_name};
use super::syntax::{Scope, block, enclosed, name, or_comment, parameter_names, try_map};
use super::{functions, traits};
use anyhow::Result;
use rustdoc_types::{
    Attribute, Crate, Enum, Generics, Id, Item, ItemEnum, Struct, StructKind, VariantKind,
};
use std::collections::{BTreeMap, BTreeSet};

/// Tables that may gain entries although they are not `#[non_exhaustive]`. Wire messages may too.
const GROWING_TABLES: [&str; 4] =
    ["protocol::ApiKey", "protocol::ErrorCode", "protocol::Bug", "broker::config::BrokerConfig"];

/// Source that compiles only if `krate` still offers every item of `exports`.
pub(super) fn uses(krate: &Crate, exports: Exports, paths: &PublicPaths) -> String {
    let scope = Scope::new(krate, paths);
    let mut source = String::new();
    let mut first_paths = BTreeMap::new();
    let mut used_impls = BTreeSet::new();
    for (path, id) in exports {
        let import = format!("use {path} as _;\n");
        // An item of another crate is not in the index.
        let Some(item) = krate.index.get(&id).filter(|item| item.crate_id == 0) else {
            source += &import;
            continue;
        };
        if let Some(wrapper) = functions::wrap(&scope, &path, item) {
            source += &block(&[wrapper]);
            continue;
        }
        let first_path = first_paths.entry(id).or_insert_with(|| path.clone());
        let is_first = *first_path == path;
        let (uses, impls) = match &item.inner {
            ItemEnum::Struct(Struct { generics, .. }) | ItemEnum::Enum(Enum { generics, .. })
                if !is_first =>
            {
                (same_type(&scope, generics, &path, &applied(first_path, generics)), &[][..])
            }
            ItemEnum::Struct(definition) => {
                (use_struct(&scope, &path, item, definition), &definition.impls[..])
            }
            ItemEnum::Enum(definition) => {
                (use_enum(&scope, &path, item, definition), &definition.impls[..])
            }
            ItemEnum::Trait(definition) if is_first => {
                (traits::use_trait(&scope, &path, definition), &definition.implementations[..])
            }
            ItemEnum::TypeAlias(alias) => {
                let target = scope.ty(&alias.type_);
                (target.and_then(|ty| same_type(&scope, &alias.generics, &path, &ty)), &[][..])
            }
            // A `use` would be satisfied by a module of the same name.
            ItemEnum::Macro(_) => {
                let (name, krate) = (name(item), crate_name(krate));
                (Ok(format!("#[macro_use({name})] extern crate {krate} as _;")), &[][..])
            }
            _ => (Ok(import), &[][..]),
        };
        source += or_comment(&path, uses).trim_end();
        source.push('\n');
        // Rustdoc lists an `impl` under both its type and its trait.
        let impls: Vec<Id> = impls.iter().copied().filter(|id| used_impls.insert(*id)).collect();
        source += &traits::use_impls(&scope, &impls);
    }
    source
}

/// `path<'a, T>`: a type applied to its own parameters.
fn applied(path: &str, generics: &Generics) -> String {
    path.to_owned() + &enclosed("<", &parameter_names(generics), ">")
}

fn same_type(scope: &Scope<'_>, generics: &Generics, path: &str, other: &str) -> Result<String> {
    let signature = format!("(v: *mut {}) -> *mut {other}", applied(path, generics));
    Ok(block(&[scope.with(generics)?.declare("fn same", &signature, "v")]))
}

fn use_struct(scope: &Scope<'_>, path: &str, item: &Item, definition: &Struct) -> Result<String> {
    let fields = match &definition.kind {
        StructKind::Unit => Fields::Unit,
        StructKind::Tuple(fields) => Fields::Tuple(fields),
        StructKind::Plain { fields, has_stripped_fields } => {
            Fields::Named { public: fields, has_private: *has_stripped_fields }
        }
    };
    let is_wire_message = matches!(fields, Fields::Named { .. })
        && definition.impls.iter().any(|id| implements_wire(scope.item(id)));
    let scope = value_scope(scope, path, &definition.generics)?;
    let body = fields.statements(&scope, path, !may_grow(path, item) && !is_wire_message)?;
    Ok(with_value(&scope, &body.join(" ")))
}

fn use_enum(scope: &Scope<'_>, path: &str, item: &Item, definition: &Enum) -> Result<String> {
    let scope = value_scope(scope, path, &definition.generics)?;
    let (mut lines, mut patterns) = (Vec::new(), Vec::new());
    for item in definition.variants.iter().map(|id| scope.item(id)) {
        let ItemEnum::Variant(variant) = &item.inner else { continue };
        let (fields, pattern) = match &variant.kind {
            VariantKind::Plain => (Fields::Unit, ""),
            VariantKind::Tuple(fields) => (Fields::Tuple(fields), "(..)"),
            VariantKind::Struct { fields, has_stripped_fields } => {
                (Fields::Named { public: fields, has_private: *has_stripped_fields }, " { .. }")
            }
        };
        let path = format!("{path}::{}", name(item));
        let is_exhaustive = !may_grow(&path, item);
        lines.push(fields.statements(&scope, &path, is_exhaustive)?.join(" "));
        patterns.push(path + if is_exhaustive { pattern } else { " { .. }" });
    }
    if may_grow(path, item) || definition.has_stripped_variants {
        patterns.push("_".to_owned());
    }
    let arms = if patterns.is_empty() { String::new() } else { patterns.join(" | ") + " => {}" };
    lines.push(format!("match *v {{ {arms} }}"));
    Ok(with_value(&scope, &lines.join("\n    ")))
}

fn may_grow(path: &str, item: &Item) -> bool {
    item.attrs.contains(&Attribute::NonExhaustive) || GROWING_TABLES.contains(&path)
}

fn implements_wire(item: &Item) -> bool {
    let ItemEnum::Impl(definition) = &item.inner else { return false };
    definition.trait_.as_ref().is_some_and(|path| path.path.rsplit("::").next() == Some("Wire"))
}

fn value_scope<'a>(scope: &Scope<'a>, path: &str, generics: &Generics) -> Result<Scope<'a>> {
    let mut scope = scope.with(generics)?;
    scope.self_type = applied(path, generics);
    Ok(scope)
}

/// A function that runs `body` on `v`, a value of the scope's `Self` type.
fn with_value(scope: &Scope<'_>, body: &str) -> String {
    block(&[scope.declare("fn shape", &format!("(v: &mut {})", scope.self_type), body)])
}

/// The fields of a struct or variant.
enum Fields<'a> {
    Unit,
    /// Private fields are `None`.
    Tuple(&'a [Option<Id>]),
    Named {
        public: &'a [Id],
        has_private: bool,
    },
}

impl Fields<'_> {
    /// Statements that check the type of each public field and, if a downstream crate can, build
    /// the value from a literal.
    fn statements(
        &self,
        scope: &Scope<'_>,
        path: &str,
        is_exhaustive: bool,
    ) -> Result<Vec<String>> {
        let (public, literal): (Vec<Id>, _) = match *self {
            Self::Unit => (Vec::new(), Some(path.to_owned())),
            Self::Tuple(fields) => {
                let literal = format!("{path}({})", vec!["any()"; fields.len()].join(", "));
                let public = fields.iter().flatten().copied().collect();
                (public, (!fields.contains(&None)).then_some(literal))
            }
            Self::Named { public, has_private } => {
                let values = try_map(public, |id| Ok(format!("{}: any()", name(scope.item(id)))))?;
                let literal = format!("{path} {{ {} }}", values.join(", "));
                (public.to_vec(), (!has_private).then_some(literal))
            }
        };
        let typed = try_map(public.iter().map(|id| scope.item(id)), |field| {
            // A field whose type has no public path must still exist.
            let ty = match &field.inner {
                ItemEnum::StructField(ty) => scope.ty(ty).ok(),
                _ => None,
            };
            Ok(format!("{}: {}", name(field), ty.as_deref().unwrap_or("_")))
        })?;
        let mut statements = Vec::new();
        if !typed.is_empty() {
            statements.push(format!("fields!(v, {path} {{ {} }});", typed.join(", ")));
        }
        statements.extend(literal.filter(|_| is_exhaustive).map(|value| format!("*v = {value};")));
        Ok(statements)
    }
}
