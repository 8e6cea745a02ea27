//! Share groups (KIP-932): their operations in a history, and the checker of their deliveries.
//!
//! Producers record ordinary sends. Members record [`Action::share_poll`] and
//! [`Action::share_acknowledge`], and [`Recorder::share_group`](crate::Recorder::share_group)
//! declares the group's keys and its delivery limit.
//!
//! [`Action::share_poll`]: crate::Action::share_poll
//! [`Action::share_acknowledge`]: crate::Action::share_acknowledge

mod check;
mod operation;

pub(crate) use check::check;
pub(crate) use operation::{
    ACKNOWLEDGE, DECLARATION, Group, POLL, declared, decode, deliveries_to_edn, entry_at,
};
pub use operation::{Acknowledgement, Delivery};
