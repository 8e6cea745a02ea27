use protocol::{
    Offset, Uuid,
    api::{
        broker_registration::BrokerRegistrationRequest,
        describe_log_dirs::{
            DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
        },
        describe_replicas::{DescribedRemoteLog, DescribedReplica, EpochStart},
    },
};

use super::{
    FindingKind::{NoAcksAll, Offline, Quorum, RecordsLost, UncleanElection},
    *,
};
use crate::{
    MetadataRecord,
    can_stop::{Replicas, StopCheck},
    config::Overrides,
    record::{PartitionChangeRecord, PartitionRecord, TopicRecord},
    test_cluster::{TestCluster, brokers, directory},
};

const MIN_2: &[(&str, &str)] = &[("min.insync.replicas", "2")];
const UNCLEAN: &str = "unclean.leader.election.enable";

/// Brokers from 1 on, with one rack letter and `disks` log directories each.
fn cluster_with_disks(racks: &str, disks: u8) -> TestCluster {
    let mut cluster = TestCluster::empty();
    for (id, rack) in (1..).zip(racks.chars()) {
        let request = BrokerRegistrationRequest {
            rack: Some(rack.to_string()),
            log_dirs: (1..=disks).map(|number| directory(id, number)).collect(),
            ..cluster.registration(id)
        };
        cluster.decide(|image, context| image.register_broker(&request, false, context));
        cluster.unfence(id);
    }
    cluster
}

fn cluster_in(racks: &str) -> TestCluster {
    cluster_with_disks(racks, 1)
}

fn voters(ids: &[i32]) -> BTreeMap<BrokerId, bool> {
    ids.iter().map(|id| (BrokerId(*id), true)).collect()
}

/// The cluster's state, with three dedicated controllers.
fn inputs_of(cluster: &TestCluster) -> Inputs {
    let mut inputs = Inputs::new(&cluster.image.to_records(), cluster.applied).unwrap();
    inputs.set_quorum(voters(&[101, 102, 103]), Vec::new(), cluster.settings.static_config.clone());
    inputs
}

fn plan(targets: &str) -> Plan {
    Plan::Lose(targets.split(',').map(|target| target.parse().unwrap()).collect())
}

fn lose(inputs: &Inputs, targets: &str) -> Outcome {
    rehearse(inputs, &plan(targets)).unwrap().losses.remove(0)
}

fn kinds(outcome: &Outcome) -> Vec<FindingKind> {
    outcome.findings.iter().map(|finding| finding.kind).collect()
}

fn commands(outcome: &Outcome) -> Vec<&str> {
    outcome.fixes.iter().filter_map(|fix| fix.command.as_deref()).collect()
}

/// A log of one leader epoch, whose records are all committed.
fn log(start: i64, end: i64) -> DescribedReplica {
    DescribedReplica {
        log_start_offset: Offset(start),
        log_end_offset: Offset(end),
        high_watermark: Offset(end),
        epochs: vec![EpochStart { epoch: protocol::LeaderEpoch(0), start_offset: Offset(0) }],
        ..DescribedReplica::default()
    }
}

/// A log directory with partition 0 of each of these topics, of 100 bytes.
fn log_dir(path: &str, usable_bytes: i64, topics: &[&str]) -> DescribeLogDirsResult {
    let topic = |name: &&str| DescribeLogDirsTopic {
        name: (*name).into(),
        partitions: vec![DescribeLogDirsPartition { partition_size: 100, ..Default::default() }],
    };
    DescribeLogDirsResult {
        log_dir: path.to_owned(),
        usable_bytes,
        topics: topics.iter().map(topic).collect(),
        ..DescribeLogDirsResult::default()
    }
}

