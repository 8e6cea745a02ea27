//! Uses of functions and constants: each gets a wrapper with its released signature.

use super::syntax::{RECEIVER_LIFETIME, Scope, enclosed, name, or_comment, parameter_names};
use anyhow::Result;
use rustdoc_types::{Function, Id, Item, ItemEnum};

/// Wrappers for the `members` of an `impl` or a trait, reached as `owner::member`.
pub(super) fn wrap_members(scope: &Scope<'_>, owner: &str, members: &[Id]) -> Vec<String> {
    let members = members.iter().map(|id| scope.item(id));
    members.filter_map(|item| wrap(scope, &format!("{owner}::{}", name(item)), item)).collect()
}

/// The wrapper for `item` at `path`, if it is a function, a constant or a static.
pub(super) fn wrap(scope: &Scope<'_>, path: &str, item: &Item) -> Option<String> {
    let head = format!("fn {}", name(item));
    let read = |ty, reference: &str, body: String| {
        let ty = scope.naming_elided("'static").ty(ty)?;
        Ok(scope.declare(&head, &format!("() -> {reference}{ty}"), &body))
    };
    let source = match &item.inner {
        ItemEnum::Function(function) => call(scope, &head, path, function),
        ItemEnum::Constant { type_, .. } | ItemEnum::AssocConst { type_, .. } => {
            read(type_, "", format!("const {{ {path} }}"))
        }
        ItemEnum::Static(value) => read(&value.type_, "&'static ", format!("&{path}")),
        _ => return None,
    };
    Some(or_comment(path, source))
}

fn call(scope: &Scope<'_>, head: &str, path: &str, function: &Function) -> Result<String> {
    let scope = scope.with(&function.generics)?;
    let with_receiver = scope.naming_elided(RECEIVER_LIFETIME);
    let mut output_scope = &scope;
    let (mut parameters, mut arguments) = (Vec::new(), Vec::new());
    for ((name, ty), argument) in function.sig.inputs.iter().zip('a'..) {
        let ty = if name == "self" { &with_receiver } else { &scope }.ty(ty)?;
        if ty.contains(RECEIVER_LIFETIME) {
            output_scope = &with_receiver;
        }
        parameters.push(format!("{argument}: {ty}"));
        arguments.push(argument.to_string());
    }
    let output = output_scope.output(function.sig.output.as_ref())?;
    let signature = format!("({}){output}", parameters.join(", "));
    let call = format!("{path}{}({})", turbofish(function), arguments.join(", "));
    Ok(if function.header.is_async {
        scope.declare(&format!("async {head}"), &signature, &format!("{call}.await"))
    } else if function.header.is_const {
        scope.declare(&format!("const {head}"), &signature, &call)
    } else {
        scope.declare(head, &signature, &call)
    })
}

/// `::<T, U>`, which passes the function's type and const parameters on.
pub(super) fn turbofish(function: &Function) -> String {
    let mut names = parameter_names(&function.generics);
    names.retain(|name| !name.starts_with('\''));
    enclosed("::<", &names, ">")
}
