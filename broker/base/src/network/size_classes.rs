//! The rules by which holders of different sizes share a memory budget.
//!
//! A holder keeps its memory for as long as its client takes, so a few large, slow ones could hold
//! all of it. Larger classes may therefore use only a part of the budget, and each class has its own
//! FIFO queue. A class that holds nothing is granted any one amount, so that no amount is too large
//! and no class depends on another. The total never exceeds the budget plus one grant of each class.

use std::collections::BTreeMap;

use protocol::bug;

/// The largest small holder. It covers the batches of producers that do not linger.
const SMALL_BYTES_MAX: usize = 128 << 10;

/// The largest medium holder. It covers the default size limits of a batch and of a producer's request.
const MEDIUM_BYTES_MAX: usize = 2 << 20;

/// The largest large holder. It covers most raised size limits, and most listings.
const LARGE_BYTES_MAX: usize = 8 << 20;

/// The number of size classes.
pub(super) const CLASSES: usize = 4;

/// The class of a request, a batch or a response, by its whole size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SizeClass {
    Small,
    Medium,
    Large,
    Huge,
}

impl SizeClass {
    pub(super) const ASCENDING: [Self; CLASSES] =
        [Self::Small, Self::Medium, Self::Large, Self::Huge];

    pub fn of(bytes: usize) -> Self {
        if bytes <= SMALL_BYTES_MAX || bug!(BudgetIgnoresSizeClasses) {
            Self::Small
        } else if bytes <= MEDIUM_BYTES_MAX {
            Self::Medium
        } else if bytes <= LARGE_BYTES_MAX {
            Self::Large
        } else {
            Self::Huge
        }
    }

    /// The part of a budget that this class and the larger ones may hold together.
    fn limit(self, total: usize) -> usize {
        match self {
            Self::Small => total,
            Self::Medium => total - total / 8,
            Self::Large => total / 8 * 6,
            Self::Huge => total / 8 * 5,
        }
    }
}

/// An amount for each class, indexed by [`SizeClass`].
pub(super) type Amounts = [usize; CLASSES];

/// A position in a class's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

#[derive(Debug)]
struct Waiter<T> {
    amount: usize,
    /// Returned with the grant.
    tag: T,
}

/// The holdings and the queue of each class. All amounts have the caller's unit.
#[derive(Debug)]
pub(super) struct ClassAccounts<T> {
    total: usize,
    held: Amounts,
    queues: [BTreeMap<Ticket, Waiter<T>>; CLASSES],
    tickets_issued: u64,
}

impl<T> ClassAccounts<T> {
    pub(super) fn new(total: usize) -> Self {
        let queues = SizeClass::ASCENDING.map(|_| BTreeMap::new());
        Self { total, held: [0; CLASSES], queues, tickets_issued: 0 }
    }

    /// The sum of all holdings, which may exceed the total.
    pub(super) fn used(&self) -> usize {
        self.held.iter().sum()
    }

    /// Whether more than half of the total is held, or any class has a waiter.
    pub(super) fn is_low(&self) -> bool {
        self.used() > self.total / 2 || self.queues.iter().any(|queue| !queue.is_empty())
    }

    /// The amount that a class can take without passing a waiter or a limit.
    pub(super) fn available(&self, class: SizeClass) -> usize {
        if self.queues[class as usize].is_empty() { self.free(class) } else { 0 }
    }

    /// Takes an amount, unless it would have to wait.
    pub(super) fn try_take(&mut self, class: SizeClass, amount: usize) -> bool {
        let is_granted = self.queues[class as usize].is_empty() && self.fits(class, amount);
        if is_granted {
            self.take(class, amount);
        }
        is_granted
    }

    /// Takes an amount, whatever the limits.
    pub(super) fn take(&mut self, class: SizeClass, amount: usize) {
        self.held[class as usize] += amount;
    }

    /// Queues for an amount that [`Self::try_take`] has refused.
    pub(super) fn enqueue(&mut self, class: SizeClass, amount: usize, tag: T) -> Ticket {
        let ticket = Ticket(self.tickets_issued);
        self.tickets_issued += 1;
        self.queues[class as usize].insert(ticket, Waiter { amount, tag });
        ticket
    }

    /// Leaves the queue, or returns the amount if it was granted meanwhile. Returns the tags of the
    /// waiters that get their grants as a result.
    pub(super) fn cancel(&mut self, class: SizeClass, ticket: Ticket, amount: usize) -> Vec<T> {
        if self.queues[class as usize].remove(&ticket).is_none() {
            self.held[class as usize] -= amount;
        }
        self.grant()
    }

