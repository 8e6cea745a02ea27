//! What can be made to go wrong with a disk that has power.

use std::io::{self, ErrorKind};

/// A kind of call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// Reading bytes of a file.
    Read,
    /// Writing bytes of a file, or cutting it.
    Write,
    /// Syncing a file or a directory.
    Sync,
    /// Creating, renaming or removing a name.
    Name,
}

/// Makes the error that a call ends with.
pub(crate) type Failure = fn() -> io::Error;

/// What is going to happen.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults {
    /// Calls that will fail once: how many of their kind come before, and how they fail.
    errors: Vec<(Call, u64, Failure)>,
    /// How many more changes there are until the machine dies.
    crash_after: Option<u64>,
    /// Whether a call has failed.
    pub(crate) have_struck: bool,
}

/// How a call ends that is not to succeed.
pub(crate) enum Verdict {
    Succeed,
    /// With an I/O error.
    Fail(io::Error),
    /// Never: the machine dies in the middle of it.
    Die,
}

impl Faults {
    pub(crate) fn fail(&mut self, call: Call, after: u64, failure: Failure) {
        self.errors.push((call, after, failure));
    }

    pub(crate) fn crash_after(&mut self, changes: u64) {
        self.crash_after = Some(changes);
    }

    /// Decides about a call.
    pub(crate) fn judge(&mut self, call: Call) -> Verdict {
        if call != Call::Read
            && let Some(left) = &mut self.crash_after
        {
            if *left == 0 {
                self.crash_after = None;
                return Verdict::Die;
            }
            *left -= 1;
        }
        let mut fails = None;
        self.errors.retain_mut(|(kind, left, failure)| {
            if *kind != call {
                return true;
            }
            let due = *left == 0;
            *left = left.saturating_sub(1);
            if due {
                fails = Some(*failure);
            }
            !due
        });
        self.have_struck |= fails.is_some();
        fails.map_or(Verdict::Succeed, |failure| Verdict::Fail(failure()))
    }
}

/// What Linux calls EIO.
pub(crate) fn device_error() -> io::Error {
    const EIO: i32 = 5;
    io::Error::from_raw_os_error(EIO)
}

/// What a dead machine's process would get, if there still were one.
pub(crate) fn machine_is_down() -> io::Error {
    io::Error::new(ErrorKind::BrokenPipe, "the machine is down")
}
