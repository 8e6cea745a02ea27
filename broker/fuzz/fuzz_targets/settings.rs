//! Parses arbitrary text as a properties file, a listing of Kafka's tools, a name, and the value of a
//! dynamic configuration key. Nothing may panic.

#![no_main]

use libfuzzer_sys::fuzz_target;
use metadata::config::{
    CLIENT_METRICS_KEYS, GROUP_KEYS, MIRROR_KEYS, TOPIC_KEYS, parse_host_limits,
};
use storage::formats;

fuzz_target!(|bytes: &[u8]| {
    let _ = (import::TopicConfigs::parse(bytes), import::TopicList::parse(bytes));
    let text = &properties::decode(bytes);
    let _ = (protocol::acl::HostPattern::parse(text), text.parse::<protocol::Uuid>());
    let _ = (formats::parse_partition_name(text), formats::parse_segment_file_name(text));
    let _ = (tiering::ObjectKey::parse(text), tiering::UploadDirectory::parse(text));
    let _ = (metadata::Cordon::parse(text), parse_host_limits(text), properties::parse(text));
    let mut keys = TOPIC_KEYS
        .iter()
        .chain(GROUP_KEYS.iter())
        .chain(MIRROR_KEYS.iter())
        .chain(CLIENT_METRICS_KEYS.iter());
    // The first character selects the key.
    let mut value = text.chars();
    if let Some(key) = value.next().and_then(|index| keys.nth(index as usize)) {
        let _ = key.parse(value.as_str());
    }
});
