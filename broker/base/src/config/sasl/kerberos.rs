//! The Kerberos settings of a listener, and of the node's own login to it.

use kerberos::{Acceptor, Keys, Rules, Settings};
use metadata::config::Overrides;
use sasl::{Mechanism, jaas::Entry};

use super::{MECHANISMS, jaas::Modules, lookup::Lookup};

const RULES: &str = "sasl.kerberos.principal.to.local.rules";

pub(super) fn acceptor(lookup: Lookup<'_>, modules: &Modules) -> Result<Acceptor, String> {
    let entry = modules.node_entry(Mechanism::Gssapi).map_err(|reason| match lookup.text(MECHANISMS) {
        Some(_) => reason,
        None => format!(
            "{MECHANISMS}: listener {} would use GSSAPI (Kerberos), the key's default; list PLAIN, \
             SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER instead, or set {reason}", lookup.listener),
    })?;
    let origin = &modules.origin;
    let own = settings(lookup, &entry).map_err(|reason| format!("{origin}: {reason}"))?;
    let Settings { principal: Some(principal), keys: Keys::Keytab(keytab), .. } = own else {
        return Err(format!("{origin}: a listener needs useKeyTab=true, keyTab and principal"));
    };
    let rules = Rules::parse(lookup.list(RULES))
        .map_err(|reason| format!("{}: {reason}", lookup.key(RULES)))?;
    Ok(Acceptor { principal, keytab, rules })
}

/// The identity with which this node logs in to a listener of the others.
pub(in crate::config) fn node_settings(
    overrides: &Overrides,
    listener: &str,
    entry: &Entry,
) -> Result<Settings, String> {
    if entry.option("isInitiator").is_some_and(|it| it.eq_ignore_ascii_case("false"))
        || entry.option("principal") == Some("*")
    {
        return Err(r#"with isInitiator=false or principal="*", it only accepts logins"#.to_owned());
    }
    settings(Lookup::new(overrides, listener).with(Mechanism::Gssapi), entry)
}

fn settings(lookup: Lookup<'_>, entry: &Entry) -> Result<Settings, String> {
    let own_service =
        entry.option("principal").and_then(|it| it.split_once('/')).map_or("kafka", |it| it.0);
    Settings::from_jaas(entry, lookup.text("sasl.kerberos.service.name"), own_service)
}
