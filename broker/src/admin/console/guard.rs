//! The rules that decide which requests the console serves.
//!
//! They protect it from other sites in an operator's browser, which may need no login, or sends a
//! saved one unasked. The Host rule stops DNS rebinding, in which a foreign name resolves to this
//! node. The Origin and Sec-Fetch-Site rules stop requests that a foreign page sends to the node's
//! own address. An action also needs a content type and a header that a foreign page can send only
//! after a CORS preflight, which the console never grants.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use base::config::{ConsoleSettings, RecordsAccess};
use hyper::{
    header::{CONTENT_TYPE, HOST, ORIGIN},
    http::request::Parts,
};

/// Headers by which a proxy reveals that the peer address is not the client's.
const PROXY_HEADERS: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// The header that every action must have, with any value.
const ACTION_HEADER: &str = "x-ottla-action";

/// The reason that a request is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the request needs exactly one Host header, with a host and an optional port")]
    MalformedHost,
    #[error(
        "{0} is not a name of this node; use an IP address or localhost, or add the name to \
         ottla.console.allowed.hosts"
    )]
    ForeignHost(String),
    #[error(
        "requests from another origin are refused; if a proxy serves the console, add its name to \
         ottla.console.allowed.hosts"
    )]
    ForeignOrigin,
    #[error("requests from another site are refused")]
    CrossSite,
    #[error("records are not shown on this node: ottla.console.records.access=none")]
    RecordsOff,
    #[error(
        "records are shown only at localhost or a loopback address, without a proxy; use an SSH \
         tunnel or a port forward, or set ottla.console.records.access=all (in a container, \
         OTTLA_CONSOLE_RECORDS_ACCESS=all)"
    )]
    RecordsNotLoopback,
    #[error(
        "actions are allowed only at localhost or a loopback address, without a proxy; use an SSH \
         tunnel or a port forward, or set ottla.console.actions.access=all"
    )]
    ActionsNotLoopback,
    #[error("an action needs the headers Content-Type: application/json and X-Ottla-Action")]
    NotAnAction,
}

/// Checks a request for a page or one of its files. A link from another site may open a page.
pub(super) fn check_page(head: &Parts, settings: &ConsoleSettings) -> Result<(), Refusal> {
    let authority = authority(head)?;
    let host = Host::parse(authority).ok_or(Refusal::MalformedHost)?;
    if let Host::Name(name) = host
        && name != "localhost"
        && !settings.own_hosts.contains(&name)
        && !is_listed(&name, settings)
    {
        return Err(Refusal::ForeignHost(name));
    }
    for origin in head.headers.get_all(ORIGIN) {
        if !origin.to_str().is_ok_and(|origin| is_own_origin(origin, authority, settings)) {
            return Err(Refusal::ForeignOrigin);
        }
    }
    Ok(())
}

/// Checks a request for `/api/`. Browsers send no Origin with some GET requests, such as an image's.
pub(super) fn check_api(head: &Parts, settings: &ConsoleSettings) -> Result<(), Refusal> {
    check_page(head, settings)?;
    let mut sites = head.headers.get_all("sec-fetch-site").iter();
    // `none` is an address that the user typed.
    match sites.all(|site| site == "same-origin" || site == "none") {
        true => Ok(()),
        false => Err(Refusal::CrossSite),
    }
}

/// Checks whether a request may read records.
pub(super) fn check_records(
    head: &Parts,
    peer: IpAddr,
    access: RecordsAccess,
) -> Result<(), Refusal> {
    match access {
        _ if admits(access, head, peer) => Ok(()),
        RecordsAccess::None => Err(Refusal::RecordsOff),
        _ => Err(Refusal::RecordsNotLoopback),
    }
}

/// Checks a POST request for an action, on a node that has actions.
pub(super) fn check_action(
    head: &Parts,
    peer: IpAddr,
    settings: &ConsoleSettings,
) -> Result<(), Refusal> {
    check_page(head, settings)?;
    if !head.headers.get_all("sec-fetch-site").iter().all(|site| site == "same-origin") {
        return Err(Refusal::CrossSite);
    }
    let content_type = head.headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    let media_type = content_type.and_then(|it| it.split(';').next()).unwrap_or_default();
    if !media_type.trim().eq_ignore_ascii_case("application/json")
        || !head.headers.contains_key(ACTION_HEADER)
    {
        return Err(Refusal::NotAnAction);
    }
    admits(settings.actions_access, head, peer).then_some(()).ok_or(Refusal::ActionsNotLoopback)
}

