//! The steps that change a broker's state: BrokerHeartbeat and BrokerRegistration (KIP-631).

use anyhow::{Context, Result};
use protocol::{
    BrokerEpoch, DirectoryId,
    ErrorCode::{
        self, DuplicateBrokerRegistration, InconsistentClusterId, InvalidRegistration,
        StaleBrokerEpoch, UnsupportedVersion,
    },
    Offset,
    api::broker_registration::BrokerRegistrationRequest,
};

use super::{Run, chance};
use crate::entity::{Rng, seq::SliceRandom, task_rng};

/// Changes that make a registration invalid, and the error of each.
type Mistake = (fn(&mut BrokerRegistrationRequest), ErrorCode);
const MISTAKES: [Mistake; 7] = [
    (|it| it.cluster_id.push('x'), InconsistentClusterId),
    (|it| it.broker_id.0 = -1, InvalidRegistration),
    (|it| it.listeners.clear(), InvalidRegistration),
    (|it| it.listeners.extend(it.listeners.clone()), InvalidRegistration),
    (|it| it.log_dirs.extend(it.log_dirs.clone()), InvalidRegistration),
    (|it| it.features.iter_mut().for_each(|it| it.name.push('x')), UnsupportedVersion),
    (|it| it.features.iter_mut().for_each(|it| it.max_supported_version = 0), UnsupportedVersion),
];

impl Run {
    pub(super) async fn heartbeat(&mut self) -> Result<()> {
        let broker = self.brokers.choose(&mut task_rng()).context("no broker")?;
        let (id, mut request) = (broker.id, broker.heartbeat());
        let before = self.image.brokers().get(id).context("unregistered")?.clone();
        if chance(0.03) {
            request.broker_epoch.0 -= 1;
            expect!(self.call(&request, 2).await?.error_code, StaleBrokerEpoch);
            return Ok(());
        }
        (request.want_fence, request.want_shut_down) = (chance(0.2), chance(0.08));
        // An unfenced broker that lags would be passed over in elections, which the model does not know.
        let is_caught_up = chance(0.9) || !before.fenced;
        let applied = self.controller.world.view.applied().cast_signed();
        request.current_metadata_offset =
            Offset(if is_caught_up { applied } else { before.registered_after });
        request.offline_log_dirs.extend(before.log_dirs.first().filter(|_| chance(0.02)));
        let response = self.call(&request, 2).await?;

        let wants_to_stop = request.want_shut_down || before.in_controlled_shutdown;
        let leads = self.models.values().any(|model| model.state.leader == Some(id));
        // Whether it is fenced, whether it is in controlled shutdown, and whether it may exit.
        let (was_fenced, was_stopping) = (before.fenced, before.in_controlled_shutdown);
        let (fenced, stopping, may_exit) = match (was_fenced, wants_to_stop) {
            _ if !request.offline_log_dirs.is_empty() => (was_fenced, was_stopping, false),
            (false, true) if leads && !request.want_fence => (false, true, false),
            (_, true) => (true, was_stopping, true),
            (true, false) => (request.want_fence || !is_caught_up, false, false),
            (false, false) => (request.want_fence, false, false),
        };
        let answered = (response.is_caught_up, response.is_fenced, response.should_shut_down);
        expect!(
            (response.error_code, answered),
            (ErrorCode::None, (is_caught_up, fenced, may_exit))
        );
        let image = self.controller.world.view.image();
        let after = image.brokers().get(id).context("unregistered")?;
        expect!((after.fenced, after.in_controlled_shutdown), (fenced, stopping));
        expect!(after.log_dirs, before.log_dirs[request.offline_log_dirs.len()..]);
        for model in self.models.values_mut() {
            model.lose_directories(id, &request.offline_log_dirs);
            let is_online = after.has_online(model.before.directory(id).unwrap_or_default());
            match (before.is_active(), after.is_active()) {
                (true, false) => model.remove(id, true),
                (false, true) => model.add(id, is_online),
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) async fn register(&mut self) -> Result<()> {
        let index = task_rng().gen_range(0..self.brokers.len());
        let broker = &self.brokers[index];
        let (id, is_new, was_clean) = (broker.id, chance(0.8), chance(0.5));
        let before = self.image.brokers().get(id).context("unregistered")?.clone();
        let mut request = broker.next_process(was_clean);
        if !is_new {
            request.incarnation_id = before.incarnation_id;
            request.log_dirs.clone_from(&before.log_dirs);
        } else if request.log_dirs.len() > 1 && chance(0.2) {
            request.log_dirs.pop();
        }
        let is_duplicate = is_new && before.is_active();
        if !is_duplicate && !request.log_dirs.is_empty() && chance(0.15) {
            let (mistake, code) = MISTAKES[task_rng().gen_range(0..MISTAKES.len())];
            mistake(&mut request);
            expect!(self.call(&request, 4).await?.error_code, code);
            return Ok(());
        }
        let response = self.call(&request, 4).await?;
        let code = if is_duplicate { DuplicateBrokerRegistration } else { ErrorCode::None };
        expect!(response.error_code, code);
        let image = self.controller.world.view.image();
        let after = image.brokers().get(id).context("unregistered")?;
        if is_duplicate || !is_new {
            expect!(*after, before);
            return Ok(());
        }
        let epoch = BrokerEpoch(self.image.brokers().last_epoch().0 + 1);
        expect!(
            (response.broker_epoch, after.fenced, after.in_controlled_shutdown),
            (epoch, true, false)
        );
        self.brokers[index].epoch = epoch;
        // A replica whose directory is unknown may have been in a lost one.
        let mut lost = before.log_dirs.clone();
        lost.retain(|directory| !request.log_dirs.contains(directory));
        lost.extend(lost.first().map(|_| DirectoryId::ZERO));
        for model in self.models.values_mut() {
            model.lose_directories(id, &lost);
            model.remove(id, was_clean);
        }
        Ok(())
    }
}
