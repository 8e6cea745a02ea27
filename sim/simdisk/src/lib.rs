#![doc = include_str!("../README.md")]

mod choices;
mod crash_points;
mod directory;
mod disk;
mod fault;
mod image;
mod page_cache;
mod rng;
mod sent_pages;
mod tree;

pub use crash_points::CrashOutcome;
pub use disk::{Crash, DiskSnapshot, SimDisk};
pub use fault::{Breakdown, Call};
pub use rng::Rng;
pub use sent_pages::SentPages;
pub use tree::Listing;
