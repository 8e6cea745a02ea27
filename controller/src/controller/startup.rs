//! The start of a controller: it opens the store, starts Raft, and spawns the tasks.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use metadata::Decision;
use protocol::sync::Mutex;
use store::Store;
use tokio::sync::mpsc;

use super::{Controller, ControllerConfig, ControllerEnv, credentials};
use crate::{
    Error, Format, Formatted,
    auto_balancer::AutoBalancer,
    cluster_clock::{ClockVotes, ClusterClock, MajorityClock, SuspensionWatch},
    disaster_recovery::generation::guard::{self, GenerationGuard, GenerationWatch},
    events::EventLog,
    failure_detection::{
        SlowDiskDetector, UnresponsiveBrokerDetector,
        connection_probe::{self, BrokerIncarnation, Prober},
        session_expiry::BrokerFencer,
        sessions::Sessions,
    },
    metadata_poll::MetadataPolls,
    preferred_election::PreferredElection,
    published::Published,
    quorum_bootstrap::{BrokerReports, QuorumBootstrap},
    quorum_loop::{QuorumLoop, queue},
    raft::{Quorum, QuorumConfig, QuorumParts},
    store_repair,
    token_expiry::TokenExpiry,
    topic_growth::TopicGrowth,
    trash_expiry::TrashExpiry,
    upgrade::{automatic::AutoUpgrade, migration::Migration, survey::Survey},
    voter_changes::{VoterChanges, configured::VoterListCheck, registration::Registration},
};

