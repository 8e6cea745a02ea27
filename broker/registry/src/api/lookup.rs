//! Finds a subject's version by its schema, or by its metadata. A limit ends a search with an error, since clients take
//! "not found" as final.

use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::{Call, offered::Offered};
use crate::{
    Code,
    contract::RuleSet,
    error::{Result, refuse, require},
    limits::BYTES_PER_STEP,
    schema::{Schema, digest},
    state::Version,
};

impl<'a> Call<'a> {
    pub(super) fn look_up(&self, subject: &str) -> Result<Value> {
        self.require_subject(subject, self.request.flag("deleted"))?;
        let mut offered = self.offered(subject, self.request.json()?)?;

        let mut found = self.find(subject, &offered, &|it| self.is_listed(it))?;
        // A registration skips this search, or two schemas that differ in a dropped part would share an id.
        if found.is_none()
            && let Some(former) = offered.former_text.take()
            && former != offered.schema.text
        {
            offered.sent_text = former;
            found = self.find(subject, &offered, &|it| self.is_listed(it))?;
        }
        if let Some(found) = found {
            let is_exact = found.schema.text == offered.schema.text && !found.is_deleted;
            return self.describe(found, if is_exact { &["deleted"] } else { &[] });
        }

        offered.require_parsed()?;
        let mut listed = self.registry.versions_of(subject).filter(|it| self.is_listed(it));
        if let Some(version) = listed.find(|it| it.fingerprint.get() == Some(&None)) {
            refuse!(
                TooLarge,
                "version {} of {subject} is too large to compare, and no other has this schema",
                version.number
            );
        }
        refuse!(SchemaNotFound, "Schema not found")
    }

    /// The latest version whose properties have each `key` of the query with its `value`.
    pub(super) fn look_up_by_metadata(&self, subject: &str) -> Result<Value> {
        self.require_subject(subject, self.request.flag("deleted"))?;
        let [keys, values] =
            ["key", "value"].map(|name| self.request.parameters(name).collect::<Vec<_>>());
        require!(keys.len() == values.len(), BadRequest, "each key needs one value");

        // Python's client encodes both twice.
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        for version in self.registry.versions_of(subject).rev().filter(|it| self.is_listed(it)) {
            let metadata = &version.schema.metadata;
            self.work.spend(1 + keys.len() + metadata.text().len() / BYTES_PER_STEP)?;

            let properties = metadata.properties();
            let has = |key: &str, value: &str| properties.get(key).is_some_and(|it| it == value);
            let mut pairs = keys.iter().zip(&values);
            if pairs.all(|(key, value)| has(key, value) || has(&decoded(key), &decoded(value))) {
                return self.describe(version, &["deleted"]);
            }
        }
        refuse!(SchemaNotFound, "Schema not found")
    }

    /// The latest version with this schema, unless its metadata names another one that has it.
    pub(super) fn find(
        &self,
        subject: &str,
        offered: &Offered,
        counts: &dyn Fn(&Version) -> bool,
    ) -> Result<Option<&'a Version>> {
        if let Some(number) = offered.schema.metadata.stated_version()
            && let Some(found) =
                self.search(subject, offered, &|it| it.number == number && counts(it))?
        {
            return Ok(Some(found));
        }
        self.search(subject, offered, counts)
    }

    /// Looks for the printed text, then for the text as it was sent, which an import keeps, and then for other spellings.
    fn search(
        &self,
        subject: &str,
        offered: &Offered,
        counts: &dyn Fn(&Version) -> bool,
    ) -> Result<Option<&'a Version>> {
        let schema = &offered.schema;
        let is_candidate =
            |version: &&Version| counts(version) && schema.may_be_spelling_of(&version.schema);

        for text in [&schema.text, &offered.sent_text] {
            let same_digest = self.registry.by_text.in_subject(digest(text), subject);
            for version in same_digest.rev().filter(is_candidate) {
                if version.schema.text == *text && self.has_contract(version, schema)? {
                    return Ok(Some(version));
                }
            }
        }

        let Ok(parsed) = &offered.parsed else { return Ok(None) };
        for version in self.registry.versions_of(subject).rev().filter(is_candidate) {
            let wanted =
                match offered.fingerprint.get_or_init(|| parsed.fingerprint(&self.budget())) {
                    Ok(wanted) => *wanted,
                    Err(error) if error.code == Code::InvalidSchema => return Ok(None),
                    Err(error) => return Err(error.clone()),
                };
            if self.registry.fingerprint(version, self.work)? == Some(wanted)
                && self.has_contract(version, schema)?
            {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }

    /// A request without metadata or rules matches any.
    fn has_contract(&self, version: &Version, wanted: &Schema) -> Result<bool> {
        let stored = &version.schema;
        self.work.spend(1 + wanted.metadata_steps(stored))?;

        let has_metadata =
            wanted.metadata.is_absent() || wanted.metadata.means_in_any_version(&stored.metadata);
        let has_rules =
            wanted.rule_set.is_absent() || wanted.rule_set.means::<RuleSet>(&stored.rule_set);
        Ok(has_metadata && has_rules)
    }
}
