//! Selection of a protocol that all members support.

use protocol::api::join_group::JoinGroupRequestProtocol;

use super::ClassicGroup;

/// The limit on a member's protocols. Each is compared with those of every other member; real
/// clients offer a handful.
pub(crate) const PROTOCOLS_MAX: usize = 100;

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
            && protocols.iter().any(|protocol| self.all_members_support(&protocol.name))
    }

    fn all_members_support(&self, protocol_name: &str) -> bool {
        self.members.values().all(|member| member.supports_protocol(protocol_name))
    }

    /// Each member votes for its first protocol that all members support. Ties go to the first name
    /// in sort order. `None` for an empty group.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let first = self.members.values().next()?;
        let names = first.protocols.iter().map(|protocol| protocol.name.as_str());
        let mut candidates: Vec<(&str, usize)> =
            names.filter(|name| self.all_members_support(name)).map(|name| (name, 0)).collect();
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
