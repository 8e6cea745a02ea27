//! JSON Schema. A record is plain JSON, so only encoding needs the schema, to validate.
//!
//! The validator, `boon`, trusts its schemas: it has no limit on time, memory or recursion. It gets
//! a checked copy of the schema (`bundle`), and only documents whose work is bounded (`cost`).

mod bundle;
mod cost;
mod formats;
mod pattern;
mod text;

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fmt, iter,
    sync::{Arc, OnceLock},
    thread,
};

use boon::{
    CompileError, Compiler, ErrorKind, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError,
};
use serde_json::Value;

use self::{
    bundle::Bundle,
    pattern::{LargeKey, LargePattern, Patterns},
};
use crate::{excerpt::excerpt, schema::Source};

/// The number of subschemas in use. The validator compiles them in quadratic time.
const SUBSCHEMAS_MAX: usize = 5000;

/// Without optimisation, the validator takes 15 KiB of stack for each nested subschema. A deeper
/// validation than this gets a stack of its own, as does the check of a schema by its metaschema.
const INLINE_NESTING_MAX: usize = 32;
const LARGE_STACK_BYTES: usize = 16 << 20;

pub(crate) struct JsonSchema {
    source: Source,
    /// Compiled by the first `encode`, so that the records of any schema can be read.
    validator: OnceLock<Result<Validator, String>>,
}

impl JsonSchema {
    pub(crate) fn compile(source: &Source) -> Result<Self, String> {
        Ok(Self { source: source.clone(), validator: OnceLock::new() })
    }

    pub(crate) fn text(&self) -> &str {
        &self.source.text
    }

    /// The document on one line. It is not validated.
    pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
        text::compact(str::from_utf8(bytes).map_err(|_| "it is not UTF-8")?, || {})
    }

    /// Validates the document, and appends it on one line.
    pub(crate) fn encode(&self, json: &str, out: &mut Vec<u8>) -> Result<(), String> {
        let compile = |patterns| on_large_stack(move || Validator::compile(&self.source, patterns));
        let validator = self.validator.get_or_init(|| compile(Patterns::default())).as_ref();
        let validator =
            validator.map_err(|it| format!("the schema cannot validate records: {it}"))?;

        let document = text::parse(json)?;
        if document.repeats_a_key {
            // A consumer might read the member that was not validated.
            return Err("an object has the same key twice".to_owned());
        }

        match Patterns::for_document(&validator.large_keys, &document.value)? {
            Some(patterns) => compile(patterns)?.validate(&document.value)?,
            None => validator.validate(&document.value)?,
        }
        out.extend_from_slice(document.line.as_bytes());
        Ok(())
    }
}

impl fmt::Debug for JsonSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JsonSchema").field("source", &self.source).finish_non_exhaustive()
    }
}

struct Validator {
    schemas: Schemas,
    root: SchemaIndex,
    nodes: Vec<cost::Node>,
    factors: Vec<f64>,
    large_patterns: Arc<[LargePattern]>,
    large_keys: BTreeMap<String, LargeKey>,
}

impl Validator {
    fn compile(source: &Source, patterns: Patterns) -> Result<Self, String> {
        let root = text::parse(&source.text).map(|document| (String::new(), document.value));
        let references = source.references.iter().map(|(name, text)| match text::parse(text) {
            Ok(document) => Ok((name.clone(), document.value)),
            Err(reason) => Err(format!("reference {}: {reason}", excerpt(name))),
        });
        let documents = iter::once(root).chain(references).collect::<Result<Vec<_>, _>>()?;
        let Bundle { documents, nodes, factors, patterns } = bundle::bundle(&documents, patterns)?;

        let mut compiler = Compiler::new();
        // The default loader reads files. This one has no scheme.
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        compiler.enable_format_assertions();
        for format in formats::MULTIPLES.iter().chain(&formats::MATCHES[..patterns.large.len()]) {
            compiler.register_format(*format);
        }
        let (url, mut schemas) = (documents[0].0.clone(), Schemas::new());
        for (url, document) in documents {
            compiler.add_resource(&url, document).map_err(invalid)?;
        }
        let root = compiler.compile(&url, &mut schemas).map_err(invalid)?;
        let (large_patterns, large_keys) = (patterns.large.into(), patterns.large_keys);
        Ok(Self { schemas, root, nodes, factors, large_patterns, large_keys })
    }

