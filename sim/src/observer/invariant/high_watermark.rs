//! `high-watermark-bounds`: the high watermark lies within the log. A leader never lowers it within
//! an epoch, never advances it beyond the fetch offset of a member of its ISR, and does not advance
//! it while the ISR is below `min.insync.replicas` (KIP-966). No offset above it is acknowledged
//! with acks=all.
//!
//! Planted bugs `AckBeforeReplication`, `MinIsrCheckedOnlyOnAppend`, `LastReplicaCommitsAlone`.

use broker::observer::Event;
use protocol::{LeaderEpoch, Offset};
use replica::Acks;

use super::EventContext;
use crate::property::{HIGH_WATERMARK_BOUNDS, Verdict, demand};

/// Checks a change of the high watermark, and an acks=all acknowledgement.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, replica, .. } = context;
    match *context.event {
        Event::HighWatermark { high_watermark, as_leader, leader_epoch } => {
            let (start, end) = (replica.log.start(), replica.log.end());
            demand!(
                start <= high_watermark && high_watermark <= end,
                HIGH_WATERMARK_BOUNDS,
                "broker {broker} has high watermark {high_watermark} outside its log \
                 {start}..{end}"
            );
            if as_leader { check_leader(context, high_watermark, leader_epoch) } else { Ok(()) }
        }
        Event::Acknowledged { end, acks: Acks::All, .. } => {
            demand!(
                end <= replica.high_watermark,
                HIGH_WATERMARK_BOUNDS,
                "broker {broker} acknowledges offsets before {end} with acks=all, but its high \
                 watermark is {}",
                replica.high_watermark
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Checks a leader's new high watermark.
fn check_leader(
    context: &EventContext<'_>,
    high_watermark: Offset,
    leader_epoch: LeaderEpoch,
) -> Verdict {
    let EventContext { model, partition_id, broker, replica, .. } = context;
    demand!(
        high_watermark >= replica.high_watermark,
        HIGH_WATERMARK_BOUNDS,
        "broker {broker}, leading epoch {leader_epoch}, moves its high watermark from {} back to \
         {high_watermark}",
        replica.high_watermark
    );
    let Some(leading) = replica.leading() else {
        demand!(
            false,
            HIGH_WATERMARK_BOUNDS,
            "broker {broker} moves its high watermark as leader, but is not the leader"
        );
        return Ok(());
    };
    if high_watermark == replica.high_watermark {
        return Ok(());
    }
    let min_isr = model.min_insync_replicas(*partition_id);
    demand!(
        leading.isr.len() >= min_isr,
        HIGH_WATERMARK_BOUNDS,
        "broker {broker} advances its high watermark to {high_watermark} with ISR {:?}, below \
         the minimum of {min_isr}",
        leading.isr
    );
    for member in leading.isr.iter().filter(|member| *member != broker) {
        let fetched = leading.fetched.get(member);
        demand!(
            fetched.is_some_and(|end| *end >= high_watermark),
            HIGH_WATERMARK_BOUNDS,
            "broker {broker} advances its high watermark to {high_watermark}, but broker \
             {member} in its ISR has fetched only up to {fetched:?} in this epoch"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn high_watermark_at_the_fetch_offsets_of_the_isr_passes() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).replicate_to_all().acknowledge(1, 7);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn acknowledgement_above_the_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).acknowledge(1, 5);
        assert_eq!(fixture.violated(), Some(HIGH_WATERMARK_BOUNDS));
    }

    #[test]
    fn decreasing_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).replicate_to_all().claim_high_watermark(1, 5);
        assert_eq!(fixture.violated(), Some(HIGH_WATERMARK_BOUNDS));
    }

    #[test]
    fn commit_below_min_isr_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1], None).assign(1).append(1, 5).claim_high_watermark(1, 5);
        assert_eq!(fixture.violated(), Some(HIGH_WATERMARK_BOUNDS));
    }

    #[test]
    fn high_watermark_beyond_the_log_end_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).follower_high_watermark(2, 5);
        assert_eq!(fixture.violated(), Some(HIGH_WATERMARK_BOUNDS));
    }

    #[test]
    fn deposed_leader_that_ignores_its_followers_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).commit_isr(&[2, 3], Some(2));
        // The controller is in a later epoch, but the leader's own ISR still has three members.
        fixture.claim_high_watermark(1, 5);
        assert_eq!(fixture.violated(), Some(HIGH_WATERMARK_BOUNDS));
    }
}
