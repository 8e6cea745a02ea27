//! The state of the cluster and its network, and the actions that are possible in it.

use std::fmt;

use protocol::BrokerId;
use replica::Operation;

use crate::{
    broker::{self, Broker, Stop},
    controller::{self, Controller},
    message::{BROKERS, Body, Message, Record},
    process::{Shared, Steps},
};

/// The most events of each kind in one execution. Fetches, retries and lost requests are not limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Bounds {
    /// Produced records.
    pub records: u8,
    /// Leaders after the first.
    pub elections: u8,
    /// Proposals of an ISR.
    pub isr_changes: u8,
    /// Expired sessions of running brokers.
    pub fencings: u8,
    /// Clean stops, and crashes with or without a lost tail.
    pub stops: u8,
    /// Those of the stops after which a log is found to lack its last record.
    pub lost_tails: u8,
    /// Whether such a log passes as complete. A lagging follower may then copy its loss, so the invariants are weaker.
    pub hides_losses: bool,
    /// Whether a truncation ends at any later time instead of at once.
    pub slow_truncations: bool,
    /// Messages that arrive at any later time instead of at once.
    pub delays: u8,
    /// Brokers that apply metadata at any later time instead of at once.
    pub stale_brokers: u8,
    /// Whether any number of responses may be lost.
    pub loses_responses: bool,
    /// Whether the topic commits only synced records.
    pub syncs: bool,
}

/// The fate of a request and its response. A lost request is the same as none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Complete,
    ResponseLost,
    RequestDelayed,
    ResponseDelayed,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Broker(BrokerId, BrokerAction),
    /// The delayed message with this index arrives.
    Deliver(u8, Delivery),
    ElectPreferred,
    CompareLogs,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum BrokerAction {
    Produce,
    DelayMetadata,
    ApplyMetadata,
    Fetch(Delivery),
    CheckIsr { after_lag_time: bool },
    AlterPartition(Delivery),
    Sync,
    FinishTruncation,
    ReportDamage,
    Stop(Stop),
    Start,
    Fence,
    Unfence,
}

impl Action {
    pub(crate) fn is_fault(self) -> bool {
        use BrokerAction::{AlterPartition, CheckIsr, Fence, Fetch, Stop};
        match self {
            Self::Deliver(_, it) | Self::Broker(_, Fetch(it) | AlterPartition(it)) => {
                it != Delivery::Complete
            }
            _ => {
                matches!(self, Self::Broker(_, Stop(_) | Fence | CheckIsr { after_lag_time: true }))
            }
        }
    }
}

/// The steps of all processes, which the states of one search share.
#[derive(Default)]
pub(crate) struct AllSteps {
    brokers: Steps<Broker>,
    controller: Steps<Controller>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Cluster {
    pub(crate) controller: Shared<Controller>,
    pub(crate) brokers: [Shared<Broker>; 3],
    /// The longest log that was ever below a high watermark.
    pub(crate) committed: Shared<Vec<Record>>,
    pub(crate) remaining: Bounds,
    delayed: Vec<Shared<Message>>,
    is_stale: [bool; 3],
    /// Whether a running replica has truncated below its high watermark, without a lossy election.
    pub(crate) has_dropped_committed: bool,
    /// Whether any broker has stopped.
    has_stopped: bool,
}

impl Cluster {
    /// A partition with a leader, a full ISR and no records.
    pub(crate) fn start(bounds: Bounds, steps: &mut AllSteps) -> Self {
        let mut cluster = Self {
            controller: Shared::new(Controller::new()),
            brokers: BROKERS.map(|id| Shared::new(Broker::new(id, bounds.syncs))),
            committed: Shared::new(Vec::new()),
            remaining: bounds,
            delayed: Vec::new(),
            is_stale: [false; 3],
            has_stopped: false,
            has_dropped_committed: false,
        };
        for id in BROKERS {
            cluster.register(id, steps).expect("the registration is valid");
            cluster.on_controller(controller::Event::Heartbeat(id), steps);
        }
        cluster.on_controller(controller::Event::CreateTopic, steps);
        for id in BROKERS {
            cluster.act(id, BrokerAction::ApplyMetadata, steps).expect("the topic exists");
        }
        cluster
    }