#[test]
fn prediction_equals_the_fencing_and_agrees_with_the_stop_check() {
    for assigned in [&[1][..], &[1, 2], &[2, 1, 3], &[4, 3, 2, 1]] {
        for (min, down) in (1..=4_usize).flat_map(|min| (0..8).map(move |down| (min, down))) {
            let mut cluster = TestCluster::with_brokers(4);
            cluster.create_with("t", &[assigned], &[("min.insync.replicas", &min.to_string())]);
            (2..=4).filter(|id| down & (1 << (id - 2)) != 0).for_each(|id| cluster.fence(id));

            let inputs = inputs_of(&cluster);
            let predicted = lose(&inputs, "1").partitions.remove(0).after;
            let live = cluster.image.brokers().iter().map(|broker| (broker.id, broker.is_active()));
            let mut check = StopCheck::new(BrokerId(1), live.collect());
            let before = cluster.partition("t", 0);
            check.partition(
                "t",
                PartitionIndex(0),
                Replicas::new(&before.replicas, &before.isr, min),
            );

            cluster.fence(1);
            let (after, case) = (cluster.partition("t", 0), format!("{assigned:?} {min} {down}"));
            assert_eq!(predicted.leader, after.leader.map(|id| id.0), "{case}");
            assert_eq!(predicted.isr, numbers(&after.isr), "{case}");
            assert_eq!(predicted.elr, numbers(&after.elr), "{case}");
            assert_eq!(check.finish().can_stop, predicted.service == Service::Works, "{case}");
        }
    }
}

#[test]
fn losses_are_sorted_worst_first() {
    let mut cluster = cluster_in("aabbcc");
    cluster.create_with("spread", &[&[1, 3, 5]], MIN_2);
    cluster.create_with("lopsided", &[&[1, 2, 3]], MIN_2);
    cluster.create_on("pair", &[&[5, 6]]);

    let report = rehearse(&inputs_of(&cluster), &Plan::Each).unwrap();
    assert!(!report.survives && report.degraded.is_empty());
    assert_eq!(report.losses.len(), 9 + 3);
    let [first, second, third, ..] = &report.losses[..] else { unreachable!() };
    assert_eq!((first.loss.as_str(), kinds(first)), ("zone=c", vec![RecordsLost, Offline]));
    assert_eq!((second.loss.as_str(), kinds(second)), ("zone=a", vec![NoAcksAll]));
    assert!(third.findings.is_empty() && third.partitions.is_empty());
    assert!(report.assumptions.iter().any(|text| text.contains("nodes 101, 102, 103")));
}

#[test]
fn order_of_fencing_decides_the_elr() {
    let mut cluster = cluster_in("abc");
    cluster.create_with("t", &[&[1, 2, 3]], MIN_2);

    for (targets, elr) in [("2,3", 3), ("3,2", 2)] {
        let prediction = lose(&inputs_of(&cluster), targets).partitions.remove(0);
        assert_eq!(prediction.after.elr, [elr]);
        assert!(prediction.depends_on_order && prediction.records_lost.is_none());
    }
}

#[test]
fn four_failures_are_tried_in_every_order_and_more_in_a_sample() {
    for (count, expected) in [(1, 1), (2, 2), (3, 6), (4, 24), (5, 8), (10, 8)] {
        let given: Vec<i32> = (0..count).collect();
        let mut orders = decisions::orders_of(&given);
        assert_eq!(orders[0], given);

        orders.sort();
        orders.dedup();
        assert_eq!(orders.len(), expected, "{count} failures");
        for mut order in orders {
            order.sort_unstable();
            assert_eq!(order, given);
        }
    }
}

#[test]
fn each_of_three_lost_replicas_is_the_eligible_one_in_some_order() {
    let mut cluster = cluster_in("abcd");
    cluster.create_with("t", &[&[1, 2, 3, 4]], MIN_2);
    let inputs = inputs_of(&cluster);
    let rehearsal = Rehearsal::new(&inputs);
    let loss = plan("1,2,3").losses(&inputs).unwrap().remove(0);
    let touched = rehearsal.touched_by(&loss);

    let mut eligible = Vec::new();
    for order in decisions::orders(&loss, &touched) {
        let image = decisions::image_after(&inputs, &order, &touched);
        let partition = image.topics().partition(touched[0].topic.id, touched[0].index).unwrap();
        eligible.extend(numbers(&partition.elr));
    }
    eligible.sort_unstable();
    assert_eq!(eligible, [1, 1, 2, 2, 3, 3]);
}

