//! The macros that declare messages, and the traits that they implement.
//!
//! ```text
//! api! {
//!     key ListOffsets, versions 1..=11, flexible 6..;
//!
//!     /// Looks up offsets.
//!     request ListOffsetsRequest {
//!         /// The follower's broker id, or -1 for a consumer.
//!         replica_id: BrokerId { 1.. },
//!         isolation_level: i8 { 2.. },
//!         topics: Vec<ListOffsetsTopic> { 1.. },
//!         timeout_ms: i32 { 10.., default 30_000 },
//!     }
//!
//!     response ListOffsetsResponse { .. }
//!
//!     struct ListOffsetsTopic { .. }
//! }
//! ```
//!
//! The first line gives the supported versions; optionally `advertised 0..=13`, if the node
//! advertises a different range; and the first flexible version (KIP-482), or `never`.
//!
//! The braces after a field's type give the versions that have the field (`1..`, `4..=7`), then
//! these optional attributes, in this order:
//!
//! - `null 2..`: the versions in which an `Option` is nullable (by default, all). In earlier ones,
//!   `None` is written as an empty value.
//! - `tag 0`: a tagged field, written only if it differs from its default.
//! - `default x`: the value if the field is absent (by default, the type's `Default`).
//!
//! A field that a version lacks is not written, whatever its value. The sender must choose a
//! version that can express its request.
//!
//! `struct Name without Debug { .. }` leaves `Debug` to a manual implementation.
//!
//! Kafka messages that are embedded in other bytes are declared with `versioned!` (see
//! [`Versioned`]).
//!
//! Ottla's own persistent records are declared with `stored!`. They are always flexible, and have a
//! type number instead of an API key (see [`Stored`]).

use bytes::Bytes;

use crate::{ApiKey, Context, DecodeError, Reader, Sink, Wire};

/// The body of a request or a response.
pub trait Message: Wire + Clone + PartialEq + std::fmt::Debug + Default {
    /// Kafka's name of the message.
    const NAME: &'static str;
    /// The message's API key.
    const KEY: ApiKey;
    /// The versions that this build reads and writes.
    const VERSIONS: std::ops::RangeInclusive<i16>;
    /// The versions that a node advertises: [`Message::VERSIONS`], except for Produce.
    const ADVERTISED: std::ops::RangeInclusive<i16>;
    /// The first flexible version (KIP-482); `i16::MAX` = none.
    const FLEXIBLE_FROM: i16;

    /// The encoding context for a version.
    fn context(version: i16) -> Context {
        Context { version, flexible: version >= Self::FLEXIBLE_FROM }
    }

    /// Appends the message at a version, which must be one of [`Message::VERSIONS`].
    fn write(&self, version: i16, out: &mut impl Sink) {
        assert!(Self::VERSIONS.contains(&version), "{} has no version {version}", Self::NAME);
        self.encode(out, Self::context(version));
    }

    /// Reads the message at a version.
    ///
    /// # Errors
    /// A version outside [`Message::VERSIONS`], or a malformed message.
    fn read(from: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError::UnsupportedVersion(version));
        }
        Self::decode(from, Self::context(version))
    }
}

/// A request, linked to its response type.
pub trait Request: Message {
    /// The response, which has the same API key and versions.
    type Response: Message;
}

/// A Kafka message that is embedded in other bytes, such as a record value. Its fields are prefixed
/// with a 16-bit version.
pub trait Versioned: Wire {
    /// The versions that this build reads and writes.
    const VERSIONS: std::ops::RangeInclusive<i16>;
    /// The first flexible version (KIP-482); `i16::MAX` = none.
    const FLEXIBLE_FROM: i16;
    /// Whether later versions only append fields. If so, they are decoded as the latest known
    /// version.
    const APPEND_ONLY: bool;

