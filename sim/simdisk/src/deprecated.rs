//! Released names that were replaced. They keep working; new code uses the replacements.

/// Methods under their former names.
mod methods {
    use crate::SimDisk;

    impl SimDisk {
        /// The former name of `limit_free_space`.
        #[deprecated(note = "use `limit_free_space`")]
        pub fn leave_room(&self, bytes: u64) {
            self.limit_free_space(bytes)
        }

        /// The former name of `restore_capacity`.
        #[deprecated(note = "use `restore_capacity`")]
        pub fn make_room(&self) {
            self.restore_capacity()
        }

        /// The former name of `clear_faults`.
        #[deprecated(note = "use `clear_faults`")]
        pub fn mend(&self) {
            self.clear_faults()
        }
    }
}
