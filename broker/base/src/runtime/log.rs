//! The log macros of `base` and `replica_manager`. They are tracing's, with a target below `broker`:
//! operators name loggers in filters and in `broker-loggers`, so a module keeps its logger in any crate.

pub use tracing::{self, Level, field};

/// The tracing target of the calling module, such as `broker::network::connection`.
#[macro_export]
macro_rules! log_target {
    () => {{
        use $crate::runtime::log::{as_str, target, target_len};
        const BYTES: [u8; target_len(module_path!())] = target(module_path!());
        const { as_str(&BYTES) }
    }};
}
pub use log_target;

/// Defines a macro for each level. `$d` is a dollar sign, which a nested definition needs.
macro_rules! levels {
    ($d:tt $($exported:ident as $name:ident),*) => {$(
        #[doc(hidden)]
        #[macro_export]
        macro_rules! $exported {
            (name: $d event:expr, $d($d rest:tt)+) => {{
                const TARGET: &str = $crate::runtime::log::log_target!();
                $crate::runtime::log::tracing::$name!(name: $d event, target: TARGET, $d($d rest)+)
            }};
            ($d($d rest:tt)+) => {{
                const TARGET: &str = $crate::runtime::log::log_target!();
                $crate::runtime::log::tracing::$name!(target: TARGET, $d($d rest)+)
            }};
        }
        pub use $exported as $name;
    )*};
}

levels!($ log_error as error, log_warn as warn, log_info as info, log_debug as debug, log_trace as trace);
levels!($ log_enabled as enabled);

const PREFIX: &[u8] = b"broker::";

/// The part of a module's path that follows [`PREFIX`]. It starts with the layer's name.
const fn suffix(module: &str) -> &[u8] {
    match module.as_bytes() {
        [b'b', b'a', b's', b'e', b':', b':', layer @ ..] => layer,
        layer => layer,
    }
}

pub const fn target_len(module: &str) -> usize {
    PREFIX.len() + suffix(module).len()
}

pub const fn target<const LEN: usize>(module: &str) -> [u8; LEN] {
    let mut bytes = [0; LEN];
    let (start, rest) = bytes.split_at_mut(PREFIX.len());
    start.copy_from_slice(PREFIX);
    rest.copy_from_slice(suffix(module));
    bytes
}

pub const fn as_str(target: &[u8]) -> &str {
    let Ok(target) = str::from_utf8(target) else { panic!("a module's path is UTF-8") };
    target
}

#[cfg(test)]
mod tests {
    #[test]
    fn targets_of_both_crates_are_below_broker() {
        assert_eq!(log_target!(), "broker::runtime::log::tests");
        assert_eq!(&super::target("replica_manager::delta"), b"broker::replica_manager::delta");
    }
}
