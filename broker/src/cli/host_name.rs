//! The host name that a listener without a host advertises: the fully qualified one, as in Kafka. On
//! other machines the short name often does not resolve, and that of a Kubernetes pod never does.

use base::config::BrokerConfig;
use dns_lookup::{AddrInfoHints, getaddrinfo};
use metadata::config::Overrides;

/// The name to advertise in place of the machine's `short` one, if there is a better one. `config` was
/// loaded with the short name. DNS is asked only if a listener advertises it.
pub(super) fn to_advertise(
    config: &BrokerConfig,
    short: &str,
    canonical: impl FnOnce(&str) -> Option<String>,
) -> Option<String> {
    let advertised =
        config.advertised_listeners.iter().chain(&config.advertised_controller_listeners);
    let listeners: Vec<_> = advertised.filter(|own| own.host == short).collect();
    if listeners.is_empty() || short.contains('.') || short == "localhost" {
        return None;
    }
    let full = canonical(short).filter(|it| it.contains('.') && !it.starts_with("localhost."))?;
    // Peers would refuse a certificate that has only the short name. The start reports unusable stores.
    let certificates = listeners.iter().filter_map(|own| {
        let settings = config.tls.listeners.get(&own.name)?.settings(&Overrides::new()).ok()?;
        tls::Stores::load(&settings).ok()?.server_certificate()
    });
    let mut certificates = certificates.filter(|it| it.check_host(short).is_ok());
    certificates.all(|it| it.check_host(&full).is_ok()).then_some(full)
}

/// The resolver's canonical name of a host, as `hostname --fqdn` prints it. It blocks.
pub(super) fn canonical(host: &str) -> Option<String> {
    let hints = AddrInfoHints { flags: libc::AI_CANONNAME, ..AddrInfoHints::default() };
    getaddrinfo(Some(host), None, Some(hints)).ok()?.find_map(|found| found.ok()?.canonname)
}

#[cfg(test)]
mod tests {
    use tls::generate::Authority;

    use super::*;
    use base::config::Sources;

    const FULL: &str = "kafka-0.kafka-headless";

    fn advertised(sets: &[&str], canonical: &str) -> Option<String> {
        let sets = sets.iter().map(|&set| set.to_owned()).collect();
        let sources = Sources { sets, hostname: "kafka-0".to_owned(), ..Sources::default() };
        let config = BrokerConfig::load(&sources).unwrap().config;
        to_advertise(&config, "kafka-0", |_| Some(canonical.to_owned()))
    }

    #[test]
    fn listener_without_a_host_advertises_the_full_name() {
        assert_eq!(advertised(&["listeners=PLAINTEXT://:9092"], FULL).as_deref(), Some(FULL));
        assert_eq!(advertised(&["listeners=PLAINTEXT://:9092"], "localhost.localdomain"), None);
        assert_eq!(advertised(&["listeners=PLAINTEXT://other:9092"], FULL), None);
    }

    #[test]
    fn short_name_stays_if_the_certificate_has_only_that() {
        for (hosts, expected) in [(&["kafka-0"][..], None), (&["kafka-0", FULL], Some(FULL))] {
            let issued = Authority::new("ca").unwrap().issue("CN=node", hosts).unwrap();
            let key = format!("ssl.keystore.key={}", issued.key_pem.expose());
            let chain = format!("ssl.keystore.certificate.chain={}", issued.certificate_pem);
            let sets = ["listeners=PLAINTEXT://:9092,SSL://:9094", &key, &chain];
            assert_eq!(advertised(&sets, FULL).as_deref(), expected);
        }
    }
}
