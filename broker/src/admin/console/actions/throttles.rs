//! The users whom a broker has throttled. A broker mutes a client's connection (KIP-219), but each
//! action has a new one, so the console refuses the user's next actions for that time instead.

use std::{collections::BTreeMap, time::Duration};

use base::security::Principal;
use protocol::sync::Mutex;
use tokio::time::Instant;

/// The limit on the users that are throttled at the same time.
const USERS_MAX: usize = 1024;

/// The limit on a delay, which the console cannot end when the quota is raised.
const DELAY_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Throttles {
    ends: Mutex<BTreeMap<Principal, Instant>>,
}

impl Throttles {
    pub(super) fn add(&self, user: &Principal, delay: Duration, now: Instant) {
        let mut ends = self.ends.lock();
        ends.retain(|_, end| *end > now);
        if ends.len() < USERS_MAX {
            let end = ends.entry(user.clone()).or_insert(now);
            *end = (*end).max(now + delay.min(DELAY_MAX));
        }
    }

    /// The time for which a user is still throttled.
    pub(super) fn remaining(&self, user: &Principal, now: Instant) -> Option<Duration> {
        let ends = self.ends.lock();
        ends.get(user).filter(|end| **end > now).map(|end| *end - now)
    }
}
