//! Compaction stays below the high watermark. A record above it may still be truncated, so it must
//! not supersede a committed one. Detects the planted bug `CompactionAboveHighWatermark`.

use broker::witness::Event;

use super::Scene;
use crate::property::{COMPACTION_KEEPS_LATEST, Verdict, demand};

pub(crate) fn check(scene: &Scene<'_>) -> Verdict {
    let Scene { broker, replica, .. } = scene;
    let Event::Compacted { end_offset } = *scene.event else { return Ok(()) };
    demand!(
        end_offset <= replica.high_watermark,
        COMPACTION_KEEPS_LATEST,
        "broker {broker} compacts up to {end_offset}, and its high watermark is {}",
        replica.high_watermark
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn what_is_committed_may_be_compacted() {
        let mut story = Story::new();
        story.append(1, 5).replicate_to_all().append(1, 2).compact_log(1, 5);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn compaction_of_what_may_yet_be_truncated_is_caught() {
        let mut story = Story::new();
        story.append(1, 5).replicate_to_all().append(1, 2).compact_log(1, 7);
        assert_eq!(story.violated(), Some(COMPACTION_KEEPS_LATEST));
    }
}
