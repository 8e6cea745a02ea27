//! Formats the results: every value as JSON, and the medians as a Markdown table.

use crate::bench::Side;
use crate::cell::CellResults;
use crate::comparison::meter::Mark;
use crate::control::Control;
use crate::machine::Machine;
use crate::measure::{Aim, Measure, median};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Write;

#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) machine: Machine,
    /// The versions of Apache Kafka and its JVM, if it was measured.
    pub(crate) kafka: Option<String>,
    pub(crate) quick: bool,
    pub(crate) repeats: usize,
    pub(crate) seconds: f64,
    pub(crate) cells: Vec<CellReport>,
}

#[derive(Debug)]
pub(crate) struct CellReport {
    pub(crate) name: String,
    pub(crate) seconds: f64,
    /// The control measurements taken right before the cell.
    pub(crate) control: Control,
    /// The results, or the error message.
    pub(crate) outcome: Result<CellResults, String>,
}

impl Report {
    pub(crate) fn failed(&self) -> bool {
        self.cells.iter().any(|cell| cell.outcome.is_err())
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({
            "machine": self.machine.to_json(),
            "kafka": self.kafka,
            "quick": self.quick,
            "repeats": self.repeats,
            "seconds": self.seconds,
            "cells": self.cells.iter().map(CellReport::to_json).collect::<Vec<_>>(),
        })
    }

    /// The name and results of each cell that did not fail.
    pub(crate) fn results(&self) -> impl Iterator<Item = (&str, &CellResults)> {
        self.cells.iter().filter_map(|cell| Some((cell.name.as_str(), cell.outcome.as_ref().ok()?)))
    }

    fn measures(&self) -> impl Iterator<Item = &Measure> {
        self.results().flat_map(|(_, results)| &results.measures)
    }

    /// Whether any cell measured `side`.
    pub(crate) fn has(&self, side: Side) -> bool {
        self.measures().any(|measure| !measure.values(side).is_empty())
    }

    pub(crate) fn to_markdown(&self) -> String {
        let mut others = vec![Side::Kafka, Side::MirrorMaker, Side::Baseline, Side::Ceiling];
        others.retain(|side| self.has(*side));
        let mut header = vec!["workload", "measure", Side::Ottla.name()];
        for side in &others {
            header.push(side.name());
            header.push(if *side == Side::Ceiling { "ratio" } else { "times better" });
        }
        header.extend(["aim", ""]);
        let mut out = format!("| {} |\n{}|\n", header.join(" | "), "|---".repeat(header.len()));
        for cell in &self.cells {
            match &cell.outcome {
                Ok(results) => {
                    for (index, measure) in results.measures.iter().enumerate() {
                        // Only the cell's first row has its name and its marks.
                        let first = (index == 0).then_some((cell.name.as_str(), results));
                        out += &row(first, measure, &others);
                    }
                }
                Err(_) => {
                    out +=
                        &format!("| {} | failed |{}\n", cell.name, " |".repeat(header.len() - 2));
                }
            }
        }
        out.push('\n');
        let notes = self.results().flat_map(|(_, results)| results.notes.iter().cloned());
        for note in notes.chain(self.legend()) {
            writeln!(out, "{note}").expect("writing to a String cannot fail");
        }
        out + &self.footer()
    }

    /// Explains the marks that occur.
    fn legend(&self) -> Option<String> {
        let marks = self.results().flat_map(|(_, results)| &results.marks);
        let marks: BTreeSet<Mark> = marks.map(|(_, mark)| *mark).collect();
        let entries = marks.iter().map(|mark| format!("({}) {}", mark.letter(), mark.meaning()));
        (!marks.is_empty()).then(|| entries.collect::<Vec<_>>().join("; ") + ".")
    }

    /// Describes the machine, the run and the control measurements.
    fn footer(&self) -> String {
        let median_and_max = |value: fn(&Control) -> f64| {
            let values: Vec<f64> = self.cells.iter().map(|cell| value(&cell.control)).collect();
            let max = values.iter().copied().fold(f64::NEG_INFINITY, f64::max);
            (figure(median(&values).unwrap_or_default()), figure(max))
        };
        let (round_trip, round_trip_max) = median_and_max(|control| control.round_trip_us);
        let (sync, sync_max) = median_and_max(|control| control.fdatasync_us);
        let (memcpy, _) = median_and_max(|control| control.memcpy_gb_per_s);
        let (cache, cache_max) = median_and_max(|control| control.page_cache_s_per_gb);
        let (_, load) = median_and_max(|control| control.load_average);
        let kind = if self.quick { "a quick run" } else { "a run" };
        let kafka = self.kafka.as_ref().map(|version| format!(" {version}.")).unwrap_or_default();
        let counts = || self.measures().map(|measure| measure.ottla.len());
        let repeats = match (counts().min().unwrap_or(0), counts().max().unwrap_or(0)) {
            (min, max) if min == max => min.to_string(),
            (min, max) => format!("{min} to {max}"),
        };
        format!(
            "{}.{kafka} Medians of {repeats}, {kind} of {:.0} minutes. The machine alone, between the cells: \
             round trip {round_trip} us (at worst {round_trip_max}), fdatasync {sync} us (at \
             worst {sync_max}), memcpy {memcpy} GB/s, a file in the page cache \
             {cache} s/GB (at worst {cache_max}), load average up to {load}.\n",
            self.machine,
            self.seconds / 60.0,
        )
    }
}

