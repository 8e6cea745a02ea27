use std::collections::BTreeMap;

use madsim::runtime::Runtime;
use protocol::{Offset, PartitionIndex, TopicId, Uuid};

use super::*;
use crate::property::TOPIC_IDENTITY;

struct NoFiles;

impl LogFiles for NoFiles {
    fn partition(&self, _: &str, _: TopicId) -> Option<BTreeMap<String, Vec<u8>>> {
        None
    }

    fn on_device(&self, _: &str, _: TopicId, _: Offset) -> Option<BTreeMap<String, Vec<u8>>> {
        None
    }
}

fn observer() -> Observer {
    Observer::new(&Trace::default(), Overrides::new(), 3)
}

/// Opens a new replica that is not empty, which violates `topic-identity`.
const OPENED: Event<'_> = Event::Opened {
    log_start_offset: Offset(0),
    log_end_offset: Offset(5),
    high_watermark: Offset(0),
};

fn replica() -> ReplicaId {
    ReplicaId { topic: Uuid([1; 16]), partition: PartitionIndex(0), broker: BrokerId(1) }
}

#[test]
fn first_violation_is_kept_and_wakes_the_waiter() {
    Runtime::new().block_on(async {
        let observer = observer();
        let hook = observer.process_started(BrokerId(1), Arc::new(NoFiles));
        let waiting = tokio::spawn({
            let observer = observer.clone();
            async move { observer.violated().await }
        });
        hook.active(BrokerId(1), 7);
        assert_eq!(observer.violation(), None);
        hook.saw(replica(), &OPENED);
        hook.active(BrokerId(2), 7);
        let violation = waiting.await.unwrap();
        assert_eq!(violation.property, TOPIC_IDENTITY, "{violation}");
        assert_eq!(observer.violation(), Some(violation));
    });
}

#[test]
fn events_of_dead_processes_are_ignored() {
    Runtime::new().block_on(async {
        let observer = observer();
        let hook = observer.process_started(BrokerId(1), Arc::new(NoFiles));
        observer.process_ended(BrokerId(1), ExitKind::Killed);
        hook.saw(replica(), &OPENED);
        let _next = observer.process_started(BrokerId(1), Arc::new(NoFiles));
        hook.saw(replica(), &OPENED);
        assert_eq!(observer.violation(), None);
    });
}

#[test]
fn coverage_points_are_counted() {
    let observer = observer();
    observer.model().coverage.reach("a client was throttled");
    observer.model().coverage.reach("a client was throttled");
    assert_eq!(observer.reached(), BTreeMap::from([("a client was throttled", 2)]));
}
