//! Safe wrappers around the calls of MIT's GSS-API library (RFC 2744).

#![allow(unsafe_code, reason = "calls a C library that is loaded at run time")]

mod principals;

use std::{
    ffi::{CStr, CString, c_char, c_int, c_void},
    fmt,
    ptr::{self, null_mut},
    slice,
    sync::LazyLock,
};

use protocol::sync::Mutex;

use self::principals::KeytabEntry;

const FILE: &str = "libgssapi_krb5.so.2";

// Object identifiers: the Kerberos mechanism, and two forms of names.
const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
const PRINCIPAL_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";
const HOST_BASED_SERVICE: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04";

const INTEGRITY_FLAG: u32 = 32;
const ANONYMOUS_FLAG: u32 = 64;
const MAJOR_CODE: c_int = 1;
const MINOR_CODE: c_int = 2;

/// Kerberos errors that a retry may not meet: a replay, a ticket that is not yet valid, an
/// unavailable KDC, an unreachable one, and a failed lookup of its address.
const TRANSIENT_CODES: [i32; 5] =
    [-1_765_328_350, -1_765_328_351, -1_765_328_355, -1_765_328_228, -1_765_328_164];

/// An object of the library.
type Raw = *mut c_void;

#[repr(C)]
struct Slice<Length, Item>(Length, *const Item);

type Buffer = Slice<usize, u8>;
type Oid = Slice<u32, u8>;
type Store = Slice<u32, [*const c_char; 2]>;

/// The result must not outlive `items`.
fn borrow<Length: TryFrom<usize> + Default, Item>(items: &[Item]) -> Slice<Length, Item> {
    Slice(items.len().try_into().unwrap_or_default(), items.as_ptr())
}

macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        pub(crate) struct Library {
            $($name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
            _loaded: libloading::Library,
        }

        fn load() -> Result<Library, libloading::Error> {
            // SAFETY: the signatures are those of the library's headers, and it stays loaded.
            unsafe {
                let loaded = libloading::Library::new(FILE)?;
                Ok(Library { $($name: *loaded.get(stringify!($name).as_bytes())?,)* _loaded: loaded })
            }
        }
    };
}

// A `Raw` also stands for each optional pointer that is always null here.
functions! {
    gss_import_name(&mut u32, &Buffer, &Oid, &mut Raw) -> u32;
    gss_display_name(&mut u32, Raw, &mut Buffer, Raw) -> u32;
    gss_display_status(&mut u32, u32, c_int, Raw, &mut u32, &mut Buffer) -> u32;
    gss_acquire_cred_from(
        &mut u32, Raw, u32, &Slice<usize, Oid>, Usage, &Store, &mut Raw, Raw, Raw
    ) -> u32;
    gss_init_sec_context(
        &mut u32, Raw, &mut Raw, Raw, &Oid, u32, u32, Raw, Raw, Raw, &mut Buffer, Raw, Raw
    ) -> u32;
    gss_accept_sec_context(
        &mut u32, &mut Raw, Raw, &Buffer, Raw, &mut Raw, Raw, &mut Buffer, &mut u32, Raw, Raw
    ) -> u32;
    gss_wrap(&mut u32, Raw, c_int, u32, &Buffer, Raw, &mut Buffer) -> u32;
    gss_unwrap(&mut u32, Raw, &Buffer, &mut Buffer, Raw, Raw) -> u32;
    gss_release_buffer(&mut u32, &mut Buffer) -> u32;
    gss_release_name(&mut u32, &mut Raw) -> u32;
    gss_release_cred(&mut u32, &mut Raw) -> u32;
    gss_delete_sec_context(&mut u32, &mut Raw, Raw) -> u32;
    krb5_init_context(&mut Raw) -> i32;
    krb5_free_context(Raw);
    krb5_get_default_realm(Raw, &mut *const c_char) -> i32;
    krb5_free_default_realm(Raw, *const c_char);
    krb5_cc_resolve(Raw, *const c_char, &mut Raw) -> i32;
    krb5_cc_destroy(Raw, Raw) -> i32;
    krb5_parse_name(Raw, *const c_char, &mut Raw) -> i32;
    krb5_sname_to_principal(Raw, *const c_char, *const c_char, i32, &mut Raw) -> i32;
    krb5_principal_compare(Raw, Raw, Raw) -> u32;
    krb5_free_principal(Raw, Raw);
    krb5_unparse_name(Raw, Raw, &mut *const c_char) -> i32;
    krb5_free_unparsed_name(Raw, *const c_char);
    krb5_kt_resolve(Raw, *const c_char, &mut Raw) -> i32;
    krb5_kt_start_seq_get(Raw, Raw, &mut Raw) -> i32;
    krb5_kt_next_entry(Raw, Raw, *mut KeytabEntry, &mut Raw) -> i32;
    krb5_kt_end_seq_get(Raw, Raw, &mut Raw) -> i32;
    krb5_kt_add_entry(Raw, Raw, *mut KeytabEntry) -> i32;
    krb5_free_keytab_entry_contents(Raw, *mut KeytabEntry) -> i32;
    krb5_kt_close(Raw, Raw) -> i32;
}

