//! Type 6: the group epoch of a consumer group's target assignment (KIP-848).

use crate::{GroupEpoch, GroupId};

crate::versioned! {
    versions 6..=6, flexible never;

    message ConsumerGroupTargetAssignmentMetadataKey {
        group_id: GroupId { 6.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupTargetAssignmentMetadataValue {
        assignment_epoch: GroupEpoch { 0.. },
    }
}
