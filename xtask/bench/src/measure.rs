//! Measured quantities, their values per repeat, and their performance aims.

use crate::bench::Side;
use serde_json::{Value, json};

/// The target value of a quantity.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Aim {
    /// No target: the value is only reported.
    None,
    /// At most this multiple of the ceiling.
    TimesCeiling(f64),
    /// At least this fraction of the ceiling.
    FractionOfCeiling(f64),
    /// At least this many times better than another side.
    TimesBetterThan(Side, f64),
    AtMost(f64),
    AtLeast(f64),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Quantity {
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) aim: Aim,
    /// Whether a higher value is better, as for a throughput.
    pub(crate) is_rate: bool,
}

impl Quantity {
    pub(crate) const fn new(name: &'static str, unit: &'static str) -> Self {
        Self { name, unit, aim: Aim::None, is_rate: false }
    }

    pub(crate) const fn rate(name: &'static str, unit: &'static str) -> Self {
        Self { is_rate: true, ..Self::new(name, unit) }
    }

    pub(crate) const fn aim(self, aim: Aim) -> Self {
        Self { aim, ..self }
    }
}

/// A quantity with its value from every repeat.
#[derive(Debug, Clone)]
pub(crate) struct Measure {
    pub(crate) quantity: Quantity,
    pub(crate) ottla: Vec<f64>,
    /// The other sides are empty if they are not measured.
    pub(crate) ceiling: Vec<f64>,
    pub(crate) kafka: Vec<f64>,
    pub(crate) baseline: Vec<f64>,
    pub(crate) mirror_maker: Vec<f64>,
}

/// Whether an aim was met, and the relative miss: 0.2 means missed by 20 %.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Verdict {
    pub(crate) met: bool,
    pub(crate) missed_by: f64,
}

impl Measure {
    pub(crate) fn new(quantity: Quantity) -> Self {
        let [ottla, ceiling, kafka, baseline, mirror_maker] = Default::default();
        Self { quantity, ottla, ceiling, kafka, baseline, mirror_maker }
    }

    pub(crate) fn add(&mut self, side: Side, value: f64) {
        match side {
            Side::Ceiling => self.ceiling.push(value),
            Side::Ottla => self.ottla.push(value),
            Side::Kafka => self.kafka.push(value),
            Side::Baseline => self.baseline.push(value),
            Side::MirrorMaker => self.mirror_maker.push(value),
        }
    }

    pub(crate) fn values(&self, side: Side) -> &[f64] {
        match side {
            Side::Ceiling => &self.ceiling,
            Side::Ottla => &self.ottla,
            Side::Kafka => &self.kafka,
            Side::Baseline => &self.baseline,
            Side::MirrorMaker => &self.mirror_maker,
        }
    }

    /// How many times better Ottla's median is than that of `side`. Below 1, Ottla is worse.
    pub(crate) fn times_better_than(&self, side: Side) -> Option<f64> {
        let (ottla, other) = (median(&self.ottla)?, median(self.values(side))?);
        let times = if self.quantity.is_rate { ottla / other } else { other / ottla };
        times.is_finite().then_some(times)
    }

    /// The number of rounds in which Ottla was better than `side`.
    pub(crate) fn rounds_better_than(&self, side: Side) -> usize {
        let is_better = |(ottla, other): &(&f64, &f64)| {
            if self.quantity.is_rate { ottla > other } else { ottla < other }
        };
        self.ottla.iter().zip(self.values(side)).filter(is_better).count()
    }

    pub(crate) fn ratio(&self) -> Option<f64> {
        Some(median(&self.ottla)? / median(&self.ceiling)?)
    }

    pub(crate) fn verdict(&self) -> Option<Verdict> {
        let missed_by = match self.quantity.aim {
            Aim::None => return None,
            Aim::TimesCeiling(times) => self.ratio()? / times - 1.0,
            Aim::FractionOfCeiling(fraction) => 1.0 - self.ratio()? / fraction,
            Aim::TimesBetterThan(side, times) => 1.0 - self.times_better_than(side)? / times,
            Aim::AtMost(most) => median(&self.ottla)? / most - 1.0,
            Aim::AtLeast(least) => 1.0 - median(&self.ottla)? / least,
        };
        Some(Verdict { met: missed_by <= 0.0, missed_by: missed_by.max(0.0) })
    }

