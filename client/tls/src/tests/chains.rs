//! The verifier against the JDK, on the chains that `testdata/chains.sh` has written.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use proptest::prelude::*;
use rustls::pki_types::UnixTime;

use super::assert_contains;
use crate::{
    Certificate,
    certificate::Role,
    trust::{Purpose, Trust},
};

const CHAINS: &str = include_str!("../../testdata/chains.tsv");

/// The chains that the JDK accepts and this crate refuses, with words of the reason.
const STRICTER: [(&str, &str); 8] = [
    ("sha1", "reissue it with SHA-256"),
    ("short-key", "below 2048 bits"),
    ("short-key-of-a-trusted-ca", "\"CN=weak\" has an RSA key below 2048 bits"),
    ("issuer-for-servers-only", "\"CN=team\" lacks clientAuth"),
    ("wildcard-over-excluded-host", "outside the name constraints"),
    ("outside-the-constraints-of-a-trusted-ca", "permitted subtree violation"),
    ("outside-with-the-name-of-its-ca", "is refused"),
    ("signed-by-a-trusted-v1-peer", "without being a CA"),
];

struct Row {
    name: &'static str,
    host: Option<&'static str>,
    is_accepted_by_java: bool,
    trusted: Vec<Certificate>,
    presented: Vec<Certificate>,
}

impl Row {
    fn all() -> impl Iterator<Item = Self> {
        let parse = |cell: &str| {
            cell.split(' ')
                .map(|it| Certificate::parse(&STANDARD.decode(it).unwrap()).unwrap())
                .collect()
        };
        CHAINS.lines().map(move |line| {
            let cells: Vec<_> = line.split('\t').collect();
            Self {
                name: cells[0],
                host: Some(cells[1]).filter(|host| *host != "-"),
                is_accepted_by_java: cells[2] == "accepted",
                trusted: parse(cells[3]),
                presented: parse(cells[4]),
            }
        })
    }

    fn named(name: &str) -> Self {
        Self::all().find(|row| row.name == name).unwrap()
    }

    fn verify(&self) -> Result<(), String> {
        let role = if self.host.is_some() { Role::Server } else { Role::Client };
        let purpose = Purpose { role, now: UnixTime::now(), host: self.host };
        Trust::new(self.trusted.clone()).verify(&self.presented[0], &self.presented[1..], purpose)
    }
}

#[test]
fn verdicts_are_those_of_the_jdk_or_deliberately_stricter() {
    let mut differences = Vec::new();
    for row in Row::all() {
        let (result, stricter) = (row.verify(), STRICTER.iter().find(|it| it.0 == row.name));
        let is_expected = match (&result, stricter) {
            (Err(reason), Some((_, words))) => row.is_accepted_by_java && reason.contains(words),
            (_, stricter) => stricter.is_none() && result.is_ok() == row.is_accepted_by_java,
        };
        differences.extend((!is_expected).then_some((row.name, row.is_accepted_by_java, result)));
    }
    assert_eq!(differences, []);
}

#[test]
fn refusal_names_the_certificate_at_fault() {
    for (name, words) in [
        ("issuer-without-key-cert-sign", "\"CN=team\" may not issue certificates"),
        ("no-digital-signature", "\"CN=peer\" lacks digitalSignature"),
        ("common-name-outside", "outside the name constraints of certificate \"CN=team\""),
        ("path-too-long", "because of certificate \"CN=upper\": path length"),
        ("expired-intermediate", "\"CN=team\" expired on"),
        ("other-ca-of-that-name", "another CA of that name"),
    ] {
        assert_contains(Row::named(name).verify().unwrap_err(), words);
    }
}

proptest! {
    #[test]
    fn changed_chain_is_refused(position in 0..2_usize, index: prop::sample::Index, bit in 0..8) {
        let mut row = Row::named("directory-name-inside");
        let mut der = row.presented[position].der.to_vec();
        *index.get_mut(&mut der) ^= 1_u8 << bit;
        if let Some(changed) = Certificate::parse(&der) {
            row.presented[position] = changed;
            prop_assert!(row.verify().is_err());
        }
    }
}
