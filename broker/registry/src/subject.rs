//! Subjects and contexts. `:.eu:orders-value` is in the context `.eu`, and a plain name is in the default context `.`.
//! Without a name, it stands for the whole context.

pub(crate) const DEFAULT_CONTEXT: &str = ".";

/// Its config and its mode are the defaults of all contexts.
pub(crate) const GLOBAL: &str = ":.__GLOBAL:";

/// The context and the name.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':').filter(|it| it.starts_with('.')) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

/// The one spelling of a subject. One that names no context is in `context`.
pub(crate) fn qualify(context: &str, subject: &str) -> String {
    match if subject.starts_with(":.") { split(subject) } else { (context, subject) } {
        (DEFAULT_CONTEXT, name) => name.to_owned(),
        (context, name) => format!(":{context}:{name}"),
    }
}

/// The topic whose ACLs apply. `None` for a whole context.
pub(crate) fn topic(subject: &str) -> Option<&str> {
    let name = Some(split(subject).1).filter(|it| !it.is_empty())?;
    Some(name.strip_suffix("-key").or_else(|| name.strip_suffix("-value")).unwrap_or(name))
}
