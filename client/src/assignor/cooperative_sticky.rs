//! The `cooperative-sticky` assignor: sticky assignment with incremental rebalances.

use bytes::{Bytes, BytesMut};
use protocol::{Context, GenerationId, Reader, Wire};

use super::{
    Assignment, Assignor, LastAssignment, Members, Topics,
    sticky::{Claims, assign_balanced},
};

/// Assigns like [`Sticky`](super::Sticky), but members keep consuming during a rebalance (KIP-429).
///
/// A partition that must move is first assigned to neither member. Its owner revokes it and
/// rejoins, and the next rebalance assigns it to the new owner.
#[derive(Clone, Copy, Debug, Default)]
pub struct CooperativeSticky;

impl Assignor for CooperativeSticky {
    fn name(&self) -> &str {
        "cooperative-sticky"
    }

    fn is_cooperative(&self) -> bool {
        true
    }

    /// The generation, for older leaders that do not read it from the subscription.
    fn user_data(&self, last: &LastAssignment) -> Option<Bytes> {
        let mut out = BytesMut::new();
        last.generation.encode(&mut out, CLASSIC);
        Some(out.freeze())
    }

    fn assign(&self, topics: &Topics, members: &Members) -> Assignment {
        let mut claims = Claims::new(topics);
        for (id, member) in members {
            let generation = match &member.user_data {
                Some(user_data_bytes) if member.generation == GenerationId::default() => {
                    GenerationId::decode(&mut Reader::new(user_data_bytes.clone()), CLASSIC)
                        .unwrap_or_default()
                }
                _ => member.generation,
            };
            for partition in &member.owned {
                claims.add(id, generation, partition.clone());
            }
        }
        let mut assignment = assign_balanced(topics, members, &claims);
        for (id, partitions) in &mut assignment {
            partitions.retain(|partition| !claims.is_held_by_another(partition, id));
        }
        assignment
    }
}

const CLASSIC: Context = Context { version: 0, flexible: false };
