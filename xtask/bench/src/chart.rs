//! Draws the comparison with Apache Kafka as an SVG bar chart, without scripts or external files.

use crate::bench::Side;
use crate::comparison::meter::Mark;
use crate::measure::{Measure, median};
use crate::report::{Report, figure};

/// The bars of a cell from top to bottom. The colours differ in lightness too.
const BARS: [(Side, &str); 3] =
    [(Side::Kafka, "#e69f00"), (Side::Ottla, "#0061a0"), (Side::Ceiling, "#c3c8ce")];

const TEXT: &str = "#1f2328";
const MUTED: &str = "#59636e";

// The layout, in pixels.
const WIDTH: u32 = 890;
const MARGIN: u32 = 20;
const HEADER_HEIGHT: u32 = 84;
const FOOTER_HEIGHT: u32 = 34;
const ROW_HEIGHT: u32 = 52;
const BAR_PITCH: u32 = 14;
const BARS_X: u32 = 360;
const BAR_WIDTH_MAX: f64 = 350.0;

/// The first measure of each cell that Kafka ran, or `None` without any.
pub(crate) fn svg(report: &Report) -> Option<String> {
    let mut body = String::new();
    let mut y = HEADER_HEIGHT;
    for (name, results) in report.results() {
        let Some(measure) = results.measures.first().filter(|first| !first.kafka.is_empty()) else {
            continue;
        };
        body += &row(y, name, measure, results.marks.contains(&(Side::Kafka, Mark::Warming)));
        y += ROW_HEIGHT;
    }
    if body.is_empty() {
        return None;
    }
    let title = "The cost of Ottla and of Apache Kafka";
    let mut header = text(MARGIN, 30, r#"font-size="17" font-weight="600""#, title);
    let muted = format!(r#"fill="{MUTED}" font-size="12""#);
    header += &text(MARGIN, 50, &muted, "Shorter is better. Each workload has its own scale.");
    header += &text(WIDTH - MARGIN, 74, &format!(r#"{muted} text-anchor="end""#), "Ottla is");
    for (x, (side, colour)) in (BARS_X..).step_by(80).zip(BARS) {
        header +=
            &format!("<rect x=\"{x}\" y=\"64\" width=\"12\" height=\"12\" fill=\"{colour}\"/>\n");
        header += &text(x + 17, 74, r#"font-size="12""#, side.name());
    }
    let quick = report.quick.then_some("a quick run: not for comparison".to_owned());
    let conditions = [Some(report.machine.to_string()), report.kafka.clone(), quick];
    let conditions: Vec<String> = conditions.into_iter().flatten().collect();
    let footer = text(MARGIN, y + 20, &muted, &conditions.join("; "));
    let height = y + FOOTER_HEIGHT;
    Some(format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" \
         viewBox=\"0 0 {WIDTH} {height}\" role=\"img\" font-family=\"Helvetica, Arial, sans-serif\" \
         font-size=\"13\" fill=\"{TEXT}\">\n<title>{title}</title>\n\
         <rect width=\"{WIDTH}\" height=\"{height}\" fill=\"#fff\"/>\n{header}{body}{footer}</svg>\n"
    ))
}

fn row(y: u32, name: &str, measure: &Measure, is_warming: bool) -> String {
    let right = WIDTH - MARGIN;
    let mut out = format!("<path d=\"M{MARGIN} {y}H{right}\" stroke=\"#e4e7eb\"/>\n");
    out += &text(MARGIN, y + 22, r#"font-size="13""#, name);
    let warming = if is_warming { "; Kafka was still warming up" } else { "" };
    let unit = format!("{}, {}{warming}", measure.quantity.name, measure.quantity.unit);
    out += &text(MARGIN, y + 38, &format!(r#"fill="{MUTED}" font-size="11""#), &unit);

    let bars = BARS.map(|(side, colour)| median(measure.values(side)).map(|value| (value, colour)));
    let longest = bars.iter().flatten().map(|(value, _)| *value).fold(f64::MIN_POSITIVE, f64::max);
    for (top, &(value, colour)) in (y + 6..).step_by(BAR_PITCH as usize).zip(bars.iter().flatten())
    {
        let (width, height) = ((value / longest * BAR_WIDTH_MAX).max(1.0), BAR_PITCH - 2);
        out += &format!(
            "<rect x=\"{BARS_X}\" y=\"{top}\" width=\"{width:.1}\" height=\"{height}\" fill=\"{colour}\"/>\n"
        );
        out += &text(
            BARS_X,
            top + 10,
            &format!(r#"dx="{:.1}" font-size="11""#, width + 5.0),
            &figure(value),
        );
    }
    if let Some(times) = measure.times_better_than(Side::Kafka) {
        let (times, word, colour) =
            if times >= 1.0 { (times, "better", TEXT) } else { (1.0 / times, "worse", "#b3261e") };
        let style = format!(r#"fill="{colour}" font-weight="600" text-anchor="end""#);
        let decimals = if times < 1.1 { 2 } else { 1 };
        out += &text(right, y + 30, &style, &format!("{times:.decimals$}× {word}"));
    }
    out
}

fn text(x: u32, y: u32, attributes: &str, content: &str) -> String {
    let content = content.replace('&', "&amp;").replace('<', "&lt;");
    format!("<text x=\"{x}\" y=\"{y}\" {attributes}>{content}</text>\n")
}

#[cfg(test)]
mod tests {
    use super::svg;
    use crate::report::tests::{comparison, report};

    #[test]
    fn chart_has_a_scaled_bar_for_each_side_of_the_cells_that_kafka_ran() {
        assert_eq!(svg(&report()), None);
        let mut report = comparison();
        report.cells[0].name = "a < b & c".to_owned();
        let chart = svg(&report).unwrap();
        for part in ["\"350.0\"", "\"175.0\"", "\"97.2\"", "2.0× better", "a &lt; b &amp; c"] {
            assert!(chart.contains(part), "{part} is not in {chart}");
        }
        assert!(chart.contains("still warming up") && !chart.contains("idle"));
    }

    #[test]
    fn cell_that_kafka_wins_is_labelled() {
        let mut report = comparison();
        report.cells[0].outcome.as_mut().unwrap().measures[0].kafka = vec![0.3];
        assert!(svg(&report).unwrap().contains("1.5× worse"));
        report.cells[0].outcome.as_mut().unwrap().measures[0].kafka = vec![0.44];
        assert!(svg(&report).unwrap().contains("1.02× worse"));
    }
}
