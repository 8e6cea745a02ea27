//! Prints rustdoc's types, bounds and generics as Rust source.

use super::paths::PublicPaths;
use anyhow::{Context, Result, bail};
use rustdoc_types::{
    AssocItemConstraintKind, Crate, GenericArg, GenericArgs, GenericBound, GenericParamDef,
    GenericParamDefKind, Generics, Id, Item, Path, PreciseCapturingArg, Term, TraitBoundModifier,
    Type, WherePredicate,
};

/// Starts the comment that replaces a use which a downstream crate cannot write.
pub(super) const UNCHECKED: &str = "// Not checked: ";

/// Replaces the elided lifetime of `&self`: the elision rule for methods does not apply to the free
/// function that wraps one.
pub(super) const RECEIVER_LIFETIME: &str = "'this";

/// Replaces the elided lifetimes in the header of an `impl`.
pub(super) const IMPL_LIFETIME: &str = "'any";

/// The context in which source is printed: the generics in scope and the meaning of `Self`.
#[derive(Clone)]
pub(super) struct Scope<'a> {
    krate: &'a Crate,
    paths: &'a PublicPaths,
    pub(super) self_type: String,
    elided_lifetime: &'static str,
    pub(super) parameters: Vec<String>,
    pub(super) predicates: Vec<String>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(krate: &'a Crate, paths: &'a PublicPaths) -> Self {
        let (parameters, predicates) = (Vec::new(), Vec::new());
        let self_type = "Self".to_owned();
        Self { krate, paths, self_type, elided_lifetime: "'_", parameters, predicates }
    }

    pub(super) fn item(&self, id: &Id) -> &'a Item {
        &self.krate.index[id]
    }

    /// This scope with `lifetime` printed in place of elided lifetimes.
    pub(super) fn naming_elided(&self, lifetime: &'static str) -> Self {
        Self { elided_lifetime: lifetime, ..self.clone() }
    }

    /// This scope with `generics` added, without their defaults.
    pub(super) fn with(&self, generics: &Generics) -> Result<Self> {
        let mut scope = self.clone();
        for GenericParamDef { name, kind } in generics.params.iter().filter(|p| is_written(p)) {
            scope.parameters.push(match kind {
                GenericParamDefKind::Lifetime { outlives } => bounded(name, &outlives.join(" + ")),
                GenericParamDefKind::Type { bounds, .. } => bounded(name, &self.bounds(bounds)?),
                GenericParamDefKind::Const { type_, .. } => {
                    format!("const {name}: {}", self.ty(type_)?)
                }
            });
        }
        for predicate in &generics.where_predicates {
            scope.predicates.push(match predicate {
                WherePredicate::BoundPredicate { type_, bounds, generic_params } => {
                    let binder = binder(generic_params);
                    format!("{binder}{}: {}", self.ty(type_)?, self.bounds(bounds)?)
                }
                WherePredicate::LifetimePredicate { lifetime, outlives } => {
                    bounded(lifetime, &outlives.join(" + "))
                }
                WherePredicate::EqPredicate { .. } => bail!("equality predicates are unstable"),
            });
        }
        Ok(scope)
    }

    /// `head<generics>signature where .. { body }`, for a function or an `impl`.
    pub(super) fn declare(&self, head: &str, signature: &str, body: &str) -> String {
        let mut parameters = self.parameters.clone();
        for lifetime in [RECEIVER_LIFETIME, IMPL_LIFETIME] {
            if signature.contains(lifetime) || body.contains(lifetime) {
                parameters.push(lifetime.to_owned());
            }
        }
        parameters.sort_by_key(|parameter| !parameter.starts_with('\''));
        let generics = enclosed("<", &parameters, ">");
        let predicates = enclosed(" where ", &self.predicates, "");
        format!("{head}{generics}{signature}{predicates} {{ {body} }}")
    }

    pub(super) fn ty(&self, ty: &Type) -> Result<String> {
        Ok(match ty {
            Type::ResolvedPath(path) => self.path(path)?,
            Type::Generic(name) if name == "Self" => self.self_type.clone(),
            Type::Primitive(name) if name == "never" => "!".to_owned(),
            Type::Generic(name) | Type::Primitive(name) => name.clone(),
            Type::Tuple(types) if types.len() == 1 => format!("({},)", self.ty(&types[0])?),
            Type::Tuple(types) => format!("({})", self.types(types)?),
            Type::Slice(element) => format!("[{}]", self.ty(element)?),
            Type::Array { type_, len } => format!("[{}; {len}]", self.ty(type_)?),
            Type::ImplTrait(bounds) => format!("impl {}", self.bounds(bounds)?),
            Type::DynTrait(object) => {
                let mut bounds = try_map(&object.traits, |bound| {
                    Ok(binder(&bound.generic_params) + &self.path(&bound.trait_)?)
                })?;
                bounds.extend(object.lifetime.as_deref().map(|name| self.lifetime(name)));
                format!("dyn {}", bounds.join(" + "))
            }
            Type::BorrowedRef { lifetime, is_mutable, type_ } => {
                let lifetime = self.lifetime(lifetime.as_deref().unwrap_or("'_")) + " ";
                let lifetime = lifetime.trim_start_matches("'_ ");
                let mutable = if *is_mutable { "mut " } else { "" };
                match **type_ {
                    Type::DynTrait(_) | Type::ImplTrait(_) => {
                        format!("&{lifetime}{mutable}({})", self.ty(type_)?)
                    }
                    _ => format!("&{lifetime}{mutable}{}", self.ty(type_)?),
                }
            }
            Type::FunctionPointer(pointer) => {
                let inputs = pointer.sig.inputs.iter().map(|(_, ty)| ty);
                let signature = self.call_signature(inputs, pointer.sig.output.as_ref())?;
                format!("{}fn{signature}", binder(&pointer.generic_params))
            }
            Type::QualifiedPath { name, args, self_type, trait_ } => {
                let trait_ = self.path(trait_.as_ref().context("an inherent associated type")?)?;
                let arguments = self.arguments(args.as_deref(), Vec::new())?;
                format!("<{} as {trait_}>::{name}{arguments}", self.ty(self_type)?)
            }
            other => bail!("unsupported type {other:?}"),
        })
    }

    /// ` -> Type`, or nothing.
    pub(super) fn output(&self, output: Option<&Type>) -> Result<String> {
        output.map_or_else(|| Ok(String::new()), |ty| Ok(format!(" -> {}", self.ty(ty)?)))
    }

    pub(super) fn path(&self, path: &Path) -> Result<String> {
        self.path_with(path, Vec::new())
    }

    /// A trait's path with `constraints` such as `Item = u8` after its own arguments.
    pub(super) fn path_with(&self, path: &Path, constraints: Vec<String>) -> Result<String> {
        let summary = self.krate.paths.get(&path.id);
        let summary = summary.with_context(|| format!("{} has no public path", path.path))?;
        Ok(self.paths.resolve(&summary.path)?
            + &self.arguments(path.args.as_deref(), constraints)?)
    }

    pub(super) fn bounds(&self, bounds: &[GenericBound]) -> Result<String> {
        let bounds = try_map(bounds, |bound| match bound {
            GenericBound::TraitBound { trait_, generic_params, modifier } => {
                let maybe = if *modifier == TraitBoundModifier::Maybe { "?" } else { "" };
                Ok(format!("{}{maybe}{}", binder(generic_params), self.path(trait_)?))
            }
            GenericBound::Outlives(lifetime) => Ok(self.lifetime(lifetime)),
            GenericBound::Use(captures) => {
                let names = captures.iter().map(|capture| match capture {
                    PreciseCapturingArg::Lifetime(name) => self.lifetime(name),
                    PreciseCapturingArg::Param(name) => name.clone(),
                });
                Ok(format!("use<{}>", names.collect::<Vec<_>>().join(", ")))
            }
        })?;
        Ok(bounds.join(" + "))
    }

    fn arguments(&self, arguments: Option<&GenericArgs>, extra: Vec<String>) -> Result<String> {
        let mut printed = Vec::new();
        match arguments {
            Some(GenericArgs::Parenthesized { inputs, output }) => {
                return self.call_signature(inputs, output.as_ref());
            }
            Some(GenericArgs::AngleBracketed { args, constraints }) => {
                printed = try_map(args, |argument| match argument {
                    GenericArg::Lifetime(name) => Ok(self.lifetime(name)),
                    GenericArg::Type(ty) => self.ty(ty),
                    GenericArg::Const(constant) => Ok(constant.expr.clone()),
                    GenericArg::Infer => Ok("_".to_owned()),
                })?;
                for constraint in constraints {
                    let name = &constraint.name;
                    printed.push(match &constraint.binding {
                        AssocItemConstraintKind::Equality(Term::Type(ty)) => {
                            format!("{name} = {}", self.ty(ty)?)
                        }
                        AssocItemConstraintKind::Constraint(bounds) => {
                            bounded(name, &self.bounds(bounds)?)
                        }
                        other => bail!("unsupported constraint {other:?}"),
                    });
                }
            }
            Some(GenericArgs::ReturnTypeNotation) | None => {}
        }
        printed.extend(extra);
        Ok(enclosed("<", &printed, ">"))
    }

    /// `(A, B) -> C` of a closure or function pointer, whose elided lifetimes are its own.
    fn call_signature<'t>(
        &self,
        inputs: impl IntoIterator<Item = &'t Type>,
        output: Option<&Type>,
    ) -> Result<String> {
        let scope = self.naming_elided("'_");
        Ok(format!("({}){}", scope.types(inputs)?, scope.output(output)?))
    }

    fn types<'t>(&self, types: impl IntoIterator<Item = &'t Type>) -> Result<String> {
        Ok(try_map(types, |ty| self.ty(ty))?.join(", "))
    }

    fn lifetime(&self, name: &str) -> String {
        if name == "'_" { self.elided_lifetime } else { name }.to_owned()
    }
}

