//! The results of lookups by id, and the rules that keep failing lookups from slowing a search.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{http::Failure, lookup::Found};
use crate::{Error, SchemaId, schema::Schema};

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

type Outcome = Result<Arc<Schema>, Error>;

struct Entry {
    schema: Arc<Schema>,
    bytes: usize,
    used_at: Instant,
    refresh_at: Instant,
}

#[derive(Default)]
pub(super) struct Cache {
    schemas: BTreeMap<SchemaId, Entry>,
    bytes: usize,
    /// Each with its expiry. They are apart from the schemas, so that they evict none.
    failures: BTreeMap<SchemaId, (Instant, Error)>,
    outage: Option<(Instant, Error)>,
    /// The end of the debt, and the last failure, for likely and for unlikely ids.
    debts: [Option<(Instant, Error)>; 2],
}

impl Cache {
    /// `None` if the caller is to ask the registry, and to [`Self::insert`] the result.
    pub(super) fn get(&mut self, id: SchemaId, now: Instant) -> Option<Outcome> {
        let outage = self.outage.as_ref().filter(|(until, _)| now < *until);
        if let Some(entry) = self.schemas.get_mut(&id) {
            entry.used_at = now;
            if now < entry.refresh_at || outage.is_some() {
                return Some(Ok(Arc::clone(&entry.schema)));
            }
            // Other threads use the old schema meanwhile.
            entry.refresh_at = now + SCHEMA_AGE_MAX;
            return None;
        }
        let failure = self.failures.get(&id).filter(|(until, _)| now < *until);
        if let Some((_, error)) = failure.or(outage) {
            return Some(Err(error.clone()));
        }
        let (until, last) = self.debts[debt_index(id)].as_ref()?;
        (*until >= now + DEBT_MAX).then(|| {
            Err(Error::Registry(format!(
                "schema {id} was not looked up, because too many lookups have just failed; try \
                 again, or read the data as bytes. The last failure: {last}"
            )))
        })
    }

    /// Records the result of a lookup that ran from `started` to `now`.
    pub(super) fn insert(
        &mut self,
        id: SchemaId,
        result: Result<Found, Failure>,
        started: Instant,
        now: Instant,
    ) -> Outcome {
        match result {
            Ok(found) => Ok(self.insert_schema(id, found, now)),
            Err(failure) => {
                let error = self.insert_failure(id, failure, now - started, now);
                // A schema whose refresh has failed stays in use.
                self.schemas.get(&id).map(|entry| Arc::clone(&entry.schema)).ok_or(error)
            }
        }
    }

    fn insert_schema(&mut self, id: SchemaId, found: Found, now: Instant) -> Arc<Schema> {
        let (schema, bytes) = (Arc::new(found.schema), found.bytes);
        self.remove(id);
        while (self.schemas.len() >= ENTRIES_MAX || self.bytes + bytes > BYTES_MAX)
            && let Some((&oldest, _)) = self.schemas.iter().min_by_key(|(_, entry)| entry.used_at)
        {
            self.remove(oldest);
        }
        let refresh_at = now + SCHEMA_AGE_MAX;
        self.schemas.insert(id, Entry { schema: schema.clone(), bytes, used_at: now, refresh_at });
        self.bytes += bytes;
        schema
    }

    fn remove(&mut self, id: SchemaId) {
        self.bytes -= self.schemas.remove(&id).map_or(0, |entry| entry.bytes);
    }

    fn insert_failure(
        &mut self,
        id: SchemaId,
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
            let debt = &mut self.debts[debt_index(id)];
            let from = debt.as_ref().map_or(now, |(until, _)| now.max(*until));
            *debt = Some((from + FAILURE_DEBT + duration * DEBT_PER_DURATION, error.clone()));
        }
        self.failures.retain(|_, (until, _)| now < *until);
        if self.failures.len() < ENTRIES_MAX {
            self.failures.insert(id, (now + age_max, error.clone()));
        }
        error
    }
}

fn debt_index(id: SchemaId) -> usize {
    usize::from(matches!(id, SchemaId::Number(id) if id > LIKELY_ID_MAX))
}