#[test]
fn lost_quorum_changes_no_leader_and_no_isr() {
    let mut cluster = cluster_in("aabc");
    cluster.create_on("t", &[&[1, 3], &[3, 2], &[3, 4]]);
    cluster.create_on("wide", &[&[3, 2, 4]]);
    let mut inputs = inputs_of(&cluster);
    inputs.set_quorum(voters(&[1, 2, 3]), brokers(&[4, 101]), Overrides::new());

    let outcome = lose(&inputs, "zone=a");
    assert_eq!(kinds(&outcome), [Quorum, Offline, NoAcksAll]);
    assert!(outcome.findings[0].message.contains("a new idempotent producer"));
    let states: Vec<_> =
        outcome.partitions.iter().map(|it| (it.after.leader, it.after.isr.len())).collect();
    assert_eq!(states, [(Some(1), 2), (Some(3), 2), (Some(3), 3)]);
    let services: Vec<_> = outcome.partitions.iter().map(|lost| lost.after.service).collect();
    assert_eq!(services, [Service::Offline, Service::Offline, Service::NoAcksAll]);
    assert_eq!(commands(&outcome), ["ottla cluster quorum add 4", "ottla cluster quorum add 101"]);
    assert_eq!(outcome.fixes[0].findings, kinds(&outcome));

    inputs.set_quorum(voters(&[1, 2, 3, 4, 101]), Vec::new(), Overrides::new());
    assert!(lose(&inputs, "zone=a").findings.is_empty());
    assert_eq!(kinds(&lose(&inputs, "zone=a,101"))[0], Quorum);
}

#[test]
fn lost_quorum_stops_a_leader_whose_electable_followers_are_down_already() {
    let mut cluster = cluster_in("abc");
    cluster.create_with("t", &[&[1, 2], &[1, 3]], MIN_2);
    cluster.create_on("without-elr", &[&[1, 2]]);
    cluster.create_on("leaderless", &[&[2]]);
    cluster.fence(2);
    let inputs = inputs_of(&cluster);
    assert!(lose(&inputs, "101").partitions.is_empty());

    let outcome = lose(&inputs, "101,102");
    assert_eq!(kinds(&outcome), [Quorum, Offline]);
    assert_eq!(outcome.findings[1].message, "1 partition: t-0");
    assert_eq!(outcome.partitions.len(), 1);
    assert_eq!(outcome.partitions[0].before.service, Service::NoAcksAll);
    assert!(outcome.fixes[1].advice.starts_with("bring broker 2 back in sync"));
}

#[test]
fn degraded_cluster_counts_only_its_live_voters_and_isr_members() {
    let mut cluster = cluster_in("abc");
    cluster.create_with("t", &[&[1, 2, 3]], MIN_2);
    cluster.create_on("alone", &[&[3]]);
    cluster.fence(3);
    let mut inputs = inputs_of(&cluster);

    let report = rehearse(&inputs, &plan("1")).unwrap();
    assert_eq!(report.degraded[0].message, "1 partition: alone-0");
    assert_eq!(kinds(&report.losses[0]), [NoAcksAll]);
    assert!(report.losses[0].fixes[0].advice.starts_with("bring broker 3 back in sync"));
    assert_eq!(kinds(&lose(&inputs, "3")), [RecordsLost]);

    inputs.set_quorum(voters(&[1, 2, 3]), Vec::new(), Overrides::new());
    let outcome = lose(&inputs, "1");
    assert_eq!((outcome.quorum.left, outcome.quorum.survives), (1, false));
    assert!(outcome.fixes[0].advice.starts_with("start voter 3"));
}

