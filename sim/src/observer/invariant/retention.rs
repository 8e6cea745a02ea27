//! `safe-retention`: a leader deletes nothing that isn't committed, and what is deleted doesn't
//! come back.
//!
//! Planted bug `RetentionAboveHighWatermark`.

use broker::witness::Event;

use super::Scene;
use crate::property::{SAFE_RETENTION, Verdict, demand};

/// Judges what is deleted at a log's beginning. A follower deletes what its leader has deleted, and may
/// have heard nothing else of it.
pub(crate) fn check(scene: &Scene<'_>) -> Verdict {
    let Scene { broker, replica, .. } = scene;
    let Event::LogStartMoved { log_start_offset } = *scene.event else { return Ok(()) };
    demand!(
        log_start_offset >= replica.log.start(),
        SAFE_RETENTION,
        "broker {broker} begins at {log_start_offset}, and began at {}",
        replica.log.start()
    );
    let bound = match replica.leading() {
        Some(_) => replica.high_watermark,
        None => replica.high_watermark.max(replica.log.end()),
    };
    demand!(
        log_start_offset <= bound,
        SAFE_RETENTION,
        "broker {broker} deletes what is before {log_start_offset}, and its high watermark is {}",
        replica.high_watermark
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn what_is_committed_may_be_deleted() {
        let mut story = Story::new();
        story.append(1, 5).replicate_to_all().delete_before(1, 5);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn a_log_whose_beginning_comes_back_is_caught() {
        let mut story = Story::new();
        story.append(1, 5).append(1, 5).replicate_to_all().delete_before(1, 10).delete_before(1, 5);
        assert_eq!(story.violated(), Some(SAFE_RETENTION));
    }

    #[test]
    fn a_leader_that_deletes_what_its_followers_lack_is_caught() {
        let mut story = Story::new();
        story.append(1, 5).append(1, 2).delete_before(1, 5);
        assert_eq!(story.violated(), Some(SAFE_RETENTION));
    }
}