impl Controller {
    /// Starts a controller on a formatted store. A single voter is active when this returns; in a
    /// larger quorum, or before a migration, the leader is elected later.
    ///
    /// # Errors
    /// The store cannot be opened, is not formatted, belongs to another node or has data that this
    /// build cannot read; or the settings are inconsistent.
    pub fn start(
        config: ControllerConfig,
        env: ControllerEnv,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let (store, Formatted { format, bootstrap }) =
                store_repair::open_store(&config, &env).await?;
            if let Some(by) = guard::superseded_by(&*store)? {
                return Err(Error::Superseded { by });
            }
            let is_automatic = crate::format::is_automatic(&*store)?;

            let (published, events) = (Arc::<Published>::default(), Arc::<EventLog>::default());
            let clock_votes = Arc::<Mutex<ClockVotes>>::default();
            let parts = QuorumParts {
                store: store.clone(),
                net: env.net.clone(),
                published: published.clone(),
                events: events.clone(),
                observer: env.observer.clone(),
                clock_votes: clock_votes.clone(),
                suspensions: SuspensionWatch::new(env.clock.clone()),
            };
            let quorum = Arc::new(Quorum::start(quorum_config(&config, &format), parts).await?);

            // A quorum that was formatted without voters discovers them. A newcomer skips this, because
            // its quorum already exists.
            let discovers_voters = format.voters.is_empty()
                && !config.listed_voters.is_empty()
                && !quorum.is_catching_up();

            let (cluster_id, key): (Arc<str>, _) = (format.cluster_id.into(), format.key);
            let (proposer, requests) = queue();
            let (disconnects, disconnected) =
                mpsc::channel(connection_probe::DISCONNECTS_QUEUED_MAX);
            let controller = Self {
                polls: MetadataPolls::new(published.clone(), env.clock.clone()),
                clock: MajorityClock {
                    node: key.node_id,
                    quorum: quorum.clone(),
                    published: published.clone(),
                    own: Arc::new(ClusterClock::new(env.clock.clone())),
                    votes: clock_votes,
                },
                voter_changes: Arc::new(VoterChanges {
                    quorum: quorum.clone(),
                    published: published.clone(),
                    net: env.net.clone(),
                    cluster_id: cluster_id.clone(),
                    key,
                    endpoint: config.endpoint.clone(),
                    listener_name: config.listener_name.clone(),
                    changing_voters: Default::default(),
                    writing: Default::default(),
                }),
                broker_reports: Arc::new(
                    BrokerReports::new(key, config.bootstrap_brokers.clone()).into(),
                ),
                generation_guard: Arc::new(GenerationGuard::new(quorum.clone(), published.clone())),
                survey: Survey {
                    quorum: quorum.clone(),
                    net: env.net.clone(),
                    cluster_id: cluster_id.clone(),
                    key,
                },
                broker_builds: Arc::default(),
                sessions: Arc::new(Mutex::new(Sessions::new(config.broker_session_timeout))),
                settings: Arc::new(config.settings.clone()),
                initial_voters: format.voters.keys().copied().collect(),
                initial_users: credentials::initial_users(&bootstrap),
                is_initial_voter: discovers_voters || !format.voters.is_empty(),
                store: Mutex::new(Some(store.clone())),
                quorum,
                published,
                events,
                proposer,
                disconnects,
                cluster_id,
                key,
                is_automatic,
                decision_counter: Arc::default(),
                log_reports: Mutex::default(),
                election_timers: Mutex::default(),
                position_warnings: Mutex::default(),
                balancing: Arc::default(),
                tasks: Mutex::default(),
            };

            let quorum_loop = QuorumLoop {
                quorum: controller.quorum.clone(),
                published: controller.published.clone(),
                decision_counter: controller.decision_counter.clone(),
                node: config.node_id,
                clock: env.clock.clone(),
                cluster_clock: controller.clock.own.clone(),
                entropy: env.entropy.clone(),
                observer: env.observer.clone(),
                cluster_id: controller.cluster_id.clone(),
                settings: controller.settings.clone(),
                bootstrap,
                history_term: None,
            };
            controller.spawn(quorum_loop.run(requests));

            controller.spawn_failure_detection(&config, &env, disconnected);
            controller.spawn_quorum_tasks(&config, &env, &store);
            controller.spawn_maintenance(&config);
            controller.spawn_membership_tasks(config, env, store, discovers_voters);
            if controller.is_active() {
                // An empty decision writes a new cluster's bootstrap records. If it fails, the first
                // request writes them.
                let _ = controller.decide(|_, _| Decision::unchanged(())).await;
            }
            Ok(controller)
        })
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.lock().push(tokio::spawn(task));
    }

    fn spawn_failure_detection(
        &self,
        config: &ControllerConfig,
        env: &ControllerEnv,
        disconnects: mpsc::Receiver<BrokerIncarnation>,
    ) {
        let Self { quorum, published, sessions, proposer, settings, .. } = self;
        let (node, heartbeat_interval) = (config.node_id, config.broker_heartbeat_interval);
        let fencer = BrokerFencer {
            node,
            // At least two heartbeats must be missed.
            isolation_timeout: (config.broker_session_timeout / 2).max(2 * heartbeat_interval),
            net: env.brokers.transport.clone(),
            quorum: quorum.clone(),
            published: published.clone(),
            sessions: sessions.clone(),
            proposer: proposer.clone(),
        };
        self.spawn(fencer.run());
        let prober = Prober {
            node,
            net: env.brokers.transport.clone(),
            quorum: quorum.clone(),
            published: published.clone(),
            sessions: sessions.clone(),
            proposer: proposer.clone(),
            heartbeat_interval,
            disconnects,
        };
        self.spawn(prober.run());
        let unresponsive_brokers = UnresponsiveBrokerDetector {
            node,
            cluster_id: self.cluster_id.clone(),
            settings: settings.clone(),
            brokers: env.brokers.clone(),
            quorum: quorum.clone(),
            published: published.clone(),
            sessions: sessions.clone(),
            proposer: proposer.clone(),
        };
        self.spawn(unresponsive_brokers.run());
        let slow_disks = SlowDiskDetector {
            node,
            heartbeat_interval,
            settings: settings.clone(),
            quorum: quorum.clone(),
            published: published.clone(),
            sessions: sessions.clone(),
            proposer: proposer.clone(),
        };
        self.spawn(slow_disks.run());
    }

    /// Raft's timers, and the tasks that watch for old metadata and for a disaster recovery.
    fn spawn_quorum_tasks(
        &self,
        config: &ControllerConfig,
        env: &ControllerEnv,
        store: &Arc<dyn Store>,
    ) {
        let Self { quorum, published, .. } = self;
        let (electing, beating) = (quorum.clone(), quorum.clone());
        self.spawn(async move { electing.run_elections().await });
        self.spawn(async move { beating.run_heartbeats().await });

        let migration = Migration {
            quorum: quorum.clone(),
            published: published.clone(),
            proposer: self.proposer.clone(),
            survey: self.survey.clone(),
            brokers: self.broker_builds.clone(),
            backup: env.migration_backup.clone(),
            clock: env.clock.clone(),
            session_timeout: config.broker_session_timeout,
        };
        self.spawn(migration.run());

        let generation_watch = GenerationWatch {
            guard: self.generation_guard.clone(),
            sessions: self.sessions.clone(),
            store: store.clone(),
            net: env.net.clone(),
            brokers: env.brokers.clone(),
            cluster_id: self.cluster_id.clone(),
            controllers: config.other_controllers.clone(),
        };
        self.spawn(generation_watch.run());
    }

    /// The active controller's periodic changes of the metadata.
    fn spawn_maintenance(&self, config: &ControllerConfig) {
        let Self { quorum, published, sessions, proposer, .. } = self;
        let auto_balancer = AutoBalancer {
            node: config.node_id,
            settings: self.settings.clone(),
            quorum: quorum.clone(),
            published: published.clone(),
            proposer: proposer.clone(),
            sessions: sessions.clone(),
            shared: self.balancing.clone(),
        };
        self.spawn(auto_balancer.run());

        let topic_growth = TopicGrowth {
            node: config.node_id,
            settings: self.settings.clone(),
            quorum: quorum.clone(),
            published: published.clone(),
            proposer: proposer.clone(),
            sessions: sessions.clone(),
            balancing: self.balancing.clone(),
        };
        self.spawn(topic_growth.run());
        self.spawn(self.member_settings().run());

        if let Some(interval) = config.leader_balance_interval {
            let (quorum, proposer, sessions) = (quorum.clone(), proposer.clone(), sessions.clone());
            self.spawn(PreferredElection { quorum, proposer, sessions, interval }.run());
        }

        let token_expiry = TokenExpiry {
            quorum: quorum.clone(),
            published: published.clone(),
            proposer: proposer.clone(),
            clock: self.clock.clone(),
            interval: config.token_expiry_check_interval,
        };
        self.spawn(token_expiry.run());

        let trash_expiry = TrashExpiry {
            quorum: quorum.clone(),
            published: published.clone(),
            proposer: proposer.clone(),
            clock: self.clock.clone(),
            settings: self.settings.clone(),
        };
        self.spawn(trash_expiry.run());

        let auto_upgrade = AutoUpgrade {
            survey: self.survey.clone(),
            published: published.clone(),
            proposer: proposer.clone(),
            clock: self.clock.clone(),
            settings: self.settings.clone(),
        };
        self.spawn(auto_upgrade.run());
    }

    /// The tasks that make this node a member of the quorum.
    fn spawn_membership_tasks(
        &self,
        config: ControllerConfig,
        env: ControllerEnv,
        store: Arc<dyn Store>,
        discovers_voters: bool,
    ) {
        if self.quorum.is_catching_up() {
            let (quorum, store) = (self.quorum.clone(), store.clone());
            self.spawn(async move { quorum.enable_voting_when_caught_up(store).await });
        }
        let voter_list_check = VoterListCheck {
            quorum: self.quorum.clone(),
            published: self.published.clone(),
            listed: config.listed_voters.keys().copied().collect(),
            is_standalone: config.other_controllers.is_empty(),
        };
        self.spawn(voter_list_check.run());
        if let Some(endpoint) = config.endpoint {
            let registration = Registration {
                changes: self.voter_changes.clone(),
                endpoint,
                other_listener_ports: config.other_listener_ports,
                configured: config.other_controllers,
                election_timeout: config.quorum_election_timeout,
                joins: config.auto_join,
            };
            self.spawn(registration.run());
        }
        if discovers_voters {
            let quorum_bootstrap = QuorumBootstrap {
                cluster_id: self.cluster_id.clone(),
                key: self.key,
                listed: config.listed_voters,
                broker_reports: self.broker_reports.clone(),
                quorum: self.quorum.clone(),
                store,
                net: env.net,
            };
            self.spawn(quorum_bootstrap.run());
        }
    }
}

fn quorum_config(config: &ControllerConfig, format: &Format) -> QuorumConfig {
    QuorumConfig {
        cluster_id: format.cluster_id.as_str().into(),
        key: format.key,
        voters: format.voters.clone(),
        listed: config.listed_voters.clone(),
        heartbeat_interval: config.quorum_heartbeat_interval,
        election_timeout: config.quorum_election_timeout,
        snapshot_entries: config.snapshot_entries,
        snapshot_entries_kept: config.snapshot_entries_kept,
    }
}
