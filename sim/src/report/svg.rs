//! Draws lanes over a time range as SVG.
#![allow(clippy::cast_possible_truncation, reason = "pixel coordinates")]

use std::{
    collections::BTreeMap,
    fmt::{self, Write},
    ops::Range,
};

use protocol::BrokerId;

use super::{
    Text,
    timeline::{Lane, Offsets, Row, Span},
};
use crate::journal::Completion;

/// The layout, in pixels.
const WIDTH: f64 = 1200.0;
const PLOT: Range<f64> = 150.0..1180.0;
const AXIS_HEIGHT: f64 = 36.0;
const ROW_HEIGHT: f64 = 16.0;
const CHART_HEIGHT: f64 = 130.0;
const LANE_GAP: f64 = 7.0;
const CHARACTER_WIDTH: f64 = 6.2;

/// The number of colours for replicas in `style.css`.
const COLOURS: usize = 6;

/// Appends one `<svg>`. `mark` labels a line at the end of the range.
pub(super) fn draw(
    page: &mut String,
    lanes: &[Lane<'_>],
    seconds: Range<f64>,
    mark: Option<&str>,
) -> fmt::Result {
    let seconds = seconds.start..seconds.end.max(seconds.start + 0.001);
    let mut canvas = Canvas { svg: String::new(), seconds, y: AXIS_HEIGHT };
    lanes.iter().try_for_each(|lane| canvas.lane(lane))?;
    let (height, end) = (canvas.y, PLOT.end);
    write!(page, "<svg viewBox='0 0 {WIDTH} {height}' role=img>")?;
    canvas.axis(page)?;
    page.push_str(&canvas.svg);
    if let Some(mark) = mark {
        write!(page, "<path class=violation d='M{end} 0V{height}'/>")?;
        write!(
            page,
            "<text class='violation end' x={} y=12>{} at {:.3} s</text>",
            end - 5.0,
            Text(mark),
            canvas.seconds.end
        )?;
    }
    page.write_str("</svg>")
}

struct Canvas {
    svg: String,
    seconds: Range<f64>,
    /// The top of the next row.
    y: f64,
}

impl Canvas {
    fn x(&self, at: f64) -> f64 {
        let Range { start, end } = self.seconds;
        PLOT.start + (at.clamp(start, end) - start) / (end - start) * (PLOT.end - PLOT.start)
    }

    /// Draws about ten grid lines at round times.
    fn axis(&self, page: &mut String) -> fmt::Result {
        let rough = (self.seconds.end - self.seconds.start) / 10.0;
        let unit = 10_f64.powf(rough.log10().floor());
        let step = [1.0, 2.0, 5.0].into_iter().find(|n| n * unit >= rough).unwrap_or(10.0) * unit;
        let first = (self.seconds.start / step).ceil();
        let times = (0..).map(|n| (first + f64::from(n)) * step);
        for at in times.take_while(|at| *at < self.seconds.end) {
            let (x, label) = (self.x(at), (at * 1e4).round() / 1e4);
            write!(
                page,
                "<path class=grid d='M{x:.1} 20V{}'/><text x={:.1} y=30>{label} s</text>",
                self.y,
                x + 3.0
            )?;
        }
        Ok(())
    }

    fn lane(&mut self, lane: &Lane<'_>) -> fmt::Result {
        let top = self.y;
        write!(self.svg, "<path class=grid d='M0 {}H{WIDTH}'/>", top - LANE_GAP / 2.0)?;
        write!(self.svg, "<text class=name x=2 y={}>{}</text>", top + 11.0, Text(&lane.name))?;
        for row in &lane.rows {
            match row {
                Row::Spans(track) => self.spans(&track.0)?,
                Row::Completions(completions) => self.completions(completions)?,
                Row::Offsets(replicas) => self.offsets(replicas)?,
            }
        }
        self.y = self.y.max(top + ROW_HEIGHT) + LANE_GAP;
        Ok(())
    }

    /// Draws the spans that are in range. Without any, the row takes no space.
    fn spans(&mut self, spans: &[Span]) -> fmt::Result {
        let (y, Range { start, end }) = (self.y, self.seconds.clone());
        for Span { from, to, class, label } in
            spans.iter().filter(|it| it.to >= start && it.from <= end)
        {
            let (x, text) = (self.x(*from), Text(label));
            let (width, to) = ((self.x(*to) - x).max(2.0), to.min(end));
            write!(
                self.svg,
                "<rect class={class} x={x:.1} y={y} width={width:.1} height={}><title>{text}: {from:.3} to {to:.3} s</title></rect>",
                ROW_HEIGHT - 1.0
            )?;
            if width > label.len() as f64 * CHARACTER_WIDTH {
                write!(
                    self.svg,
                    "<text class=label x={:.1} y={}>{text}</text>",
                    x + 3.0,
                    y + 11.0
                )?;
            }
            self.y = y + ROW_HEIGHT;
        }
        Ok(())
    }

    /// Draws the worst outcome of every two pixels.
    fn completions(&mut self, completions: &[(f64, Completion)]) -> fmt::Result {
        let mut worst = BTreeMap::new();
        for (at, outcome) in completions.iter().filter(|(at, _)| *at >= self.seconds.start) {
            let column = worst.entry(self.x(*at) as i32 / 2 * 2).or_insert(*outcome);
            *column = (*column).max(*outcome);
        }
        for (outcome, class) in [
            (Completion::Ok, "ok"),
            (Completion::Unknown, "unknown"),
            (Completion::Failed, "failed"),
        ] {
            let columns = worst.iter().filter(|(_, it)| **it == outcome);
            let path: String = columns.map(|(x, _)| format!("M{x} {}v12", self.y + 2.0)).collect();
            write!(self.svg, "<path class='tick {class}' d='{path}'/>")?;
        }
        self.y += ROW_HEIGHT;
        Ok(())
    }

    /// Draws each replica's high watermark and log end offset as steps.
    fn offsets(&mut self, replicas: &BTreeMap<BrokerId, Vec<Offsets>>) -> fmt::Result {
        let start = self.seconds.start;
        let in_range = |all: &[Offsets]| all.partition_point(|it| it.at < start).saturating_sub(1);
        let visible = || replicas.values().flat_map(|all| &all[in_range(all)..]);
        let low = visible().map(|it| it.high_watermark.min(it.log_end_offset)).min().unwrap_or(0);
        let high = visible()
            .map(|it| it.log_end_offset.max(it.high_watermark))
            .max()
            .unwrap_or(0)
            .max(low + 1);
        let (top, bottom) = (self.y + 2.0, self.y + CHART_HEIGHT - 2.0);
        let y = |offset: i64| bottom - (offset - low) as f64 / (high - low) as f64 * (bottom - top);
        for (offset, y) in [(high, top + 9.0), (low, bottom)] {
            write!(self.svg, "<text class=end x={} y={y}>{offset}</text>", PLOT.start - 5.0)?;
        }
        for (index, (broker, all)) in replicas.iter().enumerate() {
            let (points, colour) = (&all[in_range(all)..], index % COLOURS);
            let log_end = self.steps(points.iter().map(|it| (it.at, y(it.log_end_offset))));
            let high_watermark = self.steps(points.iter().map(|it| (it.at, y(it.high_watermark))));
            write!(
                self.svg,
                "<path class='log-end replica{colour}' d='{log_end}'/><path class='high-watermark replica{colour}' d='{high_watermark}'/>"
            )?;
            if let Some(last) = points.last() {
                let y = top + 26.0 + 13.0 * index as f64;
                write!(
                    self.svg,
                    "<text class=replica{colour} x=2 y={y}>node {broker}: {} / {}</text>",
                    last.high_watermark, last.log_end_offset
                )?;
            }
        }
        self.y += CHART_HEIGHT;
        Ok(())
    }

    /// A path of steps to the end of the range, without those smaller than a pixel.
    fn steps(&self, points: impl Iterator<Item = (f64, f64)>) -> String {
        let mut pixels: Vec<_> = points.map(|(at, y)| (self.x(at) as i32, y as i32)).collect();
        pixels.dedup_by_key(|(_, y)| *y);
        let Some(((x, y), rest)) = pixels.split_first() else { return String::new() };
        let steps: String = rest.iter().map(|(x, y)| format!("H{x}V{y}")).collect();
        format!("M{x} {y}{steps}H{}", PLOT.end)
    }
}
