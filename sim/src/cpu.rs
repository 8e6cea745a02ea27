//! Measures the real CPU time that each simulated machine uses. The figures are only reported: they
//! differ between runs, so nothing that affects a run may depend on them.
//!
//! madsim enters a task's span for every poll, and the span's parent names the machine.

use std::{cell::RefCell, collections::BTreeMap, net::IpAddr, time::Duration};

use rustix::time::{ClockId, clock_gettime};
use tracing::{
    Subscriber,
    field::{Field, Visit},
    span::{Attributes, Id},
};
use tracing_subscriber::{Layer, layer::Context, registry::LookupSpan};

/// The log target of the reports. Measuring slows a run down, so it is on only if `RUST_LOG` names
/// this target.
pub(crate) const REPORT_TARGET: &str = "sim::scale";

// Each run has its own thread.
thread_local! {
    static METER: RefCell<Meter> =
        const { RefCell::new(Meter { used: BTreeMap::new(), running: None }) };
}

struct Meter {
    used: BTreeMap<IpAddr, Duration>,
    /// The machine whose task is being polled, and the thread's CPU time when the poll began.
    running: Option<(IpAddr, Duration)>,
}

impl Meter {
    /// Charges the time from now on to `machine`, and returns the machine that was charged so far.
    fn switch_to(&mut self, machine: Option<IpAddr>) -> Option<IpAddr> {
        if machine.is_none() && self.running.is_none() {
            return None;
        }
        // rustix bypasses libc, whose clocks madsim replaces.
        let now = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let next = machine.map(|machine| (machine, now));
        let (previous, since) = std::mem::replace(&mut self.running, next)?;
        *self.used.entry(previous).or_default() += now.saturating_sub(since);
        Some(previous)
    }
}

/// The CPU time that the processes of a machine have used so far.
pub(crate) fn used_by(machine: IpAddr) -> Duration {
    METER.with_borrow(|meter| meter.used.get(&machine).copied().unwrap_or_default())
}

/// Runs the simulator's own work within a node's task, without charging it to the node.
pub(crate) fn unmeasured<R>(work: impl FnOnce() -> R) -> R {
    let machine = METER.with_borrow_mut(|meter| meter.switch_to(None));
    let result = work();
    METER.with_borrow_mut(|meter| meter.switch_to(machine));
    result
}

/// The layer that follows madsim's spans.
pub(crate) struct CpuLayer;

/// The machine that a span belongs to, if any.
#[derive(Clone, Copy, Default)]
struct Owner(Option<IpAddr>);

impl Visit for Owner {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "name" {
            self.0 = value.parse().ok();
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn std::fmt::Debug) {}
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for CpuLayer {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let parent = span.parent().filter(|_| span.name() == "task");
        let inherited = parent.and_then(|node| node.extensions().get::<Owner>().copied());
        let owner = inherited.unwrap_or_else(|| {
            let mut owner = Owner::default();
            attributes.record(&mut owner);
            owner
        });
        span.extensions_mut().insert(owner);
    }

    fn on_enter(&self, id: &Id, context: Context<'_, S>) {
        let owner = context.span(id).and_then(|span| span.extensions().get::<Owner>().copied());
        METER.with_borrow_mut(|meter| meter.switch_to(owner.unwrap_or_default().0));
    }

    fn on_exit(&self, _: &Id, _: Context<'_, S>) {
        METER.with_borrow_mut(|meter| meter.switch_to(None));
    }
}
