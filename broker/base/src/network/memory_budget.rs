//! A memory limit shared by the requests, or the responses, of many connections.
//!
//! An exhausted budget applies backpressure, and fails nothing: a new holder waits for free memory,
//! in the queue of its [`SizeClass`]. Partly read requests that all need more could deadlock, so one
//! of each class at a time may overdraw the budget and complete.

use std::{future::ready, mem::take, sync::Arc};

use futures_util::future::BoxFuture;
use protocol::{rarely, sync::Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::size_classes::{Amounts, CLASSES, ClassAccounts, SizeClass, Ticket};

/// The unit in which memory is counted.
const KIB: usize = 1024;

/// Tells a waiter that it has its grant.
type Wakeup = oneshot::Sender<()>;

/// A pool of bytes.
#[derive(Clone, Debug)]
pub struct MemoryBudget(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    total_kibibytes: usize,
    accounts: Mutex<ClassAccounts<Wakeup>>,
    /// For each class, the right of one partly read request to exceed the budget.
    overdrafts: [Arc<Semaphore>; CLASSES],
    /// For the capacity of buffers beyond their permits, a quarter of the total.
    spare_kibibytes: Arc<Semaphore>,
}

/// Memory taken from a budget, and returned on drop.
#[derive(Debug, Default)]
pub struct MemoryPermit {
    budget: Option<MemoryBudget>,
    kibibytes: Amounts,
    overdraft: Option<OwnedSemaphorePermit>,
}

impl MemoryPermit {
    /// Whether the permit has had no grant.
    pub(super) fn is_empty(&self) -> bool {
        self.budget.is_none() && self.overdraft.is_none()
    }

    /// Whether the holder needs no further grant.
    pub(super) fn is_overdraft(&self) -> bool {
        self.overdraft.is_some()
    }

    /// The size of the permit, excluding any overdraft.
    pub(crate) fn bytes(&self) -> usize {
        self.kibibytes.iter().sum::<usize>() * KIB
    }

    /// Splits off a permit for up to `bytes`, from the largest class first.
    pub(crate) fn split(&mut self, bytes: usize) -> Self {
        let (mut kibibytes, mut wanted) = (Amounts::default(), bytes / KIB);
        for (own, part) in self.kibibytes.iter_mut().zip(&mut kibibytes).rev() {
            *part = wanted.min(*own);
            *own -= *part;
            wanted -= *part;
        }

        let budget = if kibibytes == Amounts::default() { None } else { self.budget.clone() };
        Self { budget, kibibytes, overdraft: None }
    }

    /// Returns all but `bytes` to the budget.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        let kept = bytes / KIB * KIB;
        drop(self.split(self.bytes().saturating_sub(kept)));
    }

    /// Adds another permit of the same budget to this one.
    pub fn merge(&mut self, mut more: Self) {
        for (own, added) in self.kibibytes.iter_mut().zip(take(&mut more.kibibytes)) {
            *own += added;
        }
        self.budget = self.budget.take().or_else(|| more.budget.take());
        self.overdraft = self.overdraft.take().or_else(|| more.overdraft.take());
    }
}

impl Drop for MemoryPermit {
    fn drop(&mut self) {
        if let Some(budget) = &self.budget
            && self.kibibytes != Amounts::default()
        {
            let granted = budget.0.accounts.lock().release(self.kibibytes);
            wake(granted);
        }
    }
}

/// A position in a queue, which is given up on drop.
struct QueuePosition {
    budget: MemoryBudget,
    class: SizeClass,
    kibibytes: usize,
    /// `None` once a permit has taken over the grant.
    ticket: Option<Ticket>,
}

impl QueuePosition {
    fn into_permit(mut self) -> MemoryPermit {
        self.ticket = None;
        self.budget.permit(self.class, self.kibibytes)
    }
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            let granted = self.budget.0.accounts.lock().cancel(self.class, ticket, self.kibibytes);
            wake(granted);
        }
    }
}

