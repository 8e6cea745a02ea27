//! Selection of a protocol that all members support.

use std::collections::BTreeSet;

use protocol::api::join_group::JoinGroupRequestProtocol;

use super::ClassicGroup;
use crate::counts::Counts;

/// The limit on a member's protocols. Real clients offer a handful.
pub(crate) const PROTOCOLS_MAX: usize = 100;

/// The number of classic members that support each protocol.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProtocolCounts {
    members: usize,
    supporters: Counts<String>,
}

impl ProtocolCounts {
    /// Counts a member with these protocols, which may repeat.
    pub(crate) fn add<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        self.members += 1;
        for name in names.collect::<BTreeSet<_>>() {
            self.supporters.add(name.to_owned());
        }
    }

    pub(crate) fn remove<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        self.members -= 1;
        for name in names.collect::<BTreeSet<_>>() {
            self.supporters.remove(name);
        }
    }

    pub(crate) fn members(&self) -> usize {
        self.members
    }

    /// Whether all members support the protocol.
    pub(crate) fn is_common(&self, name: &str) -> bool {
        self.supporters.get(name) == self.members
    }
}

impl ClassicGroup {
    /// Whether a joining member shares the protocol type and at least one protocol with all
    /// members.
    pub(super) fn supports_protocols(
        &self,
        protocol_type: &str,
        protocols: &[JoinGroupRequestProtocol],
    ) -> bool {
        if protocols.len() > PROTOCOLS_MAX {
            return false;
        }
        if self.is_empty() {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols.iter().any(|protocol| self.protocols.is_common(&protocol.name))
    }

    /// Each member votes for its first protocol that all members support. Ties go to the first name
    /// in sort order. `None` for an empty group.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let first = self.members.values().next()?;
        let names = first.protocols.iter().map(|protocol| protocol.name.as_str());
        let mut candidates: Vec<(&str, usize)> =
            names.filter(|name| self.protocols.is_common(name)).map(|name| (name, 0)).collect();
        candidates.sort_unstable();
        for member in self.members.values() {
            let names = member.protocols.iter().map(|protocol| protocol.name.as_str());
            let is_candidate =
                |name| candidates.iter().position(|(candidate, _)| *candidate == name);
            if let Some(choice) = names.filter_map(is_candidate).next() {
                candidates[choice].1 += 1;
            }
        }
        let most = candidates.iter().map(|(_, votes)| *votes).max()?;
        let winner = candidates.iter().find(|(_, votes)| *votes == most);
        winner.map(|(name, _)| (*name).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::ProtocolCounts;

    #[test]
    fn repeated_protocol_counts_once_for_its_member() {
        let mut counts = ProtocolCounts::default();
        counts.add(["range", "sticky", "sticky"].into_iter());
        counts.add(["range"].into_iter());
        assert!(counts.is_common("range") && !counts.is_common("sticky"));

        counts.remove(["range"].into_iter());
        assert!(counts.is_common("sticky"));
    }
}
