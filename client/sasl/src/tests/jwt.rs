//! JWT validation.

use std::time::Duration;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _,
};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine as _};
use proptest::prelude::*;
use protocol::Timestamp;
use serde_json::{Value, json};

use crate::{
    Reason,
    jwt::{KeySet, Rules},
    scram::Algorithm,
};

const NOW: Timestamp = Timestamp(1_000_000);

/// The modulus of an RSA key, with the leading zero that some providers add.
const RSA_MODULUS: &str = "\
    ALzgnuKvQcCZfXqCMY8NJ2MyW8gN_AXR4McTCQ6kNueaEt226eQebUjF2Q0Rci4OxQOCLsDu3yX99uzTgs_vR-8pSRFl\
    4cgxxdZed3cBgQEzcLQLaasrU_yLtDbK-POoWAis5e2gowHM_hvQMunMxP0Kd1otmN9iYs_jOScWxOzAK29b1RpmnMgD\
    ZB38Nb1vdWm8NH6mLz3eCx5eyhfbMe8juzvhFH2QsVCAs4ROUpH6AjFDPSrrXi6lY-7u1KFKU0ts_D5CqovCkWPsMqcw\
    TmE2ftsdL3c8ZwNZClBNK6gACEWJjUzkgpycbNvGCeZiOJ47vxbQ4o35p8eXfxx4sIk";

/// A token that OpenSSL has signed with that key.
const RSA_TOKEN: &str = "\
    eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ0aW0iLCJpc3MiOiJpZHAiLCJhdWQiOiJrYWZrYSIsImV4cCI6MjAwMH0.GtF\
    ar1EWwCXyFpCxhhoUI7XwgIxBwtFRNv4cQojLqz0oRqL_sq7RE7UW1ger6-vwC8polvTCerR1nGLEQIdIgeboXadxk8g\
    PL5NNQ6QPdupe4yUDryhNia1PpqyVCuGk7yPO8VCmq7dQCHqyQSXsNUrvga4KKwkhFpVfwwHcO-STI1QONAmqHfLFg9S\
    kwd-lOFHVc_tv6RsSYq3ivntkIT1g8wlhJSss9i1d6HgmS3wpZAMPmId-kNktKyFGsUb_vomOWf-tqloYUou-DSujAeq\
    NZyEQiVD25k01EdhNYgKDfNA0D6D3fL0id5uCME9mINfA9F0Um0qbCN0hbDKVdw";

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn jwk(seed: u8) -> Value {
    let x = BASE64.encode(key(seed).public_key());
    json!({"kty": "OKP", "crv": "Ed25519", "kid": format!("k{seed}"), "x": x})
}

fn key_set(keys: &[Value]) -> KeySet {
    KeySet::parse(json!({"keys": keys}).to_string().as_bytes()).unwrap()
}

fn with(mut object: Value, name: &str, value: Value) -> Value {
    object[name] = value;
    object.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    object
}

fn claims() -> Value {
    json!({"sub": "tim", "iss": "idp", "aud": "kafka", "exp": 2000})
}

fn unsigned(header: &Value, claims: &Value) -> String {
    format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()))
}

fn signed(seed: u8, header: &Value, claims: &Value) -> String {
    let message = unsigned(header, claims);
    format!("{message}.{}", BASE64.encode(key(seed).sign(message.as_bytes())))
}

fn token(claims: &Value) -> String {
    signed(1, &json!({"alg": "EdDSA", "kid": "k1"}), claims)
}

fn rules() -> Rules {
    let rules = Rules::new(Some("idp".to_owned()), Some(vec!["a".to_owned(), "kafka".to_owned()]));
    Rules { clock_skew: Duration::from_secs(30), ..rules }
}

/// The end of the session in seconds, or the reason for the refusal.
fn validate(token: &str) -> Result<i64, String> {
    let identity = rules().validate(token, &key_set(&[jwk(1), jwk(2)]), NOW);
    identity.map(|it| it.expires_at.unwrap().0 / 1000).map_err(|it| it.reason.to_string())
}

#[track_caller]
fn assert_refused(token: &str, reason: &str) {
    let error = validate(token).unwrap_err();
    assert!(error.contains(reason), "{error}");
}

#[test]
fn rsa_and_elliptic_curve_signatures_are_verified() {
    let ec = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
    let (x, y) = ec.public_key().as_ref()[1..].split_at(32);
    let keys = key_set(&[
        json!({"kty": "RSA", "use": "sig", "n": RSA_MODULUS, "e": "AQAB"}),
        json!({"kty": "EC", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y)}),
    ]);
    let message = unsigned(&json!({"alg": "ES256"}), &claims());
    let signature = ec.sign(&aws_lc_rs::rand::SystemRandom::new(), message.as_bytes()).unwrap();
    for token in [RSA_TOKEN, &format!("{message}.{}", BASE64.encode(signature))] {
        assert_eq!(rules().validate(token, &keys, NOW).unwrap().name, "tim");
    }
}

