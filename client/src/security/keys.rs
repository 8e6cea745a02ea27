//! Kafka's client properties, by the names of the Java client and of librdkafka.
//!
//! A key about security is honoured, is known to change nothing here, or is an error.

mod inline;

use std::{collections::BTreeMap, path::Path};

use kerberos::{Keys, Settings};
use sasl::{Login, Mechanism, jaas};

pub(super) use self::inline::inline;
use super::{ClientCredentials, Sasl, Security, SecurityError, Tls, TlsBuilder, files};

const PROTOCOL: &str = "security.protocol";
const JAAS: &str = "sasl.jaas.config";
const KERBEROS_SERVICE: &str = "sasl.kerberos.service.name";
const KERBEROS_KEYTAB: &str = "sasl.kerberos.keytab";
const KERBEROS_PRINCIPAL: &str = "sasl.kerberos.principal";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// A key with one of these prefixes is about security.
const PREFIXES: [&str; 7] =
    ["security.", "ssl.", "ssl_", "sasl.", "enable.ssl.", "enable.sasl.", "https."];

/// The keys that are read here, beside Java's `ssl.*` keys.
const READ: [&str; 27] = [
    PROTOCOL,
    "ssl.ca.location",
    "ssl.ca.pem",
    "ssl.certificate.location",
    "ssl.certificate.pem",
    "ssl.key.location",
    "ssl.key.pem",
    "sasl.mechanism",
    "sasl.mechanisms",
    JAAS,
    "sasl.username",
    "sasl.password",
    KERBEROS_SERVICE,
    KERBEROS_KEYTAB,
    KERBEROS_PRINCIPAL,
    TOKEN_URL,
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.client.id",
    "sasl.oauthbearer.client.secret",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.extensions",
    "sasl.oauthbearer.header.urlencode",
    "https.ca.location",
    "https.ca.pem",
    // The broker reads the claims of a token.
    "sasl.oauthbearer.scope.claim.name",
    "sasl.oauthbearer.sub.claim.name",
];

/// The prefixes of keys that only tune another client.
const WITHOUT_EFFECT: [&str; 6] = [
    "sasl.kerberos.",
    "sasl.login.refresh.",
    "sasl.login.retry.",
    "sasl.login.connect.timeout.ms",
    "sasl.login.read.timeout.ms",
    "ssl.secure.random.implementation",
];

/// Keys that are accepted only with the values that describe this client. Kafka's own classes are
/// listed without their package.
const FIXED: [(&str, &[&str]); 7] = [
    ("enable.ssl.certificate.verification", &["true"]),
    ("enable.sasl.oauthbearer.unsecure.jwt", &["false"]),
    ("sasl.oauthbearer.method", &["oidc", "default"]),
    ("sasl.oauthbearer.grant.type", &["client_credentials"]),
    ("sasl.login.callback.handler.class", &["OAuthBearerLoginCallbackHandler"]),
    (
        "sasl.oauthbearer.jwt.retriever.class",
        &["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"],
    ),
    ("sasl.oauthbearer.jwt.validator.class", &["DefaultJwtValidator", "ClientJwtValidator"]),
];

/// Properties by key. It has no `Debug`, because values may be secrets.
struct Properties(BTreeMap<String, String>);

pub(super) fn parse(properties: BTreeMap<String, String>) -> Result<Security, SecurityError> {
    let properties = Properties::checked(properties)?;
    let (uses_sasl, uses_tls) = properties.protocol()?;
    Ok(Security {
        sasl: uses_sasl.then(|| properties.sasl()).transpose()?,
        tls: uses_tls.then(|| properties.tls()?.build()).transpose()?,
    })
}

/// Java takes the identity provider's stores from the JAAS entry, not from the client's keys.
fn provider_tls(entry: Option<&jaas::Entry>) -> TlsBuilder {
    let options = entry.into_iter().flat_map(|entry| entry.options_with_prefix("ssl."));
    options.fold(Tls::builder(), |tls, (key, value)| tls.set(&format!("ssl.{key}"), value))
}

impl Properties {
    fn checked(properties: BTreeMap<String, String>) -> Result<Self, SecurityError> {
        let properties = Self(properties);
        for (key, value) in properties.about_security() {
            properties.check(key, value)?;
        }
        Ok(properties)
    }