/// Whether a request's client is among those that `access` names.
pub(super) fn admits(access: RecordsAccess, head: &Parts, peer: IpAddr) -> bool {
    match access {
        RecordsAccess::All => true,
        RecordsAccess::Loopback => {
            // A proxy or sidecar on this machine also connects from loopback. Most either add a
            // header, or pass on the Host that the remote client used.
            let is_proxied = PROXY_HEADERS.iter().any(|name| head.headers.contains_key(*name));
            let host = authority(head).ok().and_then(Host::parse);
            let names_loopback = host.is_some_and(|it| it.is_loopback());
            peer.to_canonical().is_loopback() && names_loopback && !is_proxied
        }
        _ => false,
    }
}

/// The Host header, which a target in absolute form must agree with.
fn authority(head: &Parts) -> Result<&str, Refusal> {
    let mut values = head.headers.get_all(HOST).iter();
    let (Some(only), None) = (values.next(), values.next()) else {
        return Err(Refusal::MalformedHost);
    };
    let text = only.to_str().map_err(|_| Refusal::MalformedHost)?;
    match head.uri.authority() {
        Some(target) if !target.as_str().eq_ignore_ascii_case(text) => Err(Refusal::MalformedHost),
        _ => Ok(text),
    }
}

/// An IP address is no proof here, unlike in Host: any site can be served from one.
fn is_own_origin(origin: &str, authority: &str, settings: &ConsoleSettings) -> bool {
    let Some(("http" | "https", theirs)) = origin.split_once("://") else { return false };
    // A proxy may replace Host with the node's address, and pass on its own origin.
    theirs.eq_ignore_ascii_case(authority)
        || matches!(Host::parse(theirs), Some(Host::Name(name)) if is_listed(&name, settings))
}

fn is_listed(name: &str, settings: &ConsoleSettings) -> bool {
    settings.allowed_hosts.iter().any(|allowed| match allowed.strip_prefix('*') {
        Some(dot_and_domain) => name.ends_with(dot_and_domain),
        None => name == allowed,
    })
}

enum Host {
    Address(IpAddr),
    /// In lower case, without a trailing dot.
    Name(String),
}

impl Host {
    /// Parses `host` or `host:port`. The port may be any, because tunnels and proxies change it.
    fn parse(authority: &str) -> Option<Self> {
        let host = match authority.rsplit_once(':') {
            Some((host, port)) if port.parse::<u16>().is_ok() => host,
            _ => authority,
        };
        if let Some(bracketed) = host.strip_prefix('[') {
            let address: Ipv6Addr = bracketed.strip_suffix(']')?.parse().ok()?;
            return Some(Self::Address(address.into()));
        }
        if let Ok(address) = host.parse::<Ipv4Addr>() {
            return Some(Self::Address(address.into()));
        }
        let name = host.strip_suffix('.').unwrap_or(host);
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        (!name.is_empty() && name.chars().all(is_name_char))
            .then(|| Self::Name(name.to_ascii_lowercase()))
    }

    fn is_loopback(&self) -> bool {
        match self {
            Self::Address(address) => address.to_canonical().is_loopback(),
            Self::Name(name) => name == "localhost",
        }
    }
}

#[cfg(test)]
mod tests {
    use base::config::{BrokerConfig, Sources};

    use super::*;

    fn settings() -> ConsoleSettings {
        let mut settings = BrokerConfig::load(&Sources::default()).unwrap().config.console;
        settings.records_access = RecordsAccess::Loopback;
        settings.actions_access = RecordsAccess::Loopback;
        settings.allowed_hosts =
            vec!["proxy.example.com".to_owned(), "*.ops.example.com".to_owned()];
        settings.own_hosts = ["node-1.example.com".to_owned()].into();
        settings
    }

