//! Compares a new schema with the versions that its subject's level names. Each pair has a budget of its own, and each
//! version remembers the last schemas that have passed. So the leader's second decision of a registration, or a client's
//! retry after a timeout, does not repeat the comparisons.

use serde_json::{Value, json};

use super::{
    Call,
    offered::{Offered, check_contract_size},
    reads::is_latest,
    settings::LEVEL,
};
use crate::{
    Code, Error,
    error::{Result, refuse, require},
    limits::BYTES_PER_STEP,
    schema::{Parsed, Schema, digest},
    state::Version,
    subject,
};

/// The demands of a subject's config on each pair.
#[derive(Debug)]
struct Policy<'a> {
    level: &'a str,
    is_lenient: bool,
}

impl Call<'_> {
    pub(super) fn test_compatibility(&self, subject: &str, version: Option<&str>) -> Result<Value> {
        let only = match version.map(|text| (text, self.find_version(subject, text, false))) {
            Some((text, Err(error))) if error.code == Code::SubjectNotFound => {
                require!(is_latest(text), VersionNotFound, "Version {text} not found.");
                None
            }
            other => other.map(|(_, found)| found).transpose()?,
        };

        let checked = self.offered(subject, self.request.json()?).and_then(|mut offered| {
            self.inherit(subject, &mut offered.schema)?;
            check_contract_size(&offered.schema)?;
            self.validate(subject, &offered)?;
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

    /// Checks against one version, or against those that the subject's level names.
    pub(super) fn check_compatibility(
        &self,
        subject: &str,
        offered: &Offered,
        only: Option<&Version>,
    ) -> Result {
        let (schema, parsed) = (&offered.schema, offered.require_parsed()?);
        if self.switch(subject, "validateFields") == Some(true) {
            let previous = only.or_else(|| self.registry.latest(subject));
            self.check_reserved_fields(schema, parsed, previous)?;
        }

        let policy = Policy {
            level: self.config_field(subject, LEVEL).as_str().unwrap_or("BACKWARD"),
            is_lenient: self.config_field(subject, "compatibilityPolicy") == "LENIENT",
        };
        if policy.level == "NONE" {
            return Ok(());
        }

        let group_key = self.config_field(subject, "compatibilityGroup").as_str();
        let group_of = |schema: &Schema| schema.metadata.properties().remove(group_key?);
        let group = group_of(schema);
        let question = format!(
            "{policy:?} {} {:?} {:?}",
            schema.schema_type,
            digest(&schema.text),
            self.registry.referenced_guids(schema, subject::split(subject).0)
        );

        let all = self.registry.live_versions(subject).rev().take_while(|_| only.is_none());
        let mut latest = None;
        for version in only.into_iter().chain(all) {
            if group_key.is_some() {
                self.work.spend(1 + version.schema.metadata_bytes() / BYTES_PER_STEP)?;
                if group_of(&version.schema) != group {
                    continue;
                }
            }

            let references = self.registry.referenced_guids(&version.schema, version.context());
            self.work.spend(1 + references.as_ref().map_or(0, Vec::len))?;
            let check = digest(&format!("{question} {references:?}"));
            if !version.passed.contains(check) {
                self.check_pair(parsed, version, &policy).map_err(|error| match latest {
                    Some(latest) => self.with_remedy(error, latest, version, &policy),
                    None => error,
                })?;
                // A comparison that was cut short is no verdict.
                self.work.spend(0)?;
                version.passed.insert(check);
            }

            if !policy.level.ends_with("_TRANSITIVE") {
                break;
            }
            latest = latest.or(Some(version));
        }
        Ok(())
    }

    /// Another level, release or registry may have admitted a change that is refused now. If the latest version fails
    /// against `old` too, so does any schema that builds on it.
    fn with_remedy(
        &self,
        error: Error,
        latest: &Version,
        old: &Version,
        policy: &Policy<'_>,
    ) -> Error {
        let checked =
            self.parse_stored(latest).and_then(|parsed| self.check_pair(&parsed, old, policy));
        match checked {
            Err(own) if own.code == error.code => error.explained(&format!(
                "version {} already fails this check (to go on, set the level {}, or soft-delete version {})",
                latest.number,
                policy.level.trim_end_matches("_TRANSITIVE"),
                old.number
            )),
            _ => error,
        }
    }

    fn check_pair(&self, new: &Parsed, version: &Version, policy: &Policy<'_>) -> Result {
        let Policy { level, is_lenient } = *policy;
        let old = &self.parse_stored(version)?;
        let (subject, name) = (&version.subject, format!("version {}", version.number));

        for (skipped_by, reader, writer, [reads, wrote]) in [
            ("FORWARD", new, old, ["the new schema", name.as_str()]),
            ("BACKWARD", old, new, [name.as_str(), "the new schema"]),
        ] {
            if level.starts_with(skipped_by) {
                continue;
            }

            match reader.check_reads(writer, is_lenient, &self.budget()) {
                Err(error) if error.code == Code::Incompatible => {
                    let failure = format!("{reads} cannot read the records of {wrote}");
                    let context = format!("{subject} needs {level} compatibility, but {failure}");
                    return Err(error.explained(&context));
                }
                other => other?,
            }
        }
        Ok(())
    }

    /// The config `validateFields`: no top-level field has a reserved name, and a name stays reserved.
    fn check_reserved_fields(
        &self,
        schema: &Schema,
        parsed: &Parsed,
        previous: Option<&Version>,
    ) -> Result {
        let reserved = schema.metadata.reserved_fields();
        if let Some(previous) = previous
            && let Some(name) = previous
                .schema
                .metadata
                .reserved_fields()
                .into_iter()
                .find(|it| !reserved.contains(it))
        {
            refuse!(
                Incompatible,
                "version {} reserves the field {name}, but confluent:reserved in the new metadata lacks it",
                previous.number
            );
        }

        for name in parsed.field_names(&self.budget())? {
            require!(
                !name.starts_with("$$"),
                InvalidSchema,
                "the field {name} starts with $$, which the config validateFields forbids"
            );
            require!(
                !reserved.contains(&name),
                Incompatible,
                "the new schema has the field {name}, which confluent:reserved lists"
            );
        }
        Ok(())
    }
}