/// CVE-2026-33557, CVE-2026-110985: tokens were accepted without a check of their signature.
#[test]
fn a_signature_is_always_checked() {
    let header = json!({"alg": "EdDSA", "kid": "k1"});
    assert_eq!(validate(&signed(1, &header, &claims())), Ok(2000));
    assert_refused(&signed(2, &header, &claims()), "signature is wrong");
    assert_refused(&format!("{}.", unsigned(&header, &claims())), "signature is wrong");
    assert_refused(&unsigned(&header, &claims()), "not a signed JWT");
    for alg in ["none", "None", ""] {
        assert_refused(&format!("{}.", unsigned(&json!({"alg": alg}), &claims())), "algorithm");
    }
    // The public key as the secret of an HMAC.
    let message = unsigned(&json!({"alg": "HS256", "kid": "k1"}), &claims());
    let mac = Algorithm::Sha256.hmac(key(1).public_key().as_ref(), message.as_bytes());
    assert_refused(&format!("{message}.{}", BASE64.encode(mac.expose())), "algorithm");
    // The token's own key.
    assert_refused(&signed(3, &json!({"alg": "EdDSA", "jwk": jwk(3)}), &claims()), "signature");
    assert_refused(&signed(1, &with(header, "crit", json!(["b64"])), &claims()), "critical");
    let failure = rules().validate(&token(&claims()), &KeySet::default(), NOW).unwrap_err();
    assert_eq!((failure.reason, failure.name), (Reason::UnknownSigningKey, None));
}

/// CVE-2026-110952: a token for another service, or from another issuer, was accepted.
#[test]
fn issuer_and_audience_are_checked() {
    for issuer in [Value::Null, json!("idp/"), json!(["idp"])] {
        assert_refused(&token(&with(claims(), "iss", issuer)), "issuer");
    }
    for audience in [Value::Null, json!("kafka2"), json!([]), json!(["b", ["kafka"]])] {
        assert_refused(&token(&with(claims(), "aud", audience)), "audience");
    }
    assert_eq!(validate(&token(&with(claims(), "aud", json!(["b", "kafka"])))), Ok(2000));
}

#[test]
fn times_are_checked_within_the_clock_skew() {
    let at = |claim, time| token(&with(claims(), claim, time));
    assert_eq!(validate(&at("exp", json!(1001.5))), Ok(1001));
    assert_eq!(validate(&at("exp", json!(971))), Ok(1001));
    assert_eq!(validate(&at("exp", json!(1e300))), Ok(i64::MAX / 1000));
    assert_eq!(validate(&at("nbf", json!(1030))), Ok(2000));
    for time in [json!(970), json!(-1e300), json!("2000"), Value::Null] {
        assert_refused(&at("exp", time), "(exp)");
    }
    for time in [json!(1031), json!("0")] {
        assert_refused(&at("nbf", time), "(nbf)");
    }
}

#[test]
fn the_subject_is_a_text_in_the_configured_claim() {
    for subject in [Value::Null, json!(" "), json!(7), json!("x".repeat(1025))] {
        assert_refused(&token(&with(claims(), "sub", subject)), "subject");
    }
    let rules = Rules { subject_claim: "email".to_owned(), ..rules() };
    let token = token(&with(claims(), "email", json!("tim@example.com")));
    assert_eq!(rules.validate(&token, &key_set(&[jwk(1)]), NOW).unwrap().name, "tim@example.com");
}

#[test]
fn only_public_keys_for_signatures_are_loaded() {
    let keys = key_set(&[
        with(jwk(1), "use", json!("enc")),
        with(jwk(1), "key_ops", json!(["encrypt"])),
        with(jwk(1), "alg", json!("RS256")),
        json!({"kty": "oct", "k": "c2VjcmV0"}),
        json!({"kty": "RSA", "n": BASE64.encode([255; 128]), "e": "AQAB"}),
        json!(7),
        jwk(2),
    ]);
    assert_eq!((keys.len(), keys.skipped().len()), (1, 4), "{:?}", keys.skipped());
    assert!(keys.skipped()[2].contains("2048 to 8192 bits"));
    for alg in ["OKP", "Ed25519"] {
        assert_eq!(key_set(&[with(jwk(1), "alg", json!(alg))]).len(), 1, "{alg}");
    }
    assert!(KeySet::parse(b"<html>").is_err() && KeySet::parse(b"{}").is_err());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_changed_character_invalidates_a_token(
        at: proptest::sample::Index,
        new in "[A-Za-z0-9_.=-]",
    ) {
        let valid = token(&claims());
        let (mut changed, at) = (valid.clone(), at.index(valid.len()));
        changed.replace_range(at..=at, &new);
        prop_assert_eq!(validate(&changed).is_ok(), changed == valid);
    }
}
