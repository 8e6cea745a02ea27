//! Tests of the transaction coordinator, through the calls that the broker makes.

mod adding;
mod describing;
mod ending;
mod expiring;
mod failing;
mod fixture;
mod holding;
mod initializing;
mod overflowing;
mod random_requests;
mod records;
mod waiting;
