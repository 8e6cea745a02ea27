//! Tests of the rings, and of the limits on series.

use protocol::Uuid;

use super::{
    Resolution::{Coarse, Fine},
    *,
};

/// The last tick of a coarse slot.
const START: i64 = 900_000_000;

/// More ticks than the coarse ring holds.
const OVER_AN_HOUR: i64 = 1900;

fn topic(number: usize) -> TopicId {
    Uuid((number as u128 + 1).to_be_bytes())
}

/// `count` slots, from the one that contains `tick`.
fn window(resolution: Resolution, tick: i64, count: i64) -> Window {
    Window { resolution, slots: resolution.slot(tick)..resolution.slot(tick) + count }
}

/// Records 10 bytes in for each of the topics, in each of the ticks.
fn produce(history: &History, ticks: RangeInclusive<i64>, topics: Range<usize>) {
    let total = [10.0 * topics.len() as f32, 0.0, 0.0];
    let topics = topics.map(|it| (topic(it), [10.0, 0.0, 0.0])).collect();
    history.record_traffic(ticks, &TrafficSample { brokers: 1, total, topics }, |_| true);
}

fn bytes_in(history: &History, window: &Window, number: usize) -> (Vec<i64>, bool) {
    let mut response = history.traffic(window, Some(topic(number)), true);
    (response.series.remove(0).values, response.is_limited)
}

fn topics_kept(history: &History) -> usize {
    history.traffic.lock().as_ref().unwrap().topics.len()
}

/// Records the same lags, of topics 0 and up, for each of the groups.
fn consume(history: &History, tick: i64, groups: Range<usize>, lags: &[Option<i64>]) {
    let lags: BTreeMap<_, _> = lags.iter().enumerate().map(|(it, lag)| (topic(it), *lag)).collect();
    let groups = groups.map(|it| (group(it), lags.clone())).collect();
    history.record_lag(tick, &LagSample { groups, is_limited: false }, |_| true);
}

fn group(number: usize) -> GroupId {
    format!("{number:05}").as_str().into()
}

fn lags(history: &History, window: &Window, number: usize) -> (Vec<Vec<i64>>, bool) {
    let response = history.lag(window, &group(number));
    (response.series.into_iter().map(|it| it.values).collect(), response.is_limited)
}

#[test]
fn ring_forgets_old_and_skipped_slots() {
    let mut series = Series::default();
    (1..=OVER_AN_HOUR).for_each(|tick| series.push(START + tick, 1.0, Fold::Sum));
    let newest = START + OVER_AN_HOUR + 3;
    series.push(newest, 7.0, Fold::Sum);
    let ago = |ticks| series.get(Fine, newest - ticks);
    assert_eq!([-1, 0, 1, 2, 3].map(ago), [None, Some(7.0), None, None, Some(1.0)]);
    assert_eq!([159, 160].map(ago), [Some(1.0), None]);
    let ago = |slots| series.get(Coarse, Coarse.slot(newest) - slots);
    assert_eq!([0, 1, 123, 124].map(ago), [Some(17.0), Some(15.0), Some(15.0), None]);
}

#[test]
fn backward_clock_step_adds_to_no_slot_twice() {
    let mut series = Series::default();
    for tick in [START - 1, START, START - 1, START] {
        series.push(tick, 1.0, Fold::Sum);
    }
    assert_eq!(series.get(Coarse, Coarse.slot(START)), Some(2.0));
    series.push(START - 100, 5.0, Fold::Sum);
    assert_eq!([START - 100, START].map(|tick| series.get(Fine, tick)), [Some(5.0), None]);
}

#[test]
fn window_refuses_other_intervals_and_counts_and_accepts_any_time() {
    for (interval_ms, count) in [(0, 1), (1000, 1), (2000, -1), (2000, 161), (30_000, i32::MAX)] {
        assert!(Window::new(interval_ms, 0, count).is_none(), "{interval_ms} {count}");
    }
    let history = History::default();
    produce(&history, START..=START, 0..1);
    for timestamp in [i64::MIN, i64::MAX] {
        assert_eq!(bytes_in(&history, &Window::new(2000, timestamp, 2).unwrap(), 0).0, [-1, -1]);
    }
}

#[test]
fn idle_tick_is_zero_and_unsampled_time_is_unknown() {
    let history = History::default();
    assert_eq!(history.traffic(&window(Fine, START, 1), None, false).series, []);
    produce(&history, START..=START + 1, 0..1);
    produce(&history, START + 2..=START + 16, 0..0);
    assert_eq!(bytes_in(&history, &window(Fine, START - 1, 4), 0).0, [-1, 10, 10, 0]);
    // Only the second slot has all of its ticks.
    assert_eq!(bytes_in(&history, &window(Coarse, START, 3), 0).0, [-1, 10, -1]);
    assert_eq!(bytes_in(&history, &window(Fine, START, 1), 1), (vec![0], false));
    assert_eq!(topics_kept(&history), 1);
}

#[test]
fn topics_beyond_the_limit_are_unknown_until_a_series_is_free() {
    let history = History::default();
    produce(&history, START..=START, 0..TOPICS_MAX + 1);
    let first = window(Fine, START, 1);
    assert_eq!(topics_kept(&history), TOPICS_MAX);
    assert_eq!(bytes_in(&history, &first, 0), (vec![10], false));
    assert_eq!(bytes_in(&history, &first, TOPICS_MAX), (vec![-1], true));
    assert_eq!(history.traffic(&first, None, false).series[0].values, [10_010]);

    let topics = vec![(topic(TOPICS_MAX), [3.0; 3])];
    let sample = TrafficSample { brokers: 1, total: [3.0; 3], topics };
    history.record_traffic(START + 1..=START + 1, &sample, |id| id != topic(0));
    assert_eq!(bytes_in(&history, &window(Fine, START, 2), TOPICS_MAX), (vec![-1, 3], true));

    produce(&history, START + OVER_AN_HOUR..=START + OVER_AN_HOUR, 0..0);
    assert_eq!(topics_kept(&history), 0);
}

#[test]
fn lag_has_a_series_only_for_a_topic_that_lagged() {
    let history = History::default();
    consume(&history, START - 3, 0..1, &[Some(0), Some(0)]);
    consume(&history, START - 2, 0..1, &[Some(0), None]);
    consume(&history, START - 1, 0..0, &[]);
    consume(&history, START, 0..1, &[Some(0), Some(4)]);
    let expected = vec![vec![0, 0, -1, 0], vec![0, -1, -1, 4]];
    assert_eq!(lags(&history, &window(Fine, START - 3, 4), 0), (expected, false));
    assert_eq!(lags(&history, &window(Coarse, START, 1), 0).0, [[0], [4]]);
    assert_eq!(lags(&history, &window(Fine, START, 1), 1), (vec![], false));
}

#[test]
fn groups_beyond_the_limit_get_the_series_of_former_groups() {
    let (history, fitting) = (History::default(), LAG_SERIES_MAX / 2);
    consume(&history, START, 0..fitting + 1, &[Some(5)]);
    assert_eq!(history.lag.lock().as_ref().unwrap().series.len(), LAG_SERIES_MAX);
    assert_eq!(lags(&history, &window(Fine, START, 1), 0), (vec![vec![0], vec![5]], false));
    assert_eq!(lags(&history, &window(Fine, START, 1), fitting), (vec![], true));

    consume(&history, START + 20, fitting..fitting + 1, &[Some(6)]);
    assert_eq!(lags(&history, &window(Fine, START + 20, 1), fitting).0, [[0], [6]]);
}
