//! The state of automatic balancing, as logs, metrics and `ottla cluster status` show it.

/// The balancer's activity, and its cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerStatus {
    /// The activity.
    pub state: BalancerState,
    /// The cause, for people. Empty if the state needs none.
    pub reason: String,
    /// The balancer's own reassignments in progress.
    pub moves_in_progress: usize,
    /// The planned moves that have not started.
    pub moves_queued: usize,
    /// The replicas of gone brokers that cannot be rebuilt.
    pub blocked_replicas: usize,
}

/// The balancer's activity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BalancerState {
    /// `ottla.balancer.enable` is false, or this controller is not active.
    #[default]
    Off,
    /// `ottla.balancer.enable` is not set, and no replica needs to be rebuilt.
    RepairOnly,
    /// The last plan found nothing to move.
    Idle,
    /// The cluster is not settled, so only repairs may start.
    Waiting,
    /// Nothing may start, because a rack or over a third of the brokers is down.
    Paused,
    /// The replicas of a gone broker are being rebuilt.
    Repairing,
    /// Replicas or leaderships are moving to even out the brokers.
    Balancing,
    /// A replica cannot be rebuilt, or a move was refused.
    Blocked,
}

impl BalancerState {
    /// All states.
    pub const ALL: [Self; 8] = [
        Self::Off,
        Self::RepairOnly,
        Self::Idle,
        Self::Waiting,
        Self::Paused,
        Self::Repairing,
        Self::Balancing,
        Self::Blocked,
    ];

    /// The name in logs, metrics and JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::RepairOnly => "repair-only",
            Self::Idle => "idle",
            Self::Waiting => "waiting",
            Self::Paused => "paused",
            Self::Repairing => "repairing",
            Self::Balancing => "balancing",
            Self::Blocked => "blocked",
        }
    }
}
