//! DescribeTransactions and the filters of ListTransactions.

use protocol::{
    PartitionIndex, ProducerId, Timestamp, api::list_transactions::ListTransactionsRequest,
};

use super::fixture::*;

fn filter(
    change: impl FnOnce(&mut ListTransactionsRequest),
) -> Result<(TransactionFilter, Vec<String>), ErrorCode> {
    let mut request = ListTransactionsRequest::default();
    change(&mut request);
    TransactionFilter::new(request, Timestamp(1_500))
}

/// Whether a transaction of producer 1 that began 500 ms ago is listed.
fn is_listed(change: impl FnOnce(&mut ListTransactionsRequest)) -> bool {
    filter(change).unwrap().0.apply(&ID.into(), &Coordinator::ongoing(V2).stored()).is_some()
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

#[test]
fn description_shows_only_committed_state() {
    let mut coordinator = Coordinator::ongoing(V2);
    coordinator.send(add(V2, producer(1, 0), &[1]));
    let described = coordinator.machine.get(&ID.into()).unwrap().unwrap().describe(ID.into());
    assert_eq!(described.transaction_state, "Ongoing");
    assert_eq!(described.transaction_timeout_ms, TIMEOUT_MS);
    assert_eq!(described.transaction_start_time_ms, Timestamp(1_000));
    let [topic] = &described.topics[..] else { panic!() };
    assert_eq!((topic.topic.as_str(), &topic.partitions[..]), ("topic", &[PartitionIndex(0)][..]));
    assert_eq!(coordinator.machine.get(&"unknown".into()), Ok(None));
}

#[test]
fn id_is_listed_if_it_passes_every_filter() {
    assert!(is_listed(|_| {}));
    assert!(is_listed(|request| request.state_filters = names(&["Empty", "Ongoing"])));
    assert!(!is_listed(|request| request.state_filters = names(&["Empty"])));
    assert!(!is_listed(|request| request.state_filters = names(&["ongoing"])));
    assert!(is_listed(|request| request.producer_id_filters = vec![ProducerId(1), ProducerId(2)]));
    assert!(!is_listed(|request| request.producer_id_filters = vec![ProducerId(2)]));
    for (duration, expected) in [(499, true), (500, false), (i64::MAX, false)] {
        assert_eq!(is_listed(|request| request.duration_filter = duration), expected);
    }
    for (pattern, expected) in [("", true), ("i.", true), ("i", false), ("x|d", false)] {
        let pattern = Some(pattern.to_owned());
        assert_eq!(is_listed(|request| request.transactional_id_pattern = pattern), expected);
    }
}

#[test]
fn unknown_states_are_reported() {
    let states = names(&["Dead", "Ongoing", "Open", "PrepareEpochFence"]);
    let (open, unknown) = filter(|request| request.state_filters = states).unwrap();
    assert_eq!(unknown, ["Open"]);
    assert!(open.excludes_idle_ids());
    for states in [names(&[]), names(&["Ongoing", "Empty"])] {
        assert!(!filter(|request| request.state_filters = states).unwrap().0.excludes_idle_ids());
    }
}

#[test]
fn invalid_or_huge_pattern_is_refused() {
    for pattern in ["a)(b".to_owned(), "((a{999}){999}){999}".to_owned(), "a".repeat(100_000)] {
        let refused = filter(|request| request.transactional_id_pattern = Some(pattern));
        assert_eq!(refused.unwrap_err(), ErrorCode::InvalidRegularExpression);
    }
}