#[test]
fn internal_topics_appear_as_shares_of_their_services() {
    let mut cluster = cluster_in("abc");
    cluster.create_with("__consumer_offsets", &[&[1, 2], &[2, 3], &[2, 3]], MIN_2);
    for name in ["__transaction_state", "__share_group_state"] {
        cluster.create_with(name, &[&[1, 2], &[2, 3]], MIN_2);
    }
    cluster.create_with(crate::SCHEMAS_TOPIC, &[&[1, 2]], MIN_2);

    let findings = lose(&inputs_of(&cluster), "1").findings;
    let shares: Vec<_> =
        findings.iter().map(|found| (found.kind.label(), found.percent.unwrap())).collect();
    assert_eq!(
        shares,
        [("groups", 34), ("transactions", 50), ("share groups", 50), ("schemas", 100)]
    );
}

#[test]
fn records_in_the_bucket_or_on_a_lagging_replica_are_not_lost() {
    let mut cluster = cluster_in("ab");
    let id = cluster.create_on("t", &[&[1, 2]]);
    cluster.propose_isr("t", &[1]);
    let mut inputs = inputs_of(&cluster);
    let lost = |inputs: &Inputs| {
        let lost = lose(inputs, "1").partitions[0].records_lost.unwrap();
        (lost.records, lost.in_bucket)
    };
    assert_eq!(lost(&inputs), (None, 0));

    inputs.add_log(BrokerId(1), id, log(10, 100));
    assert_eq!(lost(&inputs), (Some(90), 0));

    let remote = DescribedRemoteLog { tiered_offset: Offset(60), ..Default::default() };
    inputs.add_log(BrokerId(1), id, DescribedReplica { remote_log: Some(remote), ..log(10, 100) });
    assert_eq!(lost(&inputs), (Some(40), 60));

    inputs.add_log(BrokerId(2), id, log(10, 95));
    assert_eq!(lost(&inputs), (Some(5), 60));
}

#[test]
fn empty_partition_would_lose_only_future_records() {
    let mut cluster = cluster_in("ab");
    let id = cluster.create_on("t", &[&[1]]);
    let mut inputs = inputs_of(&cluster);

    for (end, detail) in [
        (0, "that would lose only future records"),
        (1, "with up to 1 record"),
        (2, "with up to 2 records"),
    ] {
        inputs.add_log(BrokerId(1), id, log(0, end));
        let expected = format!("1 partition {detail}, if the disks never return: t-0");
        assert_eq!(lose(&inputs, "1").findings[0].message, expected);
    }
}

#[test]
fn static_default_of_the_controller_elects_the_longest_log_uncleanly() {
    let mut cluster = cluster_in("abc");
    let id = cluster.create_with("t", &[&[1, 2, 3]], &[("min.insync.replicas", "1")]);
    cluster.propose_isr("t", &[1]);
    assert_eq!(kinds(&lose(&inputs_of(&cluster), "1")), [RecordsLost, Offline]);

    cluster.settings.static_config.insert(UNCLEAN.to_owned(), "true".to_owned());
    let mut inputs = inputs_of(&cluster);
    inputs.add_log(BrokerId(2), id, log(0, 5));
    inputs.add_log(BrokerId(3), id, log(0, 8));
    let outcome = lose(&inputs, "1");
    assert_eq!(kinds(&outcome), [UncleanElection, RecordsLost]);
    assert_eq!(outcome.partitions[0].after.leader, Some(3));
}

