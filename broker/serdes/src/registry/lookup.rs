//! Reads one schema with all that it refers to, and compiles it.

use std::{collections::BTreeMap, rc::Rc, time::Instant};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::http::{Failure, Http};
use crate::{
    SchemaId,
    excerpt::excerpt,
    limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX},
    schema::{Schema, Source},
};

const SUBJECT_BYTES_MAX: usize = 1024;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// A schema as the registry describes it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Registered {
    /// Absent if the request named the id.
    id: Option<i32>,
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

pub(super) struct Found {
    pub(super) schema: Schema,
    /// The size of its text, with that of its references.
    pub(super) bytes: usize,
}

pub(super) fn by_id(http: &Http, id: SchemaId, deadline: Instant) -> Result<Found, Failure> {
    let path = match id {
        SchemaId::Number(_) => format!("/schemas/ids/{id}"),
        SchemaId::Guid(_) => format!("/schemas/guids/{id}"),
    };
    let name = format!("schema {id}");
    let root = http.get(&path, &name, deadline)?;
    Lookup::new(http, &name, deadline).compile(root)
}

/// Also returns the schema's id.
pub(super) fn by_version(
    http: &Http,
    subject: &str,
    version: Option<i32>,
    deadline: Instant,
) -> Result<(i32, Schema), Failure> {
    let name = version_name(subject, version);
    let root: Registered = http.get(&version_path(subject, version, &name)?, &name, deadline)?;
    let id = root.id.filter(|id| *id > 0);
    let id = id.ok_or_else(|| Failure::unusable(&name, "the registry gives it no positive id"))?;
    Ok((id, Lookup::new(http, &name, deadline).compile(root)?.schema))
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

    fn compile(mut self, root: Registered) -> Result<Found, Failure> {
        self.resolve(&root)?;
        let source = Source { text: root.schema, references: self.references };
        match Schema::compile(root.schema_type.as_deref(), &source) {
            Ok(schema) => Ok(Found { schema, bytes: self.bytes }),
            Err(reason) => Err(Failure::unusable(self.root_name, &reason)),
        }
    }

    /// Adds the schema's references, each after its own. [`REFERENCES_MAX`] bounds the recursion.
    fn resolve(&mut self, schema: &Registered) -> Result<(), Failure> {
        let root_name = self.root_name;
        let unusable = |reason: String| Err(Failure::unusable(root_name, &reason));
        let references = schema.references.as_deref().unwrap_or_default();
        self.bytes += schema.schema.len();
        self.bytes += references.iter().map(|it| it.name.len() + it.subject.len()).sum::<usize>();
        if self.bytes > SCHEMA_BYTES_MAX {
            return unusable(format!("with its references, it exceeds {SCHEMA_BYTES_MAX} bytes"));
        }
        for Reference { name, subject, version } in references {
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
            self.resolve(&target)?;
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

/// The subject stays one segment of the path, whatever it contains. An error blames `name`.
fn version_path(subject: &str, version: Option<i32>, name: &str) -> Result<String, Failure> {
    if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) {
        let reason = format!("the name of a subject must have 1 to {SUBJECT_BYTES_MAX} bytes");
        return Err(Failure::unusable(name, &reason));
    }
    let segment = match subject {
        "." | ".." => subject.replace('.', "%2E"),
        _ => utf8_percent_encode(subject, RESERVED).to_string(),
    };
    let version = version.map_or_else(|| "latest".to_owned(), |version| version.to_string());
    Ok(format!("/subjects/{segment}/versions/{version}"))
}