    fn head(headers: &[(&str, &str)]) -> Parts {
        let request = hyper::Request::get("/api/cluster");
        let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    fn api(headers: &[(&str, &str)]) -> Result<(), Refusal> {
        check_api(&head(headers), &settings())
    }

    #[test]
    fn addresses_and_own_or_listed_names_are_accepted() {
        for host in [
            "127.0.0.1:9644",
            "192.0.2.7",
            "[::1]:9644",
            "[::1]",
            "LocalHost:1",
            "node-1.example.com.:9644",
            "proxy.example.com",
            "a.b.ops.example.com",
        ] {
            assert_eq!(api(&[("host", host)]), Ok(()), "{host}");
        }
    }

    #[test]
    fn foreign_names_are_refused() {
        for host in [
            "example.org",
            "localhost.example.org",
            "127.0.0.1.example.org",
            "ops.example.com",
            "devops.example.com",
            "a.proxy.example.com",
        ] {
            assert_eq!(api(&[("host", host)]), Err(Refusal::ForeignHost(host.to_owned())));
        }
    }

    #[test]
    fn missing_repeated_and_malformed_hosts_are_refused() {
        assert_eq!(api(&[]), Err(Refusal::MalformedHost));
        assert_eq!(api(&[("host", "localhost"), ("host", "a")]), Err(Refusal::MalformedHost));
        for host in ["", ":1", "::1", "[::1", "a@localhost", "localhost:x", "<b>", "localhost/a"] {
            assert_eq!(api(&[("host", host)]), Err(Refusal::MalformedHost), "{host}");
        }
        let mut absolute = head(&[("host", "localhost")]);
        absolute.uri = "http://example.org/api/cluster".parse().unwrap();
        assert_eq!(check_api(&absolute, &settings()), Err(Refusal::MalformedHost));
    }

    #[test]
    fn origin_must_match_the_host_or_be_listed() {
        let from = |origin| api(&[("host", "127.0.0.1:9644"), ("origin", origin)]);
        assert_eq!(from("http://127.0.0.1:9644"), Ok(()));
        assert_eq!(from("https://proxy.example.com"), Ok(()));
        for origin in ["null", "http://127.0.0.1:3000", "http://192.0.2.7", "http://localhost", ""]
        {
            assert_eq!(from(origin), Err(Refusal::ForeignOrigin), "{origin}");
        }
    }

    #[test]
    fn another_site_may_link_to_a_page_but_not_call_the_api() {
        for site in ["cross-site", "same-site"] {
            let headers = [("host", "localhost"), ("sec-fetch-site", site)];
            assert_eq!(check_page(&head(&headers), &settings()), Ok(()));
            assert_eq!(api(&headers), Err(Refusal::CrossSite));
        }
        for site in ["same-origin", "none"] {
            assert_eq!(api(&[("host", "localhost"), ("sec-fetch-site", site)]), Ok(()));
        }
    }

    #[test]
    fn records_need_a_direct_loopback_client_by_default() {
        let read = |peer: &str, headers: &[(&str, &str)]| {
            check_records(&head(headers), peer.parse().unwrap(), RecordsAccess::Loopback)
        };
        let local = ("host", "localhost:9644");
        for peer in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(read(peer, &[local]), Ok(()), "{peer}");
        }
        let refused = Err(Refusal::RecordsNotLoopback);
        assert_eq!(read("192.0.2.7", &[local]), refused);
        assert_eq!(read("127.0.0.6", &[("host", "192.0.2.1:9644")]), refused);
        for name in PROXY_HEADERS {
            assert_eq!(read("127.0.0.1", &[local, (name, "127.0.0.1")]), refused, "{name}");
        }
    }

    #[test]
    fn actions_from_another_machine_need_access_for_all() {
        let json = ("content-type", "application/json; charset=utf-8");
        let head = head(&[("host", "localhost"), json, (ACTION_HEADER, "1")]);
        let remote = "192.0.2.7".parse().unwrap();
        assert_eq!(check_action(&head, remote, &settings()), Err(Refusal::ActionsNotLoopback));
        let mut open = settings();
        open.actions_access = RecordsAccess::All;
        assert_eq!(check_action(&head, remote, &open), Ok(()));
    }

    #[test]
    fn records_can_be_opened_to_all_or_to_none() {
        let local = head(&[("host", "localhost")]);
        let read = |peer: &str, access| check_records(&local, peer.parse().unwrap(), access);
        assert_eq!(read("192.0.2.7", RecordsAccess::All), Ok(()));
        assert_eq!(read("127.0.0.1", RecordsAccess::None), Err(Refusal::RecordsOff));
    }
}