    /// Adds the actions to try. [`Cluster::after`] refuses those beyond the bounds.
    pub(crate) fn add_actions(&self, actions: &mut Vec<Action>) {
        // A stale broker may also be prompt, so choosing these first leaves out no execution.
        if self.remaining.stale_brokers > 0 {
            let prompt = BROKERS.into_iter().filter(|id| !self.is_stale[position(*id)]);
            return actions
                .extend(prompt.map(|id| Action::Broker(id, BrokerAction::DelayMetadata)));
        }
        actions.push(match self.controller.partition().leader {
            Some(_) => Action::ElectPreferred,
            None => Action::CompareLogs,
        });
        for (index, _) in (0..).zip(&self.delayed) {
            actions.extend(self.deliveries().map(|delivery| Action::Deliver(index, delivery)));
        }
        for broker in &self.brokers {
            self.actions_of(broker, &mut |action| actions.push(Action::Broker(broker.id, action)));
        }
    }

    fn deliveries(&self) -> impl Iterator<Item = Delivery> {
        let delays = [Delivery::RequestDelayed, Delivery::ResponseDelayed].into_iter();
        let loss = self.remaining.loses_responses.then_some(Delivery::ResponseLost);
        [Delivery::Complete]
            .into_iter()
            .chain(loss)
            .chain(delays.filter(|_| self.remaining.delays > 0))
    }

    fn actions_of(&self, broker: &Broker, add: &mut impl FnMut(BrokerAction)) {
        if self.controller.image.brokers().is_active(broker.id) {
            add(BrokerAction::Fence);
        } else if broker.is_running {
            add(BrokerAction::Unfence);
        }
        if !broker.is_running {
            return add(BrokerAction::Start);
        }
        if self.is_stale[position(broker.id)] {
            add(BrokerAction::ApplyMetadata);
        }
        if broker.truncating_to.is_some() {
            add(BrokerAction::FinishTruncation);
        }
        if broker.replica.damage().is_unreported()
            || broker.replica.damage().refuses_leader()
            || self.controller.partition().damage.iter().any(|it| it.broker == broker.id)
        {
            add(BrokerAction::ReportDamage);
        }
        if broker.replica.admit(Operation::Produce).is_ok() {
            add(BrokerAction::Produce);
            add(BrokerAction::CheckIsr { after_lag_time: false });
            add(BrokerAction::CheckIsr { after_lag_time: true });
        } else {
            self.deliveries().for_each(|delivery| add(BrokerAction::Fetch(delivery)));
        }
        if broker.proposal.is_some() {
            self.deliveries().for_each(|delivery| add(BrokerAction::AlterPartition(delivery)));
        }
        if self.remaining.syncs {
            add(BrokerAction::Sync);
        }
        if self.remaining.stops > 0 {
            add(BrokerAction::Stop(Stop::Clean));
            if self.remaining.lost_tails > 0 && self.records_to_lose(broker) > 0 {
                add(BrokerAction::Stop(if self.remaining.hides_losses {
                    Stop::UnnoticedLoss
                } else {
                    Stop::LostTail
                }));
            }
            for lost_records in (0..).take(1 + self.records_to_lose(broker)) {
                for keeps_high_watermark in [true, false] {
                    add(BrokerAction::Stop(Stop::Crash { lost_records, keeps_high_watermark }));
                }
            }
        }
    }

    /// The most records that a crash may lose: the unsynced ones. In an unsynced topic, that is
    /// promised for one crash (KIP-966), and for more if another log keeps all committed records.
    fn records_to_lose(&self, broker: &Broker) -> usize {
        let mut others = self.brokers.iter().filter(|other| other.id != broker.id);
        match self.remaining.syncs
            || !self.has_stopped
            || others.any(|other| other.log.starts_with(&self.committed))
        {
            true => broker.log.len() - broker.synced().len(),
            false => broker.log.len().saturating_sub(self.committed.len()),
        }
    }

