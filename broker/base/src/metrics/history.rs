//! The last hour of this broker's traffic, and of the lag of the groups that it coordinates.
//!
//! The console's samplers write it, and DescribeHistory reads it. No key holds a name, so the limits
//! on series bound the memory: see `BYTES_MAX`.

mod series;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    ops::{Range, RangeInclusive},
};

use protocol::{
    GroupId, TopicId,
    api::describe_history::{
        BROKERS, BYTES_IN, BYTES_OUT, DescribeHistoryResponse, HistorySeries, LAG, RECORDS_IN,
        UNKNOWN,
    },
    sync::Mutex,
};

use self::series::{Fold, Series};
pub use self::series::{Resolution, STEP_BACK_MAX, TICK_MS};

/// The limit on topics with samples. A topic has none after an hour without traffic.
const TOPICS_MAX: usize = 1000;

/// The limit on series of lag: one for each group, and one for each topic in which it has lagged.
const LAG_SERIES_MAX: usize = 2000;

/// The limit on the memory of all series, with an allowance for their maps.
const BYTES_MAX: usize = 6 << 20;
const _: () = assert!((3 * TOPICS_MAX + LAG_SERIES_MAX) * (size_of::<Series>() + 96) <= BYTES_MAX);

/// The measures of traffic, in the order of [`Amounts`].
const MEASURES: [i8; 3] = [BYTES_IN, BYTES_OUT, RECORDS_IN];

/// The bytes in, the bytes out and the records in of one tick.
pub type Amounts = [f32; 3];

#[derive(Debug)]
pub struct TrafficSample {
    /// The other unfenced brokers, and this one.
    pub brokers: usize,
    pub total: Amounts,
    /// The topics that had traffic. The first get any free series.
    pub topics: Vec<(TopicId, Amounts)>,
}

#[derive(Debug, Default)]
pub struct LagSample {
    /// Each group's lag by topic, which is `None` if that of a partition is unknown.
    pub groups: BTreeMap<GroupId, BTreeMap<TopicId, Option<i64>>>,
    /// Whether the sampler left groups out.
    pub is_limited: bool,
}

/// The consecutive slots that a request selects.
#[derive(Clone, Debug)]
pub struct Window {
    resolution: Resolution,
    slots: Range<i64>,
}

impl Window {
    /// `None` unless the interval and the count are kept.
    pub fn new(interval_ms: i32, first_timestamp: i64, count: i32) -> Option<Self> {
        let (resolution, count) = (Resolution::from_interval(interval_ms)?, i64::from(count));
        let first = first_timestamp.div_euclid(resolution.interval_ms());
        let is_kept = (0..=resolution.slots()).contains(&count);
        is_kept.then_some(Self { resolution, slots: first..first + count })
    }

    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
    fn series(
        &self,
        measure: i8,
        topic_id: TopicId,
        value: impl Fn(i64) -> Option<f32>,
    ) -> HistorySeries {
        let values = self.slots.clone().map(|it| value(it).map_or(UNKNOWN, |it| it.round() as i64));
        HistorySeries { measure, topic_id, values: values.collect() }
    }
}

/// It allocates nothing before the first sample.
#[derive(Debug, Default)]
pub struct History {
    traffic: Mutex<Option<Box<TrafficHistory>>>,
    lag: Mutex<Option<Box<LagHistory>>>,
}

#[derive(Debug, Default)]
struct TrafficHistory {
    /// 1 for each tick that has a sample.
    sampled: Series,
    /// 1 for each tick in which a topic got no series.
    limited: Series,
    brokers: Series,
    total: [Series; 3],
    /// By id, so that a topic does not inherit the samples of a deleted one.
    topics: BTreeMap<TopicId, Box<TopicHistory>>,
}

#[derive(Debug)]
struct TopicHistory {
    first_tick: i64,
    series: [Series; 3],
}

#[derive(Debug, Default)]
struct LagHistory {
    /// 1 for each tick in which a group got no sample.
    limited: Series,
    /// Its key is secret, so no client can choose an id that collides with another group's.
    hasher: RandomState,
    /// By the hash of the group id, which may have 32 kB. A group's series for [`TopicId::ZERO`] has
    /// the ticks in which it was sampled.
    series: BTreeMap<(u64, TopicId), Box<Series>>,
}

impl History {
    /// Records the sample for each of the ticks, and drops the series of idle and deleted topics.
    pub fn record_traffic(
        &self,
        ticks: RangeInclusive<i64>,
        sample: &TrafficSample,
        exists: impl Fn(TopicId) -> bool,
    ) {
        let mut history = self.traffic.lock();
        let history = history.get_or_insert_default();
        let push = |series: &mut [Series; 3], amounts: Amounts| {
            for (series, amount) in series.iter_mut().zip(amounts) {
                ticks.clone().for_each(|tick| series.push(tick, amount, Fold::Sum));
            }
        };
        history.topics.retain(|id, topic| {
            exists(*id) && topic.series.iter().any(|it| it.is_active_at(*ticks.end()))
        });
        let mut is_limited = false;
        for (id, amounts) in &sample.topics {
            if history.topics.len() == TOPICS_MAX && !history.topics.contains_key(id) {
                is_limited = true;
                continue;
            }
            let new = || TopicHistory { first_tick: *ticks.start(), series: Default::default() };
            let topic = history.topics.entry(*id).or_insert_with(|| Box::new(new()));
            push(&mut topic.series, *amounts);
        }
        push(&mut history.total, sample.total);
        for tick in ticks {
            history.sampled.push(tick, 1.0, Fold::Sum);
            history.limited.push(tick, f32::from(is_limited), Fold::Max);
            history.brokers.push(tick, sample.brokers as f32, Fold::Max);
        }
    }

