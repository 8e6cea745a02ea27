//! Decides when the workloads stop, and records the faults that happen until then.

mod commands;
mod parent;
pub(crate) mod shell;

use futures_util::future::join;
use jepsen::edn::Edn;
use tokio::time::sleep;

use crate::{context::Context, options::Nemesis};

/// Stops the workloads when their time is up, and returns once no fault is active.
pub(crate) async fn run(context: &Context) {
    let timer = async {
        context.stopping.unless_set(sleep(context.options.time)).await;
        context.stopping.set();
    };
    match &context.options.nemesis {
        Nemesis::None => timer.await,
        Nemesis::Commands(fault) => _ = join(timer, commands::run(context, fault)).await,
        Nemesis::Parent => parent::run(context).await,
    }
}

/// Records a nemesis operation. `name` must be a valid keyword.
fn record(context: &Context, name: &str, text: &str) {
    context.log(format_args!("nemesis: {name} {text}"));
    context.record(|recorder, time| recorder.nemesis(time, name, Edn::String(text.to_owned())));
}