/// A failure of the library. The text may quote a peer's principal, with its control characters escaped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub message: String,
    /// Whether a retry may succeed without any change of the configuration.
    pub is_transient: bool,
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self { message, is_transient: false }
    }
}

#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) enum Usage {
    Initiate = 1,
    Accept = 2,
}

/// The form of the host in a server's principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostName {
    /// The name that the client has dialled, as in Java.
    Advertised,
    /// The name that the library derives from it, by the lookups that `krb5.conf` allows.
    Canonical,
}

enum Kind {
    Name,
    Credential,
    Context,
}

/// Owns an object of the library, or null.
struct Handle {
    library: &'static Library,
    kind: Kind,
    raw: Raw,
}

// SAFETY: the library's objects belong to no thread, and a handle is not `Sync`.
unsafe impl Send for Handle {}

impl Drop for Handle {
    fn drop(&mut self) {
        let Self { library, kind, raw } = self;
        // SAFETY: the object has this kind, and no other owner. Each function accepts null.
        unsafe {
            match kind {
                Kind::Name => (library.gss_release_name)(&mut 0, raw),
                Kind::Credential => (library.gss_release_cred)(&mut 0, raw),
                Kind::Context => (library.gss_delete_sec_context)(&mut 0, raw, null_mut()),
            };
        }
    }
}

pub(crate) struct Credential(Handle);

/// An established security context, which holds the session key.
pub(crate) struct Context(Mutex<Handle>);

