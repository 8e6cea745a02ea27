//! The results of lookups by id, and the rules that keep failing lookups from slowing a search.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{Key, Subject, http::Failure, lookup::Found};
use crate::{Error, SchemaId};

/// The limit on cached schemas, and that on cached failures.
pub(super) const ENTRIES_MAX: usize = 1000;

/// The limit on the text of the cached schemas.
pub(super) const BYTES_MAX: usize = 16 << 20;

/// The age at which a schema is read again: a reinstalled registry reuses ids.
pub(super) const SCHEMA_AGE_MAX: Duration = Duration::from_secs(300);

/// The time without lookups after an outage, and for which a missing schema is remembered.
pub(super) const BACKOFF: Duration = Duration::from_secs(5);

const UNUSABLE_AGE_MAX: Duration = Duration::from_secs(60);

/// A failed lookup adds this much debt, and a multiple of its duration. Debt passes with time. So
/// there are at most five failures a second, and they take at most a quarter of a search's time.
const FAILURE_DEBT: Duration = Duration::from_millis(200);
const DEBT_PER_DURATION: u32 = 4;

/// The debt at which lookups stop. It allows a burst of 50 failures.
const DEBT_MAX: Duration = Duration::from_secs(10);

/// Registries count ids from 1 or 100,001, while most ids in binary data are above this one. Those
/// have their own debt, so that they do not keep real schemas from being read.
const LIKELY_ID_MAX: i32 = 1 << 20;

type Outcome = Result<Arc<Found>, Error>;

struct Entry {
    schema: Arc<Found>,
    bytes: usize,
    used_at: Instant,
    refresh_at: Instant,
}

#[derive(Default)]
pub(super) struct Cache {
    schemas: BTreeMap<Key, Entry>,
    bytes: usize,
    /// Each with its expiry. They are apart from the schemas, so that they evict none.
    failures: BTreeMap<Key, (Instant, Error)>,
    outage: Option<(Instant, Error)>,
    /// The end of the debt, and the last failure, by [`debt_index`].
    debts: [Option<(Instant, Error)>; 6],
    /// By the unqualified name, each with its expiry.
    subjects: BTreeMap<String, (Instant, Subject)>,
}

impl Cache {
    /// `None` if the caller is to ask the registry, and to pass the result to [`Self::insert_subject`].
    pub(super) fn subject(&self, name: &str, now: Instant) -> Option<Result<Subject, Error>> {
        let outage = self.outage.as_ref().filter(|(until, _)| now < *until);
        let known = self.subjects.get(name).filter(|(until, _)| now < *until || outage.is_some());
        known.map(|it| Ok(it.1.clone())).or_else(|| outage.map(|it| Err(it.1.clone())))
    }

    pub(super) fn insert_subject(
        &mut self,
        name: String,
        result: Result<Subject, Failure>,
        now: Instant,
    ) -> Result<Subject, Error> {
        let subject = result.map_err(Error::from).or_else(|error| {
            self.outage = Some((now + BACKOFF, error.clone()));
            self.subjects.get(&name).map(|it| it.1.clone()).ok_or(error)
        })?;
        if self.subjects.len() >= ENTRIES_MAX {
            self.subjects.pop_first();
        }
        self.subjects.insert(
            name,
            (now + if subject.exists { SCHEMA_AGE_MAX } else { BACKOFF }, subject.clone()),
        );
        Ok(subject)
    }

    /// `None` if the caller is to ask the registry, and to [`Self::insert`] the result.
    pub(super) fn get(&mut self, key: &Key, now: Instant) -> Option<Outcome> {
        let outage = self.outage.as_ref().filter(|(until, _)| now < *until);
        if let Some(entry) = self.schemas.get_mut(key) {
            entry.used_at = now;
            if now < entry.refresh_at || outage.is_some() {
                return Some(Ok(Arc::clone(&entry.schema)));
            }
            // Other threads use the old schema meanwhile.
            entry.refresh_at = now + SCHEMA_AGE_MAX;
            return None;
        }
        let failure = self.failures.get(key).filter(|(until, _)| now < *until);
        if let Some((_, error)) = failure.or(outage) {
            return Some(Err(error.clone()));
        }
        let (until, last) = self.debts[debt_index(key)].as_ref()?;
        (*until >= now + DEBT_MAX).then(|| {
            // Without a subject, the bytes probably name no schema, so a search goes on.
            let (id, kind): (_, fn(_) -> _) =
                (key.id, if key.subject.exists { Error::Registry } else { Error::Schema });
            Err(kind(format!(
                "schema {id} was not looked up, because too many lookups have just failed; try \
                 again, or read the data as bytes. The last failure: {last}"
            )))
        })
    }

    /// Records the result of a lookup that ran from `started` to `now`.
    pub(super) fn insert(
        &mut self,
        key: &Key,
        result: Result<Found, Failure>,
        started: Instant,
        now: Instant,
    ) -> Outcome {
        match result {
            Ok(found) => Ok(self.insert_schema(key, found, now)),
            Err(failure) => {
                let error = self.insert_failure(key, failure, now - started, now);
                // A schema whose refresh has failed stays in use.
                self.schemas.get(key).map(|entry| Arc::clone(&entry.schema)).ok_or(error)
            }
        }
    }

    fn insert_schema(&mut self, key: &Key, found: Found, now: Instant) -> Arc<Found> {
        let (bytes, schema) = (found.bytes, Arc::new(found));
        self.remove(key);
        while (self.schemas.len() >= ENTRIES_MAX || self.bytes + bytes > BYTES_MAX)
            && let Some((oldest, _)) = self.schemas.iter().min_by_key(|(_, entry)| entry.used_at)
        {
            self.remove(&oldest.clone());
        }
        let refresh_at = now + SCHEMA_AGE_MAX;
        self.schemas
            .insert(key.clone(), Entry { schema: schema.clone(), bytes, used_at: now, refresh_at });
        self.bytes += bytes;
        schema
    }

    fn remove(&mut self, key: &Key) {
        self.bytes -= self.schemas.remove(key).map_or(0, |entry| entry.bytes);
    }

    fn insert_failure(
        &mut self,
        key: &Key,
        failure: Failure,
        duration: Duration,
        now: Instant,
    ) -> Error {
        let error = Error::from(failure.clone());
        let age_max = match failure {
            Failure::Missing(_) | Failure::Forbidden(_) => BACKOFF,
            Failure::Unusable(_) => UNUSABLE_AGE_MAX,
            // Other ids get the next attempt, in case only this one fails.
            Failure::Outage(_) => 2 * BACKOFF,
        };
        if matches!(failure, Failure::Outage(_)) {
            self.outage = Some((now + BACKOFF, error.clone()));
        } else {
            let debt = &mut self.debts[debt_index(key)];
            let from = debt.as_ref().map_or(now, |(until, _)| now.max(*until));
            *debt = Some((from + FAILURE_DEBT + duration * DEBT_PER_DURATION, error.clone()));
        }
        self.failures.retain(|_, (until, _)| now < *until);
        if self.failures.len() < ENTRIES_MAX {
            self.failures.insert(key.clone(), (now + age_max, error.clone()));
        }
        error
    }
}

/// Keys and values without a subject have their own debts too.
fn debt_index(Key { id, subject }: &Key) -> usize {
    let class = if subject.exists { 0 } else { 1 + usize::from(subject.name.ends_with("-key")) };
    2 * class + usize::from(matches!(id, SchemaId::Number(id) if *id > LIKELY_ID_MAX))
}
