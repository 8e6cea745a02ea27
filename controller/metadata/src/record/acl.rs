//! The records of ACLs. An ACL has no id: a record names it by all its fields.

use protocol::{
    Context, DecodeError, Reader, Sink, Stored, Wire, acl::Acl, api::create_acls::AclCreation,
};

protocol::wire_struct! {
    /// The encoding of an ACL, with Kafka's codes.
    EncodedAcl {
        resource_type: i8 { 0.. },
        resource_name: String { 0.. },
        pattern_type: i8 { 0.. },
        principal: String { 0.. },
        host: String { 0.. },
        operation: i8 { 0.. },
        permission_type: i8 { 0.. },
    }
}

fn encode(acl: &Acl, out: &mut impl Sink, cx: Context) {
    let encoded = EncodedAcl {
        resource_type: acl.resource_type.code(),
        resource_name: acl.resource_name.clone(),
        pattern_type: acl.pattern_type.code(),
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    };
    encoded.encode(out, cx);
}

/// An unknown code is an error: a node that skipped such an ACL could miss a Deny.
fn decode(from: &mut Reader, cx: Context) -> Result<Acl, DecodeError> {
    let encoded = EncodedAcl::decode(from, cx)?;
    let acl = Acl::try_from(AclCreation {
        resource_type: encoded.resource_type,
        resource_name: encoded.resource_name,
        resource_pattern_type: encoded.pattern_type,
        principal: encoded.principal,
        host: encoded.host,
        operation: encoded.operation,
        permission_type: encoded.permission_type,
    });
    acl.map_err(|_| DecodeError::Invalid("unknown code in an ACL"))
}

macro_rules! acl_record {
    ($(#[$meta:meta])* type $type:literal; $name:ident) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name(pub Acl);

        impl Wire for $name {
            fn encode(&self, out: &mut impl Sink, cx: Context) {
                encode(&self.0, out, cx);
            }

            fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
                decode(from, cx).map(Self)
            }
        }

        impl Stored for $name {
            const TYPE: u32 = $type;
            const VERSIONS: std::ops::RangeInclusive<i16> = 0..=0;
        }
    };
}

acl_record! {
    /// Adds an ACL.
    type 75; AclRecord
}

acl_record! {
    /// Removes an ACL.
    type 76; RemoveAclRecord
}
