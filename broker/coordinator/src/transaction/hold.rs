//! The limits on backups' holds, during which a broker's coordinators refuse new commits.
//!
//! A broker has one hold at a time. It ends by itself, so a backup that dies holds nothing for long.

use std::time::Duration;

use protocol::Uuid;

/// The pause after a hold is this many times its length. So holds take at most a fifth of the time.
const PAUSE_FACTOR: u32 = 4;

/// Decides when a broker holds commits. All times are on one monotonic clock.
#[derive(Debug)]
pub struct HoldSchedule {
    length_max: Duration,
    last: Option<Hold>,
}

#[derive(Debug)]
struct Hold {
    cut_id: Uuid,
    started_at: Duration,
    ends_at: Duration,
}

/// The reason why a hold does not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldRefusal {
    /// The broker allows no holds.
    Disabled,
    /// Another hold lasts, or the last one is too recent. It has the time to wait.
    TooSoon(Duration),
}

impl HoldSchedule {
    /// A schedule for holds of at most `length_max`. Zero refuses them.
    #[must_use]
    pub fn new(length_max: Duration) -> Self {
        Self { length_max, last: None }
    }

    /// Starts a cut's hold. Returns false, and changes nothing, if the last hold was this cut's.
    ///
    /// # Errors
    /// The hold would exceed a limit.
    pub fn start(&mut self, cut_id: Uuid, now: Duration) -> Result<bool, HoldRefusal> {
        if self.length_max.is_zero() {
            return Err(HoldRefusal::Disabled);
        }

        if let Some(last) = &self.last {
            if last.cut_id == cut_id {
                return Ok(false);
            }
            let length = last.ends_at.min(now).saturating_sub(last.started_at);
            let next_at = last.ends_at + length * PAUSE_FACTOR;
            if now < next_at {
                return Err(HoldRefusal::TooSoon(next_at - now));
            }
        }

        self.last = Some(Hold { cut_id, started_at: now, ends_at: now + self.length_max });
        Ok(true)
    }

    /// The time until a cut's hold ends by itself. `None` if the cut has no hold now.
    #[must_use]
    pub fn remaining(&self, cut_id: Uuid, now: Duration) -> Option<Duration> {
        let hold = self.last.as_ref().filter(|hold| hold.cut_id == cut_id && now < hold.ends_at)?;
        Some(hold.ends_at - now)
    }

    /// Ends a cut's hold, if it has one.
    pub fn end(&mut self, cut_id: Uuid, now: Duration) {
        if let Some(hold) = self.last.as_mut().filter(|hold| hold.cut_id == cut_id) {
            hold.ends_at = hold.ends_at.min(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Uuid = Uuid([1; 16]);
    const SECOND: Uuid = Uuid([2; 16]);

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn held_at_1000() -> HoldSchedule {
        let mut schedule = HoldSchedule::new(ms(2000));
        assert_eq!(schedule.start(FIRST, ms(1000)), Ok(true));
        schedule
    }

    #[test]
    fn hold_ends_by_itself_and_a_repeat_does_not_extend_it() {
        let mut schedule = held_at_1000();
        assert_eq!(schedule.start(FIRST, ms(2500)), Ok(false));
        assert_eq!(schedule.remaining(FIRST, ms(2500)), Some(ms(500)));

        assert_eq!(schedule.start(FIRST, ms(3000)), Ok(false));
        assert_eq!(schedule.remaining(FIRST, ms(3000)), None);
    }

    #[test]
    fn another_cut_can_neither_share_nor_end_a_hold() {
        let mut schedule = held_at_1000();
        assert_eq!(schedule.start(SECOND, ms(1000)), Err(HoldRefusal::TooSoon(ms(2000))));
        assert_eq!(schedule.remaining(SECOND, ms(1000)), None);

        schedule.end(SECOND, ms(1100));
        assert_eq!(schedule.remaining(FIRST, ms(1100)), Some(ms(1900)));
    }

    #[test]
    fn pause_is_four_times_the_length_of_the_last_hold() {
        let mut released = held_at_1000();
        released.end(FIRST, ms(1100));
        assert_eq!(released.remaining(FIRST, ms(1100)), None);
        assert_eq!(released.start(SECOND, ms(1200)), Err(HoldRefusal::TooSoon(ms(300))));
        assert_eq!(released.start(SECOND, ms(1500)), Ok(true));

        let mut expired = held_at_1000();
        expired.end(FIRST, ms(9000));
        assert_eq!(expired.start(SECOND, ms(10_999)), Err(HoldRefusal::TooSoon(ms(1))));
        assert_eq!(expired.start(SECOND, ms(11_000)), Ok(true));
    }

    #[test]
    fn length_of_zero_refuses_holds() {
        let mut schedule = HoldSchedule::new(Duration::ZERO);
        assert_eq!(schedule.start(FIRST, ms(0)), Err(HoldRefusal::Disabled));
    }
}
