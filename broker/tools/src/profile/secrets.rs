//! Recognises the client properties that hold a secret.

const WORDS: [&str; 5] = ["password", "passphrase", "secret", "jaas", "user.info"];

const ENDINGS: [&str; 7] =
    ["token", ".key", "_key", "key.pem", ".assertion", "oauthbearer.config", ".extensions"];

/// Whether a property must be neither shown nor passed as an argument.
pub(super) fn is_secret(key: &str, value: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let is_address = key.ends_with(".url") || key.ends_with(".servers") || value.contains("://");
    WORDS.iter().any(|word| key.contains(word))
        || ENDINGS.iter().any(|ending| key.ends_with(ending))
        || value.contains("PRIVATE KEY")
        || (is_address && value.contains('@'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_tokens_keys_and_logins_in_urls_are_secret() {
        for key in [
            "sasl.password",
            "sasl.jaas.config",
            "ssl.keystore.key",
            "ssl.key.pem",
            "sasl.oauthbearer.client.secret",
            "schema.registry.basic.auth.user.info",
            "bearer.auth.token",
        ] {
            assert!(is_secret(key, "x"), "{key}");
        }
        assert!(is_secret("schema.registry.url", "https://alice:x@registry"));
        assert!(is_secret("ssl.certificate.pem", "-----BEGIN PRIVATE KEY-----"));
        for key in ["sasl.username", "ssl.key.location", "client.id"] {
            assert!(!is_secret(key, "alice@example.com"), "{key}");
        }
        assert!(!is_secret("sasl.oauthbearer.token.endpoint.url", "https://login/token"));
    }
}