#[test]
fn disk_takes_only_its_own_replicas_and_all_disks_take_the_node() {
    let mut cluster = cluster_with_disks("ab", 2);
    for (name, disk) in [("first", 1), ("second", 2)] {
        let topic_id = cluster.create_on(name, &[&[1]]);
        let directories = Some(vec![directory(1, disk)]);
        cluster.commit(vec![
            PartitionChangeRecord { topic_id, directories, ..Default::default() }.into(),
        ]);
    }
    let mut inputs = inputs_of(&cluster);
    inputs
        .add_log_dirs(BrokerId(1), &[log_dir("/a/", 0, &["first"]), log_dir("/b", 0, &["second"])]);

    let outcome = lose(&inputs, "disk=1:/b/");
    assert_eq!(kinds(&outcome), [RecordsLost, Offline]);
    assert_eq!((outcome.partitions.len(), outcome.partitions[0].topic.as_str()), (1, "second"));
    assert_eq!(lose(&inputs, "disk=1:/a,disk=1:/b").nodes, [1]);
    assert_eq!(rehearse(&inputs, &Plan::Each).unwrap().losses.len(), 5 + 2 + 4);
}

/// Three brokers with two disks each, which are the voters. Topics `first` and `second` have their
/// only replica on that disk of node 1.
fn combined_cluster() -> (TestCluster, Inputs) {
    let mut cluster = cluster_with_disks("abc", 2);
    for (name, disk) in [("first", 1), ("second", 2)] {
        let topic_id = cluster.create_on(name, &[&[1]]);
        let directories = Some(vec![directory(1, disk)]);
        cluster.commit(vec![
            PartitionChangeRecord { topic_id, directories, ..Default::default() }.into(),
        ]);
    }

    let mut inputs = inputs_of(&cluster);
    inputs.set_quorum(voters(&[1, 2, 3]), Vec::new(), Overrides::new());
    (cluster, inputs)
}

fn disk_target(broker: i32, number: u8) -> String {
    format!("disk={broker}:{}", directory(broker, number))
}

#[test]
fn disk_with_a_store_stops_its_node_and_spares_the_records_of_other_disks() {
    let (_, mut inputs) = combined_cluster();
    let both = format!("{},{}", disk_target(1, 1), disk_target(2, 1));
    let assumes_store_elsewhere = |inputs: &Inputs| {
        let assumptions = rehearse(inputs, &Plan::Each).unwrap().assumptions;
        assumptions.iter().any(|text| text.contains("hold the store of"))
    };
    assert!(lose(&inputs, &both).quorum.survives && assumes_store_elsewhere(&inputs));

    for id in 1..=3 {
        inputs.add_store(BrokerId(id), directory(id, 1));
    }
    let outcome = lose(&inputs, &both);
    assert_eq!(outcome.nodes, [1, 2]);
    assert_eq!((outcome.quorum.left, outcome.quorum.survives), (1, false));
    assert!(!assumes_store_elsewhere(&inputs));
    assert!(lose(&inputs, &disk_target(1, 2)).nodes.is_empty());

    let effects = |targets: &str| -> Vec<(Service, bool)> {
        let partitions = lose(&inputs, targets).partitions;
        partitions.iter().map(|lost| (lost.after.service, lost.records_lost.is_some())).collect()
    };
    assert_eq!(effects(&disk_target(1, 1)), [(Service::Offline, true), (Service::Offline, false)]);
    assert_eq!(effects(&format!("{},1", disk_target(1, 1))), [(Service::Offline, true); 2]);
}

#[test]
fn only_or_last_log_directory_takes_the_node() {
    assert_eq!(lose(&inputs_of(&cluster_in("ab")), &disk_target(1, 1)).nodes, [1]);

    let (mut cluster, _) = combined_cluster();
    let failure = [(BrokerId(1), decisions::Event::DirectoryFailed(directory(1, 1)))];
    cluster.image = decisions::image_after(&inputs_of(&cluster), &failure, &[]);
    let mut inputs = inputs_of(&cluster);
    inputs.set_quorum(voters(&[1, 2, 3]), Vec::new(), Overrides::new());

    let outcome = lose(&inputs, &disk_target(1, 2));
    assert_eq!((outcome.nodes, outcome.quorum.left), (vec![1], 2));
}

