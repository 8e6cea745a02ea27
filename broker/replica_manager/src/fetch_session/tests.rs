//! Tests of the fetch session cache, and of the partitions that a session reads.

use protocol::{BrokerEpoch, BrokerId};
use replica::ServedBy;

use super::*;
use crate::partition::{FetchIsolation, Follower, Reader};

const SCOPE: ReadScope = ReadScope {
    reader: Reader {
        isolation: FetchIsolation::ReadUncommitted,
        served_by: ServedBy::Leader,
        follower: None,
    },
    acls_index: None,
    may_redirect: false,
};

/// The partitions that the next pass reads.
fn due(context: &FetchContext) -> Vec<FetchPartition> {
    context.begin_pass(SCOPE, &FetchWaiter::new(1)).unwrap().into_owned()
}

fn session(context: &FetchContext) -> MutexGuard<'_, SessionPartitions> {
    context.session().unwrap().unwrap()
}

/// Opens session 9 and watches all of its partitions. Returns a function for each that changes it.
fn watched_session(sessions: &mut FetchSessionCache, count: i32) -> Vec<impl Fn() + use<>> {
    let listed = (0..count).map(|index| partition(index, 0)).collect();
    let context = sessions.new_context(request(0, 0, listed), Instant::now(), || 9).unwrap();
    let mut changes = Vec::new();
    for params in due(&context) {
        session(&context).watch(&params.key(), |watch| {
            changes.push(watch.marker());
            true
        });
    }
    changes
}

fn partition(index: i32, offset: i64) -> FetchPartition {
    FetchPartition {
        topic: FetchTopic::Name("t".into()),
        partition: PartitionIndex(index),
        fetch_offset: Offset(offset),
        max_bytes: 1 << 20,
        current_leader_epoch: LeaderEpoch(-1),
        last_fetched_epoch: LeaderEpoch(-1),
        log_start_offset: Offset(-1),
        high_watermark: ANY_HIGH_WATERMARK,
    }
}

fn request(session_id: i32, epoch: i32, partitions: Vec<FetchPartition>) -> SessionRequest {
    SessionRequest {
        session_id,
        epoch,
        uses_topic_ids: false,
        is_follower: false,
        principal: Principal::anonymous(),
        partitions,
        forgotten: vec![],
    }
}

fn offsets(high_watermark: i64) -> Option<CachedOffsets> {
    Some(CachedOffsets {
        high_watermark: Offset(high_watermark),
        last_stable_offset: Offset(high_watermark),
        log_start_offset: Offset(0),
    })
}

#[test]
fn session_caches_the_partitions_of_the_full_request() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    let first = request(0, 0, vec![partition(0, 5), partition(1, 7)]);
    let context = sessions.new_context(first, now, || 9).unwrap();
    assert_eq!((context.session_id, context.incremental), (9, false));

    let context = sessions.new_context(request(9, 1, vec![partition(1, 8)]), now, || 0).unwrap();
    assert!(context.incremental);
    assert_eq!(due(&context), [partition(0, 5), partition(1, 8)]);
}

#[test]
fn session_is_neither_used_nor_closed_by_another_principal_or_role() {
    let (now, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
    sessions.new_context(request(0, 0, vec![partition(0, 5)]), now, || 9).unwrap();
    for (principal, is_follower) in
        [(Principal::user("other"), false), (Principal::anonymous(), true)]
    {
        let foreign = |epoch| SessionRequest {
            principal: principal.clone(),
            is_follower,
            ..request(9, epoch, vec![partition(0, 99)])
        };
        let used = sessions.new_context(foreign(1), now, || 0);
        assert_eq!(used.err(), Some(ErrorCode::FetchSessionIdNotFound));
        sessions.new_context(foreign(EPOCH_FINAL), now, || 0).unwrap();
    }
    let context = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
    assert_eq!(due(&context), [partition(0, 5)]);
}

#[test]
fn forgotten_partition_is_not_read_again() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    sessions.new_context(request(0, 0, vec![partition(0, 0), partition(1, 0)]), now, || 9).unwrap();
    let mut second = request(9, 1, vec![]);
    second.forgotten = vec![partition(0, 0).key()];
    let context = sessions.new_context(second, now, || 0).unwrap();
    assert_eq!(due(&context), [partition(1, 0)]);
    assert_eq!(sessions.sizes(), (1, vec![1]));
}

#[test]
fn followers_session_may_exceed_the_limit_for_consumers() {
    let (now, many) = (Instant::now(), i32::try_from(SESSION_PARTITIONS_MAX.get()).unwrap());
    let mut sessions = FetchSessionCache::new(10);
    for (id, epoch, indexes) in [(0, 0, 0..many + 1), (9, 1, many + 1..many + 2)] {
        let request = request(id, epoch, indexes.map(|it| partition(it, 0)).collect());
        let request = SessionRequest { is_follower: true, ..request };
        assert_eq!(sessions.new_context(request, now, || 9).unwrap().session_id, 9);
    }
}