    /// The next state. `None` if the action is impossible, or exceeds a bound.
    pub(crate) fn after(&self, action: Action, steps: &mut AllSteps) -> Option<Self> {
        let mut next = self.clone();
        match action {
            Action::Broker(id, action) => next.act(id, action, steps)?,
            Action::Deliver(index, delivery) => {
                let message = next.delayed.remove(usize::from(index));
                next.send(message, delivery, steps)?;
            }
            Action::ElectPreferred => {
                _ = next.on_controller(controller::Event::ElectPreferred, steps)
            }
            Action::CompareLogs => {
                let running = self.brokers.iter().filter(|broker| broker.is_running);
                let reports = running
                    .filter_map(|it| next.on_broker(it.id, broker::Event::SendLogReport, steps));
                let event = controller::Event::CompareLogs(reports.collect());
                next.on_controller(event, steps);
            }
        }
        if next.controller != self.controller {
            let [before, after] = [self, &next].map(|it| it.controller.partition());
            if after.leader.is_some() && after.leader_epoch != before.leader_epoch {
                spend(&mut next.remaining.elections)?;
            }
            for broker in
                self.brokers.iter().filter(|it| it.is_running && !self.is_stale[position(it.id)])
            {
                next.act(broker.id, BrokerAction::ApplyMetadata, steps)?;
            }
        }
        let is_lossless = next.controller.partition().protected_from == protocol::LeaderEpoch(0);
        next.has_dropped_committed = is_lossless
            && self.brokers.iter().zip(&next.brokers).any(|(before, after)| {
                after.is_running && !after.log.starts_with(before.committed())
            });
        for committed in next.brokers.iter().map(|broker| broker.committed()) {
            if committed.len() > next.committed.len() && committed.starts_with(&next.committed) {
                next.committed = Shared::new(committed.to_vec());
            }
        }
        Some(next)
    }

    fn act(&mut self, id: BrokerId, action: BrokerAction, steps: &mut AllSteps) -> Option<()> {
        match action {
            BrokerAction::Produce => {
                spend(&mut self.remaining.records)?;
                self.on_broker(id, broker::Event::Produce { value: self.remaining.records }, steps);
            }
            BrokerAction::DelayMetadata => {
                spend(&mut self.remaining.stale_brokers)?;
                self.is_stale[position(id)] = true;
            }
            BrokerAction::ApplyMetadata => {
                self.on_broker(id, broker::Event::Apply(self.controller.published.clone()?), steps);
            }
            BrokerAction::Fetch(delivery) => {
                let request = self.on_broker(id, broker::Event::SendFetch, steps)?;
                self.send(request, delivery, steps)?;
            }
            BrokerAction::CheckIsr { after_lag_time } => {
                let was_pending = self.brokers[position(id)].proposal.is_some();
                self.on_broker(id, broker::Event::CheckIsr { after_lag_time }, steps);
                if !was_pending && self.brokers[position(id)].proposal.is_some() {
                    spend(&mut self.remaining.isr_changes)?;
                }
            }
            BrokerAction::AlterPartition(delivery) => {
                let request = self.on_broker(id, broker::Event::SendAlterPartition, steps)?;
                self.send(request, delivery, steps)?;
            }
            BrokerAction::Sync => _ = self.on_broker(id, broker::Event::Sync, steps),
            BrokerAction::FinishTruncation => {
                _ = self.on_broker(id, broker::Event::FinishTruncation, steps)
            }
            BrokerAction::ReportDamage => {
                let report = self.on_broker(id, broker::Event::SendDamageReport, steps)?;
                self.on_controller(controller::Event::Receive(report), steps);
            }
            BrokerAction::Stop(stop) => {
                self.remaining.lost_tails -=
                    u8::from(matches!(stop, Stop::LostTail | Stop::UnnoticedLoss));
                spend(&mut self.remaining.stops)?;
                self.has_stopped = true;
                self.on_broker(id, broker::Event::Stop(stop), steps);
                // Its connections close, but its requests may still arrive.
                self.delayed.retain(|message| !message.is_response_to(id));
            }
            BrokerAction::Start => {
                self.register(id, steps)?;
                self.act(id, BrokerAction::ApplyMetadata, steps)?;
            }
            BrokerAction::Fence => {
                if self.brokers[position(id)].is_running {
                    spend(&mut self.remaining.fencings)?;
                }
                self.on_controller(controller::Event::ExpireSession(id), steps);
            }
            BrokerAction::Unfence => {
                _ = self.on_controller(controller::Event::Heartbeat(id), steps)
            }
        }
        Some(())
    }

