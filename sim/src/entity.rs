//! Entities: the parts of a run that each have a random stream of their own, such as a client, a
//! fault, a link or a disk. Removing one from a schedule leaves the others' draws as they were.
//!
//! Only the order of tasks that are ready at the same instant comes from madsim's shared stream.

use std::{cell::RefCell, collections::BTreeMap, future::poll_fn, mem::swap, sync::Arc};

use madsim::rand::{Error, RngCore};
pub(crate) use madsim::rand::{Rng, seq};
use tokio::task::JoinHandle;

// Each run has its own thread.
thread_local! {
    static NAMES: RefCell<Names> = RefCell::default();
    static CURRENT: RefCell<Option<Entity>> = const { RefCell::new(None) };
}

/// The seed of the run, and how often each name has been given out.
#[derive(Default)]
struct Names {
    seed: u64,
    uses: BTreeMap<String, u32>,
}

/// Sets the seed from which this thread's named streams derive.
pub(crate) fn begin_run(seed: u64) {
    NAMES.set(Names { seed, uses: BTreeMap::new() });
}

/// A random stream: SplitMix64, whose output is a good seed for another stream.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stream(u64);

impl Stream {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// The stream that depends only on the run's seed and on this name.
    pub(crate) fn named(name: &str) -> Self {
        let seed = Self(NAMES.with_borrow(|names| names.seed)).next_u64();
        Self(name.bytes().fold(seed, |seed, byte| Self(seed ^ u64::from(byte)).next_u64()))
    }
}

impl RngCore for Stream {
    fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn next_u32(&mut self) -> u32 {
        (self.next_u64() >> 32) as u32
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.next_u64().to_le_bytes()[..chunk.len()]);
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Error> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

/// A name for the timeline, and the stream that [`task_rng`] draws from while the entity runs.
#[derive(Clone, Debug)]
pub(crate) struct Entity {
    name: Arc<str>,
    stream: Stream,
}

impl Entity {
    pub(crate) fn new(name: &str, stream: Stream) -> Self {
        Self { name: name.into(), stream }
    }

    /// An entity whose stream depends only on the seed and its name. A repeated name is numbered.
    pub(crate) fn named(name: &str) -> Self {
        let uses = NAMES.with_borrow_mut(|names| {
            let uses = names.uses.entry(name.to_owned()).or_default();
            *uses += 1;
            *uses
        });
        let name = if uses == 1 { name.to_owned() } else { format!("{name} #{uses}") };
        Self::new(&name, Stream::named(&name))
    }

    /// Another task of the current entity, with a stream that is split off the current one.
    pub(crate) fn child() -> Self {
        let name = current_name().unwrap_or_else(|| "".into());
        Self { name, stream: Stream(task_rng().next_u64()) }
    }

    /// Calls `work` as this entity.
    pub(crate) fn enter<R>(&mut self, work: impl FnOnce() -> R) -> R {
        let outer = CURRENT.replace(Some(self.clone()));
        let result = work();
        if let Some(mut advanced) = CURRENT.replace(outer) {
            swap(self, &mut advanced);
        }
        result
    }

    /// Polls `future` as this entity.
    pub(crate) fn run<F: Future>(mut self, future: F) -> impl Future<Output = F::Output> {
        let mut future = Box::pin(future);
        poll_fn(move |context| self.enter(|| future.as_mut().poll(context)))
    }
}

/// Spawns a task of the current entity.
pub(crate) fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    tokio::spawn(Entity::child().run(future))
}

/// Spawns the task of a new entity.
pub(crate) fn spawn_as<F>(name: &str, future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    tokio::spawn(Entity::named(name).run(future))
}

/// The name of the entity that is running. A node's own tasks have none.
pub(crate) fn current_name() -> Option<Arc<str>> {
    CURRENT.with_borrow(|current| current.as_ref().map(|entity| Arc::clone(&entity.name)))
}

/// The generator that [`task_rng`] returns.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskRng;

/// Draws from the stream of the entity that is running, or else from madsim's shared stream.
#[must_use]
pub(crate) fn task_rng() -> TaskRng {
    TaskRng
}

impl RngCore for TaskRng {
    fn next_u64(&mut self) -> u64 {
        let own = CURRENT.with_borrow_mut(|current| Some(current.as_mut()?.stream.next_u64()));
        own.unwrap_or_else(madsim::rand::random)
    }

    fn next_u32(&mut self) -> u32 {
        (self.next_u64() >> 32) as u32
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        Stream(self.next_u64()).fill_bytes(bytes);
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Error> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

/// A seed for another generator, from [`task_rng`].
pub(crate) fn draw_seed() -> u64 {
    task_rng().next_u64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_of_one_entity_do_not_depend_on_another() {
        let draws_of_b = |draws_of_a: usize| {
            begin_run(7);
            let (mut a, mut b) = (Entity::named("a"), Entity::named("b"));
            let first = b.enter(draw_seed);
            a.enter(|| (0..draws_of_a).map(|_| draw_seed()).max());
            [first, b.enter(draw_seed)]
        };
        assert_eq!(draws_of_b(0), draws_of_b(5));
        assert_ne!(draws_of_b(0)[0], draws_of_b(0)[1]);
    }

    #[test]
    fn seeds_and_repeated_names_give_different_streams() {
        let two_consumers = |seed| {
            begin_run(seed);
            [(); 2].map(|()| Entity::named("consumer").enter(draw_seed))
        };
        let ([a, b], [c, d]) = (two_consumers(1), two_consumers(2));
        assert_eq!(std::collections::BTreeSet::from([a, b, c, d]).len(), 4);
    }
}
