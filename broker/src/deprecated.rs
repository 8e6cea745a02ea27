//! Released names that were replaced. They keep working; new code uses the replacements.

#![allow(deprecated)]

/// Re-exported by the crate root.
pub(crate) mod root {
    /// The former name of [`Env`](crate::Env).
    #[deprecated(note = "use `Env`")]
    pub type Doors = crate::Env;
}

/// The former name of [`observer`](crate::observer).
#[deprecated(note = "use `observer`")]
pub mod witness {
    pub use crate::observer::*;

    #[deprecated(note = "use `NoopObserver`")]
    pub use crate::observer::NoopObserver as Nobody;
    #[deprecated(note = "use `Observer`")]
    pub use crate::observer::Observer as Witness;
}
