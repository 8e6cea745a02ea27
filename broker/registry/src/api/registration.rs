//! The requests that bring a schema: registration, lookup and the test of compatibility.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Call, Right, reads::is_latest, settings::check_name};
use crate::{
    Code, Error,
    error::{Result, refuse, require},
    limits::{Budget, REFERENCES_MAX},
    record::{Key, int},
    schema::{Parsed, Schema, digest},
    state::Version,
    subject::{self, DEFAULT_CONTEXT, qualify},
};

/// Only this many of a subject's latest versions are found in another spelling, since each must be parsed.
const RESPELLED_VERSIONS_MAX: usize = 200;

/// The size of a version's metadata and rules, which each later version inherits.
const METADATA_BYTES_MAX: usize = 256 << 10;

/// The schema of a request, with the text that would be stored.
struct Offered {
    schema: Schema,
    parsed: Parsed,
}

fn invalid(error: Error) -> Error {
    error.explained("invalid schema")
}

impl<'a> Call<'a> {
    fn offered(&self, subject: &str, body: &Value) -> Result<Offered> {
        let Some(mut schema) = Schema::from_json(body).filter(|it| !it.text.trim().is_empty())
        else {
            refuse!(
                InvalidSchema,
                "the body needs the schema as a string, and each reference a name, a subject and a version"
            )
        };
        require!(
            [&schema.metadata, &schema.rule_set].iter().all(|it| it.is_null() || it.is_object()),
            InvalidSchema,
            "metadata and ruleSet must be objects"
        );
        require!(
            schema.references.len() <= REFERENCES_MAX,
            TooLarge,
            "it refers to more than {REFERENCES_MAX} schemas"
        );
        [&mut schema.metadata, &mut schema.rule_set].into_iter().for_each(drop_empty);
        let context = subject::split(subject).0;
        for reference in &mut schema.references {
            let subject = qualify(context, &reference.subject);
            self.authorize(Right::Read, &subject)?;
            if reference.version == -1 {
                reference.version =
                    self.registry.live_versions(&subject).next_back().map_or(-1, |it| it.number);
            }
        }
        let normalizes =
            self.request.flag("normalize") || self.config(subject)["normalize"] == true;
        if normalizes && schema.schema_type != "AVRO" {
            schema.references.sort();
        }
        let parsed = self.registry.parse(&schema, context, &self.budget).map_err(invalid)?;
        schema.text = parsed.print(normalizes, &self.budget).map_err(invalid)?;
        let parsed = match parsed {
            // The normal form has no map entries, which a record's message indexes may count.
            Parsed::Protobuf(_) if normalizes => {
                self.registry.parse(&schema, context, &self.budget).map_err(invalid)?
            }
            parsed => parsed,
        };
        Ok(Offered { schema, parsed })
    }

