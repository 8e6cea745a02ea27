//! The items that the generated code uses.

/// Stands for a value of any type.
pub(crate) fn any<T>() -> T {
    unreachable!("this crate is never run")
}

/// Requires that the struct or variant has these fields, of exactly these types.
macro_rules! fields {
    ($value:ident, $path:path { $($field:tt: $type:ty),* }) => {$(
        if let $path { $field: field, .. } = &*$value {
            // Unlike a reference, a pointer is not coerced through `Deref`.
            let pointer = &raw const *field;
            let _: *const $type = pointer;
        }
    )*};
}