    /// Encodes the version and the fields. The version must be one of [`Versioned::VERSIONS`].
    fn to_bytes(&self, version: i16) -> Bytes {
        assert!(Self::VERSIONS.contains(&version), "unsupported version {version}");
        // Most keys and values are this small.
        let mut out = bytes::BytesMut::with_capacity(64);
        out.put(&version.to_be_bytes());
        self.encode(&mut out, Context { version, flexible: version >= Self::FLEXIBLE_FROM });
        out.freeze()
    }

    /// Decodes the output of [`Versioned::to_bytes`]. Trailing bytes are an error unless the
    /// message is append-only.
    ///
    /// # Errors
    /// An unsupported version, or malformed bytes.
    fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut from = Reader::new(bytes);
        let written = i16::from_be_bytes(from.array()?);
        let version = if Self::APPEND_ONLY { written.min(*Self::VERSIONS.end()) } else { written };
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError::UnsupportedVersion(written));
        }
        let cx = Context { version, flexible: version >= Self::FLEXIBLE_FROM };
        let value = Self::decode(&mut from, cx)?;
        match from.remaining() {
            left if left > 0 && !Self::APPEND_ONLY => Err(DecodeError::TrailingBytes(left)),
            _ => Ok(value),
        }
    }
}

/// A persistent record in Ottla's own format. Older readers skip tagged fields that they do not
/// know.
///
/// The encoding is the type and the version, both unsigned varints, then the fields.
pub trait Stored: Wire {
    /// The record's type number within its family. A number is never reused.
    const TYPE: u32;
    /// The versions that this build reads and writes.
    const VERSIONS: std::ops::RangeInclusive<i16>;

    /// Appends type, version and fields. The version must be one of [`Stored::VERSIONS`].
    fn store(&self, version: i16, out: &mut impl Sink) {
        assert!(Self::VERSIONS.contains(&version), "type {} has no version {version}", Self::TYPE);
        out.put_uvarint(Self::TYPE);
        out.put_uvarint(u32::try_from(version).expect("versions are not negative"));
        self.encode(out, Context { version, flexible: true });
    }

    /// Encodes the record at the latest version, into a new buffer.
    fn to_bytes(&self) -> Bytes {
        let mut out = bytes::BytesMut::new();
        self.store(*Self::VERSIONS.end(), &mut out);
        out.freeze()
    }

    /// Decodes the output of [`Stored::store`]. Trailing bytes are an error.
    ///
    /// # Errors
    /// A different type, an unknown version, or malformed bytes.
    fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut from = Reader::new(bytes);
        let record_type = from.uvarint()?;
        if record_type != Self::TYPE {
            return Err(DecodeError::UnknownType(record_type));
        }
        let value = Self::load(&mut from)?;
        match from.remaining() {
            0 => Ok(value),
            left => Err(DecodeError::TrailingBytes(left)),
        }
    }

    /// Decodes the version and the fields, after the caller has read the type.
    ///
    /// # Errors
    /// An unknown version, or malformed bytes.
    fn load(from: &mut Reader) -> Result<Self, DecodeError> {
        let version = i16::try_from(from.uvarint()?).unwrap_or(i16::MAX);
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError::UnknownVersion { record_type: Self::TYPE, version });
        }
        Self::decode(from, Context { version, flexible: true })
    }
}

