//! Only an unclean election gives up the records of a broker that was unregistered.

use super::*;

impl Case {
    /// The only replica moves from broker 1 to broker 2, which has copied a tenth of it when broker
    /// 1 is unregistered.
    fn unregistered_during_a_move(is_stopped: bool) -> Self {
        let mut case = Self::on(&[1], &[]);
        case.cluster.reassign("t", Some(&[2])).unwrap();
        if is_stopped {
            case.cluster.fence(1);
        }

        case.cluster.unregister(1);
        case.report(2, &[(0, 0)], 10, 10);
        case
    }
}

#[test]
fn move_waits_for_its_unregistered_source() {
    for is_stopped in [false, true] {
        let mut case = Case::unregistered_during_a_move(is_stopped);
        assert_eq!(case.elect(true), None);

        case.cluster.join(1);
        case.report(1, &[(0, 0)], 100, 100);
        assert_eq!(case.elect(false), Some((1, ElectionKind::MostComplete)));
        assert!(case.partition().is_reassigning());
    }
}

#[test]
fn source_that_returns_with_an_empty_log_does_not_lead() {
    let mut case = Case::unregistered_during_a_move(true);
    case.cluster.join(1);
    case.report(1, &[], 0, 0);
    assert_eq!(case.elect(false).map(|(leader, _)| leader), Some(2));
}

#[test]
fn unclean_election_gives_up_an_unregistered_source() {
    let mut case = Case::unregistered_during_a_move(true);
    let offline_in = case.partition().leader_epoch;
    case.elect_uncleanly();

    let Partition { leader, replicas, lossy_epoch, .. } = case.partition();
    assert_eq!((*leader, replicas), (Some(BrokerId(2)), &brokers(&[2])));
    assert!(*lossy_epoch > offline_in);
}

#[test]
fn only_replica_that_is_gone_is_replaced_by_a_move_and_an_unclean_election() {
    let mut case = Case::on(&[1], &[]);
    case.cluster.unregister(1);
    case.cluster.reassign("t", Some(&[2])).unwrap();
    case.report(2, &[], 0, 0);
    assert_eq!(case.elect(true), None);

    case.elect_uncleanly();
    assert_eq!(case.partition().replicas, brokers(&[2]));
}

#[test]
fn unregistered_elr_member_is_awaited() {
    for is_unregistered_first in [false, true] {
        let mut case = Case::new("false");
        [3, 2, 1].into_iter().for_each(|id| case.cluster.fence(id));
        if is_unregistered_first {
            case.cluster.unregister(2);
        }
        [1, 3].into_iter().for_each(|id| case.cluster.join(id));
        if !is_unregistered_first {
            case.cluster.unregister(2);
        }

        [1, 3].into_iter().for_each(|id| case.report(id, &[(0, 0)], 10, 5));
        assert_eq!(case.elect(true), None);

        case.cluster.join(2);
        case.report(2, &[(0, 0)], 20, 20);
        assert_eq!(case.elect(false), Some((2, ElectionKind::MostComplete)));
    }
}

#[test]
fn each_of_several_unregistered_brokers_that_was_complete_is_awaited() {
    let mut case = Case::new("false");
    [3, 2, 1].into_iter().for_each(|id| case.cluster.unregister(id));
    [1, 3].into_iter().for_each(|id| case.cluster.join(id));
    [1, 3].into_iter().for_each(|id| case.report(id, &[], 0, 0));
    assert_eq!(case.elect(true), None);
}

#[test]
fn unregistered_broker_that_was_out_of_sync_is_awaited_until_an_unclean_election() {
    let mut case = Case::new("false");
    case.cluster.unregister(3);
    [2, 1].into_iter().for_each(|id| case.cluster.fence(id));
    (1..=2).for_each(|id| case.cluster.join(id));
    (1..=2).for_each(|id| case.report(id, &[(0, 0)], 10, 5));

    assert_eq!(case.elect(true), None);
    case.elect_uncleanly();
    assert_eq!(case.partition().leader, Some(BrokerId(1)));
}

#[test]
fn move_keeps_an_unregistered_adding_replica_that_may_be_the_best() {
    let mut case = Case::on(&[1, 2], &[("min.insync.replicas", "2")]);
    case.cluster.join(4);
    case.cluster.reassign("t", Some(&[3, 4])).unwrap();
    case.cluster.propose_isr("t", &[1, 3]);
    case.cluster.unregister(3);
    case.cluster.join(1);
    assert!(case.partition().has_no_complete_replica());

    assert!(case.cluster.reassign("t", None).is_err());
    case.cluster.reassign("t", Some(&[1, 2])).unwrap();
    assert_eq!(case.partition().replicas, brokers(&[1, 2, 3]));
}

#[test]
fn topic_with_unclean_elections_does_not_wait() {
    let mut case = Case::new("true");
    case.cluster.propose_isr("t", &[1]);
    [2, 3].into_iter().for_each(|id| case.cluster.join(id));
    case.cluster.unregister(1);
    (2..=3).for_each(|id| case.report(id, &[(0, 0)], 10, 5));
    assert_eq!(case.elect(false), Some((2, ElectionKind::Unclean)));
}
