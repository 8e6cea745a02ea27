//! Host names in certificates: Java's wildcards, and a CA's name constraints on a single host.
//!
//! Path validation compares the constraints with the alternative names. That leaves out a common name
//! without a dot, and the hosts that a partial wildcard covers.

use std::net::IpAddr;

use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};

/// Whether a certificate's DNS name covers a host. As in Java, `*` matches within one label, in any
/// label but the last.
pub(crate) fn covers(pattern: &str, host: &str) -> bool {
    let (pattern, host) = (normalized(pattern), normalized(host));
    let (patterns, labels) = (pattern.split('.'), host.split('.'));
    patterns.clone().next_back().is_some_and(|last| !last.contains('*'))
        && patterns.clone().count() == labels.clone().count()
        && patterns.zip(labels).all(|(pattern, label)| covers_label(pattern, label))
}

fn covers_label(pattern: &str, label: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return pattern == label };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = label.strip_prefix(prefix).and_then(|label| label.strip_suffix(suffix));
    let matched = inner.and_then(|inner| {
        middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))
    });
    !label.is_empty() && matched.is_some()
}

fn normalized(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// Whether a common name has the form of a host name, so that Java applies DNS constraints to it.
pub(crate) fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        label.starts_with(|c: char| c.is_ascii_alphanumeric())
            && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    name.split('.').all(is_label)
}

/// The DNS and IP subtrees of a CA's name constraints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostConstraints {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Subtree {
    Domain(String),
    /// An address followed by its mask.
    Network(Vec<u8>),
}

impl HostConstraints {
    pub(crate) fn new(constraints: &NameConstraints<'_>) -> Self {
        let subtrees = |all: &Option<Vec<GeneralSubtree<'_>>>| {
            let subtree = |subtree: &GeneralSubtree<'_>| match subtree.base {
                GeneralName::DNSName(domain) => Some(Subtree::Domain(normalized(domain))),
                GeneralName::IPAddress(network) => Some(Subtree::Network(network.to_vec())),
                _ => None,
            };
            all.iter().flatten().filter_map(subtree).collect()
        };
        Self {
            permitted: subtrees(&constraints.permitted_subtrees),
            excluded: subtrees(&constraints.excluded_subtrees),
        }
    }

    /// Whether the CA may vouch for a host name or address.
    pub(crate) fn permit(&self, host: &str) -> bool {
        let contains = |subtree: &Subtree| subtree.contains(host);
        let mut permitted = self.permitted.iter().filter_map(contains).peekable();
        (permitted.peek().is_none() || permitted.any(|it| it))
            && !self.excluded.iter().filter_map(contains).any(|it| it)
    }
}

impl Subtree {
    /// `None` if the host is of the other type.
    fn contains(&self, host: &str) -> Option<bool> {
        match (self, host.parse::<IpAddr>()) {
            (Self::Domain(domain), Err(_)) => {
                let host = normalized(host);
                Some(host.strip_suffix(domain).is_some_and(|front| {
                    front.is_empty()
                        || front.ends_with('.')
                        || domain.is_empty()
                        || domain.starts_with('.')
                }))
            }
            (Self::Network(network), Ok(address)) => {
                let address = match address {
                    IpAddr::V4(address) => address.octets().to_vec(),
                    IpAddr::V6(address) => address.octets().to_vec(),
                };
                let (base, mask) = network.split_at(network.len() / 2);
                let mut octets = address.iter().zip(base).zip(mask);
                let is_within = octets.all(|((own, base), mask)| own & mask == base & mask);
                Some(address.len() == base.len() && is_within)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_matches_within_one_label_that_is_not_the_last() {
        for (pattern, host, expected) in [
            ("*.kafka-headless", "kafka-0.kafka-headless", true),
            ("*.Example.com", "A.example.COM.", true),
            ("kafka-*.*.svc", "kafka-0.prod.svc", true),
            ("k*-*0.svc", "kafka-10.svc", true),
            ("kafka*kafka.svc", "kafka.svc", false),
            ("*.example.com", "example.com", false),
            ("*.example.com", ".example.com", false),
            ("*.example.com", "a.b.example.com", false),
            ("*", "localhost", false),
            ("example.*", "example.com", false),
        ] {
            assert_eq!(covers(pattern, host), expected, "{pattern} {host}");
        }
    }

    #[test]
    fn host_must_be_in_a_permitted_subtree_of_its_type_and_in_no_excluded_one() {
        let constraints = HostConstraints {
            permitted: vec![Subtree::Domain("team.example".into())],
            excluded: vec![
                Subtree::Domain(".prod.team.example".into()),
                Subtree::Network(vec![10, 0, 0, 0, 255, 0, 0, 0]),
            ],
        };
        for host in ["team.example", "a.Team.example", "prod.team.example", "11.0.0.1", "::1"] {
            assert!(constraints.permit(host), "{host}");
        }
        for host in ["admin", "ateam.example", "a.prod.team.example", "10.1.2.3"] {
            assert!(!constraints.permit(host), "{host}");
        }
    }
}
