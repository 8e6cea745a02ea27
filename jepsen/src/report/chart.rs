//! The charts of the page, as inline SVG. All have the same time axis.

use std::fmt::{self, Write as _};

use super::faults::Fault;
use super::text::{Escaped, duration, rounded};
use super::timeline::{Interval, Latency, Timeline, round_step};

/// The layout, in SVG units.
const WIDTH: f64 = 1100.0;
const LEFT: f64 = 130.0;
const RIGHT: f64 = 24.0;
const TOP: f64 = 8.0;
const AXIS_HEIGHT: f64 = 22.0;
const PLOT_HEIGHT: f64 = 96.0;
const LANE_HEIGHT: f64 = 18.0;

/// The limit on the lanes of faults. Further names share one more.
const LANES_MAX: usize = 20;

/// The number of characters that fit left of a lane.
const LABEL_CHARS_MAX: usize = 19;

/// An example of an error, at the time of the last operation that shows it.
pub(super) struct Mark<'r> {
    pub time: i64,
    pub name: &'r str,
    /// The id of the example on the page.
    pub anchor: String,
}

pub(super) struct Charts<'r> {
    pub timeline: &'r Timeline,
    pub faults: &'r [Fault],
}

impl Charts<'_> {
    /// The position of a time since the origin.
    fn x(&self, since_origin: i64) -> f64 {
        let span = self.timeline.span;
        LEFT + (WIDTH - LEFT - RIGHT) * since_origin.clamp(0, span) as f64 / span as f64
    }

    fn x_at(&self, time: i64) -> f64 {
        self.x(time.saturating_sub(self.timeline.origin))
    }

    /// The start and end of an interval, as times since the origin.
    fn bounds(&self, interval: usize) -> (i64, i64) {
        let Timeline { width, span, .. } = *self.timeline;
        let start = width.saturating_mul(i64::try_from(interval).unwrap_or(i64::MAX));
        (start, start.saturating_add(width).min(span))
    }

    fn x_middle(&self, interval: usize) -> f64 {
        let (start, end) = self.bounds(interval);
        f64::midpoint(self.x(start), self.x(end))
    }

    /// The left edge and the width of a fault, which is at least visible.
    fn extent(&self, fault: &Fault) -> (f64, f64) {
        let left = self.x_at(fault.start);
        (left, (self.x_at(fault.end.unwrap_or(i64::MAX)) - left).max(1.5))
    }

    /// Defines the bands that every chart shows behind its data.
    pub(super) fn define_bands(&self, out: &mut String) -> fmt::Result {
        out.push_str(r#"<svg class="defs" aria-hidden="true"><defs><path id="bands" d=""#);
        for (left, width) in self.faults.iter().map(|fault| self.extent(fault)) {
            write!(out, "M{left:.1} {TOP}h{width:.1}v{PLOT_HEIGHT}h-{width:.1}z")?;
        }
        writeln!(out, r#""/></defs></svg>"#)
    }

    /// Opens a chart, and draws its time axis below `height`.
    fn open(&self, out: &mut String, label: &str, height: f64) -> fmt::Result {
        let (bottom, total) = (TOP + height, TOP + height + AXIS_HEIGHT);
        write!(out, r#"<div class="scroll"><svg viewBox="0 0 {WIDTH} {total}" role="group" "#)?;
        write!(out, r#"aria-label="{label}">"#)?;
        let step = round_step(self.timeline.span, 12);
        for time in (0..=self.timeline.span / step).map(|tick| tick * step) {
            let (x, y) = (self.x(time), bottom + 15.0);
            write!(out, r#"<path class="grid" d="M{x:.1} {TOP}V{bottom}"/>"#)?;
            write!(out, r#"<text class="tick" x="{x:.1}" y="{y}">{}</text>"#, duration(time))?;
        }
        Ok(())
    }

    /// A lane for each kind of fault, and one for the errors.
    pub(super) fn events(&self, out: &mut String, marks: &[Mark<'_>]) -> fmt::Result {
        let mut names = Vec::new();
        for fault in self.faults {
            if names.len() <= LANES_MAX && !names.contains(&&*fault.name) {
                names.push(if names.len() < LANES_MAX { &*fault.name } else { "other" });
            }
        }
        let top = |lane: usize| TOP + LANE_HEIGHT * lane as f64;
        let labels = names.iter().copied().chain(marks.first().map(|_| "error examples"));
        self.open(out, "faults and errors over time", top(labels.clone().count()) - TOP)?;
        for (lane, label) in labels.enumerate() {
            let label: String = label.chars().take(LABEL_CHARS_MAX).collect();
            write_label(out, top(lane) + LANE_HEIGHT / 2.0, &label)?;
        }
        for fault in self.faults {
            let lane = names.iter().position(|name| *name == fault.name).unwrap_or(LANES_MAX);
            let ((x, width), y) = (self.extent(fault), top(lane) + 3.0);
            write!(
                out,
                r#"<rect class="fault" x="{x:.1}" y="{y}" width="{width:.1}" height="12">"#
            )?;
            write!(
                out,
                "<title>{} {}</title></rect>",
                Escaped(&fault.name),
                Escaped(&fault.detail)
            )?;
        }
        for Mark { time, name, anchor } in marks {
            let (x, y) = (self.x_at(*time), top(names.len()) + LANE_HEIGHT / 2.0);
            write!(
                out,
                r##"<a href="#{anchor}"><circle class="mark" cx="{x:.1}" cy="{y}" r="5">"##
            )?;
            write!(out, "<title>{name}</title></circle></a>")?;
        }
        writeln!(out, "</svg></div>")
    }

    /// Completed operations per second, stacked by outcome.
    pub(super) fn throughput(&self, out: &mut String, intervals: &[Interval]) -> fmt::Result {
        // The last interval may be short. Its own length would turn a few operations into a spike.
        let rate = |at: usize, count: usize| {
            let (start, end) = self.bounds(at);
            count as f64 * 1e9 / (end - start).max(self.timeline.width / 2) as f64
        };
        let rates = intervals.iter().enumerate().map(|(at, each)| rate(at, each.completed.total()));
        let peak = rates.fold(1e-3, f64::max);
        let power = 10_f64.powf(peak.log10().floor());
        let round = [1.0, 2.0, 3.0, 4.0, 6.0, 8.0].map(|factor| factor * power);
        let ceiling = round.into_iter().find(|round| *round >= peak).unwrap_or(10.0 * power);
        let y = |rate: f64| TOP + PLOT_HEIGHT * (1.0 - rate / ceiling);

        self.open(out, "operations per second", PLOT_HEIGHT)?;
        out.push_str(r##"<use href="#bands" class="band"/>"##);
        for tick in [0.0, ceiling / 2.0, ceiling] {
            write_level(out, y(tick), &format!("{} /s", rounded(tick)))?;
        }
        for (layer, class) in ["ok", "info", "fail"].into_iter().enumerate() {
            write!(out, r#"<path class="{class}" d=""#)?;
            for (at, Interval { completed, .. }) in intervals.iter().enumerate() {
                let stack = [completed.ok, completed.indeterminate, completed.failed];
                if stack[layer] > 0 {
                    let base = y(rate(at, stack[..layer].iter().sum()));
                    let top = y(rate(at, stack[..=layer].iter().sum()));
                    let (start, end) = self.bounds(at);
                    let (left, right) = (self.x(start), self.x(end));
                    write!(out, "M{left:.1} {base:.1}V{top:.1}H{right:.1}V{base:.1}z")?;
                }
            }
            out.push_str(r#""/>"#);
        }
        writeln!(out, "</svg></div>")
    }

    /// Latency by the time of invocation, on a logarithmic scale.
    pub(super) fn latency(&self, out: &mut String, intervals: &[Interval]) -> fmt::Result {
        let all = intervals.iter().flat_map(|each| {
            let ok = [each.writes, each.reads].into_iter().flatten();
            ok.flat_map(|latency| [latency.median, latency.p99]).chain(each.unsuccessful)
        });
        let decades = all.map(|nanos| nanos.max(1).ilog10());
        let (low, high) = (decades.clone().min().unwrap_or(0), decades.max().unwrap_or(0) + 1);
        let y = |nanos: i64| {
            let decades = (nanos.max(1) as f64).log10() - f64::from(low);
            TOP + PLOT_HEIGHT * (1.0 - decades / f64::from(high - low))
        };

        self.open(out, "latency", PLOT_HEIGHT)?;
        out.push_str(r##"<use href="#bands" class="band"/>"##);
        let stride = (high - low).div_ceil(6) as usize;
        for tick in (low..=high).step_by(stride).filter_map(|decade| 10_i64.checked_pow(decade)) {
            write_level(out, y(tick), &duration(tick))?;
        }
        type Series = fn(&Interval) -> Option<i64>;
        let series: [(&str, Series); 5] = [
            ("reads p99", |each| each.reads.map(|Latency { p99, .. }| p99)),
            ("writes p99", |each| each.writes.map(|Latency { p99, .. }| p99)),
            ("reads", |each| each.reads.map(|Latency { median, .. }| median)),
            ("writes", |each| each.writes.map(|Latency { median, .. }| median)),
            ("dots", |each| each.unsuccessful),
        ];
        for (class, latency_of) in series {
            write!(out, r#"<path class="line {class}" d=""#)?;
            let mut is_connected = false;
            for (at, latency) in intervals.iter().map(latency_of).enumerate() {
                // A line has a gap where nothing succeeded. `h0` makes a single point visible.
                match latency.map(|nanos| (self.x_middle(at), y(nanos))) {
                    Some((x, y)) if is_connected => write!(out, "L{x:.1} {y:.1}")?,
                    Some((x, y)) => write!(out, "M{x:.1} {y:.1}h0")?,
                    None => {}
                }
                is_connected = latency.is_some() && class != "dots";
            }
            out.push_str(r#""/>"#);
        }
        writeln!(out, "</svg></div>")
    }
}

fn write_level(out: &mut String, y: f64, label: &str) -> fmt::Result {
    write!(out, r#"<path class="grid" d="M{LEFT} {y:.1}H{}"/>"#, WIDTH - RIGHT)?;
    write_label(out, y, label)
}

fn write_label(out: &mut String, middle: f64, label: &str) -> fmt::Result {
    let (x, y) = (LEFT - 8.0, middle + 4.0);
    write!(out, r#"<text class="label" x="{x}" y="{y:.1}">{}</text>"#, Escaped(label))
}
