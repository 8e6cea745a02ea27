//! The schema that `register` and `check` send.

use std::{
    fs::File,
    io::{self, Read},
    path::PathBuf,
};

use clap::{Args, builder::NonEmptyStringValueParser};
use registry::limits::SCHEMA_BYTES_MAX;
use serde_json::{Value, json};
use serdes::subject_path;

use crate::Error;

/// A file in UTF-16 has twice the size of its schema.
const FILE_BYTES_MAX: usize = 2 * SCHEMA_BYTES_MAX;

#[derive(Debug, Args)]
pub(super) struct SchemaFile {
    /// The subject, such as TOPIC-value.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(super) subject: String,
    /// The schema's file, or - for standard input.
    file: PathBuf,
    /// Its language [default: by the file's name and content].
    #[arg(long = "type", value_name = "TYPE", value_parser = ["avro", "protobuf", "json"], ignore_case = true)]
    language: Option<String>,
    /// A schema that it refers to, by an Avro name, an import path or a $ref. May be repeated.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    references: Vec<Value>,
    /// Store it in its normal form.
    #[arg(long)]
    normalize: bool,
}

impl SchemaFile {
    pub(super) fn path(&self) -> String {
        format!("/subjects/{}/versions?normalize={}", subject_path(&self.subject), self.normalize)
    }

    pub(super) fn body(&self) -> Result<String, Error> {
        let text = self
            .read()
            .map_err(|error| Error::Usage(format!("{}: {error}", self.file.display())))?;
        let language = match (&self.language, self.file.extension().and_then(|it| it.to_str())) {
            (Some(given), _) => given,
            (_, Some("avsc")) => "avro",
            (_, Some("proto")) => "protobuf",
            _ => language_of(&text).ok_or_else(|| {
                Error::Usage("the schema's language is unclear".to_owned())
                    .with_tip("--type names it")
            })?,
        };
        Ok(json!({ "schema": text, "schemaType": language.to_uppercase(), "references": self.references }).to_string())
    }

    #[allow(clippy::disallowed_methods, reason = "a command's input file is not simulated")]
    fn read(&self) -> io::Result<String> {
        let input: Box<dyn Read> = if self.file.as_os_str() == "-" {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(&self.file)?)
        };
        let mut bytes = Vec::new();
        if input.take(FILE_BYTES_MAX as u64).read_to_end(&mut bytes)? == FILE_BYTES_MAX {
            return Err(io::Error::other(format!("a schema has at most {SCHEMA_BYTES_MAX} bytes")));
        }
        Ok(storage::properties::decode(&bytes).trim_start_matches('\u{feff}').to_owned())
    }
}

fn language_of(text: &str) -> Option<&'static str> {
    match text.parse::<Value>() {
        Err(_) => (!text.trim_start().starts_with(['{', '[', '"'])).then_some("protobuf"),
        Ok(json)
            if json.is_string()
                || json.is_array()
                || ["record", "enum", "fixed"].iter().any(|it| json["type"] == *it) =>
        {
            Some("avro")
        }
        Ok(json) => (json["$schema"].is_string()
            || json["properties"].is_object()
            || json["type"] == "object")
            .then_some("json"),
    }
}

/// A subject may have colons, as in `:.context:money`.
fn reference(text: &str) -> Result<Value, &'static str> {
    let (name, subject) =
        text.rsplit_once('=').ok_or("expected NAME=SUBJECT or NAME=SUBJECT:VERSION")?;
    let versioned = subject
        .rsplit_once(':')
        .and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    let (subject, version): (_, i32) =
        versioned.unwrap_or_else(|| (subject.trim_end_matches(":latest"), -1));
    Ok(json!({ "name": name, "subject": subject, "version": version }))
}
