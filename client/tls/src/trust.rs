//! Decides whether a peer's certificate is trusted, and explains a refusal.
//!
//! This module finds the paths to a trusted certificate, and adds the rules of Java that RFC 5280
//! lacks. [`path_validation`] checks each path. As in Java, a certificate in the trust store is trusted
//! as itself, and vouches for others only if it is a CA.

use std::net::IpAddr;

use rustls::{crypto::WebPkiSupportedAlgorithms, pki_types::UnixTime};

use crate::{
    Certificate,
    certificate::Role,
    host_names,
    path_validation::{self, Invalid},
    provider,
    signatures::{self, SignatureError},
};

/// The most certificates in a path, with the peer's and the trusted one.
const PATH_LENGTH_MAX: usize = 8;

/// The most issuers that one search tries. A peer chooses the certificates, and each try costs a
/// signature check.
const TRIES_MAX: usize = 32;

/// The trusted certificates.
#[derive(Debug)]
pub(crate) struct Trust {
    pub(crate) certificates: Vec<Certificate>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// The use for which a certificate is verified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Purpose<'a> {
    pub(crate) role: Role,
    pub(crate) now: UnixTime,
    /// The host that a server's certificate must name.
    pub(crate) host: Option<&'a str>,
}

impl Trust {
    pub(crate) fn new(certificates: Vec<Certificate>) -> Self {
        Self { certificates, algorithms: provider().signature_verification_algorithms }
    }

    /// Verifies a peer's certificate. `sent` has the other certificates that the peer has presented,
    /// in any order.
    pub(crate) fn verify(
        &self,
        peer: &Certificate,
        sent: &[Certificate],
        purpose: Purpose<'_>,
    ) -> Result<(), String> {
        peer.check_end_entity(purpose.role)?;
        peer.check_dates_at(purpose.now)?;
        if self.certificates.contains(peer) {
            validate(&[peer])?;
        } else {
            let (refusal, tries_left) = (None, TRIES_MAX);
            let mut search = Search { trust: self, sent, purpose, refusal, tries_left };
            if !search.extend(&mut vec![peer]) {
                return Err(search.refusal.map_or_else(|| unknown_issuer(peer), |it| it.reason));
            }
        }
        purpose.host.map_or(Ok(()), |host| peer.check_host(host))
    }
}

/// A depth-first search for a valid path. Several CAs may have one name, after a renewal or a
/// cross-signature.
struct Search<'a> {
    trust: &'a Trust,
    sent: &'a [Certificate],
    purpose: Purpose<'a>,
    /// The most telling reason why a path has failed.
    refusal: Option<Refusal>,
    tries_left: usize,
}

struct Refusal {
    reason: String,
    /// Whether the issuer at fault has signed the certificate, and not only has its issuer's name.
    is_of_signer: bool,
}

impl<'a> Search<'a> {
    fn extend(&mut self, path: &mut Vec<&'a Certificate>) -> bool {
        let Some(&last) = path.last() else { return false };
        let trusted = self.trust.certificates.iter().map(|it| (it, true));
        for (issuer, is_trusted) in trusted.chain(self.sent.iter().map(|it| (it, false))) {
            if !last.names_issuer(issuer) || path.contains(&issuer) {
                continue;
            }
            let Some(tries_left) = self.tries_left.checked_sub(1) else { return false };
            self.tries_left = tries_left;
            path.push(issuer);
            let checked = self.check_signature(last, issuer).and_then(|()| {
                let checked = match is_trusted {
                    true => self.check_path(path),
                    false => issuer.check_intermediate(self.purpose.role, self.purpose.now),
                };
                checked.map_err(|reason| Refusal { reason, is_of_signer: true })
            });
            match checked {
                Ok(()) if is_trusted || (path.len() < PATH_LENGTH_MAX && self.extend(path)) => {
                    return true;
                }
                Ok(()) => {}
                Err(_) if self.refusal.as_ref().is_some_and(|earlier| earlier.is_of_signer) => {}
                Err(refusal) => self.refusal = Some(refusal),
            }
            path.pop();
        }
        false
    }

    fn check_signature(&self, signed: &Certificate, issuer: &Certificate) -> Result<(), Refusal> {
        let checked = issuer.check_key().and_then(|()| {
            let verified = signatures::verify_certificate(signed, issuer, &self.trust.algorithms);
            verified.map_err(|error| match error {
                SignatureError::Unsupported => format!(
                    "{signed} is signed with an algorithm that is not accepted, such as SHA-1 or \
                     DSA; reissue it with SHA-256 and an RSA or EC key"
                ),
                SignatureError::Wrong => format!(
                    "{signed} has no valid signature of {issuer}; it comes from another CA of that \
                     name, which is not trusted"
                ),
            })
        });
        checked.map_err(|reason| Refusal { reason, is_of_signer: false })
    }

    /// Checks a path that ends in a trusted certificate, and whose signatures are valid.
    fn check_path(&self, path: &[&Certificate]) -> Result<(), String> {
        let &[peer, .., trusted] = path else { return validate(path) };
        if !trusted.is_authority() {
            return Err(format!(
                "{peer} is not in the trust store, and its issuer {:?} is there without being a CA; \
                 trust the certificate itself, or reissue the issuer's with \
                 basicConstraints=CA:TRUE (keytool: -ext bc:c)",
                trusted.subject()
            ));
        }
        // The common name is the principal, or the host where no alternative name replaces it.
        let common_name = peer.common_name.as_deref().filter(|name| match name.parse::<IpAddr>() {
            Ok(_) => !peer.has_names_of("IP:"),
            Err(_) => !peer.has_names_of("DNS:") && host_names::is_dns_name(name),
        });
        for issuer in path.iter().skip(1) {
            let Some(constraints) = &issuer.host_constraints else { continue };
            let mut names = common_name.into_iter().chain(self.purpose.host);
            if let Some(name) = names.find(|name| !constraints.permit(name)) {
                return Err(format!(
                    "{peer} is refused: {name:?} is outside the name constraints of {issuer}"
                ));
            }
        }
        // AWS-LC takes a certificate with its CA's own name for self-signed, and would not reach the
        // CA. Tutorials produce such pairs. Only name constraints of a trusted CA could concern it.
        match path {
            [_, _] if peer.names_issuer(peer) && trusted.host_constraints.is_none() => {
                validate(&[peer])
            }
            _ => validate(path),
        }
    }
}

fn validate(path: &[&Certificate]) -> Result<(), String> {
    path_validation::validate(path).map_err(|Invalid { position, reason }| {
        let peer = path.first().map(ToString::to_string).unwrap_or_default();
        match path.get(position).filter(|_| position > 0) {
            Some(issuer) => format!("{peer} is refused because of {issuer}: {reason} (RFC 5280)"),
            None => format!("{peer} is refused: {reason} (RFC 5280)"),
        }
    })
}

fn unknown_issuer(peer: &Certificate) -> String {
    format!(
        "{peer} is issued by {:?}, which is not trusted; add its CA to the trust store, and any \
         intermediate certificate to the key store",
        peer.issuer
    )
}
