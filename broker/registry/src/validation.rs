//! Validation on produce: whether a schema is registered under the subject that its topic's strategy names. The
//! payload is not read, and soft-deleted versions count.

use crate::{Registry, SchemaId, limits::Budget, state::Version, subject::qualify};

/// A `subject.name.strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    TopicName,
    RecordName,
    TopicRecordName,
}

impl Registry {
    /// `part` is `key` or `value`. A record does not name its context, so any counts. Without `may_parse`, which may
    /// compute for long, a schema whose record names are not yet known is not found.
    pub fn has_for_topic(
        &self,
        id: SchemaId,
        topic: &str,
        part: &str,
        strategy: Strategy,
        may_parse: bool,
    ) -> bool {
        self.contexts().any(|context| {
            let is_under = |name: &str| match id {
                SchemaId::Number(id) => self
                    .by_id
                    .in_subject(id, &self.aliased(qualify(context, name)))
                    .next()
                    .is_some(),
                SchemaId::Guid(guid) => self
                    .by_guid
                    .in_subject(guid, &self.aliased(qualify(context, name)))
                    .next()
                    .is_some(),
            };
            let names = || {
                match id {
                    SchemaId::Number(id) => self.by_id.in_context(id, context).next(),
                    SchemaId::Guid(guid) => self.by_guid.in_context(guid, context).next(),
                }
                .into_iter()
                .filter(|version| may_parse || version.record_names.get().is_some())
                .flat_map(|version| self.record_names(version))
            };
            match strategy {
                Strategy::TopicName => is_under(&format!("{topic}-{part}")),
                Strategy::RecordName => names().any(|name| is_under(name)),
                Strategy::TopicRecordName => {
                    names().any(|name| is_under(&format!("{topic}-{name}")))
                }
            }
        })
    }

    fn record_names<'a>(&self, version: &'a Version) -> &'a [String] {
        version.record_names.get_or_init(|| {
            let budget = &Budget::default();
            self.parse(&version.schema, version.context(), budget)
                .and_then(|it| it.record_names(budget))
                .unwrap_or_default()
        })
    }
}
