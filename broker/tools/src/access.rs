//! Tips for refused connections and denied operations, and the check for hidden topics.

use client::Cluster;
use protocol::{
    ErrorCode,
    api::metadata::{MetadataRequest, MetadataRequestTopic},
};

use crate::Error;

/// Adds a tip to a security, authorization or quota error that has none.
pub(crate) fn explain(error: Error) -> Error {
    let Error::Client(cause) = &error else { return error };
    match tip(cause) {
        Some(tip) => error.with_tip(tip),
        None => error,
    }
}

fn tip(error: &client::Error) -> Option<String> {
    let tip = match (error, error.code()) {
        (client::Error::ProtocolMismatch { .. }, _) => {
            "--command-config FILE selects the protocol, with security.protocol=PLAINTEXT, SSL, \
             SASL_PLAINTEXT or SASL_SSL; or use the port of another listener"
        }
        (client::Error::Tls { .. }, _) => {
            "check the keys of --command-config: ssl.truststore.* for the broker's certificate, \
             which must name the host, and ssl.keystore.* for this client's"
        }
        (_, Some(ErrorCode::UnsupportedSaslMechanism)) => {
            "set sasl.mechanism in --command-config to one that the listener accepts"
        }
        // The client or the identity provider has ended the login.
        (client::Error::Authentication { .. }, None) => "check the sasl.* keys in --command-config",
        (client::Error::Authentication { mechanism, .. }, _) if mechanism.starts_with("SCRAM") => {
            "check the user name and password in --command-config; each SCRAM mechanism has its own \
             credential, and a delegation token expires"
        }
        (client::Error::Authentication { .. }, _) => {
            "check the credentials in --command-config; the broker's log has the reason"
        }
        (_, Some(ErrorCode::ThrottlingQuotaExceeded)) => {
            "try again later, or wait with a longer --timeout; `ottla quota explain` shows the limit"
        }
        // Write on any topic would do, but Kafka's error code names the cluster.
        (client::Error::Answer { subject, .. }, Some(ErrorCode::ClusterAuthorizationFailed))
            if &**subject == "InitProducerId" =>
        {
            "this user lacks Write on the topic; `ottla acl` explains and grants it"
        }
        (_, Some(code)) => {
            let resource = match code {
                ErrorCode::TopicAuthorizationFailed => "the topic",
                ErrorCode::GroupAuthorizationFailed => "the group",
                ErrorCode::ClusterAuthorizationFailed => "the cluster",
                ErrorCode::TransactionalIdAuthorizationFailed => "the transactional id",
                _ => return None,
            };
            return Some(format!(
                "this user lacks a permission on {resource}: the broker's log names the operation, \
                 and `ottla acl` explains and grants it"
            ));
        }
        _ => return None,
    };
    Some(tip.to_owned())
}

/// Whether retrying the command is pointless, because the cluster refuses this user.
pub(crate) fn is_refusal(error: &Error) -> bool {
    match error {
        Error::Client(error) => error.is_security_failure() || error.is_authorization_failure(),
        Error::Advised { error, .. } => is_refusal(error),
        _ => false,
    }
}

/// Fails unless the user may describe every topic, since a listing silently omits the others.
///
/// Only an ACL for all topics matches the name `*`, which no topic can have. A Deny for single
/// topics goes unnoticed.
pub(crate) async fn require_all_topics(cluster: &Cluster) -> Result<(), client::Error> {
    let wildcard = MetadataRequestTopic { name: Some("*".into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![wildcard]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let (response, code) =
        (cluster.any().await?.call(&request).await?, ErrorCode::TopicAuthorizationFailed);
    if response.topics.iter().all(|topic| topic.error_code != code) {
        return Ok(());
    }
    let message = Some("the command needs Describe on the topic *".into());
    Err(client::Error::Answer { subject: "all topics".into(), code, message })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(code: ErrorCode) -> Error {
        client::Error::Answer { subject: "topic t".into(), code, message: None }.into()
    }

    #[test]
    fn only_a_denial_without_a_tip_gets_one() {
        let denied = explain(answered(ErrorCode::GroupAuthorizationFailed));
        assert!(denied.tip().unwrap().contains("a permission on the group"));
        assert!(is_refusal(&denied));
        let advised = answered(ErrorCode::GroupAuthorizationFailed).with_tip("its own");
        assert_eq!(explain(advised).tip(), Some("its own"));
        let (subject, code) = ("InitProducerId".into(), ErrorCode::ClusterAuthorizationFailed);
        let producer = explain(client::Error::Answer { subject, code, message: None }.into());
        assert!(producer.tip().unwrap().contains("Write on the topic"));
        let other = explain(answered(ErrorCode::NotController));
        assert!(other.tip().is_none() && !is_refusal(&other));
    }
}
