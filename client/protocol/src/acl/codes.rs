//! The enumerations of ACLs, with Kafka's codes and names. Kafka's `UNKNOWN` (0) and `ANY` (1) are
//! not values here: a filter leaves the field out instead.

macro_rules! codes {
    ($(
        $(#[$meta:meta])* $type:ident { $($(#[$doc:meta])* $name:ident = $code:literal,)* }
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        #[allow(missing_docs)]
        pub enum $type {
            $( $(#[$doc])* $name = $code, )*
        }

        impl $type {
            /// All values, in ascending order of code.
            pub const VALUES: &'static [Self] = &[$(Self::$name),*];

            /// The code on the wire.
            #[must_use]
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// The value with a code, if this build knows it.
            #[must_use]
            pub fn from_code(code: i8) -> Option<Self> {
                Self::VALUES.iter().copied().find(|value| value.code() == code)
            }

            /// The name, as `kafka-acls.sh` takes it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $( Self::$name => stringify!($name), )*
                }
            }

            /// The value with a name. Case, `_` and `-` are ignored.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                let name = name.replace(['_', '-'], "");
                Self::VALUES.iter().copied().find(|value| value.name().eq_ignore_ascii_case(&name))
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    )*};
}

codes! {
    /// The type of a resource.
    ResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        /// The owner of delegation tokens.
        User = 7,
    }

    /// How an ACL's resource name is matched.
    PatternType {
        /// The whole name, or every name if it is `*`.
        Literal = 3,
        Prefixed = 4,
    }

    /// The resource patterns that a filter selects.
    PatternFilter {
        /// Literal and prefixed patterns with exactly the filter's name.
        Any = 1,
        /// Every pattern that applies to a resource with the filter's name, including `*`.
        Match = 2,
        Literal = 3,
        Prefixed = 4,
    }

    /// An operation on a resource.
    Operation {
        /// Every operation. Only an ACL names it; no request needs it.
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }

    /// The effect of an ACL.
    Permission {
        Deny = 2,
        Allow = 3,
    }

    /// The rule that decided an access. The codes are Ottla's.
    Reason {
        /// The sender may not describe ACLs, and so learns only the result.
        Withheld = 0,
        /// `authorizer.class.name` is not set, so everything is allowed.
        NoAuthorizer = 1,
        /// The principal is in `super.users`.
        SuperUser = 2,
        /// A Deny ACL applies.
        DenyAcl = 3,
        /// An Allow ACL applies, and no Deny ACL.
        AllowAcl = 4,
        /// The resource has ACLs, but none applies.
        NoMatchingAcl = 5,
        /// The resource has no ACL, so `allow.everyone.if.no.acl.found` decides.
        NoAclOnResource = 6,
    }
}

impl Operation {
    /// The other operation that an Allow of this one also allows.
    #[must_use]
    pub const fn implied(self) -> Option<Self> {
        match self {
            Self::Read | Self::Write | Self::Delete | Self::Alter => Some(Self::Describe),
            Self::AlterConfigs => Some(Self::DescribeConfigs),
            _ => None,
        }
    }
}

impl ResourceType {
    /// The operations that requests perform on resources of this type.
    #[must_use]
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}
