//! The registry's state, as the records of `_schemas` leave it. Compaction drops and reorders history, so replaying
//! checks no precondition, and references are resolved when they are used.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, OnceLock},
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use rpds::RedBlackTreeMapSync as Tree;
use serde_json::{Map, Value, json};

use crate::{
    id_conflicts::SetAside,
    record::{Key, RawRecord, int},
    schema::{Digest, Schema, digest, parse_uuid},
    subject::{self, DEFAULT_CONTEXT, GLOBAL, qualify},
};

/// The fields of a schema's record that [`Version`] has by name.
const KNOWN_FIELDS: [&str; 9] = [
    "subject",
    "version",
    "id",
    "deleted",
    "schema",
    "schemaType",
    "references",
    "metadata",
    "ruleSet",
];

/// The number of passed checks that a version remembers.
const PASSED_CHECKS_MAX: usize = 4;

/// A clone shares its memory, and costs the same for any number of schemas.
#[derive(Clone, Default)]
pub struct Registry {
    pub(crate) versions: Index<()>,
    pub(crate) by_id: Index<i32>,
    pub(crate) by_guid: Index<Digest>,
    pub(crate) by_text: Index<Digest>,
    /// By the subject and the version that they refer to.
    pub(crate) referrers: Index<(String, i32)>,
    pub(crate) set_aside: SetAside,
    /// Configs, modes and takeovers.
    pub(crate) settings: Tree<Key, Map<String, Value>>,
    /// The highest id of each context.
    max_ids: Tree<String, i32>,
    /// The sum of `max_ids`, and its value at the last checkpoint.
    pub(crate) id_sum: i64,
    pub(crate) checkpoint_id_sum: i64,
    /// No context gives out an id up to this one. Takeovers raise it.
    pub(crate) id_floor: i32,
    /// The keys in other spellings than ours. Each needs its own tombstone, or compaction would revive its record.
    spellings: Tree<Key, Vec<Bytes>>,
}

#[derive(Clone)]
pub(crate) struct Version {
    pub(crate) subject: Arc<str>,
    pub(crate) number: i32,
    pub(crate) id: i32,
    pub(crate) is_deleted: bool,
    pub(crate) schema: Schema,
    pub(crate) guid: Digest,
    other_fields: Map<String, Value>,
    /// `None` if it takes too much work.
    pub(crate) fingerprint: OnceLock<Option<Digest>>,
    pub(crate) record_names: OnceLock<Vec<String>>,
    pub(crate) passed: Arc<PassedChecks>,
}

/// The digests of the last compatibility checks that have passed against a version. They only save work.
#[derive(Default)]
pub(crate) struct PassedChecks(Mutex<VecDeque<Digest>>);

impl PassedChecks {
    pub(crate) fn contains(&self, check: Digest) -> bool {
        self.0.lock().is_ok_and(|checks| checks.contains(&check))
    }

    pub(crate) fn insert(&self, check: Digest) {
        if let Ok(mut checks) = self.0.lock() {
            checks.truncate(PASSED_CHECKS_MAX - 1);
            checks.push_front(check);
        }
    }
}

/// Versions, ordered by a key, their subject and their number.
#[derive(Clone, Default)]
pub(crate) struct Index<K: Ord>(Tree<(K, Arc<str>, i32), Arc<Version>>);

impl Index<()> {
    pub(crate) fn get(&self, subject: &str, number: i32) -> Option<&Arc<Version>> {
        self.0.get(&((), subject.into(), number))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.size()
    }
}

impl<K: Ord + Clone> Index<K> {
    pub(crate) fn set(&mut self, key: K, version: &Arc<Version>, is_present: bool) {
        let key = (key, Arc::clone(&version.subject), version.number);
        if is_present {
            self.0.insert_mut(key, Arc::clone(version));
        } else {
            self.0.remove_mut(&key);
        }
    }

    pub(crate) fn all(&self, key: K) -> impl Iterator<Item = &Version> {
        self.with_prefix(key, "")
    }

    fn with_prefix(&self, key: K, prefix: &str) -> impl Iterator<Item = &Version> + use<'_, K> {
        let prefix: Arc<str> = prefix.into();
        let following = self.0.range((key.clone(), Arc::clone(&prefix), i32::MIN)..);
        following
            .take_while(move |(it, _)| it.0 == key && it.1.starts_with(&*prefix))
            .map(|it| &**it.1)
    }

    pub(crate) fn in_context(
        &self,
        key: K,
        context: &str,
    ) -> impl Iterator<Item = &Version> + use<'_, K> {
        let context = context.to_owned();
        self.with_prefix(key, &qualify(&context, "")).filter(move |it| it.context() == context)
    }

    pub(crate) fn in_subject(
        &self,
        key: K,
        subject: &str,
    ) -> impl DoubleEndedIterator<Item = &Version> + use<'_, K> {
        let subject: Arc<str> = subject.into();
        self.0
            .range((key.clone(), Arc::clone(&subject), i32::MIN)..=(key, subject, i32::MAX))
            .map(|it| &**it.1)
    }
}