impl CellReport {
    fn to_json(&self) -> Value {
        let control = &self.control;
        let mut value = json!({
            "name": self.name,
            "seconds": self.seconds,
            "control": {
                "round_trip_us": control.round_trip_us,
                "fdatasync_us": control.fdatasync_us,
                "memcpy_gb_per_s": control.memcpy_gb_per_s,
                "page_cache_s_per_gb": control.page_cache_s_per_gb,
                "load_average": control.load_average,
            },
        });
        match &self.outcome {
            Ok(findings) => {
                value["measures"] = findings.measures.iter().map(Measure::to_json).collect();
                value["notes"] = json!(findings.notes);
                let mark = |(side, mark): &(Side, Mark)| json!({ "side": side.name(), "mark": mark.meaning() });
                value["marks"] = findings.marks.iter().map(mark).collect();
            }
            Err(error) => value["error"] = json!(error),
        }
        value
    }
}

fn row(first: Option<(&str, &CellResults)>, measure: &Measure, others: &[Side]) -> String {
    let value = |side: Side| {
        let text = median(measure.values(side)).map(figure).unwrap_or_default();
        let marks = first.into_iter().flat_map(|(_, results)| &results.marks);
        let own = marks.filter(|(marked, _)| *marked == side);
        match own.map(|(_, mark)| mark.letter()).collect::<String>() {
            letters if letters.is_empty() => text,
            letters => format!("{text} ({letters})"),
        }
    };
    let quantity = measure.quantity;
    let name = first.map_or("", |(name, _)| name).to_owned();
    let mut fields =
        vec![name, format!("{}, {}", quantity.name, quantity.unit), value(Side::Ottla)];
    for &side in others {
        fields.extend([value(side), relation(measure, side).unwrap_or_default()]);
    }
    fields.extend([aim(quantity.aim), verdict(measure)]);
    format!("| {} |\n", fields.join(" | "))
}

/// Relates Ottla's figure to that of another side.
fn relation(measure: &Measure, side: Side) -> Option<String> {
    if side == Side::Ceiling {
        return measure.ratio().map(|ratio| format!("{ratio:.2}"));
    }
    let times = figure(measure.times_better_than(side)?);
    // Two builds often differ by less than the noise, which the count of rounds reveals.
    let (better, rounds) = (measure.rounds_better_than(side), measure.ottla.len());
    Some(if side == Side::Baseline { format!("{times} ({better} of {rounds})") } else { times })
}

/// Formats one measure as a progress line.
pub(crate) fn progress_line(measure: &Measure) -> String {
    let quantity = measure.quantity;
    let all = |values: &[f64]| values.iter().map(|&v| figure(v)).collect::<Vec<_>>().join(" ");
    let mut out = format!("{}, {}: {}", quantity.name, quantity.unit, all(&measure.ottla));
    for side in [Side::Kafka, Side::MirrorMaker, Side::Baseline] {
        if let Some(times) = relation(measure, side) {
            write!(out, "; {} {}; times better {times}", side.name(), all(measure.values(side)))
                .expect("writing to a String cannot fail");
        }
    }
    if let Some(ratio) = measure.ratio() {
        write!(out, "; ceiling {}; ratio {ratio:.2}", all(&measure.ceiling))
            .expect("writing to a String cannot fail");
    }
    match verdict(measure) {
        empty if empty.is_empty() => {}
        verdict => {
            write!(out, " (aim {}: {verdict})", aim(quantity.aim))
                .expect("writing to a String cannot fail");
        }
    }
    out
}

fn aim(aim: Aim) -> String {
    match aim {
        Aim::None => String::new(),
        Aim::TimesCeiling(times) => format!("ratio <= {times}"),
        Aim::FractionOfCeiling(part) => format!("ratio >= {part}"),
        Aim::TimesBetterThan(side, times) => format!("{times} times better than {}", side.name()),
        Aim::AtMost(max) => format!("<= {}", figure(max)),
        Aim::AtLeast(min) => format!(">= {}", figure(min)),
    }
}

fn verdict(measure: &Measure) -> String {
    match measure.verdict() {
        None => String::new(),
        Some(verdict) if verdict.met => "met".to_owned(),
        Some(verdict) => format!("missed by {:.0} %", verdict.missed_by * 100.0),
    }
}

