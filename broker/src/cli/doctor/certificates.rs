//! Checks the certificates of the node's TLS listeners: their expiry, and the defects for which
//! some clients refuse them.

use std::sync::Arc;

use base::{config::BrokerConfig, security::NodeTls};
use client::env::{Clock as _, SystemClock};

use super::finding::{About, Finding};

const DAY_SECONDS: i64 = 24 * 3600;

/// The remaining validity below which a certificate gets a warning. The alert rule has the same.
const WARNING_DAYS: i64 = 14;

pub(super) async fn check(config: &BrokerConfig) -> Vec<Finding> {
    // The check `security` reports stores that can't be loaded.
    let Ok(tls) = NodeTls::load(config, &Arc::default()).await else { return Vec::new() };
    let now_seconds = SystemClock.now().0 / 1000;
    let mut findings = Vec::new();
    for listener in tls.all() {
        let about = Finding::of("certificate", &listener.config.name);
        for defect in listener.defects() {
            findings.push(about.warning(defect, "reissue the certificate if a peer refuses it"));
        }
        for reason in listener.future_certificates() {
            findings.push(about.warning(reason, "the node starts, but peers refuse it until then"));
        }
        for ((role, subject), expires_at) in listener.expiries() {
            let name = format!("{role} certificate {subject:?}");
            findings.push(judge_expiry(&about, &name, expires_at - now_seconds));
        }
    }
    findings
}

fn judge_expiry(about: &About, name: &str, seconds_left: i64) -> Finding {
    let days = seconds_left / DAY_SECONDS;
    let text = format!("{name} expires in {days} days");
    let remedy = "renew it: the node reloads a store when its file changes";
    match days {
        _ if seconds_left < 0 => about.failure(format!("{name} has expired"), remedy),
        ..WARNING_DAYS => about.warning(text, remedy),
        _ => about.ok(text),
    }
}

#[cfg(test)]
mod tests {
    use tls::generate::Authority;

    use super::{
        super::{finding::Status, tests::config},
        *,
    };

    #[tokio::test]
    async fn certificate_is_judged_by_its_remaining_days() {
        let authority = Authority::new("ca").unwrap();
        for (days, expected) in [(15, Status::Ok), (13, Status::Warning), (-1, Status::Failure)] {
            let issued = authority.issue_expiring("CN=node", &["localhost"], days).unwrap();
            let config = config(&[
                "ottla.admin.listener=127.0.0.1:0",
                "ottla.admin.security.protocol=SSL",
                &format!("ssl.keystore.key={}", issued.key_pem.expose()),
                &format!("ssl.keystore.certificate.chain={}", issued.certificate_pem),
            ]);
            let findings = check(&config).await;
            assert!(matches!(&findings[..], [only] if only.status == expected), "{findings:?}");
        }
    }
}