impl Version {
    pub(crate) fn new(subject: &str, number: i32, id: i32, schema: Schema) -> Self {
        let (guid, mut other_fields) = (schema.guid(), Map::new());
        if !schema.rule_set.is_absent() {
            // Confluent hashes rules in another way, but takes a stored GUID.
            other_fields.insert("md5".to_owned(), BASE64_STANDARD.encode(guid).into());
        }
        Self {
            subject: subject.into(),
            number,
            id,
            is_deleted: false,
            schema,
            guid,
            other_fields,
            fingerprint: OnceLock::new(),
            record_names: OnceLock::new(),
            passed: Arc::default(),
        }
    }

    fn from_record(subject: &str, number: i32, value: Value) -> Option<Self> {
        let version = Self::new(subject, number, int(&value["id"])?, Schema::from_json(&value)?);
        let stored =
            value["md5"].as_str().and_then(|it| BASE64_STANDARD.decode(it).ok()?.try_into().ok());
        let guid = stored.or_else(|| parse_uuid(value["guid"].as_str()?)).unwrap_or(version.guid);
        let is_deleted = value["deleted"] == true;
        let Value::Object(fields) = value else { return None };
        let other_fields =
            fields.into_iter().filter(|it| !KNOWN_FIELDS.contains(&it.0.as_str())).collect();
        Some(Self { is_deleted, guid, other_fields, ..version })
    }

    pub(crate) fn soft_deleted(&self) -> Self {
        Self { is_deleted: true, ..self.clone() }
    }

    /// This version with another number and other references. It keeps its id and its GUID.
    pub(crate) fn renumbered(&self, number: i32, schema: Schema) -> Self {
        let mut other_fields = self.other_fields.clone();
        other_fields.insert("md5".to_owned(), BASE64_STANDARD.encode(self.guid).into());
        Self {
            is_deleted: self.is_deleted,
            guid: self.guid,
            other_fields,
            ..Self::new(&self.subject, number, self.id, schema)
        }
    }

    pub(crate) fn record(&self, is_deleted: bool) -> RawRecord {
        let mut value = json!(self.schema);
        self.other_fields.iter().for_each(|(key, it)| value[key] = it.clone());
        (value["version"], value["id"], value["deleted"]) =
            (self.number.into(), self.id.into(), is_deleted.into());
        self.key().record(value)
    }

    pub(crate) fn key(&self) -> Key {
        Key::Schema(self.subject.to_string(), self.number)
    }

    pub(crate) fn context(&self) -> &str {
        subject::split(&self.subject).0
    }
}

impl Registry {
    /// Applies a committed record. Returns false if it is malformed, and has no effect.
    pub fn replay(&mut self, offset: i64, (raw_key, value): &RawRecord) -> bool {
        let Ok(json) = serde_json::from_slice::<Value>(raw_key) else { return false };
        // Redpanda's writers name the offset that they expect. The loser of a race stays in the log.
        let has_lost =
            value.is_some() && json["seq"].as_i64().is_some_and(|expected| expected != offset);
        let Some(key) = Key::from_json(&json).filter(|_| !has_lost) else { return true };
        let Ok(value) = value.as_deref().map(serde_json::from_slice::<Map<_, _>>).transpose()
        else {
            return false;
        };
        if *raw_key != key.to_bytes() {
            let others =
                self.spellings.get(&key).into_iter().flatten().filter(|it| *it != raw_key).cloned();
            match Vec::from_iter(
                others.chain(value.is_some().then(|| Bytes::copy_from_slice(raw_key))),
            ) {
                all if all.is_empty() => drop(self.spellings.remove_mut(&key)),
                all => self.spellings.insert_mut(key.clone(), all),
            }
        }
        self.apply(key, value).is_some()
    }

    fn apply(&mut self, key: Key, value: Option<Map<String, Value>>) -> Option<()> {
        match (key, value) {
            (Key::Schema(subject, number), Some(value)) => {
                let version = Version::from_record(&subject, number, value.into())?;
                self.replace_version(&subject, number, Some(version));
            }
            (Key::Schema(subject, number), None) => self.replace_version(&subject, number, None),
            (Key::DeleteSubject(subject), Some(value)) => {
                let last = int(value.get("version")?)?;
                for version in self
                    .clone()
                    .versions_of(&subject)
                    .filter(|it| it.number <= last && !it.is_deleted)
                {
                    self.insert(version.soft_deleted());
                }
                self.set_aside.soft_delete(&subject, last);
            }
            (Key::ClearSubject(scope), Some(_)) => {
                for version in self.clone().versions_in(&scope).filter(|it| it.is_deleted) {
                    self.replace_version(&version.subject, version.number, None);
                }
            }
            (key @ (Key::Config(_) | Key::Mode(_)), Some(mut value)) => {
                value.retain(|key, it| {
                    !it.is_null() && !["subject", "offset", "ts"].contains(&key.as_str())
                });
                self.settings.insert_mut(key, value);
            }
            (Key::Context(context), Some(_)) => self.raise_max_id(&context, 0),
            (Key::MaxId(context), Some(value)) => {
                self.raise_max_id(&context, int(value.get("id")?)?)
            }
            (Key::Checkpoint, Some(value)) => {
                self.checkpoint_id_sum = value.get("ids")?.as_i64()?
            }
            (key @ Key::Takeover(_), Some(value)) => {
                self.id_floor = self.id_floor.max(int(value.get("id")?)?);
                self.settings.insert_mut(key, value);
            }
            (key, None) => drop(self.settings.remove_mut(&key)),
        }
        Some(())
    }

