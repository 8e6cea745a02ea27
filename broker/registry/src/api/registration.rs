//! Registration: returns the version that has a schema, or adds one.

use serde_json::{Value, json};

use super::{
    Call, Right,
    offered::{Offered, check_contract_size},
    settings::check_name,
};
use crate::{
    contract::{JsonText, Metadata, Part as _, RuleSet},
    error::{Result, refuse, require},
    record::{Key, int},
    schema::digest,
    state::Version,
    subject::{self, DEFAULT_CONTEXT, qualify},
};

/// The fields that the response lacks.
const WITHOUT: &[&str] = &["subject", "deleted"];

impl<'a> Call<'a> {
    pub(super) fn register(&mut self, subject: &str) -> Result<Value> {
        check_name(subject)?;
        require!(
            subject::topic(subject).is_some(),
            InvalidSubject,
            "{subject} is a context, and no subject"
        );

        let (mut body, is_import) = (self.request.json()?, self.mode(subject) == "IMPORT");
        let (id, number) = (integer_field(&body, "id")?, integer_field(&body, "version")?);
        let is_rollback = !is_import && number == Some(-1);
        let [id, number] = [id, number].map(|sent| sent.filter(|value| *value > 0));

        let latest = self.registry.latest(subject);
        let last = self.registry.versions_of(subject).next_back();
        let next = last.map_or(1, |it| it.number.saturating_add(1));

        let keeps_schema = !is_import && latest.is_some_and(|it| take_schema_of(it, &mut body));
        let mut offered = self.offered(subject, body)?;
        if keeps_schema {
            offered.schema.text.clone_from(&offered.sent_text);
        }

        // Metadata may ask for a new version by stating its number.
        let stated = offered.schema.metadata.stated_version();
        let number = number.or_else(|| stated.filter(|it| *it == next && !is_import));
        let needs_latest = is_rollback || keeps_schema;
        let is_wanted = |version: &Version| {
            !version.is_deleted
                && id.is_none_or(|id| id == version.id)
                && number.is_none_or(|number| number == version.number)
                && (!needs_latest || latest.is_some_and(|it| it.number == version.number))
        };
        let found = match is_import {
            true => self.find(subject, &offered, &is_wanted)?,
            false => self.find_or_inherit(subject, &mut offered, &is_wanted)?,
        };
        if let Some(found) = found {
            return self.describe(found, WITHOUT);
        }

        offered.require_parsed()?;
        self.require_writable(subject)?;
        let version = match (id, is_import) {
            (Some(id), true) => {
                // All subjects of a context share its ids.
                self.authorize(Right::AlterConfigs, "")?;
                self.imported(subject, number.unwrap_or(next), id, offered)?
            }
            (None, false) if number.is_none_or(|it| it == next) => {
                let names_version = is_rollback || number.is_some();
                state_version(&mut offered.schema.metadata, next, names_version)?;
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

    /// The version that makes a registration needless. Without one, `offered` has the metadata and rules to store.
    fn find_or_inherit(
        &self,
        subject: &str,
        offered: &mut Offered,
        is_wanted: &dyn Fn(&Version) -> bool,
    ) -> Result<Option<&'a Version>> {
        // A version from before the config's defaults and overrides would let its producers skip them.
        if let Some(found) = self.find(subject, offered, is_wanted)?
            && self.has_configured_contract(subject, &found.schema)
        {
            return Ok(Some(found));
        }

        match self.inherit(subject, &mut offered.schema) {
            Ok(()) => self.find(subject, offered, is_wanted),
            // An older release may have stored what is invalid now.
            Err(error) => self.find(subject, offered, is_wanted)?.map(Some).ok_or(error),
        }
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
    fn imported(&self, subject: &str, number: i32, id: i32, offered: Offered) -> Result<Version> {
        let Offered { mut schema, sent_text, parsed, .. } = offered;
        if sent_text.contains(['"', '{', ';']) {
            schema.text = sent_text;
        }

        let context = subject::split(subject).0;
        let Some(holder) = self.registry.by_id.in_context(id, context).next() else {
            check_contract_size(&schema)?;
            Metadata::parse(&schema.metadata.value())?;
            RuleSet::parse(&schema.rule_set.value())?;
            return Ok(Version::new(subject, number, id, schema));
        };

        let is_same = schema.differs_at_most_in_text(&holder.schema)
            && self.parse_stored(holder)?.fingerprint(&self.budget())?
                == parsed?.fingerprint(&self.budget())?;
        require!(is_same, NotPermitted, "the id {id} names another schema");
        Ok(Version::new(subject, number, id, holder.schema.clone()))
    }

    fn successor(&self, subject: &str, number: i32, offered: Offered) -> Result<Version> {
        let context = subject::split(subject).0;
        check_contract_size(&offered.schema)?;
        self.validate(subject, &offered)?;

        for reference in &offered.schema.references {
            let target =
                self.registry.version(&qualify(context, &reference.subject), reference.version);
            require!(
                target.is_some_and(|it| !it.is_deleted),
                InvalidSchema,
                "it refers to version {} of {}, which is deleted",
                reference.version,
                reference.subject
            );
        }

        self.check_compatibility(subject, &offered, None)?;

        let schema = offered.schema;
        for known in self.registry.by_text.in_context(digest(&schema.text), context) {
            self.work.spend(1 + schema.metadata_steps(&known.schema))?;
            if known.schema.text == schema.text && schema.differs_at_most_in_text(&known.schema) {
                return Ok(Version::new(subject, number, known.id, known.schema.clone()));
            }
        }

        let Some(id) = self.registry.last_taken_id(context).checked_add(1) else {
            refuse!(NotPermitted, "the context has no ids left")
        };
        Ok(Version::new(subject, number, id, schema))
    }
}

/// As in Confluent's registry, the integer may be in a string, and an empty string is null.
fn integer_field(body: &Value, key: &str) -> Result<Option<i32>> {
    let value = &body[key];
    if value.is_null() || value.as_str() == Some("") {
        return Ok(None);
    }

    let integer = int(value).or_else(|| value.as_str()?.parse::<i32>().ok());
    require!(integer.is_some(), BadRequest, "the {key} must be a 32-bit integer, not {value}");
    Ok(integer)
}

/// Completes a body that has only metadata or rules. Returns whether it is one.
fn take_schema_of(latest: &Version, body: &mut Value) -> bool {
    let lacks_schema = body["schema"].is_null() || body["schema"] == "";
    let has_contract = !body[Metadata::FIELD].is_null() || !body[RuleSet::FIELD].is_null();
    if !lacks_schema || !has_contract {
        return false;
    }

    body["schema"] = json!(latest.schema.text);
    body["schemaType"] = json!(latest.schema.schema_type);
    body["references"] = json!(latest.schema.references);
    true
}

/// Keeps the property `confluent:version` true. A request that names a version adds it, and so gets an id of its own.
fn state_version(stored: &mut JsonText, number: i32, names_version: bool) -> Result {
    let mut metadata = Metadata::read(&stored.value())?.unwrap_or_default();
    if names_version || metadata.states_version() {
        metadata.set_version(number);
        *stored = JsonText::of(Some(&metadata));
    }
    Ok(())
}
