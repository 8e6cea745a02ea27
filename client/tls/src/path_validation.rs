//! RFC 5280's validation of one certification path, by AWS-LC: basic constraints, path lengths, name
//! constraints of every type, policies and critical extensions.
#![allow(unsafe_code)] // aws-lc-rs does not wrap AWS-LC's X.509 verifier.

use std::{
    ffi::{CStr, c_long, c_ulong},
    ptr::{self, NonNull},
};

use aws_lc_sys as lc;

use crate::Certificate;

/// The last certificate is trusted although it may be no root, as in Java. The caller checks the
/// dates, because those of a trusted CA do not count.
const FLAGS: i32 =
    lc::X509_V_FLAG_PARTIAL_CHAIN | lc::X509_V_FLAG_NO_CHECK_TIME | lc::X509_V_FLAG_POLICY_CHECK;

/// The reason why a path is invalid.
#[derive(Debug)]
pub(crate) struct Invalid {
    /// The position in the path of the certificate at fault.
    pub(crate) position: usize,
    pub(crate) reason: String,
}

/// An object of AWS-LC, with the function that releases this reference to it.
struct Owned<T>(NonNull<T>, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    fn new(object: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        NonNull::new(object).map(|object| Self(object, free))
    }

    fn get(&self) -> *mut T {
        self.0.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: this is the only release of a reference that the constructor has received.
        unsafe { (self.1)(self.get()) }
    }
}

/// Validates a path from a peer's certificate to a trusted one, which may be the same.
pub(crate) fn validate(path: &[&Certificate]) -> Result<(), Invalid> {
    let parsed = path.iter().enumerate().map(|(position, certificate)| {
        parse(&certificate.der).ok_or_else(|| Invalid { position, reason: "malformed".to_owned() })
    });
    let result = parsed.collect::<Result<Vec<_>, _>>().and_then(|parsed| {
        verify(&parsed).unwrap_or_else(|| Err(Invalid { position: 0, reason: "no memory".into() }))
    });
    // SAFETY: it only empties this thread's error queue, which would otherwise keep the failures.
    unsafe { lc::ERR_clear_error() };
    result
}

fn parse(der: &[u8]) -> Option<Owned<lc::X509>> {
    let (mut start, length) = (der.as_ptr(), c_long::try_from(der.len()).ok()?);
    // SAFETY: `start` points to `length` readable bytes, which the function copies.
    Owned::new(unsafe { lc::d2i_X509(ptr::null_mut(), &raw mut start, length) }, lc::X509_free)
}

/// `None` if the path is empty, or an allocation has failed.
fn verify(path: &[Owned<lc::X509>]) -> Option<Result<(), Invalid>> {
    let (peer, trusted) = (path.first()?, path.last()?);
    // SAFETY: every pointer is non-null and of the type that its function takes. The stack borrows
    // certificates of `path`. The context borrows the store and the stack, and is dropped first. The
    // error's text and the policy's object are static.
    unsafe {
        let store = Owned::new(lc::X509_STORE_new(), lc::X509_STORE_free)?;
        let untrusted = Owned::new(lc::OPENSSL_sk_new_null(), lc::OPENSSL_sk_free)?;
        let context = Owned::new(lc::X509_STORE_CTX_new(), lc::X509_STORE_CTX_free)?;
        let mut intermediates = path.iter().take(path.len() - 1).skip(1);
        let is_ready = intermediates
            .all(|it| lc::OPENSSL_sk_push(untrusted.get(), it.get().cast()) != 0)
            && lc::X509_STORE_add_cert(store.get(), trusted.get()) == 1
            && lc::X509_STORE_CTX_init(
                context.get(),
                store.get(),
                peer.get(),
                untrusted.get().cast(),
            ) == 1;
        is_ready.then_some(())?;
        // Any policy is acceptable, as in Java. Without such a list, AWS-LC refuses every chain that
        // requires an explicit policy.
        let parameters = lc::X509_STORE_CTX_get0_param(context.get());
        let any_policy = lc::OBJ_nid2obj(lc::NID_any_policy);
        (lc::X509_VERIFY_PARAM_add0_policy(parameters, any_policy) == 1).then_some(())?;
        lc::X509_STORE_CTX_set_flags(context.get(), c_ulong::from(FLAGS.unsigned_abs()));
        if lc::X509_verify_cert(context.get()) == 1 {
            return Some(Ok(()));
        }
        let error = lc::X509_STORE_CTX_get_error(context.get());
        let reason = CStr::from_ptr(lc::X509_verify_cert_error_string(error.into()));
        let position = usize::try_from(lc::X509_STORE_CTX_get_error_depth(context.get()));
        Some(Err(Invalid {
            position: position.unwrap_or_default(),
            reason: reason.to_string_lossy().into_owned(),
        }))
    }
}
