//! Replaces the files that client properties name with their content, as PEM text.

use std::collections::BTreeMap;

use sasl::jaas;

use super::{JAAS, PROTOCOL, Properties, READ, TOKEN_URL, WITHOUT_EFFECT, parse, provider_tls};
use crate::security::SecurityError;

/// The prefixes of the keys that name, hold or unlock a store.
const STORE_KEYS: [&str; 5] =
    ["ssl.keystore.", "ssl.truststore.", "ssl.key.", "ssl.certificate.", "ssl.ca."];

pub(in crate::security) fn inline(
    properties: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, SecurityError> {
    const ALGORITHM: &str = "ssl.endpoint.identification.algorithm";
    let properties = Properties::checked(properties)?;
    let (uses_sasl, uses_tls) = properties.protocol()?;
    if uses_sasl && properties.get(TOKEN_URL).is_some_and(|url| url.starts_with("file:")) {
        let reason = "a token in a file cannot be passed on, because it expires; use the identity \
                      provider's https URL, with a client id and secret";
        return Err(SecurityError::of(TOKEN_URL, reason));
    }
    let mut inlined = properties.0.clone();
    inlined.retain(|key, _| {
        let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| key.starts_with(prefix));
        let is_used = key == PROTOCOL
            || (uses_sasl && key.starts_with("sasl."))
            || (uses_tls && key.starts_with("ssl."));
        is_used
            && properties.get(key).is_some()
            && !has_prefix(&STORE_KEYS)
            && (READ.contains(&&**key) || !has_prefix(&WITHOUT_EFFECT))
    });
    if uses_tls {
        inlined.extend(properties.tls()?.inline_stores()?);
        // This is the only key whose empty value has a meaning.
        if properties.0.contains_key(ALGORITHM) {
            inlined.entry(ALGORITHM.to_owned()).or_insert_with(|| "none".to_owned());
        }
    }
    if uses_sasl {
        if let Some(certificates) = properties.pem("https.ca.location", "https.ca.pem")? {
            inlined.insert("https.ca.pem".to_owned(), certificates);
        }
        if let Some(entry) = inlined.get_mut(JAAS) {
            *entry = inline_jaas(entry).map_err(|reason| SecurityError::of(JAAS, reason))?;
        }
    }
    parse(inlined.clone())?;
    Ok(inlined)
}

/// Writes the entry again, with the identity provider's stores as PEM text.
fn inline_jaas(text: &str) -> Result<String, String> {
    let entry = jaas::parse(text).map_err(|error| error.to_string())?;
    let stores = provider_tls(Some(&entry)).inline_stores().map_err(|error| error.to_string())?;
    let options = entry
        .options_with_prefix("")
        .filter(|(key, _)| !STORE_KEYS.iter().any(|prefix| key.starts_with(prefix)))
        .chain(stores.iter().map(|(key, pem)| (key.as_str(), pem.as_str())))
        .map(|(key, value)| format!(" {}={}", jaas::quote(key), jaas::quote(value)));
    Ok(format!("{} required{};", entry.module, options.collect::<String>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Inlines `key=value` pairs that `|` separates. `@` stands for the directory of the stores.
    fn inlined(text: &str) -> Result<BTreeMap<String, String>, SecurityError> {
        let text = text.replace('@', concat!(env!("CARGO_MANIFEST_DIR"), "/tls/testdata/"));
        let pairs = text.split('|').map(|pair| pair.split_once('=').unwrap());
        inline(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn stores_of_both_clients_become_pem_without_paths_or_passwords() {
        for stores in [
            "ssl.keystore.location=@keytool.jks|ssl.keystore.password=store-secret|\
             ssl.truststore.location=@keytool-trust.p12|ssl.truststore.password=store-secret",
            "ssl.key.location=@encrypted-aes.pem|ssl.certificate.location=@encrypted-aes.pem|\
             ssl.ca.location=@ca.pem|enable.ssl.certificate.verification=true",
        ] {
            let inlined = inlined(&format!(
                "security.protocol=SSL|ssl.key.password=key-secret|{stores}|group.id=g|\
                 ssl.endpoint.identification.algorithm=|sasl.password=unused-secret"
            ))
            .unwrap();
            let expected = [
                ("security.protocol", "SSL"),
                ("ssl.endpoint.identification.algorithm", "none"),
                ("ssl.keystore.certificate.chain", "-----BEGIN CERTIFICATE-----"),
                ("ssl.keystore.key", "-----BEGIN PRIVATE KEY-----"),
                ("ssl.keystore.type", "PEM"),
                ("ssl.truststore.certificates", "-----BEGIN CERTIFICATE-----"),
                ("ssl.truststore.type", "PEM"),
            ];
            let found = inlined.iter().map(|(key, value)| (&**key, value.lines().next().unwrap()));
            assert_eq!(found.collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn stores_of_the_identity_provider_are_inlined() {
        let module = sasl::Mechanism::OAuthBearer.login_module();
        let inlined = inlined(&format!(
            "security.protocol=SASL_PLAINTEXT|sasl.mechanism=OAUTHBEARER|\
             {TOKEN_URL}=https://localhost/token|https.ca.location=@ca.pem|\
             {JAAS}={module} required clientId=a clientSecret=\"b\\\"\\\\ c\" \
             ssl.truststore.location=\"@keytool-trust.jks\";"
        ))
        .unwrap();
        assert!(inlined.values().all(|value| !value.contains("testdata")));
        assert!(inlined["https.ca.pem"].contains("-----BEGIN CERTIFICATE-----"));
        let entry = jaas::parse(&inlined[JAAS]).unwrap();
        assert_eq!(entry.option("clientSecret"), Some("b\"\\ c"));
        assert!(entry.option("ssl.truststore.certificates").unwrap().starts_with("-----BEGIN"));
    }

    #[test]
    fn errors_name_the_key_and_no_secret() {
        for (text, expected) in [
            (
                "SASL_PLAINTEXT|sasl.mechanism=OAUTHBEARER|\
                 sasl.oauthbearer.token.endpoint.url=file:@ca.pem",
                "sasl.oauthbearer.token.endpoint.url: a token in a file",
            ),
            (
                "SSL|ssl.keystore.location=@openssl.p12|ssl.keystore.password=hunter2",
                "ssl.keystore.password: ",
            ),
            ("SSL|ssl.key.location=-----BEGIN hunter2", "ssl.key.location: the value is PEM"),
            ("SASL_PLAINTEXT|sasl.mechanism=PLAIN|sasl.password=hunter2", "sasl.jaas.config: "),
            ("SSL|ssl.pasword=hunter2", "ssl.pasword: "),
        ] {
            let message = inlined(&format!("security.protocol={text}")).unwrap_err().to_string();
            assert!(message.starts_with(expected) && !message.contains("hunter2"), "{message}");
        }
    }
}
