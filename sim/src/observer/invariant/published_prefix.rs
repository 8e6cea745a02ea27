//! `published-prefix`: the image that a broker publishes is the result of the metadata log up to
//! its index, and the index never decreases within a process.
//!
//! An image may be stale, but not divergent. Planted bug `PublishUncommittedMetadata`.

use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{PUBLISHED_PREFIX, Verdict, demand},
};

/// Checks a published image. `before` is the index of the previous one.
pub(crate) fn check(
    quorum: &Quorum,
    broker: BrokerId,
    before: Option<i64>,
    index: i64,
    digest: u64,
) -> Verdict {
    demand!(
        before.is_none_or(|before| before <= index),
        PUBLISHED_PREFIX,
        "broker {broker} publishes the image of entry {index} after that of entry {}",
        before.unwrap_or_default()
    );
    let Ok(index) = u64::try_from(index) else { return Ok(()) };
    demand!(
        quorum.is_applied(index),
        PUBLISHED_PREFIX,
        "broker {broker} publishes the image of entry {index}, which is not committed"
    );
    if let Some((_, known)) = quorum.at(index) {
        demand!(
            known.digest == digest,
            PUBLISHED_PREFIX,
            "broker {broker} publishes image {digest:016x} for entry {index}; expected {:016x}",
            known.digest
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn stale_image_passes() {
        let mut fixture = Fixture::new();
        fixture.publish(1).commit_isr(&[1, 2], None).publish(1).commit_isr(&[1], None);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn uncommitted_image_is_detected() {
        let mut fixture = Fixture::new();
        fixture.publish_ahead(1);
        assert_eq!(fixture.violated(), Some(PUBLISHED_PREFIX));
    }

    #[test]
    fn divergent_image_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).publish_an_empty_image(1);
        assert_eq!(fixture.violated(), Some(PUBLISHED_PREFIX));
    }

    #[test]
    fn decreasing_image_index_is_detected() {
        let mut fixture = Fixture::new();
        fixture.publish(1).commit_isr(&[1, 2], None).publish(1).publish_the_first(1);
        assert_eq!(fixture.violated(), Some(PUBLISHED_PREFIX));
    }
}
