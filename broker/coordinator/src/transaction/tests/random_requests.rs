//! Producers that follow their protocol, against a coordinator whose log lags, refuses appends and
//! loses its tail in failovers. Instances of one transactional id fence each other, and a protocol 2
//! request may be delivered again at any time.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proptest::prelude::*;
use protocol::{ProducerEpoch, TopicPartition};

use super::fixture::*;
use crate::RequestId;

const IDS: [&str; 2] = ["a", "b"];
const PRODUCERS: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    /// A producer repeats its request, or sends the next one: an add, or an end with this outcome.
    Act {
        producer: usize,
        end: Option<bool>,
    },
    Restart {
        producer: usize,
    },
    Redeliver(prop::sample::Index),
    Commit,
    AcknowledgeMarkers,
    TimeOutWrite,
    Refuse(bool),
    Pass(Duration),
    FailOver {
        surviving: usize,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let end = prop_oneof![3 => Just(None), 2 => Just(Some(COMMIT)), 1 => Just(Some(ABORT))];
    let time = prop::sample::select(vec![30, 600, 600, 40_000]).prop_map(Duration::from_millis);
    prop_oneof![
        40 => (0..PRODUCERS, end).prop_map(|(producer, end)| Step::Act { producer, end }),
        1 => (0..PRODUCERS).prop_map(|producer| Step::Restart { producer }),
        4 => any::<prop::sample::Index>().prop_map(Step::Redeliver),
        40 => Just(Step::Commit),
        12 => Just(Step::AcknowledgeMarkers),
        2 => Just(Step::TimeOutWrite),
        4 => prop::bool::weighted(0.2).prop_map(Step::Refuse),
        5 => time.prop_map(Step::Pass),
        2 => (0..3_usize).prop_map(|surviving| Step::FailOver { surviving }),
    ]
}

#[derive(Debug, Default)]
struct Producer {
    identity: Option<ProducerIdAndEpoch>,
    /// The request that has no final response yet, and its attempt in flight.
    request: Option<(Request, Option<RequestId>)>,
    /// The index of its transaction in [`Model::transactions`].
    transaction: Option<usize>,
}

/// A transaction as its producer saw it.
#[derive(Debug, Default)]
struct Transaction {
    /// The partitions that it was told are added. No two transactions share one.
    partitions: BTreeSet<TopicPartition>,
    asked_to_commit: bool,
    acknowledged: Option<bool>,
}

struct Model {
    coordinator: Coordinator,
    protocols: [TransactionProtocol; PRODUCERS],
    producers: [Producer; PRODUCERS],
    transactions: Vec<Transaction>,
    last_partition: i32,
    /// The requests that may be delivered again.
    sent: Vec<(&'static str, Request)>,
    /// The outcome of the markers that each partition was sent.
    markers: BTreeMap<TopicPartition, bool>,
    /// The identities that producers were given, except by a protocol 1 EndTxn.
    identities: BTreeSet<ProducerIdAndEpoch>,
}

impl Model {
    fn run(&mut self, step: Step) {
        let coordinator = &mut self.coordinator;
        match step {
            Step::Act { producer, end } => self.act(producer, end),
            Step::Restart { producer } => self.producers[producer] = Producer::default(),
            Step::Redeliver(_) if self.sent.is_empty() => {}
            Step::Redeliver(index) => {
                let (id, request) = index.get(&self.sent).clone();
                coordinator.send_for(id, request);
            }
            Step::Commit => coordinator.commit_one(),
            Step::AcknowledgeMarkers => {
                if let Some(markers) = coordinator.markers.pop() {
                    coordinator.acknowledge(&markers);
                }
            }
            Step::TimeOutWrite => coordinator.time_out_write(),
            Step::Refuse(refuses) => {
                coordinator.refusal = refuses.then_some(ErrorCode::NotEnoughReplicas);
            }
            Step::Pass(time) => coordinator.pass(time),
            Step::FailOver { surviving } => coordinator.fail_over(surviving),
        }
        (0..PRODUCERS).for_each(|index| self.receive(index));
        self.check_markers();
    }

    fn act(&mut self, index: usize, committed: Option<bool>) {
        let (id, protocol) = (IDS[index % IDS.len()], self.protocols[index]);
        let producer = &mut self.producers[index];
        let request = match (&producer.request, producer.identity, producer.transaction, committed)
        {
            (Some((_, Some(_))), ..) => return,
            (Some((request, None)), ..) => request.clone(),
            (None, None, ..) => init(None),
            (None, Some(identity), Some(transaction), Some(committed)) => {
                self.transactions[transaction].asked_to_commit = committed;
                end(protocol, identity, committed)
            }
            (None, Some(identity), ..) => {
                self.last_partition += 1;
                add(protocol, identity, &[self.last_partition])
            }
        };
        if protocol.is_v2() && producer.identity.is_some() && producer.request.is_none() {
            self.sent.push((id, request.clone()));
        }
        producer.request = Some((request.clone(), Some(self.coordinator.send_for(id, request))));
    }

