//! The rate limit of a command, and its progress bar.

use std::{future::pending, time::Duration};

use ::backup::{Meter, Stage};
use clap::Args;
use tokio::time::sleep;

use crate::{cluster::Rate, progress::Progress};

const POLL_INTERVAL: Duration = Duration::from_millis(120);

#[derive(Debug, Args)]
pub(super) struct Throttle {
    /// The most bytes of records per second, such as 50MB [default: no limit].
    #[arg(long, value_name = "RATE")]
    throttle: Option<Rate>,
}

impl Throttle {
    /// A meter for one run.
    pub(super) fn meter(&self) -> Meter {
        Meter::new(self.throttle.and_then(|Rate(rate)| u64::try_from(rate).ok()))
    }
}

/// Shows the meter's progress while `work` runs. `copying` names the stage that moves the records.
pub(super) async fn show<T>(
    meter: &Meter,
    copying: &'static str,
    work: impl Future<Output = T>,
) -> T {
    tokio::select! {
        biased;
        done = work => done,
        never = draw(meter, copying) => never,
    }
}

/// Never returns.
async fn draw<T>(meter: &Meter, copying: &'static str) -> T {
    let mut bar = Progress::of_bytes(None, "planning");
    if bar.is_hidden() {
        return pending().await;
    }

    let mut has_total = false;
    loop {
        let progress = meter.progress();
        let message = match progress.stage {
            Stage::Planning => "planning",
            Stage::Cutting => "taking the cut",
            Stage::Finishing => "finishing",
            _ => copying,
        };

        if let Some(total) = progress.total_bytes {
            if !has_total {
                bar = Progress::of_bytes(Some(total), message);
                has_total = true;
            }
            bar.set_total(total.max(progress.bytes));
        }
        bar.set_message(message);
        bar.advance_to(progress.bytes);
        sleep(POLL_INTERVAL).await;
    }
}
