//! Keeps an import from turning a secured cluster into an open one unnoticed.

use import::SourceSecurity;

use base::config::BrokerConfig;

use super::nodes::Configs;

/// The protections that the source had and the new cluster lacks.
pub(super) fn problems(source: SourceSecurity, configs: &Configs) -> Vec<String> {
    let remedy = "or pass --allow-open-cluster";
    let mut problems = Vec::new();
    if let Some(node) = configs.values().find(|node| source.has_acls && allows_everything(node)) {
        problems.push(format!(
            "Kafka's metadata has ACLs, which are not imported, and node {} would allow everything: \
             set authorizer.class.name and super.users, without allow.everyone.if.no.acl.found, \
             {remedy}",
            node.node_id
        ));
    }
    let is_open = |node: &&BrokerConfig| {
        node.roles.broker && node.broker_listeners().all(|it| !it.protocol.uses_sasl())
    };
    if let Some(node) = configs.values().filter(|_| source.has_credentials).find(is_open) {
        problems.push(format!(
            "Kafka's metadata has SCRAM users or delegation tokens, and no listener of node {} asks \
             for a SASL login: copy the security settings of Kafka's brokers, {remedy}",
            node.node_id
        ));
    }
    problems
}

/// The note on the security settings that do not carry over.
pub(super) fn note(source: SourceSecurity, configs: &Configs) -> String {
    let kinds = [
        (source.has_acls, "ACLs"),
        (source.has_credentials, "SCRAM users or delegation tokens"),
        (source.has_quotas, "quotas"),
    ];
    let found: Vec<_> = kinds.into_iter().filter(|kind| kind.0).map(|kind| kind.1).collect();
    let source = match (source.has_metadata_log, found.is_empty()) {
        (false, _) => {
            "Without Kafka's metadata log, it is unknown whether there are any".to_owned()
        }
        (true, true) => "Kafka's metadata has none".to_owned(),
        (true, false) => format!("Kafka's metadata has {}: create them again", found.join(", ")),
    };
    let target = match configs.values().any(allows_everything) {
        true => "The new cluster allows everything to every client that it accepts",
        false => "The new cluster serves only super users until it has ACLs",
    };
    format!("ACLs, SCRAM users, delegation tokens and quotas are not imported. {source}. {target}")
}

/// Whether a node allows everything while the cluster has no ACLs.
fn allows_everything(node: &BrokerConfig) -> bool {
    node.authorizer.as_ref().is_none_or(|authorizer| authorizer.allows_without_acls)
}