    pub(crate) fn to_json(&self) -> Value {
        let verdict = self.verdict();
        let rival = |side| {
            let (repeats, times) = (self.values(side), self.times_better_than(side));
            json!({ "median": median(repeats), "repeats": repeats, "ottla_times_better": times })
        };
        json!({
                    "name": self.quantity.name,
                    "unit": self.quantity.unit,
                    "ottla": { "median": median(&self.ottla), "repeats": self.ottla },
                    "ceiling": { "median": median(&self.ceiling), "repeats": self.ceiling },
                    "kafka": rival(Side::Kafka),
                    "baseline": rival(Side::Baseline),
                    "mirror_maker": rival(Side::MirrorMaker),
                    "ratio": self.ratio(),
                    "aim": match self.quantity.aim {
                        Aim::None => Value::Null,
                        Aim::TimesCeiling(times) => json!({ "ratio_at_most": times }),
                        Aim::FractionOfCeiling(fraction) => json!({ "ratio_at_least": fraction }),
                        Aim::TimesBetterThan(side, times) => {
         json!({ "times_better": times, "than": side.name() })
        }
                        Aim::AtMost(most) => json!({ "at_most": most }),
                        Aim::AtLeast(least) => json!({ "at_least": least }),
                    },
                    "met": verdict.map(|verdict| verdict.met),
                    "missed_by": verdict.map(|verdict| verdict.missed_by),
                })
    }
}

/// The median. For an even count, the mean of the two middle values.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        odd if odd % 2 == 1 => Some(sorted[middle]),
        _ => Some(f64::midpoint(sorted[middle - 1], sorted[middle])),
    }
}

#[cfg(test)]
mod tests {
    use super::{Aim, Measure, Quantity, Verdict, median};
    use crate::bench::Side;

    fn measure(aim: Aim, ottla: &[f64], ceiling: &[f64]) -> Measure {
        let quantity = Quantity::new("throughput", "MB/s").aim(aim);
        Measure { ottla: ottla.to_vec(), ceiling: ceiling.to_vec(), ..Measure::new(quantity) }
    }

    #[test]
    fn better_means_a_lower_cost_or_a_higher_rate() {
        let aim = Aim::TimesBetterThan(Side::Kafka, 4.0);
        let mut cost = measure(aim, &[1.0, 2.0, 9.0], &[]);
        assert_eq!(cost.verdict(), None, "Kafka was not measured");
        cost.kafka = vec![4.0, 4.0, 4.0];
        assert_eq!(cost.verdict(), Some(Verdict { met: false, missed_by: 0.5 }));
        assert_eq!(cost.rounds_better_than(Side::Kafka), 2);
        let rate = Measure { quantity: Quantity::rate("throughput", "MB/s"), ..cost };
        assert_eq!(rate.times_better_than(Side::Kafka), Some(0.5));
        assert_eq!(rate.rounds_better_than(Side::Kafka), 1);
    }

    #[test]
    fn median_of_empty_odd_and_even_counts() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0, 2.0, 100.0]), Some(3.0));
    }

    #[test]
    fn relative_aim_compares_medians() {
        let met = Some(Verdict { met: true, missed_by: 0.0 });
        let cost = measure(Aim::TimesCeiling(1.5), &[0.3, 0.28, 9.0], &[0.2]);
        assert_eq!(cost.verdict(), met);
        let speed = measure(Aim::FractionOfCeiling(0.75), &[750.0], &[1000.0]);
        assert_eq!(speed.verdict(), met);
        let slow = measure(Aim::FractionOfCeiling(0.8), &[600.0], &[1000.0]).verdict().unwrap();
        assert!(!slow.met && (slow.missed_by - 0.25).abs() < 1e-9);
    }

    #[test]
    fn absolute_aim_needs_no_ceiling() {
        let late = measure(Aim::AtMost(20.0), &[30.0], &[]);
        assert_eq!(late.ratio(), None);
        assert_eq!(late.verdict(), Some(Verdict { met: false, missed_by: 0.5 }));
        let fast = measure(Aim::AtLeast(20.0), &[25.0], &[]);
        assert_eq!(fast.verdict(), Some(Verdict { met: true, missed_by: 0.0 }));
        assert_eq!(measure(Aim::None, &[1.0], &[1.0]).verdict(), None);
    }
}