#[test]
fn oversized_session_is_refused_or_closed() {
    let (now, many) = (Instant::now(), i32::try_from(SESSION_PARTITIONS_MAX.get()).unwrap());
    let partitions = |indexes: std::ops::Range<i32>| indexes.map(|it| partition(it, 0)).collect();
    let mut sessions = FetchSessionCache::new(10);
    let context = sessions.new_context(request(0, 0, partitions(0..many + 1)), now, || 9).unwrap();
    assert_eq!((context.session_id, due(&context).len()), (0, SESSION_PARTITIONS_MAX.get() + 1));
    let limit = context.session_limit.unwrap().to_string();
    assert_eq!(limit, "20001 partitions exceed the limit of 20000 per session");

    sessions.new_context(request(0, 0, partitions(0..many)), now, || 9).unwrap();
    let grown = sessions.new_context(request(9, 1, partitions(many..many + 1)), now, || 0);
    assert_eq!(grown.err(), Some(ErrorCode::FetchSessionIdNotFound));
    assert_eq!(sessions.sizes(), (0, vec![]));
}

#[test]
fn wrong_epoch_and_unknown_session_are_rejected() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    let wrong = sessions.new_context(request(9, 2, vec![]), now, || 0);
    assert_eq!(wrong.err(), Some(ErrorCode::InvalidFetchSessionEpoch));
    let unknown = sessions.new_context(request(8, 1, vec![]), now, || 0);
    assert_eq!(unknown.err(), Some(ErrorCode::FetchSessionIdNotFound));
}

#[test]
fn epoch_wraps_around_to_one() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    sessions.sessions.get_mut(&9).unwrap().next_epoch = i32::MAX;
    sessions.new_context(request(9, i32::MAX, vec![]), now, || 0).unwrap();
    assert!(sessions.new_context(request(9, 1, vec![]), now, || 0).is_ok());
}

#[test]
fn incremental_response_omits_unchanged_partitions() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    let context = sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    let key = partition(0, 0).key();
    assert!(
        session(&context).update_response(&key, offsets(5), false),
        "the first response is included"
    );
    assert!(!session(&context).update_response(&key, offsets(5), false));
    assert!(session(&context).update_response(&key, offsets(5), true), "records are included");
    assert!(
        session(&context).update_response(&key, offsets(6), false),
        "a new high watermark is included"
    );
    assert!(session(&context).update_response(&key, None, false), "an error is included");
    assert!(
        session(&context).update_response(&key, offsets(6), false),
        "the end of an error is included"
    );
}

#[test]
fn session_caches_the_high_watermark_sent_to_a_follower() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    let first = FetchPartition { high_watermark: Offset(3), ..partition(0, 0) };
    let context = sessions
        .new_context(request(0, 0, vec![first.clone(), partition(1, 0)]), now, || 9)
        .unwrap();
    session(&context).update_response(&first.key(), offsets(5), false);
    session(&context).update_response(&partition(1, 0).key(), offsets(5), false);
    let context = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
    let known: Vec<_> = due(&context).iter().map(|params| params.high_watermark).collect();
    assert_eq!(known, [Offset(5), ANY_HIGH_WATERMARK]);
}

#[test]
fn partition_that_returned_records_is_read_last() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    let context = sessions
        .new_context(request(0, 0, vec![partition(0, 0), partition(1, 0)]), now, || 9)
        .unwrap();
    session(&context).update_response(&partition(0, 0).key(), offsets(5), true);
    let context = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
    assert_eq!(due(&context), [partition(1, 0), partition(0, 0)]);
}

#[test]
fn full_cache_evicts_only_idle_sessions() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(1);
    sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    let context = sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 8).unwrap();
    assert_eq!(context.session_id, 0, "the client continues without a session");
    let later = now + EVICTION_AGE_MIN + Duration::from_millis(1);
    let context = sessions.new_context(request(0, 0, vec![partition(0, 0)]), later, || 8).unwrap();
    assert_eq!(context.session_id, 8);
    assert_eq!(sessions.sizes().0, 1);
}

