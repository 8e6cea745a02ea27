//! Principals and authorization. Every connection is anonymous and every operation is allowed, but
//! each API already consults the [`Authorizer`].

mod authorizer;
mod principal;

pub(crate) use authorizer::{Authorizer, Operation, Resource};
pub(crate) use principal::Principal;
