//! The syntax of the connection limits that apply to one listener or to one host.

/// The keys that `listener.name.NAME.` can prefix.
const LISTENER_LIMITS: [&str; 2] = ["max.connections", "max.connection.creation.rate"];

/// For a connection limit of one listener, the key without its `listener.name.NAME.` prefix.
#[must_use]
pub fn listener_limit_key(name: &str) -> Option<&str> {
    let (_, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    LISTENER_LIMITS.contains(&key).then_some(key)
}

/// Parses the `host:limit` pairs of `max.connections.per.ip.overrides`.
///
/// # Errors
/// The first malformed pair.
pub fn parse_host_limits(text: &str) -> Result<Vec<(&str, usize)>, &str> {
    fn parse(pair: &str) -> Option<(&str, usize)> {
        let (host, limit) = pair.rsplit_once(':')?;
        let host = host.trim().trim_start_matches('[').trim_end_matches(']');
        let limit = limit.trim().parse().ok()?;
        (!host.is_empty()).then_some((host, limit))
    }
    let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
    pairs.map(|pair| parse(pair).ok_or(pair)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connection_limits_have_a_listener_prefix() {
        assert_eq!(listener_limit_key("listener.name.a.max.connections"), Some("max.connections"));
        for name in ["max.connections", "listener.name.a.max.connections.per.ip", "listener.name."]
        {
            assert_eq!(listener_limit_key(name), None, "{name}");
        }
    }

    #[test]
    fn host_limits_are_pairs() {
        assert_eq!(parse_host_limits(" a:1, [::1]:0,"), Ok(vec![("a", 1), ("::1", 0)]));
        for pair in ["a", ":1", "a:-1"] {
            assert_eq!(parse_host_limits(pair), Err(pair));
        }
    }
}
