//! The requests that list and read versions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Call, Right};
use crate::{
    Code,
    error::{Result, refuse, require},
    limits::BYTES_PER_STEP,
    schema::{Parsed, hyphenated, parse_uuid},
    state::Version,
    subject::{self, DEFAULT_CONTEXT, qualify},
};

/// The limit on the schemas' text in one list.
const LISTED_BYTES_MAX: usize = 32 << 20;

impl<'a> Call<'a> {
    /// A version as JSON, without the fields that the route's response lacks. Old Java clients refuse further ones.
    pub(super) fn describe(&self, version: &Version, without: &[&str]) -> Result<Value> {
        let mut json = json!(version.schema);
        let fields = [
            ("subject", json!(*version.subject)),
            ("version", json!(version.number)),
            ("id", json!(version.id)),
            ("guid", json!(hyphenated(&version.guid))),
            ("deleted", json!(version.is_deleted)),
        ];
        fields
            .into_iter()
            .filter(|it| !without.contains(&it.0))
            .for_each(|(name, value)| json[name] = value);
        if let (Some("serialized"), "PROTOBUF") | (Some("resolved"), "AVRO") =
            (self.request.parameter("format"), version.schema.schema_type.as_str())
        {
            match self.parse_stored(version)? {
                Parsed::Protobuf(it) => json["schema"] = it.serialize(&self.budget())?.into(),
                Parsed::Avro(it) => json["schema"] = it.print(false, true, &self.budget())?.into(),
                Parsed::Json(_) => {}
            }
        }
        Ok(json)
    }

    pub(super) fn parse_stored(&self, version: &Version) -> Result<Parsed> {
        let parsed = self.registry.parse(&version.schema, version.context(), &self.budget());
        parsed.map_err(|it| {
            it.explained(&format!(
                "version {} of {} cannot be read",
                version.number, version.subject
            ))
        })
    }

    /// Whether `deleted` and `deletedOnly` admit it.
    pub(super) fn is_listed(&self, version: &Version) -> bool {
        if self.request.flag("deletedOnly") {
            version.is_deleted
        } else {
            !version.is_deleted || self.request.flag("deleted")
        }
    }

