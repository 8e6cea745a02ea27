//! Explains a request whose version this node does not serve. As in Kafka, the client sees only a
//! closed connection, so the log must name the client and the remedy.

use std::ops::RangeInclusive;

use protocol::{ApiKey, RequestHeader};

/// The limit on the part of a client id that is logged.
const CLIENT_ID_CHARS_MAX: usize = 128;

/// The reason to close the connection. `software` is the name and version of the client's library,
/// which only newer clients send.
pub(in crate::api) fn explain(
    api: ApiKey,
    served: &RangeInclusive<i16>,
    header: &RequestHeader,
    software: Option<&(String, String)>,
) -> String {
    let client = match header.client_id.as_deref().filter(|id| !id.is_empty()) {
        Some(id) => {
            let id: String = id.chars().take(CLIENT_ID_CHARS_MAX).collect();
            format!("client '{}'", id.escape_debug())
        }
        None => "a client without a client.id".to_owned(),
    };
    let library =
        software.map(|(name, version)| format!(" ({name} {version})")).unwrap_or_default();

    let (api, version) = (api.name(), header.api_version);
    let problem = if version < *served.start() {
        format!(
            "the lowest supported version is {}, as in Kafka 4; upgrade its library to one for \
             Kafka 2.1 or later, and raise or remove any Kafka version in its settings",
            served.start()
        )
    } else {
        format!(
            "the highest supported version is {}; lower or remove the Kafka version in its \
             settings, or upgrade this node",
            served.end()
        )
    };
    format!("{client}{library} has sent {api} v{version}, but {problem}")
}

#[cfg(test)]
mod tests {
    use protocol::CorrelationId;

    use super::*;

    fn fetch(api_version: i16, client_id: &str, software: Option<&(String, String)>) -> String {
        let header = RequestHeader {
            api_key: ApiKey::Fetch as i16,
            api_version,
            correlation_id: CorrelationId(0),
            client_id: Some(client_id.to_owned()),
        };
        explain(ApiKey::Fetch, &(4..=18), &header, software)
    }

    #[test]
    fn reason_names_the_client_and_the_nearest_supported_version() {
        let old = fetch(2, "", None);
        assert!(old.starts_with("a client without a client.id has sent Fetch v2, but"), "{old}");
        assert!(old.contains("lowest supported version is 4"), "{old}");

        let new = fetch(19, "billing", Some(&("sarama".to_owned(), "2.0".to_owned())));
        assert!(new.starts_with("client 'billing' (sarama 2.0) has sent Fetch v19, but"), "{new}");
        assert!(new.contains("highest supported version is 18"), "{new}");
    }

    #[test]
    fn client_id_is_escaped_and_truncated() {
        let reason = fetch(2, &"é\n".repeat(10_000), None);
        assert!(!reason.contains('\n'), "{reason}");
        assert_eq!(reason.matches('é').count(), CLIENT_ID_CHARS_MAX / 2);
    }
}