    /// Records the sample, and drops the series of former groups and of deleted topics.
    pub fn record_lag(&self, tick: i64, sample: &LagSample, exists: impl Fn(TopicId) -> bool) {
        let mut history = self.lag.lock();
        let history = history.get_or_insert_default();
        history.series.retain(|(_, topic), series| {
            series.is_active_at(tick) && (*topic == TopicId::ZERO || exists(*topic))
        });
        let mut refused: Vec<_> = sample.groups.iter().collect();
        refused.retain(|(group, lags)| !history.push(tick, group, lags));
        if !refused.is_empty() {
            // Groups that were deleted, or have another coordinator, give way to current ones.
            history.series.retain(|_, series| tick - series.newest() <= STEP_BACK_MAX);
            refused.retain(|(group, lags)| !history.push(tick, group, lags));
        }
        let is_limited = sample.is_limited || !refused.is_empty();
        history.limited.push(tick, f32::from(is_limited), Fold::Max);
    }

    /// The broker's whole traffic, or that of a topic.
    ///
    /// The broker does not remember the topics that got no series. If `has_replica`, an interval in
    /// which there were any is therefore unknown, unless this topic had its series by then.
    pub fn traffic(
        &self,
        window: &Window,
        topic: Option<TopicId>,
        has_replica: bool,
    ) -> DescribeHistoryResponse {
        let history = self.traffic.lock();
        let Some(history) = history.as_ref() else { return DescribeHistoryResponse::default() };
        let resolution = window.resolution;
        let kept = topic.and_then(|id| history.topics.get(&id));
        let series = if topic.is_some() { kept.map(|it| &it.series) } else { Some(&history.total) };
        let is_sampled =
            |slot| history.sampled.get(resolution, slot) == Some(resolution.ticks() as f32);
        let is_refused = |slot| {
            has_replica
                && history.limited.get(resolution, slot) == Some(1.0)
                && kept.is_none_or(|it| slot <= resolution.slot(it.first_tick - 1))
        };
        let mut all = Vec::new();
        for (index, measure) in MEASURES.into_iter().enumerate() {
            all.push(window.series(measure, TopicId::ZERO, |slot| {
                let amount = series.and_then(|it| it[index].get(resolution, slot));
                (is_sampled(slot) && !is_refused(slot)).then_some(amount.unwrap_or(0.0))
            }));
        }
        all.push(window.series(BROKERS, TopicId::ZERO, |it| history.brokers.get(resolution, it)));
        let is_limited = window.slots.clone().any(is_refused);
        DescribeHistoryResponse { is_limited, series: all, ..Default::default() }
    }

    /// A group's lag in each topic that has a series.
    pub fn lag(&self, window: &Window, group: &GroupId) -> DescribeHistoryResponse {
        let history = self.lag.lock();
        let Some(history) = history.as_ref() else { return DescribeHistoryResponse::default() };
        let (resolution, hash) = (window.resolution, history.hasher.hash_one(group.as_str()));
        let sampled = history.series.get(&(hash, TopicId::ZERO));
        let is_sampled = |slot| sampled.is_some_and(|it| it.get(resolution, slot).is_some());
        let series = history.series.range(keys(hash)).map(|((_, topic), series)| {
            window.series(LAG, *topic, |slot| {
                let lag = series.get(resolution, slot).filter(|_| *topic != TopicId::ZERO);
                is_sampled(slot).then_some(lag.unwrap_or(0.0))
            })
        });
        let is_refused =
            |slot| history.limited.get(resolution, slot) == Some(1.0) && !is_sampled(slot);
        let is_limited = window.slots.clone().any(is_refused);
        DescribeHistoryResponse { is_limited, series: series.collect(), ..Default::default() }
    }
}

impl LagHistory {
    /// Records all of a group's lags, or none if they need more series than are free.
    fn push(&mut self, tick: i64, group: &GroupId, lags: &BTreeMap<TopicId, Option<i64>>) -> bool {
        let hash = self.hasher.hash_one(group.as_str());
        let lagging = lags.iter().filter(|(_, lag)| **lag != Some(0)).map(|(topic, _)| *topic);
        let needed = lagging.chain([TopicId::ZERO]).map(|topic| (hash, topic));
        let new: Vec<_> = needed.filter(|key| !self.series.contains_key(key)).collect();
        if self.series.len() + new.len() > LAG_SERIES_MAX {
            return false;
        }
        self.series.extend(new.into_iter().map(|key| (key, Box::default())));
        for ((_, topic), series) in self.series.range_mut(keys(hash)) {
            let value = match lags.get(topic) {
                Some(lag) => lag.unwrap_or(UNKNOWN),
                None => i64::from(*topic == TopicId::ZERO),
            };
            series.push(tick, value as f32, Fold::Last);
        }
        true
    }
}

/// The keys of a group's series.
fn keys(hash: u64) -> RangeInclusive<(u64, TopicId)> {
    (hash, TopicId::ZERO)..=(hash, protocol::Uuid([u8::MAX; 16]))
}