    /// The latest version with this schema: in the same text, or else in another spelling, such as that of another
    /// registry. A request without metadata or rules matches any.
    fn find(
        &self,
        subject: &str,
        Offered { schema, parsed }: &Offered,
        counts: impl Fn(&Version) -> bool,
    ) -> Option<&'a Version> {
        let has_same_parts = |version: &&Version| {
            let stored = &version.schema;
            counts(version)
                && stored.schema_type == schema.schema_type
                && (schema.references.is_empty() && schema.schema_type == "AVRO"
                    || BTreeSet::from_iter(&schema.references)
                        == BTreeSet::from_iter(&stored.references))
                && [(&schema.metadata, &stored.metadata), (&schema.rule_set, &stored.rule_set)]
                    .iter()
                    .all(|(own, stored)| own.is_null() || own == stored)
        };
        let exact = self
            .registry
            .by_text
            .in_subject(digest(&schema.text), subject)
            .rfind(|it| has_same_parts(it) && it.schema.text == schema.text);
        exact.or_else(|| {
            // The search must not use up the budget of the compatibility check.
            let budget = &Budget::default();
            let wanted = parsed.fingerprint(budget).ok()?;
            let compute = |it: &Version| {
                self.registry.parse(&it.schema, it.context(), budget).ok()?.fingerprint(budget).ok()
            };
            let fingerprint = |it: &Version| {
                it.fingerprint
                    .get()
                    .copied()
                    .or_else(|| compute(it).map(|new| *it.fingerprint.get_or_init(|| new)))
            };
            self.registry
                .versions_of(subject)
                .rev()
                .take(RESPELLED_VERSIONS_MAX)
                .filter(has_same_parts)
                .find(|it| fingerprint(it) == Some(wanted))
        })
    }

    pub(super) fn look_up(&self, subject: &str) -> Result<Value> {
        self.require_subject(subject, self.request.flag("deleted"))?;
        let offered = self.offered(subject, &self.request.json()?)?;
        let Some(found) = self.find(subject, &offered, |it| self.is_listed(it)) else {
            refuse!(SchemaNotFound, "Schema not found")
        };
        self.describe(
            found,
            if found.schema.text == offered.schema.text && !found.is_deleted {
                &["deleted"]
            } else {
                &[]
            },
        )
    }

    pub(super) fn register(&mut self, subject: &str) -> Result<Value> {
        const WITHOUT: &[&str] = &["subject", "deleted"];
        check_name(subject)?;
        require!(
            subject::topic(subject).is_some(),
            InvalidSubject,
            "{subject} is a context, and no subject"
        );
        let (body, is_import) = (self.request.json()?, self.mode(subject) == "IMPORT");
        let [id, number] = ["id", "version"].map(|key| int(&body[key]).filter(|it| *it > 0));
        let mut offered = self.offered(subject, &body)?;
        let is_wanted = |it: &Version| {
            !it.is_deleted
                && id.is_none_or(|id| id == it.id)
                && number.is_none_or(|number| number == it.number)
        };
        let mut found = self.find(subject, &offered, is_wanted);
        if found.is_none() && !is_import {
            self.inherit(subject, &mut offered.schema);
            found = self.find(subject, &offered, is_wanted);
        }
        if let Some(found) = found {
            return self.describe(found, WITHOUT);
        }
        self.require_writable(subject)?;
        require!(
            offered.schema.metadata_bytes() <= METADATA_BYTES_MAX,
            TooLarge,
            "its metadata and rules exceed {METADATA_BYTES_MAX} bytes"
        );
        let next = self
            .registry
            .versions_of(subject)
            .next_back()
            .map_or(1, |it| it.number.saturating_add(1));
        let version = match (id, is_import) {
            (Some(id), true) => {
                // All subjects of a context share its ids.
                self.authorize(Right::AlterConfigs, "")?;
                self.imported(subject, number.unwrap_or(next), id, offered, &body)?
            }
            (None, false) if number.is_none_or(|it| it == next) => {
                self.successor(subject, next, offered)?
            }
            (None, true) => {
                refuse!(NotPermitted, "{subject} is in the mode IMPORT, which needs an id")
            }
            _ => refuse!(
                NotPermitted,
                "choosing an id or a version needs the mode IMPORT for {subject}"
            ),
        };
        let is_free =
            self.registry.version(subject, version.number).is_none_or(|it| it.id == version.id);
        require!(
            is_free,
            NotPermitted,
            "version {} of {subject} has another schema; delete it permanently first",
            version.number
        );
        self.append(&version, is_import);
        self.describe(&version, WITHOUT)
    }

    fn append(&mut self, version: &Version, is_import: bool) {
        let (registry, context) = (self.registry, version.context());
        if context != DEFAULT_CONTEXT && registry.max_id(context) == 0 {
            self.records.push(Key::Context(context.to_owned()).record(json!({})));
        }
        self.records.push(version.record(false));
        // A soft-deleted version that is registered again moves to the new number.
        for old in registry
            .by_id
            .in_subject(version.id, &version.subject)
            .filter(|it| it.is_deleted && it.number < version.number && !is_import)
        {
            if registry.referrers.all((old.subject.to_string(), old.number)).next().is_none() {
                self.records.extend(registry.tombstones(&old.key()));
            }
        }
    }

    /// The GUID depends on the text, so an imported one stays as it is. Only a descriptor is printed.
    fn imported(
        &self,
        subject: &str,
        number: i32,
        id: i32,
        Offered { mut schema, parsed }: Offered,
        body: &Value,
    ) -> Result<Version> {
        if let Some(text) = body["schema"].as_str().filter(|it| it.contains(['"', '{', ';'])) {
            text.clone_into(&mut schema.text);
        }
        if let Some(holder) = self.registry.by_id.in_context(id, subject::split(subject).0).next() {
            schema.text.clone_from(&holder.schema.text);
            let is_same = schema == holder.schema
                && self.parse_stored(holder)?.fingerprint(&self.budget)?
                    == parsed.fingerprint(&self.budget)?;
            require!(is_same, NotPermitted, "the id {id} names another schema");
        }
        Ok(Version::new(subject, number, id, schema))
    }

    fn successor(&self, subject: &str, number: i32, offered: Offered) -> Result<Version> {
        let context = subject::split(subject).0;
        offered.parsed.validate(&self.budget).map_err(invalid)?;
        // Printing may have made the text longer than its readers allow.
        self.registry.parse(&offered.schema, context, &self.budget).map_err(invalid)?;

        for it in &offered.schema.references {
            let is_live = self
                .registry
                .version(&qualify(context, &it.subject), it.version)
                .is_some_and(|it| !it.is_deleted);
            require!(
                is_live,
                InvalidSchema,
                "it refers to version {} of {}, which is deleted",
                it.version,
                it.subject
            );
        }

        self.check_compatibility(subject, &offered, None)?;
        let known = self
            .registry
            .by_text
            .in_context(digest(&offered.schema.text), context)
            .find(|it| it.schema == offered.schema);

        let Some(id) =
            known.map(|it| it.id).or_else(|| self.registry.last_taken_id(context).checked_add(1))
        else {
            refuse!(NotPermitted, "the context has no ids left")
        };
        Ok(Version::new(subject, number, id, offered.schema))
    }

    /// Metadata and rules come from the request or else the latest version, between the config's defaults and overrides.
    fn inherit(&self, subject: &str, schema: &mut Schema) {
        let (config, latest) = (
            self.config(subject),
            self.registry.live_versions(subject).next_back().map(|it| &it.schema),
        );
        for (own, earlier, name) in [
            (&mut schema.metadata, latest.map(|it| &it.metadata), "Metadata"),
            (&mut schema.rule_set, latest.map(|it| &it.rule_set), "RuleSet"),
        ] {
            let given = std::mem::replace(own, config[format!("default{name}")].clone());
            merge(own, earlier.filter(|_| given.is_null()).unwrap_or(&given));
            merge(own, &config[format!("override{name}")]);
        }
    }

    /// Checks against one version, or against those that the subject's level names.
    fn check_compatibility(
        &self,
        subject: &str,
        Offered { schema, parsed }: &Offered,
        only: Option<&Version>,
    ) -> Result {
        let config = self.config(subject);
        let (level, is_lenient) = (
            config["compatibilityLevel"].as_str().unwrap_or_default(),
            config["compatibilityPolicy"] == "LENIENT",
        );
        let count = match level {
            "NONE" => 0,
            _ if level.ends_with("_TRANSITIVE") => usize::MAX,
            _ => 1,
        };
        let group = |it: &Schema| {
            config["compatibilityGroup"].as_str().map(|key| it.metadata["properties"][key].clone())
        };
        let all = self.registry.live_versions(subject).rev().take_while(|_| only.is_none());
        for version in
            only.into_iter().chain(all).filter(|it| group(&it.schema) == group(schema)).take(count)
        {
            let (old, name) =
                (&self.parse_stored(version)?, &format!("version {}", version.number));
            for (skipped_by, reader, writer, [reads, wrote]) in [
                ("FORWARD", parsed, old, ["the new schema", name]),
                ("BACKWARD", old, parsed, [name, "the new schema"]),
            ] {
                if !level.starts_with(skipped_by) {
                    let explain = |error: Error| {
                        error.explained(&format!("{subject} needs {level} compatibility, but {reads} cannot read the records of {wrote}"))
                    };
                    reader.check_reads(writer, is_lenient, &self.budget).map_err(|it| {
                        if it.code == Code::Incompatible { explain(it) } else { it }
                    })?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn test_compatibility(&self, subject: &str, version: Option<&str>) -> Result<Value> {
        let only = match version.map(|it| (it, self.find_version(subject, it, false))) {
            Some((text, Err(error))) if error.code == Code::SubjectNotFound => {
                require!(is_latest(text), VersionNotFound, "Version {text} not found.");
                None
            }
            other => other.map(|it| it.1).transpose()?,
        };
        let checked = self.offered(subject, &self.request.json()?).and_then(|mut offered| {
            offered.parsed.validate(&self.budget).map_err(invalid)?;
            self.inherit(subject, &mut offered.schema);
            self.check_compatibility(subject, &offered, only)
        });
        let is_verbose = self.request.flag("verbose");
        let problem = match checked {
            Err(error)
                if error.code == Code::Incompatible
                    || is_verbose && error.code == Code::InvalidSchema =>
            {
                Some(error.message)
            }
            other => other.map(|()| None)?,
        };
        let mut response = json!({ "is_compatible": problem.is_none() });
        if is_verbose {
            response["messages"] = problem.into_iter().collect();
        }
        Ok(response)
    }
}

/// Clients differ in whether they send empty members.
fn drop_empty(value: &mut Value) {
    if let Value::Object(members) = value {
        members.retain(|_, it| !it.is_null() && *it != json!({}) && *it != json!([]));
    }
}

/// In an array, an item replaces an equal one, or a rule of the same name.
fn merge(base: &mut Value, over: &Value) {
    match (base, over) {
        (_, Value::Null) => {}
        (Value::Object(base), Value::Object(over)) => {
            over.iter().for_each(|(key, it)| merge(base.entry(key).or_insert(Value::Null), it))
        }
        (Value::Array(base), Value::Array(over)) => {
            let name = |item: &Value| item.get("name").unwrap_or(item).to_string();
            let replaced = BTreeSet::from_iter(over.iter().map(name));
            base.retain(|it| !replaced.contains(&name(it)));
            base.extend(over.iter().cloned());
        }
        (base, _) => base.clone_from(over),
    }
}