/// Formats a number with about three significant digits.
pub(crate) fn figure(value: f64) -> String {
    match value.abs() {
        large if large >= 100.0 => format!("{value:.0}"),
        middle if middle >= 10.0 => format!("{value:.1}"),
        small if small >= 0.095 || small == 0.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{CellReport, Report, figure};
    use crate::bench::Side;
    use crate::cell::CellResults;
    use crate::comparison::meter::Mark;
    use crate::control::Control;
    use crate::machine::Machine;
    use crate::measure::{Aim, Measure, Quantity};

    pub(crate) fn report() -> Report {
        let measure = |name, unit, aim, ottla: &[f64], ceiling: &[f64]| Measure {
            ottla: ottla.to_vec(),
            ceiling: ceiling.to_vec(),
            ..Measure::new(Quantity::new(name, unit).aim(aim))
        };
        let measures = vec![
            measure("broker CPU", "s/GB", Aim::TimesCeiling(1.5), &[0.5, 0.4], &[0.25, 0.25]),
            measure("throughput", "MB/s", Aim::FractionOfCeiling(0.7), &[1500.0], &[2000.0]),
        ];
        let idle = vec![measure("resident", "MiB", Aim::AtMost(20.0), &[30.0], &[])];
        let control = Control {
            round_trip_us: 50.0,
            fdatasync_us: 146.0,
            memcpy_gb_per_s: 17.5,
            page_cache_s_per_gb: 0.2,
            load_average: 0.25,
        };
        let cell = |name: &str, outcome| CellReport {
            name: name.to_owned(),
            seconds: 1.0,
            control,
            outcome,
        };
        let notes = vec!["A note.".to_owned()];
        Report {
            machine: Machine::detect(std::path::Path::new("/")).unwrap(),
            kafka: None,
            quick: false,
            repeats: 3,
            seconds: 600.0,
            cells: vec![
                cell("1 KB", Ok(CellResults { measures, notes, ..CellResults::default() })),
                cell("idle", Ok(idle.into())),
                cell("broken", Err("why".to_owned())),
            ],
        }
    }

    /// [`report`], with Kafka and a baseline in the first row.
    pub(crate) fn comparison() -> Report {
        let mut report = report();
        let results = report.cells[0].outcome.as_mut().unwrap();
        let cpu = &mut results.measures[0];
        cpu.quantity.aim = Aim::TimesBetterThan(Side::Kafka, 4.0);
        (cpu.kafka, cpu.baseline) = (vec![0.9, 0.9], vec![0.45, 0.45]);
        results.marks = [(Side::Kafka, Mark::Machine), (Side::Kafka, Mark::Warming)].into();
        report
    }

    #[test]
    fn comparison_has_columns_for_each_side_and_explains_its_marks() {
        let text = comparison().to_markdown();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines[2],
            "| 1 KB | broker CPU, s/GB | 0.45 | 0.90 (mw) | 2.00 | 0.45 | 1.00 (1 of 2) | 0.25 | \
             1.80 | 4 times better than Kafka | missed by 50 % |"
        );
        assert!(lines[..6].iter().all(|line| line.matches('|').count() == 12), "{text}");
        assert!(text.contains("(m) ") && text.contains("(w) ") && !text.contains("(g) "), "{text}");
    }

    #[test]
    fn table_has_a_row_and_verdict_per_measure() {
        let text = report().to_markdown();
        let lines: Vec<&str> = text.lines().skip(2).take(6).collect();
        assert_eq!(
            lines,
            [
                "| 1 KB | broker CPU, s/GB | 0.45 | 0.25 | 1.80 | ratio <= 1.5 | missed by 20 % |",
                "|  | throughput, MB/s | 1500 | 2000 | 0.75 | ratio >= 0.7 | met |",
                "| idle | resident, MiB | 30.0 |  |  | <= 20.0 | missed by 50 % |",
                "| broken | failed | | | | | |",
                "",
                "A note.",
            ]
        );
        assert!(text.contains("Medians of 1 to 2, a run of 10 minutes."), "{text}");
        assert!(text.contains("round trip 50.0 us (at worst 50.0)"), "{text}");
    }

    #[test]
    fn json_has_every_repeat() {
        let value = report().to_json();
        let measure = &value["cells"][0]["measures"][0];
        assert_eq!(measure["ottla"]["repeats"].as_array().unwrap().len(), 2);
        assert_eq!(measure["ottla"]["median"], 0.45);
        assert_eq!(measure["met"], false);
        assert_eq!(value["cells"][2]["error"], "why");
        assert!(value["machine"]["cores"].as_u64().unwrap() > 0);
        assert!(report().failed());
    }

    #[test]
    fn figure_precision_depends_on_magnitude() {
        assert_eq!(
            [1234.5, 12.34, 1.234, 0.1234, 0.0123].map(figure),
            ["1234", "12.3", "1.23", "0.12", "0.012"]
        );
    }
}