#[test]
fn lost_replicas_must_fit_on_a_broker_that_lacks_them() {
    let mut cluster = cluster_in("abc");
    cluster.create_on("t", &[&[1, 2]]);
    cluster.create_on("wide", &[&[1, 2, 3]]);
    let mut inputs = inputs_of(&cluster);
    inputs.add_log_dirs(BrokerId(2), &[log_dir("/a", 5000, &["t", "wide"])]);
    assert!(lose(&inputs, "1").findings.is_empty(), "the space of broker 3 is unknown");

    inputs.add_log_dirs(BrokerId(3), &[log_dir("/a", 99, &["wide"])]);
    assert_eq!(kinds(&lose(&inputs, "1")), [FindingKind::Space]);

    inputs.add_log_dirs(BrokerId(3), &[log_dir("/a", 100, &["wide"])]);
    let outcome = lose(&inputs, "1");
    let space = outcome.space.unwrap();
    assert!(outcome.findings.is_empty());
    assert_eq!(
        (space.needed_bytes, space.free_bytes, space.replicas_without_broker),
        (200, 5100, 1)
    );
}

#[test]
fn advised_replicas_survive_the_loss_of_every_node_and_zone() {
    for (racks, assigned, min, targets, factor) in [
        ("aabbcc", &[1][..], "1", "1", 2),
        ("aabbcc", &[1], "2", "1", 3),
        ("aabbcc", &[1, 2, 3], "2", "zone=a", 3),
        ("aabbcc", &[1, 3, 5], "2", "1,3", 3),
        ("aabb", &[1, 2, 3], "2", "zone=a", 4),
    ] {
        let with_replicas = |replicas: &[i32]| {
            let mut cluster = cluster_in(racks);
            cluster.create_with("-t", &[replicas], &[("min.insync.replicas", min)]);
            inputs_of(&cluster)
        };
        let outcome = lose(&with_replicas(assigned), targets);
        let command = commands(&outcome)[0];
        let list =
            command.strip_prefix("ottla topic reassign --topic=-t --partition 0 --replicas ");
        let list = list.unwrap().strip_suffix(" --wait").unwrap();
        let advised: Vec<i32> = list.split(',').map(|id| id.parse().unwrap()).collect();

        let fixed = with_replicas(&advised);
        assert_eq!(advised.len(), factor, "{command}");
        assert!(lose(&fixed, targets).findings.is_empty(), "{command}");
        assert!(rehearse(&fixed, &Plan::Each).unwrap().survives, "{command}");
    }
}

#[test]
fn advice_for_few_brokers_adds_replicas_and_keeps_the_zones() {
    for (racks, assigned, targets, advised) in [
        ("aab", &[1, 3][..], "1", "1,3,2"),
        ("aab", &[1, 3], "3", "1,3,2"),
        ("aab", &[1, 2], "zone=a", "1,3"),
        ("ab", &[1], "1", "1,2"),
    ] {
        let mut cluster = cluster_in(racks);
        cluster.create_with("t", &[assigned], MIN_2);

        let outcome = lose(&inputs_of(&cluster), targets);
        let expected = format!("ottla topic reassign t --partition 0 --replicas {advised} --wait");
        assert_eq!(commands(&outcome), [expected.as_str()], "{racks} without {targets}");
    }
}

#[test]
fn lagging_replica_that_could_save_the_records_is_awaited() {
    let mut cluster = cluster_in("aab");
    cluster.create_with("t", &[&[1, 2, 3]], MIN_2);
    cluster.propose_isr("t", &[1, 2]);

    let outcome = lose(&inputs_of(&cluster), "zone=a");
    assert!(outcome.fixes[0].advice.starts_with("bring broker 3 back in sync"));
}

#[test]
fn minimum_isr_is_lowered_only_without_enough_brokers() {
    let mut cluster = cluster_in("ab");
    cluster.create_with("t", &[&[1, 2]], MIN_2);
    let outcome = lose(&inputs_of(&cluster), "1");
    assert_eq!(commands(&outcome), ["ottla topic alter t --config min.insync.replicas=1"]);
}

