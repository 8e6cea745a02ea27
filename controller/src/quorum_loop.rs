//! The quorum loop: takes requests from a queue, decides them, proposes their records and responds.
//!
//! Only one proposal is in flight. The loop drains its queue and decides each request on a scratch
//! image that includes the earlier decisions. All their records form one log entry, and all
//! responses are sent once it is applied. Every decision thus sees exactly the decisions before it,
//! and a slow disk leads to larger batches instead of a longer queue.
//!
//! An entry names its base, the image that it was decided on. If another leader has changed the
//! image since, applying the entry is a no-op on every node, and its callers get NOT_CONTROLLER as
//! if it had never been proposed.

use std::{collections::VecDeque, sync::Arc};

use client::env::{Clock, Entropy};
use metadata::{
    ClusterImage, DecideContext, Decision, Event, MetadataRecord, MetadataVersion, RecordBatch,
    Settings,
};
use protocol::{BrokerId, ErrorCode, bug, limit, sometimes, variation::Limit};
use tokio::sync::{mpsc, oneshot};

use crate::{
    cluster_clock::ClusterClock,
    decision_counts::DecisionCounter,
    election_log::log_elections,
    observer::Observer,
    published::Published,
    raft::{Outcome, Proposal, Quorum, Rejected, Stamp},
};

/// The capacity of the request queue. Further callers wait.
const REQUESTS_QUEUED_MAX: usize = 1024;
/// The maximum number of requests in one log entry.
const REQUESTS_PER_PROPOSAL_MAX: Limit = limit!(256, 1..=4);
/// An entry with this many records takes no further requests, because a large entry delays all
/// later ones.
const RECORDS_PER_PROPOSAL_MAX: Limit = limit!(10_000, 1..=8);
/// The same limit in bytes.
const BYTES_PER_PROPOSAL_MAX: Limit = limit!(8 << 20, 64..=1024);
/// The maximum size of one request's records. With the limit above, it keeps an entry small enough
/// for followers to accept; a larger one would block the log forever.
const BYTES_PER_REQUEST_MAX: usize = 64 << 20;

/// The handle for submitting requests to the loop.
#[derive(Clone, Debug)]
pub(crate) struct Proposer {
    queue: mpsc::Sender<Box<dyn Pending>>,
}

impl Proposer {
    /// Submits a decision, and returns its response once the records are committed and visible in
    /// this node's image.
    ///
    /// # Errors
    /// NOT_CONTROLLER if this node is not the active controller or loses leadership meanwhile. The
    /// records may still be committed; a retry on the next controller shows the outcome.
    pub(crate) async fn submit<R, F>(&self, decide: F) -> Result<R, ErrorCode>
    where
        R: Send + 'static,
        F: FnOnce(&ClusterImage, &mut DecideContext<'_>) -> Decision<R> + Send + 'static,
    {
        let (reply, response) = oneshot::channel();
        let request = Request { decide: Some(decide), response: None, reply };
        let queued = self.queue.send(Box::new(request)).await;
        queued.map_err(|_| ErrorCode::NotController)?;
        response.await.map_err(|_| ErrorCode::NotController)?
    }
}

/// A type-erased request in the queue.
pub(crate) trait Pending: Send {
    /// Decides the request, stores the response and returns the records.
    fn decide(
        &mut self,
        image: &ClusterImage,
        context: &mut DecideContext<'_>,
    ) -> Vec<MetadataRecord>;