#[test]
fn abandoned_sessions_make_room_for_new_partitions() {
    let start = Instant::now();
    let mut sessions = FetchSessionCache::new(1000);
    let size = SESSION_PARTITIONS_MAX.get();
    let listed = Vec::from_iter((0..).take(size).map(|index| partition(index, 0)));
    for id in (1..).take(PARTITIONS_MAX.get() / size) {
        sessions.new_context(request(0, 0, listed.clone()), start, || id).unwrap();
    }
    let small = || request(0, 0, vec![partition(0, 0)]);

    let at_the_limit = start + ABANDONED_AFTER;
    sessions.new_context(request(1, 1, vec![]), at_the_limit, || 0).unwrap();
    let refused = sessions.new_context(small(), at_the_limit, || 999).unwrap();
    assert!(matches!(refused.session_limit, Some(SessionLimit::CachedPartitions(_))));

    let later = at_the_limit + Duration::from_millis(1);
    assert_eq!(sessions.new_context(small(), later, || 999).unwrap().session_id, 999);
    assert_eq!(sessions.sizes(), (2, vec![size, 1]), "the session in use stays");

    let returned = sessions.new_context(request(2, 1, vec![]), later, || 0);
    assert_eq!(returned.unwrap_err(), ErrorCode::FetchSessionIdNotFound);
}

#[test]
fn follower_evicts_consumer_but_not_vice_versa() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(1);
    let follower_request =
        || SessionRequest { is_follower: true, ..request(0, 0, vec![partition(0, 0)]) };
    sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    assert_eq!(sessions.new_context(follower_request(), now, || 8).unwrap().session_id, 8);
    let consumer_request = request(0, 0, vec![partition(0, 0)]);
    assert_eq!(sessions.new_context(consumer_request, now, || 7).unwrap().session_id, 0);
}

#[test]
fn followers_have_reserved_slots() {
    let (now, mut sessions) = (Instant::now(), FetchSessionCache::new(0));
    let gets_session = |id: &i32| {
        let request = SessionRequest { is_follower: true, ..request(0, 0, vec![partition(0, 0)]) };
        sessions.new_context(request, now, || *id).unwrap().session_id == *id
    };
    assert_eq!((1..1000).filter(gets_session).count(), FOLLOWER_SLOTS_RESERVED);
}

#[test]
fn final_epoch_closes_the_session() {
    let now = Instant::now();
    let mut sessions = FetchSessionCache::new(10);
    sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    let context = sessions.new_context(request(9, -1, vec![partition(0, 3)]), now, || 0).unwrap();
    assert_eq!((context.session_id, context.incremental), (0, false));
    assert_eq!(sessions.sizes().0, 0);
}

#[test]
fn fetch_reads_only_the_changed_and_listed_partitions() {
    let (now, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
    let changes = watched_session(&mut sessions, 1000);
    assert_eq!(due(&sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap()), []);
    changes[700]();
    let context = sessions.new_context(request(9, 2, vec![partition(30, 4)]), now, || 0).unwrap();
    assert_eq!(due(&context), [partition(30, 4), partition(700, 0)]);
    changes[5]();
    assert_eq!(due(&context), [partition(5, 0), partition(30, 4), partition(700, 0)]);
}

#[test]
fn changed_partition_that_is_forgotten_is_not_read() {
    let (now, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
    watched_session(&mut sessions, 2)[0]();
    let forgetting =
        SessionRequest { forgotten: vec![partition(0, 0).key()], ..request(9, 1, vec![]) };
    assert_eq!(due(&sessions.new_context(forgetting, now, || 0).unwrap()), []);
}

#[test]
fn other_reader_or_acls_make_all_partitions_due() {
    let follower = Some(Follower { broker: BrokerId(2), epoch: BrokerEpoch(3) });
    for scope in [
        ReadScope { reader: Reader { follower, ..SCOPE.reader }, ..SCOPE },
        ReadScope { acls_index: Some(4), ..SCOPE },
    ] {
        let mut sessions = FetchSessionCache::new(10);
        watched_session(&mut sessions, 3);
        let context = sessions.new_context(request(9, 1, vec![]), Instant::now(), || 0).unwrap();
        assert_eq!(context.begin_pass(scope, &FetchWaiter::new(1)).unwrap().len(), 3);
    }
}

#[test]
fn request_cannot_use_the_session_after_the_next_has_arrived() {
    let (now, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
    let first = sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
    let second = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
    assert_eq!(first.session().err(), Some(ErrorCode::InvalidFetchSessionEpoch));
    sessions.new_context(request(9, EPOCH_FINAL, vec![]), now, || 0).unwrap();
    assert_eq!(due(&second), [partition(0, 0)], "a fetch outlives its session");
}

#[test]
fn only_an_incremental_fetch_is_known_to_follow_the_previous_request() {
    let (first, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
    let later = first + Duration::from_secs(5);
    let mut sent_after = |id, epoch, now| {
        let request = request(id, epoch, vec![partition(0, 0)]);
        sessions.new_context(request, now, || 9).unwrap().sent_after
    };
    assert_eq!(sent_after(0, 0, first), None);
    assert_eq!(sent_after(9, 1, later), Some(first));
    assert_eq!(sent_after(9, 0, later), None, "it replaces a cancelled fetch");
}
