//! The schema that a request brings: how it is read, what it inherits, and what a new one must meet.

use std::cell::OnceCell;

use serde_json::Value;

use super::{Call, Right};
use crate::{
    Code, Error,
    contract::{self, JsonText, Metadata, Part, RuleSet},
    error::{Result, refuse, require},
    limits::{BYTES_PER_STEP, METADATA_BYTES_MAX, REFERENCES_MAX},
    schema::{Digest, Parsed, Schema, digest},
    subject::{self, qualify},
};

pub(super) struct Offered {
    /// With the text that would be stored.
    pub(super) schema: Schema,
    pub(super) sent_text: String,
    /// The text that 0.3.0 would have stored, which may lack parts of a Protobuf schema.
    pub(super) former_text: Option<String>,
    /// An error counts only after the search, since an older release or another registry may have stored that text.
    pub(super) parsed: Result<Parsed>,
    pub(super) fingerprint: OnceCell<Result<Digest>>,
}

impl Offered {
    pub(super) fn require_parsed(&self) -> Result<&Parsed> {
        self.parsed.as_ref().map_err(Clone::clone)
    }
}

fn invalid(error: Error) -> Error {
    error.explained("invalid schema")
}

/// Printing indents Protobuf, so the stored text may pass a limit that the sent one meets.
fn invalid_as_printed(error: Error) -> Error {
    error.explained("invalid schema, in the form in which the registry prints and stores it")
}