    fn register(&mut self, broker: BrokerId, steps: &mut AllSteps) -> Option<()> {
        let previous_epoch = self.brokers[position(broker)].epoch;
        let response =
            self.on_controller(controller::Event::Register { broker, previous_epoch }, steps)?;
        self.deliver(response, steps);
        Some(())
    }

    fn send(
        &mut self,
        request: Shared<Message>,
        delivery: Delivery,
        steps: &mut AllSteps,
    ) -> Option<()> {
        if delivery == Delivery::RequestDelayed {
            return self.delay(request);
        }
        let response = self.deliver(request, steps).filter(|response| {
            let requester = &self.brokers[position(response.requester)];
            requester.is_running && requester.epoch == response.broker_epoch
        });
        match (response, delivery) {
            (Some(response), Delivery::Complete) => _ = self.deliver(response, steps),
            (Some(response), Delivery::ResponseDelayed) => self.delay(response)?,
            _ => {}
        }
        Some(())
    }

    fn delay(&mut self, message: Shared<Message>) -> Option<()> {
        self.delayed.push(message);
        spend(&mut self.remaining.delays)
    }

    /// Returns the response.
    fn deliver(
        &mut self,
        message: Shared<Message>,
        steps: &mut AllSteps,
    ) -> Option<Shared<Message>> {
        match message.body {
            Body::AlterPartition(_) => {
                self.on_controller(controller::Event::Receive(message), steps)
            }
            Body::Fetch { position, .. } => {
                self.on_broker(position.leader, broker::Event::Receive(message), steps)
            }
            _ => self.on_broker(message.requester, broker::Event::Receive(message), steps),
        }
    }

    fn on_broker(
        &mut self,
        id: BrokerId,
        event: broker::Event,
        steps: &mut AllSteps,
    ) -> Option<Shared<Message>> {
        let broker = &mut self.brokers[position(id)];
        let sent = steps.brokers.take(broker, event);
        if broker.truncating_to.is_some() && !self.remaining.slow_truncations {
            steps.brokers.take(broker, broker::Event::FinishTruncation);
        }
        sent
    }

    fn on_controller(
        &mut self,
        event: controller::Event,
        steps: &mut AllSteps,
    ) -> Option<Shared<Message>> {
        steps.controller.take(&mut self.controller, event)
    }
}

fn position(id: BrokerId) -> usize {
    BROKERS.iter().position(|it| *it == id).expect("the broker exists")
}

fn spend(remaining: &mut u8) -> Option<()> {
    *remaining = remaining.checked_sub(1)?;
    Some(())
}

/// The partition's state in the controller, and each log as the leader epochs of its records.
impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partition = self.controller.partition();
        let [leader, isr, elr] = [partition.leader.as_slice(), &partition.isr, &partition.elr]
            .map(|ids| ids.iter().map(|id| id.0).collect::<Vec<_>>());
        write!(f, "epoch={} leader={leader:?} isr={isr:?} elr={elr:?}", partition.leader_epoch)?;
        self.brokers.iter().try_for_each(|broker| {
            let log: Vec<_> = broker.log.iter().map(|record| record.epoch.0).collect();
            write!(f, " | {}: {log:?} hw={}", broker.id, broker.replica.high_watermark())
        })
    }
}