/// Called without the lock, since waking a task that has ended may drop its permits.
fn wake(granted: Vec<Wakeup>) {
    for wakeup in granted {
        // A waiter that has gone returns its grant itself.
        let _is_waiting = wakeup.send(()).is_ok();
    }
}

impl MemoryBudget {
    pub fn new(bytes: usize) -> Self {
        let total_kibibytes = bytes.div_ceil(KIB).min(Semaphore::MAX_PERMITS / KIB);
        Self(Arc::new(Pool {
            total_kibibytes,
            accounts: Mutex::new(ClassAccounts::new(total_kibibytes)),
            overdrafts: SizeClass::ASCENDING.map(|_| Arc::new(Semaphore::new(1))),
            spare_kibibytes: Arc::new(Semaphore::new(total_kibibytes / 4)),
        }))
    }

    /// Acquires `bytes` for a holder of `class`, if that needs no wait.
    pub fn try_acquire(&self, class: SizeClass, bytes: usize) -> Option<MemoryPermit> {
        if rarely!("a memory budget refuses") {
            return None;
        }

        let kibibytes = bytes.div_ceil(KIB);
        let is_granted = self.0.accounts.lock().try_take(class, kibibytes);
        is_granted.then(|| self.permit(class, kibibytes))
    }

    /// Waits for `bytes` for a holder of `class`, which must hold no memory of this budget meanwhile.
    /// The future holds a position in a FIFO queue: dropping it and calling again starts at the back.
    pub fn acquire(&self, class: SizeClass, bytes: usize) -> BoxFuture<'static, MemoryPermit> {
        let kibibytes = bytes.div_ceil(KIB);
        let mut accounts = self.0.accounts.lock();
        if accounts.try_take(class, kibibytes) {
            return Box::pin(ready(self.permit(class, kibibytes)));
        }

        let (wakeup, granted) = oneshot::channel();
        let ticket = Some(accounts.enqueue(class, kibibytes, wakeup));
        drop(accounts);