    fn receive(&mut self, index: usize) {
        let producer = &mut self.producers[index];
        let Some((request, Some(request_id))) = producer.request.clone() else { return };
        let Some(response) = self.coordinator.response(request_id) else { return };
        producer.request = None;
        match (request, response) {
            (request, Response::NeedsProducerId) => {
                let with_id = self.coordinator.with_producer_id(request.clone());
                let request_id = self.coordinator.send_for(IDS[index % IDS.len()], with_id);
                producer.request = Some((request, Some(request_id)));
            }
            (
                request,
                Response::Error(ConcurrentTransactions | CoordinatorNotAvailable | NotCoordinator),
            ) => producer.request = Some((request, None)),
            (_, Response::Error(_)) => *producer = Producer::default(),
            (Request::AddPartitions { partitions, .. }, response) => {
                assert_eq!(response, INCLUDED);
                let transaction = *producer.transaction.get_or_insert_with(|| {
                    self.transactions.push(Transaction::default());
                    self.transactions.len() - 1
                });
                self.transactions[transaction].partitions.extend(partitions);
            }
            (request, Response::Producer(identity)) => {
                if let Request::EndTxn { committed, .. } = request {
                    let transaction = producer.transaction.take().unwrap();
                    self.transactions[transaction].acknowledged = Some(committed);
                }
                let keeps_epoch = matches!(request, Request::EndTxn { protocol: V1, .. });
                assert!(identity.epoch <= EPOCH_MAX);
                assert_eq!(self.identities.insert(identity), !keeps_epoch, "{identity:?}");
                producer.identity = Some(identity);
            }
            unexpected => panic!("{unexpected:?}"),
        }
    }

    /// Markers that are being sent may reach any partition, so their outcome must be committed.
    fn check_markers(&mut self) {
        for markers in &self.coordinator.markers {
            let stored = &self.coordinator.store.records.borrow()[&markers.id];
            assert_eq!(*markers, Markers::new(&markers.id, stored));
            assert!(stored.state.is_prepared());
            for partition in &markers.partitions {
                let earlier = self.markers.insert(partition.clone(), markers.committed);
                assert_ne!(earlier, Some(!markers.committed), "both outcomes in {partition}");
            }
        }
    }

    /// Heals the log, lets every transaction end, and checks each against its markers.
    fn finish(&mut self) {
        self.run(Step::Refuse(false));
        for _ in 0..4 {
            self.coordinator.time_out_transaction();
            self.check_markers();
            while !self.coordinator.markers.is_empty() {
                self.run(Step::AcknowledgeMarkers);
            }
        }
        assert!(self.coordinator.unanswered.is_empty());
        assert_eq!(self.coordinator.machine.ids_in_memory(), 0);
        for transaction in &self.transactions {
            let outcomes: BTreeSet<_> =
                transaction.partitions.iter().map(|it| self.markers.get(it)).collect();
            let [Some(&committed)] = Vec::from_iter(outcomes)[..] else {
                panic!("{transaction:?} hangs or is torn");
            };
            assert!(!committed || transaction.asked_to_commit, "{transaction:?}");
            assert_ne!(transaction.acknowledged, Some(!committed), "{transaction:?}");
        }
    }
}

const EPOCH_MAX: ProducerEpoch = ProducerEpoch(3);

proptest! {
    #[test]
    fn every_transaction_ends_atomically_with_the_acknowledged_outcome(
        protocols in prop::array::uniform3(prop::sample::select(vec![V1, V2])),
        steps in prop::collection::vec(step(), 0..400),
    ) {
        let level = if protocols.contains(&V2) { V2 } else { V1 };
        let config = TransactionConfig { producer_epoch_max: EPOCH_MAX, ..Default::default() };
        let mut model = Model {
            coordinator: Coordinator::with_config(level, config),
            protocols,
            producers: Default::default(),
            transactions: Vec::new(),
            last_partition: 0,
            sent: Vec::new(),
            markers: BTreeMap::new(),
            identities: BTreeSet::new(),
        };
        steps.into_iter().for_each(|step| model.run(step));
        model.finish();
    }
}
