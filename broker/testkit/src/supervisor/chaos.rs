//! `--chaos SEED`: an endless schedule of faults that depends only on the seed and the number of
//! nodes.
//!
//! One fault is active at a time, and the next begins only after the cluster has recovered. No
//! record that was acknowledged with `acks=all` may therefore be lost.

use std::{fmt, thread, time::Duration};

use anyhow::{Context as _, Result};
use protocol::{ApiKey, ErrorCode};

use super::{
    Supervisor,
    actions::NodeAction,
    request_faults::{Effect, RequestFault},
};
use crate::Random;

/// The bounds of the time before a fault, and of its duration, in milliseconds.
const QUIET_MS: (u64, u64) = (1000, 4000);
const FAULT_MS: (u64, u64) = (1000, 6000);
const DELAY_MS: (u64, u64) = (100, 3000);
const REQUESTS_MAX: u64 = 5;

/// The APIs to disturb, each with an error that clients must retry.
const APIS: [(ApiKey, ErrorCode); 8] = [
    (ApiKey::Produce, ErrorCode::NotEnoughReplicas),
    (ApiKey::Produce, ErrorCode::NotLeaderOrFollower),
    (ApiKey::Fetch, ErrorCode::NotLeaderOrFollower),
    (ApiKey::OffsetCommit, ErrorCode::NotCoordinator),
    (ApiKey::OffsetCommit, ErrorCode::CoordinatorLoadInProgress),
    (ApiKey::Heartbeat, ErrorCode::NotCoordinator),
    (ApiKey::ConsumerGroupHeartbeat, ErrorCode::NotCoordinator),
    (ApiKey::EndTxn, ErrorCode::CoordinatorNotAvailable),
];

#[derive(Debug, PartialEq, Eq)]
enum Fault {
    Node(NodeAction, u16),
    Requests(RequestFault),
}

#[derive(Debug, PartialEq, Eq)]
struct Step {
    quiet: Duration,
    fault: Fault,
    duration: Duration,
}

/// Runs the schedule until the cluster stops, or does not recover from a fault.
pub(super) fn run(supervisor: &Supervisor, seed: u64) -> Result<()> {
    let nodes = supervisor.state().ids();
    for (number, Step { quiet, fault, duration }) in (1..).zip(schedule(seed, &nodes)) {
        thread::sleep(quiet);
        let title = format!("chaos {number}: {fault} for {:.1} s", duration.as_secs_f64());
        if let Fault::Node(NodeAction::Wipe, id) = fault
            && let Some(topic) = unreplicated_topic(supervisor, id)?
        {
            supervisor.note(None, format!("{title}: skipped, since {topic} has only one replica"));
            continue;
        }
        supervisor.note(None, title.clone());
        let survived = inject(supervisor, fault).and_then(|()| {
            thread::sleep(duration);
            supervisor.heal()
        });
        survived.with_context(|| format!("the cluster did not survive {title}, of seed {seed}"))?;
    }
    Ok(())
}

fn inject(supervisor: &Supervisor, fault: Fault) -> Result<()> {
    match fault {
        Fault::Node(action, id) => supervisor.apply(action, id),
        Fault::Requests(fault) => supervisor.faults().network.requests.add(fault),
    }
}

fn unreplicated_topic(supervisor: &Supervisor, id: u16) -> Result<Option<String>> {
    let broker = supervisor.state().cluster.node(id).bootstrap();
    supervisor.faults().observer.topic_only_on(broker, id)
}

fn schedule(seed: u64, nodes: &[u16]) -> impl Iterator<Item = Step> {
    use NodeAction::{Isolate, Kill, Pause, Stop, Wipe};
    // Isolation needs a second node, and a lost disk needs a majority that has its data.
    let actions = &[Kill, Stop, Pause, Isolate, Wipe][..(2 + nodes.len()).min(5)];
    let mut random = Random(seed);
    let millis = |random: &mut Random, (min, max)| Duration::from_millis(random.between(min, max));
    std::iter::repeat_with(move || {
        let fault = if random.one_in(3) {
            let (api, error) = APIS[random.index(APIS.len())];
            let delay = Effect::Delay(millis(&mut random, DELAY_MS));
            let effect = [Effect::Lose, delay, Effect::Fail(error)][random.index(3)];
            let count = random.between(1, REQUESTS_MAX);
            Fault::Requests(RequestFault { api, effect, count, client_id: None })
        } else {
            Fault::Node(actions[random.index(actions.len())], nodes[random.index(nodes.len())])
        };
        Step {
            quiet: millis(&mut random, QUIET_MS),
            fault,
            duration: millis(&mut random, FAULT_MS),
        }
    })
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(action, id) => write!(f, "{action} node {id}"),
            Self::Requests(fault) => write!(f, "{fault},"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::supervisor::request_faults::RequestFaults;

    fn steps(seed: u64, nodes: &[u16]) -> Vec<Step> {
        schedule(seed, nodes).take(500).collect()
    }

    #[test]
    fn seed_determines_the_schedule() {
        assert_eq!(steps(7, &[1, 2, 3]), steps(7, &[1, 2, 3]));
        assert_ne!(steps(7, &[1, 2, 3]), steps(8, &[1, 2, 3]));
    }

    #[test]
    fn small_cluster_gets_only_the_faults_that_it_survives() {
        let actions = |nodes: &[u16]| {
            let names = steps(1, nodes).into_iter().filter_map(|step| match step.fault {
                Fault::Node(action, _) => Some(action.to_string()),
                Fault::Requests(_) => None,
            });
            Vec::from_iter(BTreeSet::from_iter(names)).join(" ")
        };
        assert_eq!(actions(&[1]), "kill pause stop");
        assert_eq!(actions(&[1, 2]), "isolate kill pause stop");
        assert_eq!(actions(&[1, 2, 3, 4]), "isolate kill pause stop wipe");
    }

    #[test]
    fn every_request_fault_is_valid_and_retriable() {
        for (api, error) in APIS {
            let fault =
                RequestFault { api, effect: Effect::Fail(error), count: 1, client_id: None };
            RequestFaults::default().add(fault).unwrap();
            assert!(error.is_retriable(), "{error}");
        }
    }
}
