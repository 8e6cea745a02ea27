//! The settings with which a listener validates OAUTHBEARER tokens.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use protocol::Secret;
use sasl::{Mechanism, jwt::Rules};

use super::{DefaultTrust, jaas::Modules, lookup::Lookup};

pub(super) const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// The shortest time between two scheduled fetches of a JWKS.
const FETCH_INTERVAL_MIN: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuthSettings {
    pub rules: Rules,
    pub(crate) jwks: JwksSource,
    /// The key that names the JWKS. Messages give it instead of the URL, which may hold a secret.
    pub(crate) jwks_key: String,
    /// The `ssl.*` keys of the trust store for an https URL.
    pub(crate) trust_store: BTreeMap<&'static str, Secret<String>>,
    /// The same for the JVM's default trust store. Without one, the system's roots are trusted too.
    pub(crate) default_trust: BTreeMap<&'static str, Secret<String>>,
    pub(crate) refresh_interval: Duration,
    pub(crate) retry_backoff: Duration,
    pub(crate) retry_backoff_max: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JwksSource {
    File(PathBuf),
    Url { url: Secret<String>, is_https: bool },
}

impl OAuthSettings {
    pub(super) fn new(
        lookup: Lookup<'_>,
        modules: &Modules,
        default_trust: DefaultTrust,
        warnings: &mut Vec<String>,
    ) -> Result<Self, String> {
        let (jwks_key, listener) = (lookup.key(URL), lookup.listener);
        let url = lookup.text(URL).ok_or_else(|| {
            format!(
                "{jwks_key} isn't set, but listener {listener} has OAUTHBEARER; unsecured JWTs are \
                 never accepted, so set it to the JWKS of the identity provider"
            )
        })?;
        let jwks = JwksSource::parse(url)
            .ok_or_else(|| format!("{jwks_key}: expected an https://, http:// or file:/ URL"))?;
        if matches!(jwks, JwksSource::Url { is_https: false, .. }) {
            warnings.push(format!(
                "{jwks_key} uses http: anyone who can alter that response can log in as any user"
            ));
        }
        let issuer = lookup.text("sasl.oauthbearer.expected.issuer").map(str::to_owned);
        let audiences = lookup.list("sasl.oauthbearer.expected.audience");
        let audiences = (!audiences.is_empty()).then_some(audiences);
        for (claim, is_checked) in [("issuer", issuer.is_some()), ("audience", audiences.is_some())]
        {
            let expected = lookup.key(&format!("sasl.oauthbearer.expected.{claim}"));
            let waiver = format!("sasl.oauthbearer.allow.unverified.{claim}");
            match (is_checked, lookup.boolean(&waiver)) {
                (true, _) => {}
                (false, true) => warnings.push(format!(
                    "{waiver}=true: listener {listener} accepts tokens with any {claim}"
                )),
                (false, false) => {
                    return Err(format!(
                        "{expected} isn't set, so listener {listener} would accept tokens with any \
                         {claim}; set it, or set {waiver}=true"
                    ));
                }
            }
        }
        let mut rules = Rules::new(issuer, audiences);
        if let Some(claim) = lookup.text("sasl.oauthbearer.sub.claim.name") {
            claim.clone_into(&mut rules.subject_claim);
        }
        let negative = |name: &str| format!("{}: the value can't be negative", lookup.key(name));
        let skew = "sasl.oauthbearer.clock.skew.seconds";
        let seconds = u64::try_from(lookup.number(skew)).map_err(|_| negative(skew))?;
        rules.clock_skew = Duration::from_secs(seconds);
        let interval = |name: &str| {
            let name = format!("sasl.oauthbearer.jwks.endpoint.{name}");
            lookup.millis(&name).map(|it| it.max(FETCH_INTERVAL_MIN)).ok_or_else(|| negative(&name))
        };
        Ok(Self {
            rules,
            jwks,
            jwks_key,
            trust_store: trust_store(lookup, modules),
            default_trust: default_trust.into_iter().collect(),
            refresh_interval: interval("refresh.ms")?,
            retry_backoff: interval("retry.backoff.ms")?,
            retry_backoff_max: interval("retry.backoff.max.ms")?,
        })
    }
}

/// The trust store among the login module's options, where Kafka has it, or else the listener's.
fn trust_store(lookup: Lookup<'_>, modules: &Modules) -> BTreeMap<&'static str, Secret<String>> {
    let keys = [
        "ssl.truststore.location",
        "ssl.truststore.certificates",
        "ssl.truststore.type",
        "ssl.truststore.password",
    ];
    let mut entries = modules.of(Mechanism::OAuthBearer);
    let entry = entries.find(|entry| keys[..2].iter().any(|key| entry.option(key).is_some()));
    let value = |key: &str| entry.map_or_else(|| lookup.text(key), |entry| entry.option(key));
    keys.into_iter().filter_map(|key| Some((key, Secret::new(value(key)?.to_owned())))).collect()
}

impl JwksSource {
    fn parse(url: &str) -> Option<Self> {
        let (scheme, rest) = url.split_once(':')?;
        match scheme.to_ascii_lowercase().as_str() {
            "file" => {
                let path = rest.strip_prefix("//").unwrap_or(rest).replace("%20", " ");
                path.starts_with('/').then(|| Self::File(path.into()))
            }
            scheme @ ("http" | "https") if rest.starts_with("//") => {
                Some(Self::Url { url: Secret::new(url.to_owned()), is_https: scheme == "https" })
            }
            _ => None,
        }
    }
}
