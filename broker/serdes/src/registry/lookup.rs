//! Reads one schema with all that it refers to, and compiles it.

use std::{collections::BTreeMap, rc::Rc, time::Instant};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, de::IgnoredAny};

use super::{
    Key, Subject,
    http::{Failure, Http},
};
use crate::{
    SchemaId,
    excerpt::excerpt,
    limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX},
    schema::{Schema, Source},
};

const SUBJECT_BYTES_MAX: usize = 1024;

/// The contexts in which a topic's subject is looked for.
const CONTEXTS_MAX: usize = 32;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// A schema as the registry describes it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Registered {
    /// Absent if the request named the id.
    id: Option<i32>,
    /// One of its subjects. Older registries leave it out likewise.
    subject: Option<String>,
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    /// -1 stands for the latest.
    version: i32,
}

#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) schema: Schema,
    /// Whether the registry names a subject of values for it.
    pub(crate) is_for_values: bool,
    /// The size of its text, with that of its references.
    pub(super) bytes: usize,
}

/// Looks for a subject in the default context, and then in the others. Records outlive a soft deletion, so
/// that is ignored. It fails only in an outage.
pub(super) fn subject(http: &Http, name: &str, deadline: Instant) -> Result<Subject, Failure> {
    fn optional<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
        match result {
            Err(outage @ Failure::Outage(_)) => Err(outage),
            other => Ok(other.ok()),
        }
    }
    let find = |name: &str| {
        let latest = version_path(name, None, name).and_then(|path| {
            http.get::<IgnoredAny>(
                &format!("{path}?deleted=true"),
                &version_name(name, None),
                deadline,
            )
        });
        Ok(optional(latest)?.map(|_| Subject { name: name.into(), exists: true }))
    };
    if let Some(found) = find(name)? {
        return Ok(found);
    }
    let contexts = optional(http.get::<Vec<String>>("/contexts", "the contexts", deadline))?
        .unwrap_or_default();
    let found = contexts
        .iter()
        .filter(|it| *it != ".")
        .take(CONTEXTS_MAX)
        .find_map(|it| find(&format!(":{it}:{name}")).transpose());
    found.unwrap_or_else(|| Ok(Subject { name: name.into(), exists: false }))
}

pub(super) fn by_id(
    http: &Http,
    Key { id, subject }: &Key,
    deadline: Instant,
) -> Result<Found, Failure> {
    let path = match id {
        SchemaId::Number(_) => {
            format!("/schemas/ids/{id}?subject={}", utf8_percent_encode(&subject.name, RESERVED))
        }
        SchemaId::Guid(_) => format!("/schemas/guids/{id}"),
    };
    let name = format!("schema {id}");
    let root = http.get(&path, &name, deadline)?;
    Lookup::new(http, &name, deadline).compile(root, &subject.name)
}

/// Also returns the schema's id.
pub(super) fn by_version(
    http: &Http,
    subject: &str,
    version: Option<i32>,
    deadline: Instant,
) -> Result<(i32, Found), Failure> {
    let name = version_name(subject, version);
    let root: Registered = http.get(&version_path(subject, version, &name)?, &name, deadline)?;
    let id = root.id.filter(|id| *id > 0);
    let id = id.ok_or_else(|| Failure::unusable(&name, "the registry gives it no positive id"))?;
    Ok((id, Lookup::new(http, &name, deadline).compile(root, subject)?))
}

struct Lookup<'a> {
    http: &'a Http,
    root_name: &'a str,
    deadline: Instant,
    /// The versions that were read, by path.
    read: BTreeMap<String, Rc<Registered>>,
    /// The paths of the versions whose references are being resolved.
    open: Vec<String>,
    names: Vec<String>,
    references: Vec<(String, String)>,
    bytes: usize,
}

impl<'a> Lookup<'a> {
    fn new(http: &'a Http, root_name: &'a str, deadline: Instant) -> Self {
        let (read, open, names, references) = Default::default();
        Self { http, root_name, deadline, read, open, names, references, bytes: 0 }
    }