    /// Returns amounts to the budget. Returns the tags of the waiters that get their grants as a result.
    pub(super) fn release(&mut self, amounts: Amounts) -> Vec<T> {
        for (held, amount) in self.held.iter_mut().zip(amounts) {
            *held -= amount;
        }
        self.grant()
    }

    fn grant(&mut self) -> Vec<T> {
        let mut granted = Vec::new();
        for class in SizeClass::ASCENDING {
            while self.first_wanted(class).is_some_and(|amount| self.fits(class, amount))
                && let Some((_, waiter)) = self.queues[class as usize].pop_first()
            {
                self.take(class, waiter.amount);
                granted.push(waiter.tag);
            }
        }
        granted
    }

    fn first_wanted(&self, class: SizeClass) -> Option<usize> {
        self.queues[class as usize].first_key_value().map(|(_, waiter)| waiter.amount)
    }

    fn fits(&self, class: SizeClass, amount: usize) -> bool {
        self.held[class as usize] == 0 || amount <= self.free(class)
    }

    /// The amount that the limits leave to a class.
    ///
    /// The first waiter of a larger class counts as holding its amount, so that smaller holders cannot
    /// pass it for ever. No class counts for more than its limit, so its overdraft takes nothing from
    /// the smaller ones.
    fn free(&self, class: SizeClass) -> usize {
        let (mut counted, mut free) = (0, usize::MAX);
        for other in SizeClass::ASCENDING.into_iter().rev() {
            let claimed = if other > class { self.first_wanted(other).unwrap_or(0) } else { 0 };
            let limit = other.limit(self.total);
            counted = limit.min(counted + self.held[other as usize] + claimed);
            if other <= class {
                free = free.min(limit - counted);
            }
        }
        free
    }
}

#[cfg(test)]
mod tests {
    use super::{
        SizeClass::{Huge, Large, Medium},
        *,
    };

    fn available(accounts: &ClassAccounts<&str>) -> Amounts {
        SizeClass::ASCENDING.map(|class| accounts.available(class))
    }

    #[test]
    fn larger_classes_leave_a_part_to_the_smaller_ones() {
        let mut accounts = ClassAccounts::new(80);
        assert_eq!(available(&accounts), [80, 70, 60, 50]);

        assert!(accounts.try_take(Huge, 1000), "the first holder of a class may overdraw");
        assert!(!accounts.try_take(Huge, 1));
        accounts.enqueue(Huge, 1000, "huge");
        assert_eq!(available(&accounts), [30, 20, 10, 0]);

        assert!(accounts.try_take(Medium, 1000));
        accounts.enqueue(Medium, 1000, "medium");
        assert_eq!(available(&accounts), [10, 0, 0, 0]);
    }

    #[test]
    fn slow_holders_of_17_mb_delay_none_of_4_mb() {
        let mut accounts = ClassAccounts::new(56 << 20);
        let (slow, fast) = (17_000_000, 4_000_000);
        assert_eq!([slow, fast].map(SizeClass::of), [Huge, Large]);
        assert!(accounts.try_take(Huge, slow) && accounts.try_take(Huge, slow));
        accounts.enqueue(Huge, slow, "third");

        assert!(accounts.try_take(Large, fast));
    }

    #[test]
    fn one_overdraft_of_a_class_is_granted_at_a_time() {
        let mut accounts = ClassAccounts::new(80);
        assert!(accounts.try_take(Huge, 100));
        for tag in ["first", "second"] {
            accounts.enqueue(Huge, 100, tag);
        }

        assert_eq!(accounts.release([0, 0, 0, 100]), ["first"]);
        assert_eq!(accounts.release([0, 0, 0, 100]), ["second"]);
        assert_eq!(accounts.used(), 100);
    }

    #[test]
    fn smaller_holders_cannot_pass_a_waiter_for_ever() {
        let mut accounts = ClassAccounts::new(80);
        assert!(accounts.try_take(Huge, 10) && accounts.try_take(Medium, 60));
        accounts.enqueue(Huge, 30, "huge");

        assert!(accounts.release([0, 20, 0, 0]).is_empty());
        assert!(!accounts.try_take(Medium, 1));
        assert_eq!(accounts.release([0, 10, 0, 0]), ["huge"]);
    }

    #[test]
    fn cancelled_waiter_makes_way_and_returns_its_grant() {
        let mut accounts = ClassAccounts::new(80);
        assert!(accounts.try_take(Huge, 10));
        let first = accounts.enqueue(Huge, 45, "first");
        assert!(accounts.is_low() && !accounts.try_take(Huge, 5));
        let second = accounts.enqueue(Huge, 5, "second");

        assert_eq!(accounts.cancel(Huge, first, 45), ["second"]);
        assert!(accounts.cancel(Huge, second, 5).is_empty());
        assert_eq!(accounts.used(), 10);
        assert!(!accounts.is_low());
    }
}