/// The names of the parameters of `generics`, to pass them on as arguments.
pub(super) fn parameter_names(generics: &Generics) -> Vec<String> {
    generics.params.iter().filter(|p| is_written(p)).map(|p| p.name.clone()).collect()
}

/// False for the parameters that stand for `impl Trait` arguments and elided lifetimes.
fn is_written(parameter: &GenericParamDef) -> bool {
    parameter.name != "'_"
        && !matches!(parameter.kind, GenericParamDefKind::Type { is_synthetic: true, .. })
}

pub(super) fn name(item: &Item) -> String {
    match item.name.as_deref().unwrap_or_default() {
        keyword @ ("type" | "match" | "gen") => format!("r#{keyword}"),
        name => name.to_owned(),
    }
}

/// A comma-separated list between `open` and `close`, or nothing if the list is empty.
pub(super) fn enclosed(open: &str, list: &[String], close: &str) -> String {
    if list.is_empty() { String::new() } else { format!("{open}{}{close}", list.join(", ")) }
}

/// The source, or a comment with the reason why it cannot be written.
pub(super) fn or_comment(subject: &str, source: Result<String>) -> String {
    source.unwrap_or_else(|error| format!("{UNCHECKED}{subject}: {error}"))
}

/// An anonymous scope, in which the names of the functions in `lines` cannot collide with others.
pub(super) fn block(lines: &[String]) -> String {
    match lines {
        [] => String::new(),
        [line] if !line.contains(UNCHECKED) => format!("const _: () = {{ {line} }};\n"),
        _ => format!("const _: () = {{\n  {}\n}};\n", lines.join("\n  ")),
    }
}

pub(super) fn try_map<T>(
    items: impl IntoIterator<Item = T>,
    print: impl FnMut(T) -> Result<String>,
) -> Result<Vec<String>> {
    items.into_iter().map(print).collect()
}

fn bounded(name: &str, bounds: &str) -> String {
    if bounds.is_empty() { name.to_owned() } else { format!("{name}: {bounds}") }
}

fn binder(parameters: &[GenericParamDef]) -> String {
    let names: Vec<String> = parameters.iter().map(|parameter| parameter.name.clone()).collect();
    enclosed("for<", &names, "> ")
}
