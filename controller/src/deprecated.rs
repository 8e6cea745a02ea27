//! Released names that were replaced. They keep working; new code uses the replacements.

#![allow(deprecated)]

/// Re-exported by the crate root.
pub(crate) mod root {
    #[deprecated(note = "use `disaster_recovery::backup`")]
    pub mod backup {
        pub use crate::disaster_recovery::backup::*;
    }

    #[deprecated(note = "use `NoopObserver`")]
    pub use crate::NoopObserver as Nobody;

    #[deprecated(note = "use `HardState`")]
    pub use crate::HardState as Vow;

    #[deprecated(note = "use `Observer`")]
    pub use crate::Observer as Witness;
}
