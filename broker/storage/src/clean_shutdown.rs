//! Kafka's clean-shutdown marker, `.kafka_cleanshutdown`. It is written after the last sync and
//! removed before the next write. If it exists at startup, the logs need no recovery. Its broker
//! epoch identifies, for the controller, the registration that shut down cleanly (KIP-966).

use protocol::BrokerEpoch;

/// The marker's file name in each log directory.
pub(crate) const FILE_NAME: &str = ".kafka_cleanshutdown";

/// The only format version.
const VERSION: i64 = 0;

pub(crate) fn format(broker_epoch: BrokerEpoch) -> String {
    format!("{{\"version\":{VERSION},\"brokerEpoch\":{broker_epoch}}}")
}

/// Returns the broker epoch, or -1 if the file has none. A file that is not valid JSON still marks
/// a clean shutdown: Kafka before 3.7 writes an empty one.
pub(crate) fn parse(bytes: &[u8]) -> BrokerEpoch {
    let text = String::from_utf8_lossy(bytes);
    let field = |name: &str| {
        text.trim()
            .trim_start_matches('{')
            .trim_end_matches('}')
            .split(',')
            .filter_map(|pair| pair.split_once(':'))
            .find(|(key, _)| key.trim().trim_matches('"') == name)
            .and_then(|(_, value)| value.trim().parse::<i64>().ok())
    };
    match (field("version"), field("brokerEpoch")) {
        (Some(VERSION), Some(epoch)) => BrokerEpoch(epoch),
        _ => BrokerEpoch::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_matches_kafka() {
        assert_eq!(format(BrokerEpoch(17)), r#"{"version":0,"brokerEpoch":17}"#);
        assert_eq!(parse(format(BrokerEpoch(17)).as_bytes()), BrokerEpoch(17));
        assert_eq!(parse(b"{ \"brokerEpoch\" : 5 , \"version\" : 0 }\n"), BrokerEpoch(5));
        assert_eq!(parse(b""), BrokerEpoch(-1));
        assert_eq!(parse(b"{\"version\":1,\"brokerEpoch\":5}"), BrokerEpoch(-1));
    }
}
