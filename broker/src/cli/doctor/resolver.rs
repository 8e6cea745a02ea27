//! Host name lookups with a time limit.

use std::{
    net::{IpAddr, ToSocketAddrs as _},
    time::Duration,
};

use super::bounded;

/// The time limit of a lookup, and of the requests to one address.
pub(super) const NETWORK_TIME_MAX: Duration = Duration::from_secs(5);

/// A host's addresses, or the reason why it has none.
pub(super) async fn resolve(host: &str) -> Result<Vec<IpAddr>, String> {
    let name = (host.to_owned(), 0);
    match bounded(NETWORK_TIME_MAX, move || name.to_socket_addrs()).await {
        Some(Ok(addresses)) => Ok(addresses.map(|address| address.ip().to_canonical()).collect()),
        Some(Err(error)) => Err(error.to_string()),
        None => Err(format!("no response from DNS within {} s", NETWORK_TIME_MAX.as_secs())),
    }
}

/// Whether a host means the local machine wherever it is resolved.
pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}
