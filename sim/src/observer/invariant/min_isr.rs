//! `min-isr`: when a batch is acknowledged with acks=all, the leader's ISR has at least
//! `min.insync.replicas` members.
//!
//! The leader must check this both at the append and at the acknowledgement. Planted bug
//! `MinIsrCheckedOnlyOnAppend`.

use broker::observer::Event;
use replica::Acks;

use super::EventContext;
use crate::property::{MIN_ISR, Verdict, demand};

/// Checks an acknowledgement.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { model, partition_id, broker, replica, .. } = context;
    let Event::Acknowledged { end, acks: Acks::All, isr, min_insync_replicas, .. } = *context.event
    else {
        return Ok(());
    };
    // The broker's setting may be stale, but not lower than any value ever configured.
    let min_isr = min_insync_replicas.max(model.min_insync_replicas(*partition_id));
    demand!(
        isr.len() >= min_isr,
        MIN_ISR,
        "broker {broker} acknowledges offsets before {end} with ISR {isr:?}, below the minimum \
         of {min_isr}"
    );
    let known = replica.leading().map(|leading| &leading.isr);
    demand!(
        known.is_none_or(|known| known == isr),
        MIN_ISR,
        "broker {broker} acknowledges offsets before {end} with ISR {isr:?}, but its assignment \
         has {known:?}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn two_of_three_replicas_suffice() {
        let mut fixture = Fixture::new();
        fixture
            .commit_isr(&[1, 2], None)
            .assign(1)
            .append(1, 5)
            .replicate_to_all()
            .acknowledge(1, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn isr_shrink_before_the_acknowledgement_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().commit_isr(&[1], None).assign(1).acknowledge(1, 5);
        assert_eq!(fixture.violated(), Some(MIN_ISR));
    }

    #[test]
    fn isr_shrink_without_the_controller_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().acknowledge_with(1, 5, &[1, 2]);
        assert_eq!(fixture.violated(), Some(MIN_ISR));
    }
}
