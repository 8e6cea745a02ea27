//! `read-committed`: checks the response to a `read_committed` fetch against the committed log.
//!
//! The response must end at or below the true last stable offset. A consumer that applies its
//! aborted list as Kafka's clients do must drop exactly the aborted records.

use std::collections::BTreeSet;

use protocol::{
    Offset, TopicPartition,
    api::fetch::PartitionData,
    records::{Batch, Batches},
};

use super::{
    Transactions,
    contents::{BATCH_BYTES_MAX, marker_of},
};
use crate::property::{READ_COMMITTED, Verdict, demand};

impl Transactions {
    /// Checks a response. `stable_end` is the true last stable offset, which never decreases.
    pub(crate) fn check_fetch(
        &self,
        at: &TopicPartition,
        stable_end: Offset,
        response: &PartitionData,
    ) -> Verdict {
        if self.is_void {
            return Ok(());
        }
        let reported = response.last_stable_offset;
        demand!(
            reported <= stable_end,
            READ_COMMITTED,
            "a fetch reports the last stable offset {reported}, but in the committed log it is \
             {stable_end}"
        );
        let mut listed = response.aborted_transactions.clone().unwrap_or_default();
        let mut aborting = BTreeSet::new();
        let records = response.records.clone().unwrap_or_default();
        for (header, bytes) in Batches::new(&records).map_while(Result::ok) {
            // A consumer stops at a corrupt batch.
            let Ok(batch) = Batch::decode(&records.slice_ref(bytes), BATCH_BYTES_MAX) else {
                break;
            };
            let (base, producer) = (header.base_offset, header.producer_id);
            demand!(
                header.next_offset() <= reported,
                READ_COMMITTED,
                "a fetch returns the batch at offset {base}, beyond its last stable offset \
                 {reported}"
            );
            let begun =
                listed.extract_if(.., |aborted| aborted.first_offset < header.next_offset());
            aborting.extend(begun.map(|aborted| aborted.producer_id));
            if header.attributes.is_control() {
                if marker_of(&batch) == Some(false) {
                    aborting.remove(&producer);
                }
            } else if header.attributes.is_transactional() && header.record_count > 0 {
                let committed = self.is_committed(at, base);
                demand!(
                    committed != aborting.contains(&producer),
                    READ_COMMITTED,
                    "the batch of producer {producer} at offset {base} is {}, but a fetch returns \
                     it with the aborted list {:?}",
                    if committed { "committed" } else { "aborted" },
                    response.aborted_transactions
                );
            }
        }
        Ok(())
    }
}
