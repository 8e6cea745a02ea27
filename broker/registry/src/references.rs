//! Resolves a schema's references to versions, and parses it with them.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Code, Registry,
    error::{Result, refuse, require},
    limits::{BYTES_PER_STEP, Budget, REFERENCES_MAX, SCHEMA_BYTES_MAX, Work},
    schema::{Digest, Parsed, Reference, Schema},
    state::Version,
    subject::qualify,
};

impl Registry {
    /// Parses a schema of a context, with all that it refers to.
    pub(crate) fn parse(&self, schema: &Schema, context: &str, budget: &Budget) -> Result<Parsed> {
        let mut targets = Vec::new();
        self.add_references(schema, context, &mut Vec::new(), &mut targets)?;
        let references: Vec<_> =
            targets.iter().map(|(name, target)| (*name, target.schema.text.as_str())).collect();

        let bytes =
            schema.text.len() + references.iter().map(|(_, text)| text.len()).sum::<usize>();
        let counted = if references.is_empty() { "" } else { " with its references" };
        require!(
            bytes <= SCHEMA_BYTES_MAX,
            TooLarge,
            "it has {bytes} bytes{counted}, which exceeds the limit of {SCHEMA_BYTES_MAX}"
        );

        budget.spend(references.len() + bytes / BYTES_PER_STEP)?;
        Parsed::new(schema, &references, budget)
    }

    /// The fingerprint of a stored version, which keeps it. `None` if the version is invalid, or too large by itself.
    pub(crate) fn fingerprint(&self, version: &Version, work: &Work) -> Result<Option<Digest>> {
        work.spend(1)?;
        if let Some(known) = version.fingerprint.get() {
            return Ok(*known);
        }

        let parsed = self.parse(&version.schema, version.context(), &Budget::new(work));
        let computed = parsed.and_then(|parsed| parsed.fingerprint(&Budget::new(work)));
        // The end of the request's work says nothing about this version.
        work.spend(0)?;

        Ok(match computed {
            // A missing reference may still be imported.
            Err(error) if error.code != Code::TooLarge => None,
            computed => *version.fingerprint.get_or_init(|| computed.ok()),
        })
    }

    /// The current targets of the names in a schema. `None` if one does not resolve.
    pub(crate) fn referenced_guids<'a>(
        &'a self,
        schema: &'a Schema,
        context: &str,
    ) -> Option<Vec<(&'a str, Digest)>> {
        let mut targets = Vec::new();
        self.add_references(schema, context, &mut Vec::new(), &mut targets).ok()?;
        Some(targets.into_iter().map(|(name, target)| (name, target.guid)).collect())
    }

    /// Refuses a new schema in which one name stands for two texts. Clients differ in which one they take.
    pub(crate) fn check_reference_names(
        &self,
        schema: &Schema,
        context: &str,
        budget: &Budget,
    ) -> Result {
        let (mut meanings, mut visited) = (BTreeMap::new(), BTreeSet::new());
        let mut pending = vec![(schema, context)];
        while let Some((schema, context)) = pending.pop() {
            for reference in &schema.references {
                let target = self.target(reference, context)?;
                let first = *meanings.entry(&reference.name).or_insert(target);
                let is_first = std::ptr::eq(first, target);

                budget.spend(if is_first {
                    1
                } else {
                    1 + target.schema.text.len() / BYTES_PER_STEP
                })?;
                require!(
                    is_first || first.schema.text == target.schema.text,
                    InvalidSchema,
                    "among its references, direct or not, the name {} means both version {} of {} and version {} of {}",
                    reference.name,
                    first.number,
                    first.subject,
                    target.number,
                    target.subject
                );

                if visited.insert((&target.subject, target.number)) {
                    pending.push((&target.schema, target.context()));
                }
            }
        }
        Ok(())
    }

    fn target(&self, reference: &Reference, context: &str) -> Result<&Version> {
        let (subject, number) = (qualify(context, &reference.subject), reference.version);
        let target =
            if number == -1 { self.latest(&subject) } else { self.version(&subject, number) };
        let Some(target) = target else {
            refuse!(
                InvalidSchema,
                "it refers to version {number} of {subject}, which does not exist"
            )
        };
        Ok(target)
    }

    /// Adds each target after those that it refers to. If a stored schema gives a name two meanings, the first wins.
    fn add_references<'a>(
        &'a self,
        schema: &'a Schema,
        context: &str,
        names: &mut Vec<&'a str>,
        targets: &mut Vec<(&'a str, &'a Version)>,
    ) -> Result {
        for reference in &schema.references {
            let target = self.target(reference, context)?;
            if names.contains(&reference.name.as_str()) {
                continue;
            }

            names.push(&reference.name);
            require!(
                names.len().max(schema.references.len()) <= REFERENCES_MAX,
                TooLarge,
                "it refers to more than {REFERENCES_MAX} schemas"
            );
            self.add_references(&target.schema, target.context(), names, targets)?;
            targets.push((&reference.name, target));
        }
        Ok(())
    }
}
