//! Uses of traits: downstream implementations of them, and assertions of the released `impl`s.

use super::functions::{turbofish, wrap_members};
use super::syntax::{
    IMPL_LIFETIME, Scope, block, enclosed, name, or_comment, parameter_names, try_map,
};
use anyhow::{Context, Result};
use rustdoc_types::{Function, Id, Impl, Item, ItemEnum, Path, Trait, Type};
use std::collections::BTreeMap;

/// Calls each member of a trait, and implements the trait.
pub(super) fn use_trait(scope: &Scope<'_>, path: &str, definition: &Trait) -> Result<String> {
    let bound = path.to_owned() + &enclosed("<", &parameter_names(&definition.generics), ">");
    let mut generic = scope.with(&definition.generics)?;
    let mut lines = Vec::new();
    let members: Vec<&Item> = definition.items.iter().map(|id| scope.item(id)).collect();
    let has_types = members.iter().any(|item| matches!(item.inner, ItemEnum::AssocType { .. }));
    if definition.is_dyn_compatible && !has_types {
        lines.push(generic.declare("fn as_object", &format!("(_: &dyn {bound})"), ""));
    }
    generic.parameters.push(format!("This: {bound}"));

    let mut caller = generic.clone();
    caller.self_type = "This".to_owned();
    if !definition.bounds.is_empty() {
        let supertraits = caller.bounds(&definition.bounds).map(|bounds| {
            caller.declare("fn supertraits", &format!("(a: This) -> impl Sized + {bounds}"), "a")
        });
        lines.push(or_comment(path, supertraits));
    }
    lines.extend(wrap_members(&caller, &format!("<This as {bound}>"), &definition.items));

    if members.is_empty() && definition.implementations.iter().any(|id| is_blanket(scope.item(id)))
    {
        // The trait only names its supertraits, and a second implementation would overlap.
        return Ok(block(&lines));
    }
    // One implementation overrides every default, and another relies on all of them.
    let required: Vec<&Item> = members.iter().copied().filter(|item| !has_default(item)).collect();
    let mut variants = vec![("Complete", &members)];
    if required.len() < members.len() {
        variants.push(("Minimal", &required));
    }
    for (implementor, members) in variants {
        let implement = || {
            let mut header = generic.clone();
            if !definition.bounds.is_empty() {
                header.predicates.push(format!("Self: {}", scope.bounds(&definition.bounds)?));
            }
            let members = try_map(members, |item| implement_member(scope, &bound, item))?;
            let signature = format!(" {bound} for {implementor}<This>");
            let source = header.declare("impl", &signature, &members.join("\n    "));
            Ok(format!("struct {implementor}<T>(T);\n  {source}"))
        };
        lines.push(or_comment(&format!("implementing {path}"), implement()));
    }
    Ok(block(&lines))
}

fn is_blanket(item: &Item) -> bool {
    matches!(item.inner, ItemEnum::Impl(Impl { for_: Type::Generic(_), .. }))
}

fn has_default(member: &Item) -> bool {
    matches!(
        member.inner,
        ItemEnum::Function(Function { has_body: true, .. })
            | ItemEnum::AssocConst { value: Some(_), .. }
            | ItemEnum::AssocType { type_: Some(_), .. }
    )
}

/// Implements `member` by delegating to `This`, which yields even types that have no name.
fn implement_member(scope: &Scope<'_>, bound: &str, member: &Item) -> Result<String> {
    let name = name(member);
    let delegate = format!("<This as {bound}>::{name}");
    let function = match &member.inner {
        ItemEnum::Function(function) => function,
        ItemEnum::AssocConst { type_, .. } => {
            return Ok(format!("const {name}: {} = {delegate};", scope.ty(type_)?));
        }
        _ => return Ok(format!("type {name} = {delegate};")),
    };
    let scope = scope.with(&function.generics)?;
    let (mut parameters, mut arguments) = (Vec::new(), Vec::new());
    for ((name, ty), argument) in function.sig.inputs.iter().zip('a'..) {
        let is_receiver = name == "self";
        let name = if is_receiver { name.clone() } else { argument.to_string() };
        parameters.push(format!("{name}: {}", scope.ty(ty)?));
        arguments.push(if is_receiver { "any()".to_owned() } else { name });
    }
    let output = function.sig.output.as_ref();
    let body = match output {
        Some(Type::ImplTrait(_)) => {
            format!("{delegate}{}({})", turbofish(function), arguments.join(", "))
        }
        _ => "any()".to_owned(),
    };
    let head = format!("{}fn {name}", if function.header.is_async { "async " } else { "" });
    let signature = format!("({}){}", parameters.join(", "), scope.output(output)?);
    Ok(scope.declare(&head, &signature, &body))
}

/// Asserts the trait implementations among `impls`, and wraps the members of the inherent ones.
pub(super) fn use_impls(scope: &Scope<'_>, impls: &[Id]) -> String {
    let mut source = String::new();
    let mut assertions = Vec::new();
    // Bounds without generics fit into one `where` clause per type.
    let mut concrete: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for id in impls {
        let ItemEnum::Impl(definition) = &scope.item(id).inner else { continue };
        if !is_promised(definition) {
            continue;
        }
        let mut use_impl = || -> Result<()> {
            let mut scope = scope.clone();
            scope.self_type = scope.naming_elided(IMPL_LIFETIME).ty(&definition.for_)?;
            let scope = scope.with(&definition.generics)?;
            let ty = &scope.self_type;
            let Some(trait_) = &definition.trait_ else {
                source += &block(&wrap_members(&scope, &format!("<{ty}>"), &definition.items));
                return Ok(());
            };
            let bound = bound_of(&scope.naming_elided(IMPL_LIFETIME), trait_, definition)?;
            if scope.parameters.is_empty() && !(bound.clone() + ty).contains(IMPL_LIFETIME) {
                concrete.entry(ty.clone()).or_default().push(bound);
            } else {
                let head = format!("fn implements_{}", assertions.len());
                assertions.push(scope.declare(&head, &format!("(a: {ty}) -> impl {bound}"), "a"));
            }
            Ok(())
        };
        if let Err(error) = use_impl() {
            assertions.push(or_comment("an impl", Err(error)));
        }
    }
    for (ty, mut bounds) in concrete {
        bounds.sort();
        source += &block(&[format!("fn implements() where {ty}: {} {{}}", bounds.join(" + "))]);
    }
    source + &block(&assertions)
}

/// Leaves out other crates' blanket `impl`s, and the compiler's own except `Send` and `Sync`.
fn is_promised(definition: &Impl) -> bool {
    let name = definition.trait_.as_ref().map_or("", |path| path.path.as_str());
    definition.blanket_impl.is_none()
        && !definition.is_negative
        && !matches!(name, "StructuralPartialEq" | "Drop")
        && (!definition.is_synthetic || matches!(name, "Send" | "Sync"))
}

/// The implemented trait with its associated types, such as `Iterator<Item = u8>`.
fn bound_of(scope: &Scope<'_>, trait_: &Path, definition: &Impl) -> Result<String> {
    let mut constraints = Vec::new();
    for member in definition.items.iter().map(|id| scope.item(id)) {
        if let ItemEnum::AssocType { type_, .. } = &member.inner {
            let ty = type_.as_ref().context("an associated type without a value")?;
            constraints.push(format!("{} = {}", name(member), scope.ty(ty)?));
        }
    }
    scope.path_with(trait_, constraints)
}