    /// Sends the stored response, or the error.
    fn respond(self: Box<Self>, outcome: Result<(), ErrorCode>);
}

struct Request<R, F> {
    decide: Option<F>,
    response: Option<R>,
    reply: oneshot::Sender<Result<R, ErrorCode>>,
}

impl<R, F> Pending for Request<R, F>
where
    R: Send,
    F: FnOnce(&ClusterImage, &mut DecideContext<'_>) -> Decision<R> + Send,
{
    fn decide(
        &mut self,
        image: &ClusterImage,
        context: &mut DecideContext<'_>,
    ) -> Vec<MetadataRecord> {
        let decide = self.decide.take().expect("a request is decided once");
        let Decision { records, response } = decide(image, context);
        self.response = Some(response);
        records
    }

    fn respond(self: Box<Self>, outcome: Result<(), ErrorCode>) {
        let Self { response, reply, .. } = *self;
        let result = outcome.map(|()| response.expect("a successful request has been decided"));
        // The caller may have been cancelled.
        let _ = reply.send(result);
    }
}

/// The task that decides and proposes requests.
#[derive(Debug)]
pub(crate) struct QuorumLoop {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub decision_counter: Arc<DecisionCounter>,
    /// This node.
    pub node: BrokerId,
    pub clock: Arc<dyn Clock>,
    /// The source of the times in records, from which data expires.
    pub cluster_clock: Arc<ClusterClock>,
    pub entropy: Arc<dyn Entropy>,
    pub observer: Arc<dyn Observer>,
    pub cluster_id: Arc<str>,
    pub settings: Arc<Settings>,
    /// The records of a new cluster's first entry.
    pub bootstrap: Vec<MetadataRecord>,
    /// The last term in which this node has started an epoch of the history.
    pub history_term: Option<u64>,
}

type Queue = mpsc::Receiver<Box<dyn Pending>>;
type Requests = VecDeque<Box<dyn Pending>>;

/// A log entry under construction.
struct Draft {
    /// The image with the entry's records applied.
    scratch: ClusterImage,
    batch: RecordBatch,
    /// The encoded size of the records.
    bytes: usize,
    events: Vec<Event>,
}

impl Draft {
    fn new(scratch: ClusterImage) -> Self {
        Self { scratch, batch: RecordBatch::default(), bytes: 0, events: Vec::new() }
    }

    fn has_capacity(&self) -> bool {
        self.batch.records.len() < RECORDS_PER_PROPOSAL_MAX.get()
            && self.bytes < BYTES_PER_PROPOSAL_MAX.get()
    }

    /// Adds one decision's records. They are encoded at the `metadata.version` that they were
    /// decided at, since they may change it.
    ///
    /// # Errors
    /// POLICY_VIOLATION, as in Kafka, if the records exceed the size limit of a request. None is
    /// added then.
    fn add(&mut self, records: &[MetadataRecord]) -> Result<(), ErrorCode> {
        let packed = RecordBatch::pack(records, self.scratch.metadata_version());
        let bytes: usize = packed.records.iter().map(|record| record.len()).sum();
        if bytes > BYTES_PER_REQUEST_MAX {
            tracing::warn!(
                bytes,
                limit = BYTES_PER_REQUEST_MAX,
                "request refused: its metadata records exceed the size limit"
            );
            return Err(ErrorCode::PolicyViolation);
        }

        self.bytes += bytes;
        self.batch.records.extend(packed.records);

        // A record's events depend on the image before it, so they are derived before its replay.
        for record in records {
            self.events.extend(self.scratch.events(record));
            self.scratch.replay(record);
        }
        Ok(())
    }

    /// Adds the notices for the elections among a decision's records, which the entry already has.
    fn add_loss_notices(&mut self, records: &[MetadataRecord], context: &DecideContext<'_>) {
        for notice in self.scratch.raise_loss_notices(records, context.now, context.applied) {
            self.add(&[notice]).expect("one topic's notice is below the size limit");
        }
    }
}

/// A decided batch of requests with its proposal.
struct DecidedBatch {
    requests: Requests,
    proposal: Proposal,
    events: Vec<Event>,
    /// The applied index at the time of the decision; `None` if there are no records.
    decided_after: Option<i64>,
    /// Whether the entry starts an epoch of the history.
    starts_epoch: bool,
}

/// Creates the request queue.
pub(crate) fn queue() -> (Proposer, Queue) {
    let (sender, receiver) = mpsc::channel(REQUESTS_QUEUED_MAX);
    (Proposer { queue: sender }, receiver)
}

impl QuorumLoop {
    /// Runs until every [`Proposer`] is dropped.
    pub(crate) async fn run(mut self, mut queue: Queue) {
        let quorum = Arc::clone(&self.quorum);
        let _panic_guard = quorum.panic_guard("the quorum loop");

        let mut drained = Vec::new();
        while queue.recv_many(&mut drained, REQUESTS_PER_PROPOSAL_MAX.get()).await > 0 {
            let mut requests: Requests = drained.drain(..).collect();
            // The drained requests may need more than one entry.
            while !requests.is_empty() {
                self.process_batch(&mut requests).await;
            }
        }
    }

    /// Decides as many requests as fit in one entry, proposes the entry and responds.
    async fn process_batch(&mut self, requests: &mut Requests) {
        let Some(term) = self.quorum.leading_term() else {
            return respond_all(std::mem::take(requests), Err(ErrorCode::NotController));
        };

        let DecidedBatch { requests: mut decided, proposal, events, decided_after, starts_epoch } =
            self.decide(requests, term);
        if bug!(PublishUncommittedMetadata) {
            self.acknowledge(std::mem::take(&mut decided), decided_after);
        }

        if let Err(error) = self.propose(proposal).await {
            return respond_all(decided, Err(error));
        }

        // Only an entry that was applied counts for the history, the metrics and the log.
        if starts_epoch {
            self.history_term = Some(term);
        }
        for event in &events {
            self.decision_counter.count(event);
        }
        log_elections(&events);
        self.acknowledge(decided, decided_after);
    }

    fn acknowledge(&self, requests: Requests, decided_after: Option<i64>) {
        if let Some(index) = decided_after {
            self.observer.acknowledged(self.node, index);
        }
        respond_all(requests, Ok(()));
    }

    /// Decides requests from the front of `requests` until the entry is full. The rest stay there.
    fn decide(&self, requests: &mut Requests, term: u64) -> DecidedBatch {
        let applied = self.published.current();
        let mut draft = Draft::new(ClusterImage::clone(&applied.image));
        let mut context = DecideContext {
            applied: applied.index(),
            now: self.cluster_clock.stamp_time(),
            cluster_id: &self.cluster_id,
            settings: &self.settings,
            new_id: &mut || self.entropy.uuid(),
        };
        self.add_initial_records(&mut draft, &context);

        let mut decided = Requests::new();
        while draft.has_capacity()
            && let Some(mut request) = requests.pop_front()
        {
            let records = request.decide(&draft.scratch, &mut context);
            match draft.add(&records) {
                Ok(()) => {
                    draft.add_loss_notices(&records, &context);
                    // A higher level or an unregistration may call for them again.
                    if !records.is_empty() {
                        self.add_own_settings(&mut draft, &context);
                    }
                    decided.push_back(request);
                }
                Err(error) => request.respond(Err(error)),
            }
        }

        // The first entry of a term starts an epoch of the history, by which brokers recognise a
        // restored controller.
        let starts_epoch = self.history_term != Some(term) && !draft.batch.records.is_empty();
        if starts_epoch {
            let id = self.entropy.uuid();
            let epoch = draft.scratch.start_history_epoch(id, &applied.image, applied.index());
            draft.add(&[epoch.into()]).expect("the history is below the size limit");
        }

        let Draft { batch, events, .. } = draft;
        let stamp = Stamp { at: self.clock.now(), by: self.node };
        let decided_after = if batch.records.is_empty() { None } else { Some(applied.index()) };
        let proposal = Proposal { base: applied.changed, batch, stamp };
        DecidedBatch { requests: decided, proposal, events, decided_after, starts_epoch }
    }

    /// Adds the records that must precede every decision, if the image lacks them.
    fn add_initial_records(&self, draft: &mut Draft, context: &DecideContext<'_>) {
        let is_new_cluster = draft.scratch.features().level(MetadataVersion::FEATURE) == 0;
        if is_new_cluster {
            draft.add(&self.bootstrap).expect("the bootstrap records are below the size limit");
        }

        // A leader with old metadata gets here only once it has saved a backup.
        let migration = draft.scratch.migration_records();
        draft.add(&migration).expect("a few feature levels are below the size limit");

        let now = self.clock.now();
        if let Some(life) = draft.scratch.start_life(is_new_cluster, now, || self.entropy.uuid()) {
            draft.add(&[life.into()]).expect("a life is below the size limit");
        }

        self.add_own_settings(draft, context);
    }

    /// Adds the records that keep this node's settings in the metadata, if the image lacks them.
    fn add_own_settings(&self, draft: &mut Draft, context: &DecideContext<'_>) {
        let records = draft.scratch.record_own_settings(self.node, &self.settings);
        if draft.add(&records).is_ok() {
            draft.add_loss_notices(&records, context);
        }
    }

    /// Commits and applies a proposal. For one without records, it only confirms leadership.
    async fn propose(&self, proposal: Proposal) -> Result<(), ErrorCode> {
        if proposal.batch.records.is_empty() {
            // A read-only response is valid only if leadership is confirmed after the read, because
            // the process may have been paused before it.
            return match self.quorum.confirm_leadership().await {
                Some(_term) => Ok(()),
                None => Err(ErrorCode::NotController),
            };
        }

        sometimes!("a controller proposes records");
        let outcome = tokio::select! {
            biased;
            outcome = self.quorum.propose(proposal) => outcome,
            // An isolated leader could wait forever. If the entry is committed later, its base
            // determines whether it applies.
            () = self.quorum.wait_for_replacement() => Err(Rejected::NotLeader),
        };

        match outcome {
            Ok(Outcome::Replayed) => Ok(()),
            Ok(Outcome::Stale) => {
                tracing::info!("proposal discarded: the metadata changed after it was decided");
                Err(ErrorCode::NotController)
            }
            Ok(Outcome::Nothing) => unreachable!("a proposal has records"),
            Err(rejected @ (Rejected::NotLeader | Rejected::Stopped)) => {
                sometimes!(
                    "a controller is deposed with a proposal in flight",
                    matches!(rejected, Rejected::NotLeader)
                );
                Err(ErrorCode::NotController)
            }
        }
    }
}

fn respond_all(requests: Requests, outcome: Result<(), ErrorCode>) {
    for request in requests {
        request.respond(outcome);
    }
}