    fn compile(mut self, root: Registered, subject: &str) -> Result<Found, Failure> {
        self.resolve(&root, root.subject.as_deref().unwrap_or(subject))?;
        let is_for_values = root.subject.is_some_and(|it| it.ends_with("-value"));
        let source = Source { text: root.schema, references: self.references };
        match Schema::compile(root.schema_type.as_deref(), &source) {
            Ok(schema) => Ok(Found { schema, is_for_values, bytes: self.bytes }),
            Err(reason) => Err(Failure::unusable(self.root_name, &reason)),
        }
    }

    /// Adds the schema's references, each after its own. [`REFERENCES_MAX`] bounds the recursion.
    fn resolve(&mut self, schema: &Registered, own_subject: &str) -> Result<(), Failure> {
        let root_name = self.root_name;
        let unusable = |reason: String| Err(Failure::unusable(root_name, &reason));
        let references = schema.references.as_deref().unwrap_or_default();
        self.bytes += schema.schema.len();
        self.bytes += references.iter().map(|it| it.name.len() + it.subject.len()).sum::<usize>();
        if self.bytes > SCHEMA_BYTES_MAX {
            return unusable(format!("with its references, it exceeds {SCHEMA_BYTES_MAX} bytes"));
        }
        for Reference { name, subject, version } in references {
            // A reference is in its referrer's context, unless it names another.
            let context = own_subject
                .strip_prefix(":.")
                .and_then(|it| it.split_once(':'))
                .filter(|_| !subject.starts_with(":."));
            let subject = &context
                .map_or_else(|| subject.clone(), |(context, _)| format!(":.{context}:{subject}"));
            let version = Some(*version).filter(|version| *version != -1);
            let described =
                format!("{}, which {root_name} refers to", version_name(subject, version));
            let mut path = version_path(subject, version, root_name)?;
            if version.is_some() {
                // Records outlive the soft deletion of their schemas.
                path += "?deleted=true";
            }
            if self.open.contains(&path) {
                return unusable(format!("{} refers to itself", version_name(subject, version)));
            }
            // A name has one meaning. If two schemas give it different versions, the first wins.
            if self.names.contains(name) {
                continue;
            }
            if self.names.len() == REFERENCES_MAX || references.len() > REFERENCES_MAX {
                return unusable(format!("it refers to more than {REFERENCES_MAX} schemas"));
            }
            self.names.push(name.clone());
            let target = match self.read.get(&path) {
                Some(target) => Rc::clone(target),
                None => Rc::new(self.http.get(&path, &described, self.deadline)?),
            };
            self.read.insert(path.clone(), Rc::clone(&target));
            self.open.push(path);
            self.resolve(&target, subject)?;
            self.open.pop();
            self.references.push((name.clone(), target.schema.clone()));
        }
        Ok(())
    }
}

fn version_name(subject: &str, version: Option<i32>) -> String {
    match version {
        Some(version) => format!("version {version} of subject {}", excerpt(subject)),
        None => format!("subject {}", excerpt(subject)),
    }
}

/// An error blames `name`.
fn version_path(subject: &str, version: Option<i32>, name: &str) -> Result<String, Failure> {
    if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) {
        let reason = format!("the name of a subject must have 1 to {SUBJECT_BYTES_MAX} bytes");
        return Err(Failure::unusable(name, &reason));
    }
    let version = version.map_or_else(|| "latest".to_owned(), |version| version.to_string());
    Ok(format!("/subjects/{}/versions/{version}", subject_path(subject)))
}

/// A subject as one segment of a path, whatever it contains.
pub fn subject_path(subject: &str) -> String {
    match subject {
        "." | ".." => subject.replace('.', "%2E"),
        _ => utf8_percent_encode(subject, RESERVED).to_string(),
    }
}