impl Call<'_> {
    pub(super) fn offered(&self, subject: &str, mut body: Value) -> Result<Offered> {
        for field in [Metadata::FIELD, RuleSet::FIELD] {
            if let Some(Value::Object(members)) = body.get_mut(field) {
                members.retain(|_, member| !contract::is_empty(member));
            }
        }
        let Some(mut schema) = Schema::from_json(&body).filter(|it| !it.text.trim().is_empty())
        else {
            refuse!(
                InvalidSchema,
                "the body needs the schema as a string, and each reference a name, a subject and a version"
            )
        };
        drop(body);
        require!(
            schema.references.len() <= REFERENCES_MAX,
            TooLarge,
            "it refers to more than {REFERENCES_MAX} schemas"
        );

        let context = subject::split(subject).0;
        for reference in &mut schema.references {
            let subject = qualify(context, &reference.subject);
            self.authorize(Right::Read, &subject)?;
            if reference.version == -1 {
                reference.version = self.registry.latest(&subject).map_or(-1, |it| it.number);
            }
        }

        let normalizes =
            self.request.flag("normalize") || self.switch(subject, "normalize") == Some(true);
        if normalizes && schema.schema_type != "AVRO" {
            schema.references.sort();
        }
        let sent_text = schema.text.clone();
        let parsed = self.registry.parse(&schema, context, &self.budget());
        let former_text = self.former_text(parsed.as_ref().ok(), normalizes)?;

        let parsed = parsed.and_then(|parsed| {
            schema.text = parsed.print(normalizes, &self.budget())?;
            Ok(parsed)
        });
        let parsed = parsed.map_err(invalid);
        Ok(Offered { schema, sent_text, former_text, parsed, fingerprint: OnceCell::new() })
    }

    fn former_text(&self, parsed: Option<&Parsed>, normalizes: bool) -> Result<Option<String>> {
        let Some(Parsed::Protobuf(protobuf)) = parsed else { return Ok(None) };
        match protobuf.former_text(normalizes, &self.budget()) {
            Err(error) if error.code == Code::InvalidSchema => Ok(None),
            other => other.map(Some).map_err(invalid),
        }
    }

    /// The checks of a schema by itself, before it becomes a version outside the mode `IMPORT`.
    pub(super) fn validate(&self, subject: &str, offered: &Offered) -> Result {
        let (schema, parsed) = (&offered.schema, offered.require_parsed()?);
        let context = subject::split(subject).0;

        // A rollback, or a change of the rules alone, brings no flaw that the subject lacks.
        let is_known = self.registry.by_text.in_subject(digest(&schema.text), subject).any(|it| {
            !it.is_deleted
                && it.schema.schema_type == schema.schema_type
                && it.schema.references == schema.references
        });
        if is_known {
            return Ok(());
        }

        self.registry.check_reference_names(schema, context, &self.budget()).map_err(invalid)?;
        if self.switch(subject, "validateNewSchemas") == Some(false) {
            // Its names must still resolve, or no client could use it.
            parsed.fingerprint(&self.budget()).map_err(invalid)?;
        } else {
            parsed.validate(&self.budget()).map_err(|error| self.with_way_round(subject, error))?;
        }
        self.registry.parse(schema, context, &self.budget()).map(drop).map_err(invalid_as_printed)
    }

    /// Names the switch if the latest version is invalid too, as an imported or an old one may be.
    fn with_way_round(&self, subject: &str, error: Error) -> Error {
        let latest_is_invalid = error.code == Code::InvalidSchema
            && self.registry.latest(subject).is_some_and(|latest| {
                let checked = self.parse_stored(latest).and_then(|it| it.validate(&self.budget()));
                checked.is_err_and(|it| it.code == Code::InvalidSchema)
            });
        if latest_is_invalid {
            error.explained(
                "invalid schema, like the latest version (the config validateNewSchemas=false admits it)",
            )
        } else {
            invalid(error)
        }
    }

    /// Whether a stored schema has all the defaults and overrides of the subject's config.
    pub(super) fn has_configured_contract(&self, subject: &str, stored: &Schema) -> bool {
        self.has_configured::<Metadata>(subject, &stored.metadata)
            && self.has_configured::<RuleSet>(subject, &stored.rule_set)
    }

    fn has_configured<T: Part>(&self, subject: &str, stored: &JsonText) -> bool {
        let adds_nothing = [T::DEFAULT_FIELD, T::OVERRIDE_FIELD]
            .iter()
            .all(|field| contract::is_empty(self.config_field(subject, field)));
        adds_nothing
            || self.layered::<T>(subject, stored, None).is_ok_and(|all| all.means::<T>(stored))
    }

    /// Metadata and rules come from the request or else the latest version, between the config's defaults and overrides.
    /// After an error, the schema is unchanged.
    pub(super) fn inherit(&self, subject: &str, schema: &mut Schema) -> Result {
        let latest = self.registry.latest(subject).map(|it| &it.schema);
        let metadata =
            self.layered::<Metadata>(subject, &schema.metadata, latest.map(|it| &it.metadata))?;
        let rule_set =
            self.layered::<RuleSet>(subject, &schema.rule_set, latest.map(|it| &it.rule_set))?;

        (schema.metadata, schema.rule_set) = (metadata, rule_set);
        self.work.spend(schema.metadata_bytes() / BYTES_PER_STEP)
    }

    fn layered<T: Part>(
        &self,
        subject: &str,
        sent: &JsonText,
        latest: Option<&JsonText>,
    ) -> Result<JsonText> {
        // To drop an invalid stored rule might turn off the encryption of a field.
        let own = match latest.filter(|_| sent.is_absent()) {
            Some(latest) => T::read(&latest.value()).map_err(|error| {
                error.explained(&format!(
                    "send a valid {}, since that of the latest version cannot be inherited",
                    T::FIELD
                ))
            })?,
            None => T::parse(&sent.value())?,
        };
        let configured = |field: &str| {
            T::read(self.config_field(subject, field))
                .map_err(|error| error.explained(&format!("correct the config {field}")))
        };

        let layers = [configured(T::DEFAULT_FIELD)?, own, configured(T::OVERRIDE_FIELD)?];
        let merged = layers.into_iter().flatten().reduce(|mut base, over| {
            base.merge(over);
            base
        });
        Ok(JsonText::of(merged.as_ref()))
    }
}

pub(super) fn check_contract_size(schema: &Schema) -> Result {
    require!(
        schema.metadata_bytes() <= METADATA_BYTES_MAX,
        TooLarge,
        "its metadata and rules exceed {METADATA_BYTES_MAX} bytes"
    );
    Ok(())
}