    /// A value, unless it is empty.
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// The value of the one key that is set, among several names of one setting.
    fn one_of(&self, keys: &[&'static str]) -> Result<Option<(&'static str, &str)>, SecurityError> {
        let mut set = keys.iter().filter_map(|key| Some((*key, self.get(key)?)));
        let Some(first) = set.next() else { return Ok(None) };
        match set.find(|(_, value)| *value != first.1) {
            Some((other, _)) => Err(SecurityError::of(first.0, format!("conflicts with {other}"))),
            None => Ok(Some(first)),
        }
    }

    fn about_security(&self) -> impl Iterator<Item = (&str, &str)> {
        let set = self.0.iter().map(|(key, value)| (key.as_str(), value.trim()));
        set.filter(|(key, value)| {
            !value.is_empty() && PREFIXES.iter().any(|prefix| key.starts_with(prefix))
        })
    }

    fn check(&self, key: &str, value: &str) -> Result<(), SecurityError> {
        let refuse = |reason: &str| Err(SecurityError::of(key.escape_debug(), reason));
        if self.get("config.providers").is_some() && value.contains("${") {
            return refuse("this client has no config providers; set the value itself");
        }
        if let Some((_, allowed)) = FIXED.iter().find(|(fixed, _)| *fixed == key) {
            let name = match value.starts_with("org.apache.kafka.") {
                true => value.rsplit('.').next().unwrap_or(value),
                false => value,
            };
            return match allowed.iter().any(|own| own.eq_ignore_ascii_case(name)) {
                true => Ok(()),
                false => refuse(&format!("this client supports only {}", allowed.join(" or "))),
            };
        }
        let is_known = READ.contains(&key)
            || tls::KEYS.contains(&key)
            || WITHOUT_EFFECT.iter().any(|prefix| key.starts_with(prefix));
        if is_known { Ok(()) } else { refuse("this client does not support the key") }
    }

    /// Whether the protocol has SASL, and whether it has TLS.
    fn protocol(&self) -> Result<(bool, bool), SecurityError> {
        let Some(protocol) = self.get(PROTOCOL) else {
            // Kafka's clients would ignore the other keys, and connect in plaintext.
            return match self.about_security().next() {
                Some((key, _)) => Err(SecurityError::of(
                    key,
                    format!("it has no effect without {PROTOCOL}=SSL, SASL_SSL or SASL_PLAINTEXT"),
                )),
                None => Ok((false, false)),
            };
        };
        match protocol.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => Ok((false, false)),
            "SSL" => Ok((false, true)),
            "SASL_PLAINTEXT" => Ok((true, false)),
            "SASL_SSL" => Ok((true, true)),
            _ => Err(SecurityError::of(
                PROTOCOL,
                "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
            )),
        }
    }

    /// Java's keys, with librdkafka's translated into them.
    fn tls(&self) -> Result<TlsBuilder, SecurityError> {
        const ALGORITHM: &str = "ssl.endpoint.identification.algorithm";
        let java = self.0.iter().filter(|(key, _)| tls::KEYS.contains(&key.as_str()));
        let mut tls = java.fold(Tls::builder(), |tls, (key, value)| tls.set(key, value));
        if self.get(ALGORITHM).is_some_and(|name| name.eq_ignore_ascii_case("none")) {
            tls = tls.without_host_name_verification();
        }
        let trusted = ["ssl.truststore.location", "ssl.truststore.certificates"];
        self.one_of(&[trusted[0], trusted[1], "ssl.ca.location", "ssl.ca.pem"])?;
        if let Some(certificates) = self.pem("ssl.ca.location", "ssl.ca.pem")? {
            tls = tls.trust_pem(certificates);
        }
        self.one_of(&[
            "ssl.keystore.location",
            "ssl.keystore.key",
            "ssl.key.location",
            "ssl.key.pem",
        ])?;
        let chain = self.pem("ssl.certificate.location", "ssl.certificate.pem")?;
        match (chain, self.pem("ssl.key.location", "ssl.key.pem")?) {
            (Some(chain), Some(key)) => Ok(tls.identity_pem(chain, key)),
            (None, None) => Ok(tls),
            (Some(_), None) => {
                Err(SecurityError::of("ssl.key.location", "the certificate needs its key"))
            }
            (None, Some(_)) => {
                Err(SecurityError::of("ssl.certificate.location", "the key needs its certificate"))
            }
        }
    }

    /// The PEM text of a pair of librdkafka's keys.
    fn pem(
        &self,
        location: &'static str,
        inline: &'static str,
    ) -> Result<Option<String>, SecurityError> {
        let text = match self.one_of(&[location, inline])? {
            // `probe` selects the system's authorities.
            None | Some((_, "probe")) => return Ok(None),
            Some((key, text)) if key == inline => Ok(text.to_owned()),
            // The error for a missing file would quote the text, which may be a private key.
            Some((_, text)) if text.contains("-----BEGIN") => {
                Err(format!("the value is PEM text, which belongs in {inline}"))
            }
            Some((_, path)) if Path::new(path).is_dir() => files::read_certificates(path.as_ref()),
            Some((_, path)) => files::read_text(path.as_ref()),
        };
        text.map(Some).map_err(|reason| SecurityError::of(location, reason))
    }

