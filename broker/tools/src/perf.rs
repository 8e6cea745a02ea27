//! `ottla perf`: benchmarks of a cluster, and of the compression codecs on the user's own data.
//!
//! Every benchmark ends by itself, and prints partial results if it is interrupted. Scheduling,
//! payloads, counting and reports each have their own file; `produce`, `consume` and `e2e` connect
//! them to the client.

mod codecs;
mod consume;
mod cpu;
mod e2e;
pub(crate) mod files;
pub(crate) mod generator;
pub(crate) mod latencies;
mod options;
pub(crate) mod pacer;
pub(crate) mod payload;
mod produce;
mod produce_stats;
pub(crate) mod report;
pub(crate) mod schedule;
mod tally;
mod watch;

use clap::{Args, Subcommand};

use crate::{Context, Error, output::ignore_broken_pipe};

#[derive(Debug, Args)]
pub struct Perf {
    #[command(subcommand)]
    load: Load,
}

#[derive(Debug, Subcommand)]
enum Load {
    /// Measure produce throughput, or latency at a given rate.
    Produce(produce::Produce),
    /// Measure consume throughput.
    Consume(consume::Consume),
    /// Measure end-to-end latency from a producer to a consumer.
    E2e(e2e::E2e),
    /// Compare the compression codecs on your own data.
    Codecs(codecs::Codecs),
}

impl Perf {
    pub(crate) async fn run(self, context: Context) -> Result<(), Error> {
        ignore_broken_pipe(match self.load {
            Load::Produce(produce) => Box::pin(produce.run(context)).await,
            Load::Consume(consume) => Box::pin(consume.run(context)).await,
            Load::E2e(e2e) => Box::pin(e2e.run(context)).await,
            Load::Codecs(codecs) => Box::pin(codecs.run(context)).await,
        })
    }
}