        let position = QueuePosition { budget: self.clone(), class, kibibytes, ticket };
        Box::pin(async move {
            granted.await.expect("a waiter leaves its queue only with its grant");
            position.into_permit()
        })
    }

    /// Like [`Self::acquire`], for a holder that has some memory already. It may get the overdraft of
    /// its class instead.
    pub(super) fn acquire_more(
        &self,
        class: SizeClass,
        bytes: usize,
    ) -> BoxFuture<'static, MemoryPermit> {
        let acquiring = self.acquire(class, bytes);
        let overdraft = Arc::clone(&self.0.overdrafts[class as usize]).acquire_owned();
        Box::pin(async move {
            tokio::select! {
                biased;
                permit = acquiring => permit,
                overdraft = overdraft => MemoryPermit {
                    budget: None,
                    kibibytes: Amounts::default(),
                    overdraft: Some(overdraft.expect("never closed")),
                },
            }
        })
    }

    /// Acquires as much of `bytes` as is available. The holder can do with less, so it counts as
    /// medium, and takes nothing from the part that is kept for small ones.
    pub fn acquire_up_to(&self, bytes: usize) -> MemoryPermit {
        let mut accounts = self.0.accounts.lock();
        let kibibytes = bytes.div_ceil(KIB).min(accounts.available(SizeClass::Medium));
        accounts.take(SizeClass::Medium, kibibytes);
        self.permit(SizeClass::Medium, kibibytes)
    }

    /// The most that [`Self::acquire_up_to`] would get.
    pub fn available_bytes(&self) -> usize {
        self.0.accounts.lock().available(SizeClass::Medium) * KIB
    }

    /// Accounts for data that is already in memory, even beyond the budget. Later holders of its class
    /// then wait for it.
    pub fn charge(&self, bytes: usize) -> MemoryPermit {
        self.overdraw(SizeClass::of(bytes), bytes)
    }

    /// Takes `bytes` for a holder of `class`, whatever the limits.
    pub(super) fn overdraw(&self, class: SizeClass, bytes: usize) -> MemoryPermit {
        let kibibytes = bytes.div_ceil(KIB);
        self.0.accounts.lock().take(class, kibibytes);
        self.permit(class, kibibytes)
    }

    /// Allows a buffer to be allocated ahead of its bytes. A refusal costs copies, but no wait.
    pub(super) fn try_acquire_spare(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let kibibytes = u32::try_from(bytes.div_ceil(KIB)).ok()?;
        Arc::clone(&self.0.spare_kibibytes).try_acquire_many_owned(kibibytes).ok()
    }

    pub fn used_bytes(&self) -> usize {
        self.0.accounts.lock().used() * KIB
    }

    /// Whether more than half of the budget is in use, or a holder waits for it.
    pub fn is_low(&self) -> bool {
        self.0.accounts.lock().is_low()
    }

    pub fn free_bytes(&self) -> usize {
        (self.0.total_kibibytes * KIB).saturating_sub(self.used_bytes())
    }

    /// The permit for an amount that was taken from the accounts.
    fn permit(&self, class: SizeClass, taken_kibibytes: usize) -> MemoryPermit {
        let mut kibibytes = Amounts::default();
        kibibytes[class as usize] = taken_kibibytes;
        MemoryPermit { budget: Some(self.clone()), kibibytes, overdraft: None }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::{
        SizeClass::{Huge, Medium, Small},
        *,
    };

    const MIB: usize = 1 << 20;

    #[test]
    fn new_request_waits_for_free_memory() {
        let budget = MemoryBudget::new(MIB);
        let all = budget.try_acquire(Small, MIB).unwrap();
        let mut next = budget.acquire(Small, 1);
        assert!((&mut next).now_or_never().is_none());
        drop(all);
        assert!(next.now_or_never().is_some());
    }

    #[test]
    fn abandoned_wait_holds_nothing_even_after_its_grant() {
        let budget = MemoryBudget::new(MIB);
        let all = budget.try_acquire(Small, MIB).unwrap();
        let (granted, queued) = (budget.acquire(Small, MIB), budget.acquire(Small, MIB));
        drop(all);
        assert_eq!(budget.used_bytes(), MIB);

        drop((queued, granted));
        assert_eq!(budget.used_bytes(), 0);
        assert!(!budget.is_low());
    }

    #[test]
    fn one_partial_holder_of_each_class_may_overdraw_at_a_time() {
        let budget = MemoryBudget::new(8 * MIB);
        let mut first = budget.try_acquire(Huge, 2 * MIB).unwrap();
        let mut second = budget.try_acquire(Huge, 3 * MIB).unwrap();
        first.merge(budget.acquire_more(Huge, MIB).now_or_never().unwrap());
        assert!(first.is_overdraft());
        let mut waiting = budget.acquire_more(Huge, MIB);
        assert!((&mut waiting).now_or_never().is_none());

        let medium = budget.try_acquire(Medium, 2 * MIB).unwrap();
        assert!(budget.acquire_more(Medium, MIB).now_or_never().unwrap().is_overdraft());

        drop((first, medium));
        second.merge(waiting.now_or_never().unwrap());
        assert_eq!(budget.used_bytes(), 4 * MIB);
        drop(second);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn acquire_up_to_leaves_the_part_for_small_holders() {
        let budget = MemoryBudget::new(8 * MIB);
        let rest = budget.acquire_up_to(50 * MIB);
        let _nothing = budget.acquire_up_to(50 * MIB);
        assert_eq!((budget.available_bytes(), budget.free_bytes()), (0, MIB));
        drop(rest);
        assert_eq!(budget.free_bytes(), 8 * MIB);
    }

    #[test]
    fn parts_of_a_permit_return_to_their_own_classes() {
        let budget = MemoryBudget::new(8 * MIB);
        let mut permit = budget.acquire_up_to(MIB);
        permit.merge(budget.charge(20 * MIB));
        assert!(budget.try_acquire(Huge, 3 * MIB).is_none());

        drop(permit.split(20 * MIB));
        assert_eq!(budget.used_bytes(), MIB);
        assert!(budget.try_acquire(Huge, 20 * MIB).is_some());
    }
}
