//! Draws configuration keys from the ranges in `settings.txt`.

use broker::config::broker_key;
use metadata::config::{TOPIC_KEYS, Update};

use super::ClusterSpec;
use crate::{
    choices,
    entity::{Rng, seq::IteratorRandom, task_rng},
    schedule::UserCluster,
};

fn lines() -> impl Iterator<Item = &'static str> {
    include_str!("../../settings.txt").lines().filter(|line| !line.starts_with('#'))
}

/// Each key with its range, and whether every run draws it.
fn ranges() -> impl Iterator<Item = (&'static str, &'static str, bool)> {
    let rows = lines().filter(|line| !line.contains(": ")).map(str::split_whitespace);
    rows.filter_map(|mut row| Some((row.next()?, row.next()?, row.next() == Some("always"))))
}

/// The range of a key, and whether every run draws it.
pub(crate) fn range_of(key: &str) -> Option<(&'static str, bool)> {
    ranges().find(|(name, ..)| *name == key).map(|(_, range, is_always)| (range, is_always))
}

/// Why a key is not drawn.
pub(crate) fn reason_of(key: &str) -> Option<&'static str> {
    let mut with_reason = lines().filter_map(|line| line.split_once(": "));
    let found = with_reason.find(|(keys, _)| keys.split(' ').any(|pattern| matches(pattern, key)));
    found.map(|(_, reason)| reason)
}

/// Whether a key matches a pattern, in which `*` stands for any text.
pub(crate) fn matches(pattern: &str, key: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == key };
    let Some(tail) = key.strip_prefix(start) else { return false };
    (0..=tail.len()).filter_map(|index| tail.get(index..)).any(|end| matches(rest, end))
}

fn draw(range: &str, rng: &mut impl Rng) -> String {
    match range.split_once("..").map(|(least, most)| (least.parse(), most.parse())) {
        Some((Ok(least), Ok(most))) => choices::number(least..=most, rng).to_string(),
        _ => range.split('|').choose(rng).unwrap_or(range).to_owned(),
    }
}

/// A key that can change while the cluster runs, and a value for it.
pub(crate) fn draw_dynamic() -> (&'static str, String) {
    let dynamic =
        ranges().filter(|(key, ..)| broker_key(key).is_none_or(|it| it.update != Update::ReadOnly));
    let (key, range, _) = dynamic.choose(&mut task_rng()).expect("the table has dynamic keys");
    (key, draw(range, &mut task_rng()))
}

/// The topic key of this name, or the one that overrides this broker key.
pub(crate) fn topic_key_of(key: &str) -> Option<&'static str> {
    let found =
        TOPIC_KEYS.iter().find(|it| it.name == key || it.synonyms.iter().any(|it| it.0 == key));
    found.map(|it| it.name)
}

impl ClusterSpec {
    /// Adds the seed's settings. `prefix` tells the choices of several clusters apart.
    /// A user's cluster gets only the keys that every run needs, and then its own.
    pub(crate) fn with_drawn_settings(mut self, prefix: &str) -> Self {
        let user_cluster = choices::user_cluster();
        for (key, range, is_always) in ranges().filter(|(key, ..)| broker_key(key).is_some()) {
            let setting =
                format!("{key}={}", draw(range, &mut choices::stream(&format!("{prefix}{key}"))));
            if is_always
                || user_cluster.is_none()
                    && choices::has_one_of("settings", format!("{prefix}{setting}"))
            {
                self.settings.push(setting);
            }
        }
        // Only the runs with the feature `Balancer` expect that replicas are rebuilt within seconds.
        if !self.settings.iter().any(|setting| setting == "ottla.balancer.enable=true") {
            self.settings.retain(|setting| !setting.starts_with("ottla.balancer.broker.gone.ms="));
        }
        self.settings.extend(user_cluster.iter().flat_map(UserCluster::assignments));

        // Each write with acks=all then takes the whole wait, and a transaction has many within its timeout.
        if self.number("replica.fetch.min.bytes") > 1 {
            self.settings.push("replica.fetch.wait.max.ms=80".to_owned());
        }
        self
    }

    /// Adds the least value of each key that every run draws.
    pub(crate) fn with_least_settings(mut self) -> Self {
        for (key, range, is_always) in ranges().filter(|(key, ..)| broker_key(key).is_some()) {
            let least = range.split(['.', '|']).next().filter(|_| is_always);
            self.settings.extend(least.map(|value| format!("{key}={value}")));
        }
        self
    }

    /// The static value of a key that takes a number.
    pub(crate) fn number(&self, key: &str) -> u64 {
        let settings = self.settings_of(&self.nodes[0]);
        let value = settings.iter().rev().find_map(|it| it.strip_prefix(key)?.strip_prefix('='));
        let value = value.or_else(|| broker_key(key)?.default);
        value.and_then(|it| it.parse().ok()).expect("the key has a number")
    }
}

#[cfg(test)]
mod tests {
    use metadata::config::{ConfigDef, Effect, GROUP_KEYS};

    use super::*;

    fn keys() -> impl Iterator<Item = &'static ConfigDef> {
        let all = base::config::broker_keys().chain(TOPIC_KEYS).chain(GROUP_KEYS);
        all.filter(|key| key.effect == Effect::Honoured)
    }

    fn patterns() -> impl Iterator<Item = &'static str> {
        let with_reason = lines().filter_map(|line| line.split_once(": "));
        with_reason.flat_map(|(keys, _)| keys.split(' ')).chain(ranges().map(|(key, ..)| key))
    }

    #[test]
    fn every_key_with_an_effect_has_a_range_or_a_reason() {
        let is_listed = |name| patterns().any(|pattern| matches(pattern, name));
        let missing = keys()
            .filter(|key| !is_listed(key.name) && !key.synonyms.iter().any(|it| is_listed(it.0)));
        assert_eq!(missing.map(|key| key.name).collect::<Vec<_>>(), [""; 0]);
        let unknown = patterns().filter(|pattern| !keys().any(|key| matches(pattern, key.name)));
        assert_eq!(unknown.collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn ranges_are_valid() {
        for (name, range, _) in ranges() {
            let key = keys().find(|key| key.name == name).expect(name);
            range
                .split("..")
                .flat_map(|it| it.split('|'))
                .for_each(|it| drop(key.parse(it).expect(name)));
        }
    }
}
