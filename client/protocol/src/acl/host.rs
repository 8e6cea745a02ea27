//! The host of an ACL: `*`, an IP address, or a CIDR range.

use std::net::IpAddr;

use super::WILDCARD;

/// The client addresses to which an ACL applies.
///
/// An IPv6 address matches in any spelling, where Kafka compares texts. An IPv4-mapped address
/// (`::ffff:10.0.0.1`) is the IPv4 address. Otherwise a range has addresses of one family only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPattern {
    /// The first and the last address. IPv4 addresses sort before IPv6 addresses.
    first: IpAddr,
    last: IpAddr,
}

/// The length of the prefix `::ffff:0:0/96` of IPv4-mapped addresses.
const MAPPED_PREFIX_BITS: u32 = 96;

impl HostPattern {
    /// Every address.
    pub const ANY: Self = Self {
        first: IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED),
        last: IpAddr::V6(std::net::Ipv6Addr::from_bits(u128::MAX)),
    };

    /// Parses an ACL's host. Any other text, such as a host name, matches no address.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text == WILDCARD {
            return Some(Self::ANY);
        }
        let Some((address, prefix)) = text.split_once('/') else {
            let address = parse_address(text)?.to_canonical();
            return Some(Self { first: address, last: address });
        };
        let is_number = prefix.bytes().all(|byte| byte.is_ascii_digit());
        let prefix: u32 = prefix.parse().ok().filter(|_| is_number)?;
        match parse_address(address)? {
            IpAddr::V6(v6) if prefix >= MAPPED_PREFIX_BITS && v6.to_ipv4_mapped().is_some() => {
                Self::range(v6.to_canonical(), prefix - MAPPED_PREFIX_BITS)
            }
            address => Self::range(address, prefix),
        }
    }

    fn range(address: IpAddr, prefix: u32) -> Option<Self> {
        let (first, last) = match address {
            IpAddr::V4(v4) if prefix <= u32::BITS => {
                let (bits, free) = (v4.to_bits(), u32::MAX.checked_shr(prefix).unwrap_or(0));
                (IpAddr::V4((bits & !free).into()), IpAddr::V4((bits | free).into()))
            }
            IpAddr::V6(v6) if prefix <= u128::BITS => {
                let (bits, free) = (v6.to_bits(), u128::MAX.checked_shr(prefix).unwrap_or(0));
                (IpAddr::V6((bits & !free).into()), IpAddr::V6((bits | free).into()))
            }
            _ => return None,
        };
        Some(Self { first, last })
    }

    /// The address, if the pattern matches only one.
    #[must_use]
    pub fn single_address(&self) -> Option<IpAddr> {
        (self.first == self.last).then_some(self.first)
    }

    /// Whether the pattern includes an address.
    #[must_use]
    #[inline]
    pub fn matches(&self, address: IpAddr) -> bool {
        (self.first..=self.last).contains(&address.to_canonical())
    }
}

/// Ignores the zone of an IPv6 address (`%eth0`), which Kafka's spelling of a link-local one has.
fn parse_address(text: &str) -> Option<IpAddr> {
    match text.split_once('%') {
        Some((address, _)) => address.parse().ok().map(IpAddr::V6),
        None => text.parse().ok(),
    }
}