    /// The versions that `subjectPrefix` selects. By default those of all contexts.
    fn selected(&self, right: Right) -> impl Iterator<Item = &'a Version> {
        let prefix = self
            .request
            .parameter("subjectPrefix")
            .unwrap_or_else(|| if self.request.context.is_some() { "" } else { ":*:" });
        let mut prefixes = match prefix.strip_prefix(":*:") {
            Some(prefix) => {
                self.registry.contexts().map(|context| qualify(context, prefix)).collect()
            }
            None => vec![self.request.qualify(prefix)],
        };
        prefixes.rotate_left(1);
        let versions = prefixes.into_iter().flat_map(|prefix| {
            self.registry
                .versions_with_prefix(&prefix)
                .filter(move |it| it.context() == subject::split(&prefix).0)
        });
        versions.filter(move |it| self.is_listed(it) && self.may(right, &it.subject))
    }

    pub(super) fn list_contexts(&self) -> Value {
        let is_visible = |context: &&str| {
            *context == DEFAULT_CONTEXT
                || self
                    .registry
                    .versions_in(&qualify(context, ""))
                    .any(|it| self.may(Right::Describe, &it.subject))
        };
        self.request.page(self.registry.contexts().filter(is_visible)).collect()
    }

    pub(super) fn list_subjects(&self) -> Value {
        let mut names: BTreeSet<_> =
            self.selected(Right::Describe).map(|it| &*it.subject).collect();
        names.retain(|name| {
            !self.request.flag("deletedOnly") || self.registry.live_versions(name).next().is_none()
        });
        self.request.page(names).collect()
    }

    pub(super) fn list_schemas(&self) -> Result<Value> {
        let is_latest = |version: &&Version| {
            self.registry
                .versions_of(&version.subject)
                .rfind(|it| self.is_listed(it))
                .is_some_and(|it| it.number == version.number)
        };
        let listed: Vec<_> = self
            .request
            .page(
                self.selected(Right::Read)
                    .filter(|it| !self.request.flag("latestOnly") || is_latest(it)),
            )
            .collect();
        let bytes: usize =
            listed.iter().map(|it| it.schema.text.len() + it.schema.metadata_bytes()).sum();
        require!(
            bytes <= LISTED_BYTES_MAX,
            TooLarge,
            "the schemas exceed {LISTED_BYTES_MAX} bytes; page with offset and limit"
        );

        // One tree for the whole list could take many times its size.
        let mut items = Vec::new();
        for version in listed {
            self.work.spend(1 + version.schema.metadata_bytes() / BYTES_PER_STEP)?;
            items.push(self.describe(version, &[])?.to_string());
        }
        Ok(format!("[{}]", items.join(",")).into())
    }

    pub(super) fn list_versions(&self, subject: &str) -> Result<Value> {
        self.require_subject(
            subject,
            self.request.flag("deleted") || self.request.flag("deletedOnly"),
        )?;
        Ok(self
            .request
            .page(
                self.registry
                    .versions_of(subject)
                    .filter(|it| self.is_listed(it))
                    .map(|it| it.number),
            )
            .collect())
    }

    pub(super) fn require_subject(&self, subject: &str, with_deleted: bool) -> Result {
        require!(
            self.registry.versions_of(subject).rev().any(|it| with_deleted || !it.is_deleted),
            SubjectNotFound,
            "Subject '{subject}' not found."
        );
        Ok(())
    }

    /// The version that a path names.
    pub(super) fn find_version(
        &self,
        subject: &str,
        text: &str,
        with_deleted: bool,
    ) -> Result<&'a Version> {
        let counts = |it: &&Version| with_deleted || !it.is_deleted;
        let found = match text.parse() {
            _ if is_latest(text) => self
                .registry
                .latest(subject)
                .or_else(|| self.registry.versions_of(subject).next_back()),
            Ok(number @ 1..) => self.registry.version(subject, number),
            _ => refuse!(
                InvalidVersion,
                "the version {text} is neither a positive number nor latest"
            ),
        };
        self.require_subject(subject, with_deleted)?;
        found
            .filter(counts)
            .ok_or_else(|| Code::VersionNotFound.error(format!("Version {text} not found.")))
    }

    pub(super) fn read_version(
        &self,
        subject: &str,
        version: &str,
        rest: &[&str],
    ) -> Result<Value> {
        let version = self.find_version(subject, version, self.request.flag("deleted"))?;
        match rest {
            [] => self.describe(version, &[]),
            ["schema"] => Ok(self.describe(version, &[])?["schema"].take()),
            ["referencedby"] => {
                let referrers = self.registry.referrers.all((subject.to_owned(), version.number));
                let visible =
                    referrers.filter(|it| !it.is_deleted && self.may(Right::Describe, &it.subject));
                Ok(self.request.page(BTreeSet::from_iter(visible.map(|it| it.id))).collect())
            }
            _ => self.no_route(),
        }
    }

    pub(super) fn read_by_id(&self, id: &str, rest: &[&str]) -> Result<Value> {
        let (Ok(id), by_id) = (id.parse(), &self.registry.by_id) else { return self.no_route() };
        let name = self.request.parameter("subject").unwrap_or_default();
        let subject = self.request.qualify(name);
        // A deserializer sends its topic's subject, and does not know the context.
        let elsewhere = self
            .registry
            .contexts()
            .filter(|_| self.request.context.is_none())
            .map(|context| qualify(context, name));
        let named = std::iter::once(subject.clone())
            .chain(elsewhere)
            .find_map(|it| by_id.in_subject(id, &it).next_back());
        let context = named.map_or_else(|| subject::split(&subject).0, Version::context);
        let all = || by_id.in_context(id, context);
        let version = self.first_readable(
            named.into_iter().chain(all().filter(|it| !it.is_deleted)).chain(all()),
            &id.to_string(),
        )?;
        let listed =
            || all().filter(|it| self.is_listed(it) && self.may(Right::Describe, &it.subject));
        match rest {
            [] => {
                let mut json = self.describe(version, &["id"])?;
                if self.request.flag("fetchMaxId") {
                    json["maxId"] = self.registry.max_id(context).into();
                }
                Ok(json)
            }
            ["schema"] => Ok(self.describe(version, &[])?["schema"].take()),
            ["subjects"] => Ok(self
                .request
                .page(BTreeSet::from_iter(listed().map(|it| &*it.subject)))
                .collect()),
            ["versions"] => Ok(self
                .request
                .page(listed())
                .map(|it| json!({ "subject": *it.subject, "version": it.number }))
                .collect()),
            _ => self.no_route(),
        }
    }

    pub(super) fn read_by_guid(&self, guid: &str, rest: &[&str]) -> Result<Value> {
        let all = || parse_uuid(guid).into_iter().flat_map(|it| self.registry.by_guid.all(it));
        let version = self.first_readable(all().filter(|it| !it.is_deleted).chain(all()), guid)?;
        match rest {
            [] => self.describe(version, &["id", "subject", "version"]),
            ["ids"] => {
                let ids = BTreeMap::from_iter(
                    all()
                        .filter(|it| self.may(Right::Describe, &it.subject))
                        .map(|it| (it.context(), it.id)),
                );
                Ok(ids
                    .iter()
                    .map(|(context, id)| json!({ "context": context, "id": id }))
                    .collect())
            }
            _ => self.no_route(),
        }
    }

    fn first_readable(
        &self,
        versions: impl Iterator<Item = &'a Version>,
        id: &str,
    ) -> Result<&'a Version> {
        let mut versions = versions.peekable();
        require!(versions.peek().is_some(), SchemaNotFound, "Schema {id} not found");
        let denied = || {
            Code::Forbidden.error(format!(
                "this needs the right Read on a topic whose subject has schema {id}"
            ))
        };
        versions.find(|it| self.may(Right::Read, &it.subject)).ok_or_else(denied)
    }
}

pub(super) fn is_latest(version: &str) -> bool {
    version == "-1" || version.eq_ignore_ascii_case("latest")
}
