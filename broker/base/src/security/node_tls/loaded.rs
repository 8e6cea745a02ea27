//! One version of a listener's stores, and the checks that it must pass to be used.

use std::collections::BTreeMap;

use tls::{Acceptor, Certificate, Connector, Settings, Stores};

use crate::config::TlsListener;

#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) settings: Settings,
    pub(super) stores: Stores,
    pub(super) acceptor: Option<Acceptor>,
    pub(super) connector: Option<Connector>,
}

/// The reason why stores can't be used.
#[derive(Debug)]
pub(super) enum LoadError {
    /// The text describes a file, so it is only for the node's log.
    Unreadable(String),
    Refused(String),
}

impl LoadError {
    pub(super) fn into_text(self) -> String {
        let (Self::Unreadable(text) | Self::Refused(text)) = self;
        text
    }
}

impl Loaded {
    /// Reads the stores. It blocks.
    pub(super) fn read(config: &TlsListener, settings: Settings) -> Result<Self, LoadError> {
        let stores = Stores::load(&settings)
            .map_err(|error| LoadError::Unreadable(config.explain(&error)))?;
        let refused = |error: tls::Error| LoadError::Refused(config.explain(&error));
        let acceptor = config.is_served.then(|| Acceptor::with_stores(&settings, &stores));
        let acceptor = acceptor.transpose().map_err(refused)?;
        let connector = config.is_for_nodes.then(|| Connector::with_stores(&settings, &stores));
        let connector = connector.transpose().map_err(refused)?;
        if config.is_served && config.is_for_nodes {
            let for_nodes = |reason: &str| {
                let (key, name) = (config.written_key(settings.certificate_key()), &config.name);
                LoadError::Refused(format!(
                    "{key}: nodes can't connect to listener {name}: {reason}"
                ))
            };
            stores.check_between_peers(&settings).map_err(|error| for_nodes(&error.reason))?;
            if settings.verifies_host_names()
                && !stores.own_certificates().any(Certificate::has_host_names)
                && let (Some(own), Some(host)) =
                    (stores.server_certificate(), &config.advertised_host)
            {
                own.check_host(host).map_err(|reason| for_nodes(&reason))?;
            }
        }
        Ok(Self { settings, stores, acceptor, connector })
    }

    /// The defects, apart from its dates, for which some clients would refuse the certificate.
    pub(super) fn defects(&self, config: &TlsListener) -> Vec<String> {
        if !config.is_served {
            return Vec::new();
        }
        let host = config.advertised_host.as_ref();
        let host = host.filter(|_| !config.is_for_nodes || self.settings.verifies_host_names());
        let own = self.stores.server_certificate();
        let wrong_host = own.zip(host).and_then(|(own, host)| own.check_host(host).err());
        self.stores.check_as_server().err().into_iter().chain(wrong_host).collect()
    }

    /// Checks that these stores may replace `current` on a running node. The subject is the node's
    /// principal, and its peers rely on the alternative names (KIP-226, KIP-978).
    pub(super) fn check_replaces(
        &self,
        current: &Self,
        config: &TlsListener,
    ) -> Result<(), String> {
        let is_new = |new: &&Certificate| !current.stores.own_certificates().any(|old| old == *new);
        self.stores.own_certificates().filter(is_new).try_for_each(Certificate::check_dates)?;
        for old in current.stores.own_certificates() {
            let successors = || {
                let all = self.stores.own_certificates();
                all.filter(|new| config.allows_dn_changes() || new.subject() == old.subject())
            };
            let Some(first) = successors().next() else {
                return Err(format!(
                    "the new key store has no certificate with the subject {:?}; keep the \
                     subject, set ssl.allow.dn.changes=true, or restart the node",
                    old.subject()
                ));
            };
            let names = old.alternative_names();
            if !config.allows_san_changes()
                && !successors().any(|new| new.alternative_names().is_superset(names))
            {
                let lost: Vec<_> = names.difference(first.alternative_names()).collect();
                return Err(format!(
                    "the new {first} lacks the alternative names {lost:?}; keep them, set \
                     ssl.allow.san.changes=true, or restart the node"
                ));
            }
        }
        Ok(())
    }

    /// The expiry of each own certificate and of its issuers, by role and subject. The rest of a
    /// trust store is left out: a bundle of public roots always has some that expire.
    pub(super) fn expiries(&self) -> BTreeMap<(&'static str, String), i64> {
        let mut expiries = BTreeMap::new();
        for own in self.stores.own_certificates() {
            let at = expiries.entry(("own", own.subject().to_owned())).or_insert(i64::MAX);
            *at = own.not_after().min(*at);
        }
        // A renewed CA keeps its subject, and replaces the older certificate.
        for issuer in self.stores.issuer_certificates() {
            let at = expiries.entry(("issuer", issuer.subject().to_owned())).or_insert(i64::MIN);
            *at = issuer.not_after().max(*at);
        }
        expiries
    }
}
