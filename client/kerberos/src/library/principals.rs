//! The calls on principals and their keys for which GSS-API has no equivalent.

use std::{
    ffi::{CStr, CString},
    mem::MaybeUninit,
    ptr::{self, null_mut},
    sync::atomic::{AtomicU64, Ordering},
};

use super::{Library, Raw};

/// `KRB5_NT_UNKNOWN`, the type of name whose host the library leaves as it is.
const VERBATIM_HOST: i32 = 0;

/// `krb5_keytab_entry`.
#[repr(C)]
pub(super) struct KeytabEntry {
    magic: i32,
    principal: Raw,
    timestamp: i32,
    key_version: u32,
    key: Key,
}

/// `krb5_keyblock`.
#[repr(C)]
struct Key {
    magic: i32,
    cipher: i32,
    length: u32,
    contents: Raw,
}

#[derive(Clone, Copy)]
enum Kind {
    Principal,
    Keytab,
}

/// Owns an object, within the call of [`Library::with_kerberos`] that has lent its context.
struct Object<'a> {
    library: &'a Library,
    kerberos: Raw,
    kind: Kind,
    raw: Raw,
}

impl Drop for Object<'_> {
    fn drop(&mut self) {
        let Self { library, kerberos, kind, raw } = *self;
        // SAFETY: the object has this kind, and no other owner.
        unsafe {
            match kind {
                Kind::Principal => (library.krb5_free_principal)(kerberos, raw),
                Kind::Keytab => _ = (library.krb5_kt_close)(kerberos, raw),
            }
        }
    }
}

impl Library {
    /// `SERVICE/HOST@REALM`, without a name lookup. The realm is the host's in `krb5.conf`. Without
    /// one it is empty, and the library starts at the client's realm.
    pub(super) fn service_principal(&self, service: &str, host: &str) -> Option<String> {
        let (service, host) = (CString::new(service).ok()?, CString::new(host).ok()?);

        self.with_kerberos(|kerberos| {
            // SAFETY: the library copies both strings.
            let principal = self.object(kerberos, Kind::Principal, |raw| unsafe {
                let (host, service) = (host.as_ptr(), service.as_ptr());
                (self.krb5_sname_to_principal)(kerberos, host, service, VERBATIM_HOST, raw)
            })?;

            let mut text = ptr::null();
            // SAFETY: a successful call sets a C string, which is copied before it is freed.
            unsafe {
                ((self.krb5_unparse_name)(kerberos, principal.raw, &mut text) == 0).then(|| {
                    let copy = CStr::from_ptr(text).to_string_lossy().into_owned();
                    (self.krb5_free_unparsed_name)(kerberos, text);
                    copy
                })
            }
        })
    }

    /// Passes `work` the name of a keytab in memory that has only one principal's keys. It exists
    /// until `work` has returned, and every credential from it is dropped.
    ///
    /// `None` if `keytab` is unreadable, or has no key of that principal.
    pub(crate) fn with_keys_of<T>(
        &self,
        principal: &str,
        keytab: &str,
        work: impl FnOnce(&str) -> T,
    ) -> Option<T> {
        static COPIES: AtomicU64 = AtomicU64::new(0);
        let copy_name = format!("MEMORY:ottla-{}", COPIES.fetch_add(1, Ordering::Relaxed));
        let principal = CString::new(principal).ok()?;

        self.with_kerberos(|kerberos| {
            // SAFETY: the library copies the string.
            let principal = self.object(kerberos, Kind::Principal, |raw| unsafe {
                (self.krb5_parse_name)(kerberos, principal.as_ptr(), raw)
            })?;
            let (source, copy) =
                (self.keytab(kerberos, keytab)?, self.keytab(kerberos, &copy_name)?);

            self.copy_keys(&principal, &source, &copy).then(|| work(&copy_name))
        })
    }

    /// Returns whether it has copied any key.
    fn copy_keys(&self, principal: &Object<'_>, source: &Object<'_>, copy: &Object<'_>) -> bool {
        let (kerberos, mut cursor) = (source.kerberos, null_mut());
        let mut storage = MaybeUninit::<KeytabEntry>::uninit();
        let entry = storage.as_mut_ptr();
        let mut has_key = false;

        // SAFETY: the objects are alive. The entry is read only after a successful call has filled
        // it, and the library copies its contents before they are freed.
        unsafe {
            if (self.krb5_kt_start_seq_get)(kerberos, source.raw, &mut cursor) != 0 {
                return false;
            }
            while (self.krb5_kt_next_entry)(kerberos, source.raw, entry, &mut cursor) == 0 {
                if (self.krb5_principal_compare)(kerberos, (*entry).principal, principal.raw) != 0 {
                    has_key |= (self.krb5_kt_add_entry)(kerberos, copy.raw, entry) == 0;
                }
                (self.krb5_free_keytab_entry_contents)(kerberos, entry);
            }
            (self.krb5_kt_end_seq_get)(kerberos, source.raw, &mut cursor);
        }
        has_key
    }

    fn keytab(&self, kerberos: Raw, name: &str) -> Option<Object<'_>> {
        let name = CString::new(name).ok()?;
        // SAFETY: the library copies the string.
        self.object(kerberos, Kind::Keytab, |raw| unsafe {
            (self.krb5_kt_resolve)(kerberos, name.as_ptr(), raw)
        })
    }

    /// Takes the object that `create` sets if it returns 0.
    fn object(
        &self,
        kerberos: Raw,
        kind: Kind,
        create: impl FnOnce(&mut Raw) -> i32,
    ) -> Option<Object<'_>> {
        let mut raw = null_mut();
        if create(&mut raw) != 0 {
            return None;
        }
        Some(Object { library: self, kerberos, kind, raw })
    }
}
