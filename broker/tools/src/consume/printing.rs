//! Writes rendered records to the output, and warnings, progress and totals to standard error.

use std::{
    io::{self, IsTerminal as _, Write as _},
    ops::Range,
    sync::Arc,
};

use client::ConsumerRecord;
use controller::blocking;

use super::render::{Chunk, Renderer, Tally, WARNINGS_MAX};
use crate::{Context, Error, progress::Progress};

/// The records of one poll.
#[derive(Clone, Debug, Default)]
pub(super) struct Polled {
    records: Arc<Vec<ConsumerRecord>>,
    /// Empty outside a share group.
    delivery_counts: Arc<[i16]>,
    /// The number of records that are printed, or have failed the filter.
    done: usize,
}

impl Polled {
    pub(super) fn new(records: Vec<ConsumerRecord>, delivery_counts: &[i16]) -> Self {
        Self { records: Arc::new(records), delivery_counts: delivery_counts.into(), done: 0 }
    }

    /// The records that are still to be printed.
    pub(super) fn rest(&self) -> &[ConsumerRecord] {
        &self.records[self.done..]
    }

    fn render(&self, renderer: &Renderer, tally: Tally) -> Chunk {
        let delivery_counts = self.delivery_counts.get(self.done..).unwrap_or_default();
        renderer.render(self.rest(), delivery_counts, tally)
    }
}

pub(super) struct Printing {
    renderer: Arc<Renderer>,
    context: Context,
    tally: Tally,
    /// Whether a search has started with standard error on a terminal.
    has_summary: bool,
    progress: Option<Progress>,
    /// The number of offsets in the range, once it is known.
    offsets: Option<u64>,
}

impl Printing {
    pub(super) fn new(renderer: Renderer, context: Context) -> Self {
        let (renderer, tally) = (Arc::new(renderer), Tally::default());
        Self { renderer, context, tally, has_summary: false, progress: None, offsets: None }
    }

    pub(super) fn warn(&mut self, warning: impl std::fmt::Display) {
        match &self.progress {
            Some(progress) => progress.suspend(|| self.context.warn(warning)),
            None => self.context.warn(warning),
        }
    }

    pub(super) fn is_search(&self) -> bool {
        !self.renderer.filter.is_empty()
    }

    /// The number of records that `--count` still allows.
    pub(super) fn remaining(&self) -> u64 {
        self.renderer.printed_max - self.tally.printed
    }

    /// Prints the rest of a poll, as far as `--count` allows. Cancel-safe.
    pub(super) async fn print(&mut self, polled: &mut Polled) -> Result<(), Error> {
        while self.print_chunk(polled).await?.is_some() {}
        Ok(())
    }

    /// Prints the next records, and returns their indexes in the poll. `None` if none is left, or
    /// `--count` is reached. Cancel-safe.
    pub(super) async fn print_chunk(
        &mut self,
        polled: &mut Polled,
    ) -> Result<Option<Range<usize>>, Error> {
        if polled.rest().is_empty() || self.remaining() == 0 {
            return Ok(None);
        }
        let mut chunk = if self.renderer.decoding.may_block() {
            let (polled, renderer, tally) = (polled.clone(), self.renderer.clone(), self.tally);
            let job = blocking::spawn(move || polled.render(&renderer, tally));
            job.await.expect("rendering does not panic")
        } else {
            polled.render(&self.renderer, self.tally)
        };
        // After a write error, no record of the chunk is known to be printed.
        self.write(&chunk)?;
        self.tally = chunk.tally;
        let done = polled.done..polled.done + chunk.records;
        polled.done = done.end;
        chunk.error.take().map_or(Ok(Some(done)), Err)
    }

    fn write(&mut self, chunk: &Chunk) -> io::Result<()> {
        if chunk.text.is_empty() && chunk.warnings.is_empty() && chunk.tip.is_none() {
            return Ok(());
        }
        // The progress line would overwrite an unfinished line.
        if self.context.output_is_terminal && chunk.text.last().is_some_and(|it| *it != b'\n') {
            self.progress = None;
        }
        let is_search = self.is_search();
        let context = &mut self.context;
        let mut write = || {
            context.output.write_all(&chunk.text)?;
            context.output.flush()?;
            chunk.warnings.iter().for_each(|warning| context.warn(warning));
            match chunk.tip {
                Some(tip) if is_search => context.warn(format_args!("{MISSED_MATCHES}; {tip}")),
                Some(tip) => context.note(tip),
                None => {}
            }
            Ok(())
        };
        match &self.progress {
            Some(progress) => progress.suspend(write),
            None => write(),
        }
    }

    /// Announces a search on a terminal: with its progress if it has an end.
    pub(super) fn start_search(&mut self, has_start: bool, has_end: bool) {
        if !has_start && has_end {
            self.context.warn("the search starts at the end, after the stored records; --from-beginning includes them");
        }
        if !io::stderr().is_terminal() {
            return;
        }
        self.has_summary = true;
        if !has_start && !has_end {
            self.context
                .note("only new records are searched; --from-beginning includes the others");
        }
        self.progress = has_end.then(|| Progress::spinner("searching"));
    }

    /// Updates the progress. `offsets_left` is `None` while the end of the range is unknown.
    pub(super) fn show_progress(&mut self, offsets_left: Option<u64>) {
        let Some(progress) = &self.progress else { return };
        self.offsets = self.offsets.max(offsets_left);
        let percent = offsets_left.zip(self.offsets).map(|(left, all)| {
            format!("{}%: ", u128::from(all - left) * 100 / u128::from(all.max(1)))
        });
        progress.set_message(format!("{}{}", percent.unwrap_or_default(), self.totals()));
    }

    fn totals(&self) -> String {
        format!("{} searched, {} matched", records(self.tally.read), self.tally.printed)
    }

    /// Prints the totals, also of a command that has failed or was interrupted.
    pub(super) fn finish(mut self) {
        self.progress = None;
        let undecoded = self.tally.undecoded;
        if undecoded > 0 {
            let mut warning = format!("{} could not be decoded", records(undecoded));
            if undecoded > WARNINGS_MAX {
                warning += &format!(" (the first {WARNINGS_MAX} are named above)");
            }
            if self.is_search() {
                warning += &format!(", so {MISSED_MATCHES}");
            }
            self.context.warn(warning);
        }
        let absent = self
            .renderer
            .filter
            .fields
            .iter()
            .zip(0..u64::BITS)
            .filter(|(_, bit)| self.tally.present_fields >> bit & 1 == 0);
        for (field, _) in absent.filter(|_| self.tally.read > undecoded) {
            self.context.note(format_args!("no record is JSON with the field of {field}"));
        }
        if self.has_summary {
            self.context.note(self.totals());
        }
    }
}

const MISSED_MATCHES: &str = "the search may miss matches";

fn records(count: u64) -> String {
    format!("{count} record{}", if count == 1 { "" } else { "s" })
}