#[test]
fn adding_replica_counts_only_once_it_is_in_sync() {
    let mut cluster = cluster_in("ab");
    cluster.create_on("t", &[&[1]]);
    cluster.reassign("t", Some(&[1, 2])).unwrap();
    let outcome = lose(&inputs_of(&cluster), "1");
    assert_eq!(kinds(&outcome), [RecordsLost, Offline]);
    assert_eq!(commands(&outcome), ["ottla cluster reassignments --wait"]);

    cluster.propose_isr("t", &[1, 2]);
    assert!(lose(&inputs_of(&cluster), "1").findings.is_empty());
}

#[test]
fn roll_stops_a_single_replica_and_loses_no_record() {
    let mut cluster = cluster_in("abc");
    cluster.create_with("t", &[&[1, 2, 3]], MIN_2);
    assert!(rehearse(&inputs_of(&cluster), &Plan::Roll).unwrap().survives);

    cluster.create_on("alone", &[&[2]]);
    let report = rehearse(&inputs_of(&cluster), &Plan::Roll).unwrap();
    let found: Vec<_> = report.losses.iter().map(kinds).collect();
    assert_eq!(found, [vec![], vec![Offline], vec![], vec![], vec![], vec![]]);
}

#[test]
fn bad_targets_and_bad_records_are_refused() {
    let mut cluster = cluster_in("ab");
    cluster.create_with("t", &[&[1, 2]], MIN_2);
    for text in ["", "-1", "zone=", "disk=1", "host=a"] {
        assert!(text.parse::<Target>().is_err(), "{text}");
    }
    for targets in ["9", "zone=c", "disk=1:/none", "disk=9:/a"] {
        assert!(rehearse(&inputs_of(&cluster), &plan(targets)).is_err(), "{targets}");
    }

    let error_after = |change: fn(&mut MetadataRecord)| {
        let mut records = cluster.image.to_records();
        records.iter_mut().for_each(change);
        Inputs::new(&records, 0).unwrap_err()
    };
    let hidden = error_after(|record| {
        if let MetadataRecord::Config(config) = record {
            config.value = None;
        }
    });
    assert!(matches!(hidden, InputError::HiddenValue(_)), "{hidden}");
    let inconsistent = error_after(|record| {
        if let MetadataRecord::Partition(partition) = record {
            partition.isr.clear();
        }
    });
    assert_eq!(inconsistent, InputError::Inconsistent("leader is not in the ISR"));
}

/// Rehearses every loss of 30 brokers with four disks each, in three zones.
#[test]
fn large_cluster_survives_every_loss() {
    let mut records = cluster_with_disks(&"abc".repeat(10), 4).image.to_records();
    let mut disks = (1..=4).cycle();
    let mut first_brokers = (0..30).cycle();

    for number in 1..=6_u32 {
        let topic_id = Uuid(u128::from(number).to_le_bytes());
        records.push(TopicRecord { name: format!("topic-{number}").into(), topic_id }.into());
        for (index, first) in (0..20).zip(&mut first_brokers) {
            let ids: [i32; 3] = [0, 1, 2].map(|step| (first + step) % 30 + 1);
            let partition = PartitionRecord {
                topic_id,
                partition: PartitionIndex(index),
                replicas: brokers(&ids),
                directories: ids
                    .iter()
                    .zip(&mut disks)
                    .map(|(id, disk)| directory(*id, disk))
                    .collect(),
                isr: brokers(&ids),
                leader: BrokerId(ids[0]),
                ..PartitionRecord::default()
            };
            records.push(partition.into());
        }
    }

    let mut inputs = Inputs::new(&records, 0).unwrap();
    inputs.set_quorum(voters(&[1, 2, 3]), Vec::new(), Overrides::new());
    let report = rehearse(&inputs, &Plan::Each).unwrap();
    assert_eq!((report.survives, report.losses.len()), (true, 30 + 3 + 120));
}