impl Library {
    pub(crate) fn get() -> Result<&'static Self, Error> {
        static LIBRARY: LazyLock<Result<Library, libloading::Error>> = LazyLock::new(load);
        LIBRARY.as_ref().map_err(|error| {
            format!("Kerberos needs the package libgssapi-krb5-2 (Debian) or krb5-libs (Red Hat): {error}").into()
        })
    }

    /// Credentials for Kerberos alone, so that a peer cannot negotiate another mechanism.
    pub(crate) fn credential(
        &'static self,
        usage: Usage,
        principal: Option<&str>,
        store: &[(&CStr, &str)],
    ) -> Result<Credential, Error> {
        let name = match principal {
            Some(principal) => self.name(principal, PRINCIPAL_NAME)?,
            None => self.handle(Kind::Name),
        };
        let values: Result<Vec<_>, _> = store.iter().map(|it| CString::new(it.1)).collect();
        let values = values.map_err(|error| error.to_string())?;
        let pairs: Vec<_> = store
            .iter()
            .zip(&values)
            .map(|((key, _), value)| [key.as_ptr(), value.as_ptr()])
            .collect();
        let (mechanisms, mut own) = ([borrow(KERBEROS)], self.handle(Kind::Credential));
        // SAFETY: the borrowed values outlive the call.
        self.call(|minor, _| unsafe {
            (self.gss_acquire_cred_from)(
                minor,
                name.raw,
                0,
                &borrow(&mechanisms),
                usage,
                &borrow(&pairs),
                &mut own.raw,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(Credential(own))
    }

    /// The default realm of `krb5.conf`.
    pub(crate) fn default_realm(&self) -> Option<String> {
        let mut realm = ptr::null();
        // SAFETY: a successful call sets a C string, which is copied before it is freed.
        self.with_kerberos(|kerberos| unsafe {
            ((self.krb5_get_default_realm)(kerberos, &mut realm) == 0).then(|| {
                let copy = CStr::from_ptr(realm).to_string_lossy().into_owned();
                (self.krb5_free_default_realm)(kerberos, realm);
                copy
            })
        })
    }

    pub(crate) fn destroy_ticket_cache(&self, name: &str) {
        let (Ok(name), mut cache) = (CString::new(name), null_mut()) else { return };
        // SAFETY: a successful first call sets a cache, which the second one frees.
        self.with_kerberos(|kerberos| unsafe {
            ((self.krb5_cc_resolve)(kerberos, name.as_ptr(), &mut cache) == 0)
                .then(|| (self.krb5_cc_destroy)(kerberos, cache))
        });
    }

    fn with_kerberos<T>(&self, work: impl FnOnce(Raw) -> Option<T>) -> Option<T> {
        let mut kerberos = null_mut();
        // SAFETY: the context is used only between its creation and its release.
        unsafe {
            if (self.krb5_init_context)(&mut kerberos) != 0 {
                return None;
            }
            let result = work(kerberos);
            (self.krb5_free_context)(kerberos);
            result
        }
    }

    fn handle(&'static self, kind: Kind) -> Handle {
        Handle { library: self, kind, raw: null_mut() }
    }

    fn name(&'static self, text: &str, form: &[u8]) -> Result<Handle, Error> {
        let mut name = self.handle(Kind::Name);
        // SAFETY: the library copies both borrowed values.
        self.call(|minor, _| unsafe {
            (self.gss_import_name)(minor, &borrow(text.as_bytes()), &borrow(form), &mut name.raw)
        })?;
        Ok(name)
    }

    /// Passes the minor status and an output buffer to a function, and returns the buffer's bytes.
    /// A request for a further round is an error: Kerberos needs none in SASL.
    fn call(&self, function: impl FnOnce(&mut u32, &mut Buffer) -> u32) -> Result<Vec<u8>, Error> {
        let mut minor = 0;
        let (major, bytes) = self.with_output(|output| function(&mut minor, output));
        if major == 0 {
            return Ok(bytes);
        }
        let describe = |code, kind| {
            // SAFETY: every pointer is a reference or optional.
            self.with_output(|output| unsafe {
                (self.gss_display_status)(&mut 0, code, kind, null_mut(), &mut 0, output)
            })
            .1
        };
        // Kerberos' own codes are negative, and more specific than the major status.
        let code = minor.cast_signed();
        let mut text = describe(minor, MINOR_CODE);
        if code >= 0 {
            text = [describe(major, MAJOR_CODE), text].join(&b": "[..]);
        }
        let message = text.escape_ascii().to_string().replace("\\'", "'").replace("\\\"", "\"");
        Err(Error { message, is_transient: TRANSIENT_CODES.contains(&code) })
    }

    fn with_output(&self, function: impl FnOnce(&mut Buffer) -> u32) -> (u32, Vec<u8>) {
        let mut output = Slice(0, ptr::null());
        let major = function(&mut output);
        if output.1.is_null() {
            return (major, Vec::new());
        }
        // SAFETY: the library has allocated this many bytes, which are copied before they are freed.
        unsafe {
            let bytes = slice::from_raw_parts(output.1, output.0).to_vec();
            (self.gss_release_buffer)(&mut 0, &mut output);
            (major, bytes)
        }
    }
}

impl Credential {
    /// Returns the token for `SERVICE/HOST`, with a ticket from the cache or from the KDC.
    pub(crate) fn initiate(
        &self,
        service: &str,
        host: &str,
        form: HostName,
    ) -> Result<(Context, Vec<u8>), Error> {
        let (Handle { library, raw, .. }, none) = (&self.0, null_mut());
        let target = match form {
            HostName::Advertised => {
                let host = host.trim_end_matches('.').to_ascii_lowercase();
                let principal = library.service_principal(service, &host);
                let invalid = || format!("cannot form a principal for the host {host:?}");
                library.name(&principal.ok_or_else(invalid)?, PRINCIPAL_NAME)?
            }
            HostName::Canonical => {
                library.name(&format!("{service}@{host}"), HOST_BASED_SERVICE)?
            }
        };

        let mut context = library.handle(Kind::Context);
        // SAFETY: the handles are alive, and have the kinds that the function takes.
        let token = library.call(|minor, output| unsafe {
            (library.gss_init_sec_context)(
                minor,
                *raw,
                &mut context.raw,
                target.raw,
                &borrow(KERBEROS),
                INTEGRITY_FLAG,
                0,
                none,
                none,
                none,
                output,
                none,
                none,
            )
        })?;
        Ok((Context(Mutex::new(context)), token))
    }

    /// Checks a client's token. Returns the response token, which may be empty, and the client's principal.
    pub(crate) fn accept(&self, token: &[u8]) -> Result<(Context, Vec<u8>, String), Error> {
        let (Handle { library, raw, .. }, none, mut flags) = (&self.0, null_mut(), 0);
        let (mut context, mut client) = (library.handle(Kind::Context), library.handle(Kind::Name));
        // SAFETY: the handles are alive, and the token outlives the call.
        let response = library.call(|minor, output| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                &mut context.raw,
                *raw,
                &borrow(token),
                none,
                &mut client.raw,
                none,
                output,
                &mut flags,
                none,
                none,
            )
        })?;
        // SAFETY: the successful call has set the name.
        let name = library.call(|minor, output| unsafe {
            (library.gss_display_name)(minor, client.raw, output, none)
        })?;
        let name = String::from_utf8(name).ok().filter(|_| flags & ANONYMOUS_FLAG == 0);
        let name = name.ok_or_else(|| "the principal is anonymous, or is not UTF-8".to_owned())?;
        Ok((Context(Mutex::new(context)), response, name))
    }
}

impl sasl::gssapi::Context for Context {
    fn wrap(&self, message: &[u8]) -> Option<Vec<u8>> {
        let Handle { library, raw, .. } = &*self.0.lock();
        // SAFETY: the context is locked, and the message outlives the call.
        let wrapped = library.call(|minor, output| unsafe {
            (library.gss_wrap)(minor, *raw, 0, 0, &borrow(message), null_mut(), output)
        });
        wrapped.ok()
    }

    fn unwrap(&self, token: &[u8]) -> Option<Vec<u8>> {
        let Handle { library, raw, .. } = &*self.0.lock();
        // The library rotates a token in place (RFC 4121, section 4.2.5).
        let mut copy = token.to_vec();
        let input = Slice(copy.len(), copy.as_mut_ptr().cast_const());
        // SAFETY: the context is locked, and the copy outlives the call.
        let message = library.call(|minor, output| unsafe {
            (library.gss_unwrap)(minor, *raw, &input, output, null_mut(), null_mut())
        });
        message.ok()
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Context")
    }
}