/// Declares an API: its request, its response and their nested structs.
#[macro_export]
macro_rules! api {
    (
        key $key:ident, versions $versions:expr, flexible $flexible:tt $(..)?;
        $($structs:tt)*
    ) => {
        $crate::api! {
            key $key, versions $versions, advertised $versions, flexible $flexible;
            $($structs)*
        }
    };
    (
        key $key:ident, versions $versions:expr, advertised $advertised:expr,
        flexible $flexible:tt $(..)?;
        $( $(#[$meta:meta])* $kind:ident $name:ident $(without $not:ident)? { $($fields:tt)* } )*
    ) => {
        $( $crate::wire_struct! { $(#[$meta])* $name $(without $not)? { $($fields)* } } )*
        $( $crate::api! { @$kind $name, $key, $versions, $advertised, $flexible } )*
        $crate::api! { @pair $($kind $name)* }
    };
    (@struct $($ignored:tt)*) => {};
    (@request $($message:tt)*) => { $crate::api! { @message $($message)* } };
    (@response $($message:tt)*) => { $crate::api! { @message $($message)* } };
    (@message
        $name:ident, $key:ident, $versions:expr, $advertised:expr, $flexible:tt
    ) => {
        impl $crate::Message for $name {
            const NAME: &'static str = stringify!($name);
            const KEY: $crate::ApiKey = $crate::ApiKey::$key;
            const VERSIONS: std::ops::RangeInclusive<i16> = $versions;
            const ADVERTISED: std::ops::RangeInclusive<i16> = $advertised;
            const FLEXIBLE_FROM: i16 = $crate::api! { @flexible $flexible };
        }
    };
    (@flexible never) => { i16::MAX };
    (@flexible $from:tt) => { $from };
    (@pair request $request:ident $($rest:tt)*) => {
        $crate::api! { @link_response $request $($rest)* }
    };
    (@link_response $request:ident struct $name:ident $($rest:tt)*) => {
        $crate::api! { @link_response $request $($rest)* }
    };
    (@link_response $request:ident response $response:ident $($rest:tt)*) => {
        impl $crate::Request for $request {
            type Response = $response;
        }
    };
}

/// Declares a version-prefixed message and its nested structs: `versions 0..=3, flexible never;
/// message Name { fields } struct Other { fields }`. Add `append-only` after the versions to set
/// [`Versioned::APPEND_ONLY`].
#[macro_export]
macro_rules! versioned {
    (versions $versions:expr, append-only, flexible $flexible:tt $(..)?; $($structs:tt)*) => {
        $crate::versioned! { @declare $versions, true, $flexible; $($structs)* }
    };
    (versions $versions:expr, flexible $flexible:tt $(..)?; $($structs:tt)*) => {
        $crate::versioned! { @declare $versions, false, $flexible; $($structs)* }
    };
    (
        @declare $versions:expr, $append_only:literal, $flexible:tt;
        $( $(#[$meta:meta])* $kind:ident $name:ident { $($fields:tt)* } )*
    ) => {
        $( $crate::wire_struct! { $(#[$meta])* $name { $($fields)* } } )*
        $( $crate::versioned! { @$kind $name, $versions, $append_only, $flexible } )*
    };
    (@struct $($ignored:tt)*) => {};
    (@message $name:ident, $versions:expr, $append_only:literal, $flexible:tt) => {
        impl $crate::Versioned for $name {
            const VERSIONS: std::ops::RangeInclusive<i16> = $versions;
            const FLEXIBLE_FROM: i16 = $crate::api! { @flexible $flexible };
            const APPEND_ONLY: bool = $append_only;
        }
    };
}

/// Declares persistent records in Ottla's own format: `type 7, versions 0..=1; Name { fields }`.
#[macro_export]
macro_rules! stored {
    ($(
        $(#[$meta:meta])*
        type $type:literal, versions $versions:expr;
        $name:ident $(without $not:ident)? { $($fields:tt)* }
    )*) => {$(
        $crate::wire_struct! { $(#[$meta])* $name $(without $not)? { $($fields)* } }

        impl $crate::Stored for $name {
            const TYPE: u32 = $type;
            const VERSIONS: std::ops::RangeInclusive<i16> = $versions;
        }
    )*};
}

/// Declares one struct with its `Default` and [`Wire`] implementations.
#[macro_export]
macro_rules! wire_struct {
    ($(#[$meta:meta])* $name:ident { $($fields:tt)* }) => {
        $crate::wire_struct! { $(#[$meta])* #[derive(Debug)] $name without Debug { $($fields)* } }
    };
    (
        $(#[$meta:meta])* $name:ident without Debug {$(
            $(#[$field_meta:meta])*
            $field:ident: $type:ty {
                $from:literal $(..)? $(..=$to:literal)?
                $(, null $null:literal ..)? $(, tag $tag:literal)? $(, default $default:expr)?
            }
        ),* $(,)?}
    ) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq)]
        #[allow(missing_docs, unreachable_pub)]
        pub struct $name {
            $( $(#[$field_meta])* pub $field: $type, )*
        }

        const _: () = $crate::__private::assert_ascending(&[$($($tag,)?)*]);

        $crate::generate_struct! { $name {
            $( $field: $type { $from $(to $to)? $(null $null)? } )*
        } }

        impl Default for $name {
            fn default() -> Self {
                Self { $( $field: $crate::wire_struct!(@default $type $(, $default)?), )* }
            }
        }

        impl $crate::Wire for $name {
            #[allow(unused_mut, unused_variables)]
            #[allow(clippy::manual_range_contains, clippy::double_comparisons)]
            fn encode(&self, out: &mut impl $crate::Sink, cx: $crate::Context) {
                let mut tags = 0_u32;
                $(
                    if cx.version >= $from $(&& cx.version <= $to)? {
                        $crate::wire_struct!(
                            @encode self.$field, out, cx, tags, $type,
                            [$($null)?], [$($tag)?], [$($default)?]
                        );
                    }
                )*
                if cx.flexible {
                    out.put_uvarint(tags);
                    $(
                        if cx.version >= $from $(&& cx.version <= $to)? {
                            $crate::wire_struct!(
                                @encode_tag self.$field, out, cx, $type, [$($tag)?], [$($default)?]
                            );
                        }
                    )*
                }
            }

            #[allow(unused_mut, unused_variables)]
            #[allow(clippy::manual_range_contains, clippy::double_comparisons)]
            fn decode(
                from: &mut $crate::Reader,
                cx: $crate::Context,
            ) -> Result<Self, $crate::DecodeError> {
                let mut value = Self::default();
                $(
                    if cx.version >= $from $(&& cx.version <= $to)? {
                        $crate::wire_struct!(
                            @decode value.$field, from, cx, [$($tag)?], [$($null)?]
                        );
                    }
                )*
                if cx.flexible {
                    let mut tags = $crate::__private::Tags::start(from)?;
                    while let Some((tag, mut body)) = tags.next(from)? {
                        $(
                            if cx.version >= $from $(&& cx.version <= $to)? {
                                $crate::wire_struct!(
                                    @decode_tag value.$field, body, cx, tag, [$($tag)?]
                                );
                            }
                        )*
                    }
                }
                Ok(value)
            }

            $( $crate::wire_struct! { @throttle_time $field } )*
        }
    };

    (@throttle_time throttle_time_ms) => {
        fn throttle_time_ms_mut(&mut self) -> Option<&mut i32> {
            Some(&mut self.throttle_time_ms)
        }
    };
    (@throttle_time $other:ident) => {};

    (@default $type:ty) => { <$type>::default() };
    (@default $type:ty, $default:expr) => { <$type>::from($default) };

    (@encode
        $value:expr, $out:ident, $cx:ident, $tags:ident, $type:ty, [], [], [$($default:expr)?]
    ) => {
        $crate::Wire::encode(&$value, $out, $cx);
    };
    (@encode
        $value:expr, $out:ident, $cx:ident, $tags:ident, $type:ty,
        [$null:literal], [], [$($default:expr)?]
    ) => {
        $crate::__private::encode_option(&$value, $cx.version >= $null, $out, $cx);
    };
    (@encode
        $value:expr, $out:ident, $cx:ident, $tags:ident, $type:ty,
        [$($null:literal)?], [$tag:literal], [$($default:expr)?]
    ) => {
        if $value != $crate::wire_struct!(@default $type $(, $default)?) {
            $tags += 1;
        }
    };

    (@encode_tag $value:expr, $out:ident, $cx:ident, $type:ty, [], [$($default:expr)?]) => {};
    (@encode_tag
        $value:expr, $out:ident, $cx:ident, $type:ty, [$tag:literal], [$($default:expr)?]
    ) => {
        if $value != $crate::wire_struct!(@default $type $(, $default)?) {
            $out.put_uvarint($tag);
            let size = $crate::Wire::size(&$value, $cx);
            $out.put_uvarint(u32::try_from(size).expect("a message is below 2 GiB"));
            $crate::Wire::encode(&$value, $out, $cx);
        }
    };

    (@decode $value:expr, $from:ident, $cx:ident, [], []) => {
        $value = $crate::Wire::decode($from, $cx)?;
    };
    (@decode $value:expr, $from:ident, $cx:ident, [], [$null:literal]) => {
        $value = $crate::__private::decode_option($cx.version >= $null, $from, $cx)?;
    };
    (@decode $value:expr, $from:ident, $cx:ident, [$tag:literal], [$($null:literal)?]) => {};

    (@decode_tag $value:expr, $body:ident, $cx:ident, $seen:ident, []) => {};
    (@decode_tag $value:expr, $body:ident, $cx:ident, $seen:ident, [$tag:literal]) => {
        if $seen == $tag {
            $value = $crate::Wire::decode(&mut $body, $cx)?;
        }
    };
}

/// Expands to nothing. This crate's tests replace it with a macro that implements a value
/// generator.
#[cfg(not(test))]
#[doc(hidden)]
#[macro_export]
macro_rules! generate_struct {
    ($($ignored:tt)*) => {};
}

/// Asserts that tags ascend, since fields are written in declaration order.
pub const fn assert_ascending(tags: &[u32]) {
    let mut next = 1;
    while next < tags.len() {
        assert!(
            tags[next - 1] < tags[next],
            "tagged fields must be declared in ascending tag order"
        );
        next += 1;
    }
}

/// Encodes an option. In a version where it is not nullable, `None` is written as an empty value.
pub fn encode_option<T: Wire + Default>(
    value: &Option<T>,
    nullable: bool,
    out: &mut impl Sink,
    cx: Context,
) {
    match value {
        None if !nullable => T::default().encode(out, cx),
        value => value.encode(out, cx),
    }
}

/// Decodes an option that is nullable only in some versions.
///
/// # Errors
/// A null in a version where it is not nullable, or malformed bytes.
pub fn decode_option<T: Wire>(
    nullable: bool,
    from: &mut Reader,
    cx: Context,
) -> Result<Option<T>, DecodeError> {
    if nullable { Wire::decode(from, cx) } else { T::decode(from, cx).map(Some) }
}

/// An iterator over the tagged fields at the end of a struct (KIP-482).
#[derive(Debug)]
pub struct Tags {
    left: u32,
    last: Option<u32>,
}

impl Tags {
    /// Reads the number of tagged fields.
    ///
    /// # Errors
    /// A malformed varint, or more fields than the reader's element limit allows.
    pub fn start(from: &mut Reader) -> Result<Self, DecodeError> {
        let left = from.uvarint()?;
        // Even an unknown field takes time, so each counts as an element.
        from.begin_array(left as usize)?;
        Ok(Self { left, last: None })
    }

    /// The next tag, and a reader limited to its field.
    ///
    /// # Errors
    /// A truncated field, or tags that do not ascend.
    pub fn next(&mut self, from: &mut Reader) -> Result<Option<(u32, Reader)>, DecodeError> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        let tag = from.uvarint()?;
        if self.last.is_some_and(|last| tag <= last) {
            return Err(DecodeError::TagOrder(tag));
        }
        self.last = Some(tag);
        let length = from.uvarint()? as usize;
        Ok(Some((tag, from.part(length)?)))
    }
}