    pub(crate) fn insert(&mut self, version: Version) {
        self.remove(&version.subject, version.number);
        self.raise_max_id(version.context(), version.id);
        self.index(&Arc::new(version), true);
    }

    pub(crate) fn remove(&mut self, subject: &str, number: i32) {
        if let Some(version) = self.versions.get(subject, number).cloned() {
            self.index(&version, false);
        }
    }

    fn index(&mut self, version: &Arc<Version>, is_present: bool) {
        self.versions.set((), version, is_present);
        self.by_id.set(version.id, version, is_present);
        self.by_guid.set(version.guid, version, is_present);
        self.by_text.set(digest(&version.schema.text), version, is_present);
        for it in &version.schema.references {
            self.referrers.set(
                (qualify(version.context(), &it.subject), it.version),
                version,
                is_present,
            );
        }
    }

    fn raise_max_id(&mut self, context: &str, id: i32) {
        let before = self.max_id(context);
        let after = before.max(id);
        self.id_sum += i64::from(after - before);
        self.max_ids.insert_mut(context.to_owned(), after);
    }

    /// The number of versions, with the soft-deleted ones.
    pub fn version_count(&self) -> usize {
        self.versions.len()
    }

    /// The subject that this one is an alias of, or else itself.
    pub(crate) fn aliased(&self, subject: String) -> String {
        let config = self.settings.get(&Key::Config(subject.clone()));
        let alias = config.and_then(|it| it.get("alias")?.as_str()).filter(|it| !it.is_empty());
        alias.map(|alias| qualify(subject::split(&subject).0, alias)).unwrap_or(subject)
    }

    pub(crate) fn max_id(&self, context: &str) -> i32 {
        self.max_ids.get(context).copied().unwrap_or(0)
    }

    /// The id after which the context's next schema gets its own.
    pub(crate) fn last_taken_id(&self, context: &str) -> i32 {
        self.max_id(context).max(self.id_floor)
    }

    pub(crate) fn max_id_record(&self, context: &str) -> RawRecord {
        Key::MaxId(context.to_owned()).record(json!({ "id": self.max_id(context) }))
    }

    pub(crate) fn tombstones(&self, key: &Key) -> impl Iterator<Item = RawRecord> + use<'_> {
        self.spellings
            .get(key)
            .into_iter()
            .flatten()
            .cloned()
            .chain([key.to_bytes()])
            .map(|key| (key, None))
    }

    /// The default context comes first.
    pub(crate) fn contexts(&self) -> impl Iterator<Item = &str> {
        std::iter::once(DEFAULT_CONTEXT)
            .chain(self.max_ids.keys().map(String::as_str).filter(|it| *it != DEFAULT_CONTEXT))
    }

    pub(crate) fn version(&self, subject: &str, number: i32) -> Option<&Version> {
        self.versions.get(subject, number).map(|it| &**it)
    }

    /// The subject's last version that is not deleted.
    pub(crate) fn latest(&self, subject: &str) -> Option<&Version> {
        self.live_versions(subject).next_back()
    }

    pub(crate) fn versions_of(
        &self,
        subject: &str,
    ) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions.in_subject((), subject)
    }

    pub(crate) fn live_versions(
        &self,
        subject: &str,
    ) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions_of(subject).filter(|it| !it.is_deleted)
    }

    pub(crate) fn versions_with_prefix(
        &self,
        prefix: &str,
    ) -> impl Iterator<Item = &Version> + use<'_> {
        self.versions.with_prefix((), prefix)
    }

    /// The versions of a subject, of a context, or of all contexts.
    pub(crate) fn versions_in(&self, scope: &str) -> Box<dyn Iterator<Item = &Version> + '_> {
        match subject::split(scope) {
            _ if scope == GLOBAL => Box::new(self.versions.all(())),
            (context, "") => Box::new(self.versions.in_context((), context)),
            _ => Box::new(self.versions_of(scope)),
        }
    }
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Registry({} versions)", self.version_count())
    }
}
