use metadata::FullLogDirs;

use super::*;
use crate::failure_detection::tests::{directory, image};

const SECOND: Duration = Duration::from_secs(1);

/// Brokers whose disks usually take `baseline_ms`.
struct Cluster {
    image: ClusterImage,
    disks: SlowDisks,
    limits: Limits,
    baseline_ms: i32,
    now: Instant,
}

impl Cluster {
    fn new(brokers: i32) -> Self {
        let latency_min = Some(Duration::from_millis(10));
        Self {
            image: image(brokers),
            disks: SlowDisks::default(),
            limits: Limits { latency_min, heartbeat_interval: 2 * SECOND },
            baseline_ms: 1,
            now: Instant::now(),
        }
    }

    /// Reports these latencies, one for each broker, every second. Returns the demoted brokers.
    fn run(&mut self, seconds: u32, recent_ms: &[i32]) -> Vec<i32> {
        for _ in 0..seconds {
            self.now += SECOND;
            for (broker, recent_ms) in self.image.brokers().iter().zip(recent_ms) {
                let latency = LogDirLatency {
                    directory: directory(broker.id.0),
                    recent_micros: recent_ms * 1000,
                    baseline_micros: self.baseline_ms * 1000,
                };
                self.disks.record_report(broker, &[latency], self.now);
            }
            if let Some(change) = self.disks.next_change(&self.image, self.limits, self.now) {
                self.commit(change);
            }
        }
        let demoted = self.image.brokers().iter().filter(|it| !it.slow_log_dirs.is_empty());
        demoted.map(|broker| broker.id.0).collect()
    }

    fn commit(&mut self, Change { broker, epoch, slow_log_dirs, demoted }: Change) {
        let decision =
            self.image.set_slow_log_dirs(broker, epoch, slow_log_dirs, &FullLogDirs::new());
        assert!(decision.response.is_some(), "the change has no effect");
        decision.records.iter().for_each(|record| self.image.replay(record));
        if demoted.is_some() {
            self.disks.record_demotion(broker, self.now);
        }
    }
}

const NONE: [i32; 0] = [];

#[test]
fn disk_that_is_a_hundred_times_slower_is_demoted_once_the_peers_have_reported() {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.run(4, &[1, 100, 1]), NONE);
    assert_eq!(cluster.run(1, &[1, 100, 1]), [2]);
}

#[test]
fn bursts_and_uniform_slowness_move_nothing() {
    let mut cluster = Cluster::new(3);
    for _ in 0..20 {
        assert_eq!(cluster.run(3, &[500, 1, 1]), NONE);
        assert_eq!(cluster.run(1, &[1, 1, 1]), NONE);
    }
    assert_eq!(cluster.run(2, &[500, 1, 1]), NONE, "one broker reports first");
    assert_eq!(cluster.run(100, &[500, 200, 60]), NONE);
}

#[test]
fn disk_that_is_still_fast_or_has_no_peers_is_not_demoted() {
    let mut cluster = Cluster::new(3);
    cluster.baseline_ms = 0;
    assert_eq!(cluster.run(100, &[9, 0, 0]), NONE);
    assert_eq!(Cluster::new(3).run(100, &[1000]), NONE);
}

#[test]
fn disk_that_was_always_slower_is_demoted_only_if_it_is_far_slower() {
    let mut cluster = Cluster::new(3);
    cluster.baseline_ms = 30;
    assert_eq!(cluster.run(100, &[30, 1, 1]), NONE);
    cluster.baseline_ms = 100;
    assert_eq!(cluster.run(5, &[100, 1, 1]), [1]);
    assert_eq!(cluster.run(100, &[100, 1, 1]), [1]);
}

#[test]
fn at_most_a_third_of_the_brokers_is_demoted() {
    let mut cluster = Cluster::new(7);
    assert_eq!(cluster.run(100, &[100, 100, 100, 1, 1, 1, 1]), [1, 2]);
}

#[test]
fn hold_down_needs_a_margin_and_doubles_with_each_relapse() {
    let mut cluster = Cluster::new(3);
    for hold_down in [30, 60, 120] {
        assert_eq!(cluster.run(5, &[100, 1, 1]), [1]);
        assert_eq!(cluster.run(200, &[15, 1, 1]), [1], "below the limit, but above half of it");
        assert_eq!(cluster.run(hold_down, &[1, 1, 1]), [1]);
        assert_eq!(cluster.run(1, &[1, 1, 1]), NONE);
    }
}

#[test]
fn turning_the_detection_off_ends_every_demotion() {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.run(5, &[100, 1, 1]), [1]);
    cluster.limits.latency_min = None;
    assert_eq!(cluster.run(1, &[100, 1, 1]), NONE);
}
