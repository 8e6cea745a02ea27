//! Stores as keytool and openssl write them, and the errors for those that can't be used.

use super::{assert_contains, settings, try_settings};
use crate::{Settings, Stores, generate::Authority};

const PASSWORDS: [&str; 2] = ["keystore.password=store-secret", "key.password=key-secret"];

fn key_store(file: &str, more: &[&str]) -> Result<Stores, crate::Error> {
    let location = format!("keystore.location={file}");
    Stores::load(&settings(
        &[&PASSWORDS[..], &[&location, "truststore.location=ca.pem"], more].concat(),
    ))
}

#[test]
fn key_store_of_every_format_gives_a_chain_that_verifies() {
    for file in [
        "keytool.jks",
        "keytool.p12",
        "openssl.p12",
        "legacy.p12",
        "pkcs8.pem",
        "sec1.pem",
        "encrypted-aes.pem",
        "encrypted-3des.pem",
        "encrypted-pbes2-3des.pem",
    ] {
        let stores = key_store(file, &[]).unwrap_or_else(|error| panic!("{file}: {error}"));
        let subjects: Vec<_> = stores.own_certificates().map(|own| own.subject()).collect();
        assert_eq!(subjects, ["CN=node,O=Example"], "{file}");
        let mutual = settings(&["client.auth=required"]);
        assert_eq!(stores.check_between_peers(&mutual), Ok(()), "{file}");
        assert!(stores.issuer_certificates().any(|it| it.subject() == "CN=test-ca"), "{file}");

        let inline = stores.to_client_properties().unwrap();
        let lookup =
            |key: &str| inline.iter().find(|it| it.0 == key).map(|it| it.1.expose().clone());
        let copy = Stores::load(&Settings::from_lookup(lookup).unwrap()).unwrap();
        assert!(copy.own_certificates().eq(stores.own_certificates()), "{file}");
        assert_eq!(copy.trusted_certificates(), stores.trusted_certificates(), "{file}");
        assert_eq!(copy.check_between_peers(&mutual), Ok(()), "{file}");
    }
}

#[test]
fn trust_store_of_every_format_trusts_the_entries_that_java_trusts() {
    for (file, password, expected) in [
        ("keytool-trust.jks", "store-secret", &["CN=test-ca"][..]),
        ("keytool-trust.jks", "", &["CN=test-ca"]),
        ("keytool-trust.p12", "store-secret", &["CN=test-ca"]),
        ("openssl-trust.p12", "store-secret", &["CN=test-ca"]),
        ("keytool.jks", "store-secret", &["CN=node,O=Example", "CN=test-ca"]),
        // The issuers of a key entry are not trusted.
        ("openssl.p12", "store-secret", &["CN=node,O=Example"]),
    ] {
        let pairs =
            [format!("truststore.location={file}"), format!("truststore.password={password}")];
        let stores = Stores::load(&settings(&[&pairs[0], &pairs[1]])).unwrap();
        let mut subjects: Vec<_> =
            stores.trusted_certificates().iter().map(|it| it.subject()).collect();
        subjects.sort_unstable();
        assert_eq!(subjects, expected, "{file}");
    }
}

#[test]
fn inline_pem_needs_no_line_breaks() {
    let issued = Authority::new("ca").unwrap().issue("CN=a,OU=b,O=c", &["localhost"]).unwrap();
    for line_break in ["\n", "\r\n", " ", "", "\\n"] {
        let key = format!("keystore.key={}", issued.key_pem.expose().replace('\n', line_break));
        let chain = issued.certificate_pem.replace('\n', line_break);
        let chain = format!("keystore.certificate.chain={chain}");
        let stores = Stores::load(&settings(&[&key, &chain])).unwrap();
        assert_eq!(stores.own_certificates().next().unwrap().subject(), "CN=a,OU=b,O=c");
    }
}

#[test]
fn unusable_store_names_the_key_and_no_password() {
    for (file, more, key, words) in [
        ("keytool.jks", "keystore.password=wrong-secret", "ssl.keystore.password", "wrong"),
        ("keytool.jks", "key.password=", "ssl.key.password", "missing or wrong"),
        ("openssl.p12", "keystore.password=wrong-secret", "ssl.keystore.password", "wrong"),
        ("encrypted-aes.pem", "key.password=wrong-secret", "ssl.key.password", "wrong"),
        ("dek-info.pem", "", "ssl.keystore.location", "openssl pkcs8 -topk8"),
        ("scrypt.pem", "", "ssl.keystore.location", "-v2 aes-256-cbc"),
        ("dsa.jks", "key.password=", "ssl.keystore.location", "DSA"),
        ("keytool-trust.jks", "", "ssl.keystore.location", "no private key"),
        ("generate.sh", "", "ssl.keystore.location", "not in the format"),
        ("missing", "", "ssl.keystore.location", "No such file"),
        (".", "", "ssl.keystore.location", "not a regular file"),
    ] {
        let error = key_store(file, &[more]).unwrap_err();
        assert_eq!(error.key, key, "{error}");
        assert_contains(&error, words);
        assert!(!error.reason.contains("-secret"), "{error}");
    }
}

#[test]
fn key_must_match_its_certificate() {
    let authority = Authority::new("ca").unwrap();
    let (a, b) = (authority.issue("CN=a", &[]).unwrap(), authority.issue("CN=a", &[]).unwrap());
    let key = format!("keystore.key={}", a.key_pem.expose());
    let chain = format!("keystore.certificate.chain={}", b.certificate_pem);
    assert_contains(Stores::load(&settings(&[&key, &chain])).unwrap_err(), "matches none");
}

/// The expected text is the output of Java's `X500Principal.getName()`.
#[test]
fn subject_is_written_as_java_writes_it() {
    let stores = key_store("subject.pem", &[]).unwrap();
    let expected = concat!(
        r"1.2.840.113549.1.9.1=#160d61406578616d706c652e636f6d,CN=\ x\=\+\<y\>\\\ ,",
        r#"2.5.4.5=#13023432,OU=a+UID=7,O=Example\, \"Inc.\",STREET=a\;b,L=\#1,ST=Süd,C=DE,DC=example,DC=com"#
    );
    assert_eq!(stores.own_certificates().next().unwrap().subject(), expected);
}

#[test]
fn lists_keep_their_supported_part() {
    let suites = "cipher.suites=TLS_AES_256_GCM_SHA384, TLS_RSA_WITH_AES_128_CBC_SHA";
    let partly = settings(&["enabled.protocols=TLSv1.3,TLSv1.1", suites]);
    let keys: Vec<_> = partly.warnings().iter().map(|warning| warning.key).collect();
    assert_eq!(keys, ["ssl.cipher.suites", "ssl.enabled.protocols"]);
    for (pairs, words) in [
        (&["cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA"][..], "TLS_AES_128_GCM_SHA256"),
        (&["cipher.suites=TLS_AES_256_GCM_SHA384,ECDHE-RSA-AES256-GCM-SHA384"], "ECDHE-RSA"),
        (&[suites, "enabled.protocols=TLSv1.2"], "no listed suite"),
        (&["enabled.protocols=TLS1.2"], "not a TLS version"),
        (&["truststore.password=x"], "also set ssl.truststore.location"),
        (&["keystore.location=a", "keystore.key=b"], "set either"),
        (&["client.auth=yes"], "requested or required"),
    ] {
        assert_contains(try_settings(pairs).unwrap_err(), words);
    }
}