    fn validate(&self, document: &Value) -> Result<(), String> {
        let validate = || {
            formats::FACTORS.set(self.factors.clone());
            formats::LARGE_PATTERNS.set(Arc::clone(&self.large_patterns));
            self.schemas.validate(document, self.root).map_err(|error| explain(&error))
        };
        match cost::check(&self.nodes, &self.large_patterns, document)? {
            ..=INLINE_NESTING_MAX => validate(),
            _ => on_large_stack(validate),
        }
    }
}

fn on_large_stack<T: Send>(job: impl FnOnce() -> Result<T, String> + Send) -> Result<T, String> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(LARGE_STACK_BYTES).spawn_scoped(scope, job);
        let thread = thread.map_err(|error| format!("the validator cannot start: {error}"))?;
        thread.join().map_err(|_| "the validator has failed; this is a bug")?
    })
}

fn invalid(error: CompileError) -> String {
    match error {
        CompileError::ValidationError { src, .. } => format!("it is invalid {}", explain(&src)),
        error => excerpt(&format!("{error:#}")),
    }
}

/// The path and the rule of one violation.
fn explain(error: &ValidationError<'_, '_>) -> String {
    let (cause, choice) = closest_cause(error);
    let path = cause.instance_location.to_string();
    let path = if path.is_empty() { "the top level".to_owned() } else { excerpt(&path) };
    let (rule, problem) = match (cause.kind.keyword_path(), &cause.kind) {
        (_, ErrorKind::Format { want, err, .. }) if want.starts_with("multipleOf") => {
            ("multipleOf".to_owned(), excerpt(&err.to_string()))
        }
        (_, ErrorKind::Format { want, err, .. }) if want.starts_with("pattern") => {
            ("pattern".to_owned(), excerpt(&err.to_string()))
        }
        // The validator misspells one keyword.
        (Some(rule), _) => {
            (rule.keyword.replace("Property", "Properties"), excerpt(&cause.kind.to_string()))
        }
        (None, _) => ("false".to_owned(), "no value is allowed".to_owned()),
    };
    let choice = choice.map(|name| format!(", in the closest alternative of {name}"));
    format!("at {path}: {problem} (rule {rule}{})", choice.unwrap_or_default())
}

/// The first violation, and the outermost choice above it. Of a choice's alternatives, the one that
/// fails deepest in the document was probably meant, unless its type or constant is wrong.
fn closest_cause<'e, 's, 'v>(
    error: &'e ValidationError<'s, 'v>,
) -> (&'e ValidationError<'s, 'v>, Option<&'static str>) {
    let mut causes = error.causes.iter().map(closest_cause);
    let choice = match error.kind {
        ErrorKind::AnyOf => "anyOf",
        ErrorKind::OneOf(_) => "oneOf",
        ErrorKind::Schema { .. }
        | ErrorKind::Group
        | ErrorKind::Reference { .. }
        | ErrorKind::AllOf => return causes.next().unwrap_or((error, None)),
        _ => return (error, None),
    };
    let closest = causes.rev().max_by_key(|(cause, _)| {
        let is_constant = matches!(cause.kind, ErrorKind::Const { .. });
        let is_type = matches!(cause.kind, ErrorKind::Type { .. });
        (!is_constant, cause.instance_location.tokens.len(), !is_type)
    });
    closest.map_or((error, None), |(cause, _)| (cause, Some(choice)))
}
