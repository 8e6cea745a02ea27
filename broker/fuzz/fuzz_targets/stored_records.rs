//! Decodes arbitrary bytes as an object of tiered storage, as metadata records, and as a record of an
//! internal topic. Neither that nor a lookup in the result may panic.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use protocol::{
    LeaderEpoch, Offset, Stored, Versioned,
    consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription},
};
use serdes::{Decoder, Format};
use tiering::{Manifest, OffsetsUpload, Page, SegmentIndex, TopicsUpload, seal, unseal};

fuzz_target!(|bytes: &[u8]| {
    let Some((&choice, bytes)) = bytes.split_first() else { return };
    let (bytes, offset) = (Bytes::copy_from_slice(bytes), Offset(choice.into()));
    if let Some(mut manifest) = object::<Manifest>(&bytes) {
        let mut inventory = tiering::restore::Inventory::default();
        inventory.add_manifest(&manifest);
        let _ = inventory.plan(true, |_| true);
        let _ = (manifest.locations_from(offset).count(), manifest.live_entries(None).count());
        let _ = manifest.epoch_end_offset(LeaderEpoch(choice.into()), offset);
        manifest.next_page(2, manifest.id).iter().for_each(|page| manifest.add_page(page));
        manifest.advance_start(offset, manifest.epoch_for_offset(offset));
    }
    if let Some(index) = object::<SegmentIndex>(&bytes) {
        index.chunks_from(offset).for_each(|(_, chunk)| _ = chunk.verify(&bytes));
        let _ = index.aborted.iter().filter_map(|it| it.within(&(Offset(0)..offset))).count();
    }
    let _ = (object::<Page>(&bytes), object::<OffsetsUpload>(&bytes));
    let _ = object::<TopicsUpload>(&bytes);
    let _ = metadata::RecordBatch::from_bytes(bytes.clone()).map(|batch| batch.unpack());
    let _ = ConsumerProtocolSubscription::from_bytes(bytes.clone());
    let _ = ConsumerProtocolAssignment::from_bytes(bytes.clone());
    let Some((key, value)) = bytes.split_at_checked(choice.into()) else { return };
    for topic in ["__consumer_offsets", "__share_group_state", "__transaction_state"] {
        let decoder = Decoder::new(topic, Format::Auto, Format::Auto, None);
        let _ = decoder.view(&broker_fuzz::Record { key, value }).errors().count();
    }
});

/// Decodes an object's body, as if its CRC were valid.
fn object<T: Stored + PartialEq>(body: &Bytes) -> Option<T> {
    let object = T::from_bytes(body.clone()).ok()?;
    assert!(unseal::<T>(&seal(&object)).is_ok_and(|again| again == object));
    Some(object)
}
