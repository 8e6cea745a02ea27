//! `best-copy-leads`: a committed record survives as long as one replica has it and returns in time.
//!
//! When the controller has compared the logs of all replicas, the new leader has every committed record
//! that any of them has. Planted bug `ElectionIgnoresLogs`.
//!
//! Of two logs with different tails, only the leader that committed one of them may know which. If its disks
//! were rolled back, the controller can follow only the leader epochs.

use super::EventContext;
use crate::property::{BEST_COPY_LEADS, Verdict, demand};

/// Checks a leader when it takes over.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    if !context.begins_to_lead() || !partition.losses.has_compared_all_logs() {
        return Ok(());
    }

    let Some(decided) = &partition.decided else { return Ok(()) };
    let own = partition.committed_end_in(&replica.log);
    let has_other_tail = own < replica.log.end();
    if has_other_tail && partition.losses.is_any_rolled_back(&decided.replicas) {
        return Ok(());
    }

    for other in &decided.replicas {
        // The log of a closed replica may have shrunk since the model last saw it.
        let Some(copy) = partition.replicas.get(other).filter(|copy| copy.is_open) else {
            continue;
        };
        let end = partition.committed_end_in(&copy.log);
        demand!(
            end <= own || end <= copy.log.start(),
            BEST_COPY_LEADS,
            "broker {broker} leads with the committed records before offset {own}, but broker \
             {other} has those before {end}"
        );
    }
    Ok(())
}
