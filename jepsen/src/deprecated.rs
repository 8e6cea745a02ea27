//! Released names that were replaced. They keep working; new code uses the replacements.

#![allow(deprecated)]

/// Re-exported by the crate root.
pub(crate) mod root {
    /// The former name of [`Nonmonotonic`](crate::Nonmonotonic).
    #[deprecated(note = "use `Nonmonotonic`")]
    pub type Setback<'h> = crate::Nonmonotonic<'h>;
}