    fn sasl(&self) -> Result<Sasl, SecurityError> {
        const EXPECTED: &str =
            "expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI";
        let named = self.one_of(&["sasl.mechanism", "sasl.mechanisms"])?;
        let (key, name) = named.unwrap_or(("sasl.mechanism", "GSSAPI"));
        let mechanism = Mechanism::from_name(&name.to_ascii_uppercase())
            .ok_or_else(|| SecurityError::of(key, EXPECTED))?;
        let entry = self.get(JAAS).map(jaas::parse).transpose();
        let entry = entry.map_err(|error| SecurityError::of(JAAS, error))?;
        if mechanism == Mechanism::OAuthBearer {
            return self.oauth(entry.as_ref());
        }
        if mechanism == Mechanism::Gssapi {
            // A login that was meant to have a password should not fail with a message about tickets.
            let has_module = entry.as_ref().map(|entry| entry.module == mechanism.login_module());
            let has_key =
                || self.about_security().any(|(key, _)| key.starts_with("sasl.kerberos."));
            if named.is_none() && !has_module.unwrap_or_else(has_key) {
                return Err(SecurityError::of(key, format!("it is not set; {EXPECTED}")));
            }
            return self.kerberos(entry.as_ref()).map(Sasl::from);
        }
        self.one_of(&[JAAS, "sasl.username"])?;
        if let Some(entry) = entry {
            let login = Login::from_jaas(mechanism, &entry);
            return login.map(Sasl::from).map_err(|error| SecurityError::of(JAAS, error));
        }
        let user = self.get("sasl.username").ok_or_else(|| {
            SecurityError::of(
                JAAS,
                format!("{mechanism} needs it, or sasl.username and sasl.password"),
            )
        })?;
        let password = self.0.get("sasl.password").filter(|password| !password.is_empty());
        let password =
            password.ok_or_else(|| SecurityError::of("sasl.password", "sasl.username needs it"))?;
        Ok(match mechanism.scram() {
            Some(algorithm) => Login::scram(algorithm, user, password).into(),
            None => Sasl::plain(user, password),
        })
    }

    fn kerberos(&self, entry: Option<&jaas::Entry>) -> Result<Settings, SecurityError> {
        const SERVICE_DEFAULT: &str = "kafka";
        self.one_of(&[JAAS, KERBEROS_KEYTAB])?;
        let service = self.get(KERBEROS_SERVICE);
        if let Some(entry) = entry {
            return Settings::from_jaas(entry, service, SERVICE_DEFAULT)
                .map_err(|reason| SecurityError::of(JAAS, reason));
        }
        Ok(Settings {
            service: service.unwrap_or(SERVICE_DEFAULT).to_owned(),
            principal: self.get(KERBEROS_PRINCIPAL).map(str::to_owned),
            keys: self
                .get(KERBEROS_KEYTAB)
                .map_or(Keys::TicketCache(None), |it| Keys::Keytab(it.to_owned())),
        })
    }

    fn oauth(&self, entry: Option<&jaas::Entry>) -> Result<Sasl, SecurityError> {
        let module = Mechanism::OAuthBearer.login_module();
        if entry.is_some_and(|entry| entry.module != module) {
            return Err(SecurityError::of(JAAS, format!("OAUTHBEARER needs the module {module}")));
        }
        let url = self.get(TOKEN_URL).ok_or_else(|| {
            let reason = "OAUTHBEARER needs the identity provider's https URL, or file:PATH for a \
                          token in a file; unsigned tokens are not supported";
            SecurityError::of(TOKEN_URL, reason)
        })?;
        let mut sasl = match url.strip_prefix("file:") {
            Some(path) => {
                let path = path.strip_prefix("//").unwrap_or(path);
                files::read_text(path.as_ref())
                    .map_err(|reason| SecurityError::of(TOKEN_URL, reason))?;
                Sasl::oauth_token_file(path)
            }
            None => Sasl::oauth_client_credentials(self.client_credentials(url, entry)?),
        };
        for (name, value) in entry.map(sasl::oauthbearer::extensions).unwrap_or_default() {
            sasl = sasl.with_extension(name, value);
        }
        const EXTENSIONS: &str = "sasl.oauthbearer.extensions";
        for pair in self.get(EXTENSIONS).into_iter().flat_map(|list| list.split(',')) {
            let (name, value) = pair
                .split_once('=')
                .ok_or_else(|| SecurityError::of(EXTENSIONS, "expected name=value,.."))?;
            sasl = sasl.with_extension(name.trim(), value.trim());
        }
        Ok(sasl)
    }

    fn client_credentials(
        &self,
        url: &str,
        entry: Option<&jaas::Entry>,
    ) -> Result<ClientCredentials, SecurityError> {
        let option = |name: &str| entry.and_then(|entry| entry.option(name));
        let required = |keys: [&'static str; 2], name: &str| {
            let value = self.one_of(&keys)?.map(|(_, value)| value).or_else(|| option(name));
            value.ok_or_else(|| {
                SecurityError::of(keys[0], format!("a token request needs it, or {name} in {JAAS}"))
            })
        };
        let id = required(
            ["sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"],
            "clientId",
        )?;
        let secret = required(
            ["sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"],
            "clientSecret",
        )?;
        let mut tls = provider_tls(entry);
        if let Some(certificates) = self.pem("https.ca.location", "https.ca.pem")? {
            tls = tls.trust_pem(certificates);
        }
        let mut credentials = ClientCredentials::with_tls(url, id, secret, tls)?;
        credentials.encodes_header = self
            .get("sasl.oauthbearer.header.urlencode")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(match self.get("sasl.oauthbearer.scope").or_else(|| option("scope")) {
            Some(scope) => credentials.with_scope(scope),
            None => credentials,
        })
    }
}

#[cfg(test)]
mod tests;
