//! Runs the registry's decisions on the blocking pool, so that no request delays the others for long.
//!
//! A request first gets a brief amount of work. One that needs more queues for fewer permits, apart from the ordinary
//! ones. A decision is cancelled when its request ends.

use std::{cell::Cell, sync::Arc};

use base::{
    runtime::blocking,
    security::{Operation, Resource},
};
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{BrokerId, PartitionIndex};
use registry::{Code, Decision, Error, Request, Right, Work};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Caller, REQUEST_TIMEOUT, Replayed, SchemaRegistry};

/// The limits on the requests that compute at a time.
const BRIEF_DECISIONS_MAX: usize = 4;
const LONG_DECISIONS_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct Permits {
    pub(super) brief: Arc<Semaphore>,
    long: Arc<Semaphore>,
}

impl Default for Permits {
    fn default() -> Self {
        Self {
            brief: Arc::new(Semaphore::new(BRIEF_DECISIONS_MAX)),
            long: Arc::new(Semaphore::new(LONG_DECISIONS_MAX)),
        }
    }
}

/// The reason for a request's wait, which its timeout names.
#[derive(Clone, Copy, Debug)]
pub(super) enum Waiting {
    Leader,
    Permit,
    Decision,
}

impl Waiting {
    pub(super) fn timed_out(self, image: &ClusterImage) -> Error {
        Code::Timeout.error(match self {
            Self::Leader if is_log_damaged(image) => format!(
                "{SCHEMAS_TOPIC} has damaged records, so the registry cannot read its schemas; \
                 `ottla topic explain {SCHEMAS_TOPIC}` names the repair"
            ),
            Self::Leader => format!(
                "{SCHEMAS_TOPIC} has no leader with enough in-sync replicas, or is busy; a change may still take effect"
            ),
            Self::Permit => {
                "the registry is busy checking the schemas of other requests; try again".to_owned()
            }
            Self::Decision => format!(
                "the schemas were not checked within {} s; try again, which skips the versions that have passed",
                REQUEST_TIMEOUT.as_secs()
            ),
        })
    }
}

/// Whether the leader of `_schemas` has unreadable records, or without a leader every replica.
fn is_log_damaged(image: &ClusterImage) -> bool {
    let topic = image.topics().get(SCHEMAS_TOPIC);
    let Some(partition) = topic.and_then(|topic| topic.partition(PartitionIndex(0))) else {
        return false;
    };
    let has_hole = |replica: &BrokerId| {
        partition.damage.iter().any(|damage| damage.broker == *replica && damage.kind.is_hole())
    };
    match partition.leader {
        Some(leader) => has_hole(&leader),
        None => partition.replicas.iter().all(has_hole),
    }
}

/// A blocking job outlives the future that awaits it.
struct CancelOnDrop(Work);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl SchemaRegistry {
    /// Decides a request once it has a permit.
    pub(super) async fn decide(
        &self,
        state: &Arc<Replayed>,
        caller: &Caller,
        request: &Request,
        waiting: &mut Waiting,
    ) -> Result<Decision, Error> {
        // A consumer's read does not wait behind comparisons.
        if request.is_cheap() {
            return self.compute(state, caller, request, Work::default(), None, waiting).await;
        }

        *waiting = Waiting::Permit;
        let permit = Arc::clone(&self.permits.brief).acquire_owned().await.ok();
        let work = Work::brief();
        let decision = self.compute(state, caller, request, work.clone(), permit, waiting).await;
        if !work.is_exhausted() {
            return decision;
        }

        *waiting = Waiting::Permit;
        let permit = Arc::clone(&self.permits.long).acquire_owned().await.ok();
        self.compute(state, caller, request, Work::default(), permit, waiting).await
    }

    /// Decides a request now. The permit is held until the computation has stopped.
    pub(super) async fn compute(
        &self,
        state: &Arc<Replayed>,
        caller: &Caller,
        request: &Request,
        work: Work,
        permit: Option<OwnedSemaphorePermit>,
        waiting: &mut Waiting,
    ) -> Result<Decision, Error> {
        let _cancel = CancelOnDrop(work.clone());
        let (state, authorizer) = (Arc::clone(state), Arc::clone(&self.authorizer));
        let (Caller { principal, host }, request) = (caller.clone(), request.clone());

        let deciding = blocking::spawn(move || {
            let _permit = permit;
            // A list is filtered by many checks. Only the one that refuses the request is audited.
            let denied = Cell::new(None);
            let decision = state.registry.decide_within(
                &request,
                &|right, topic| {
                    let (operation, topic) = (operation(right), topic.map(Into::into));
                    let is_allowed = authorizer.may_see(
                        &principal,
                        host,
                        operation,
                        topic.as_ref().map_or(Resource::Cluster, Resource::Topic),
                    );
                    denied.set((!is_allowed).then_some((operation, topic)));
                    is_allowed
                },
                &work,
            );

            if let Some((operation, topic)) = denied
                .take()
                .filter(|_| decision.as_ref().is_err_and(|it| it.code == Code::Forbidden))
            {
                authorizer.allows(
                    &principal,
                    host,
                    operation,
                    topic.as_ref().map_or(Resource::Cluster, Resource::Topic),
                );
            }
            decision
        });

        *waiting = Waiting::Decision;
        let decided = deciding.await;
        *waiting = Waiting::Leader;
        decided.unwrap_or_else(|_| {
            Err(Code::StoreFailed.error("the request has failed; this is a bug"))
        })
    }
}

fn operation(right: Right) -> Operation {
    match right {
        Right::Describe => Operation::Describe,
        Right::Read => Operation::Read,
        Right::Write => Operation::Write,
        Right::Delete => Operation::Delete,
        Right::DescribeConfigs => Operation::DescribeConfigs,
        Right::AlterConfigs => Operation::AlterConfigs,
    }
}
