//! The faults and elections that a campaign makes for each CPU second, in dense seeds and in the others.

use std::fmt;

/// The totals of any number of runs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Density {
    dense: Totals,
    others: Totals,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Totals {
    seeds: u32,
    faults: f64,
    elections: f64,
    cpu_seconds: f64,
}

impl Density {
    /// Parses one run's `F faults, E elections, S CPU s`, which a dense seed follows with `, dense`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split(", ");
        let mut number = |unit: &str| fields.next()?.strip_suffix(unit)?.parse::<f64>().ok();
        let totals = Totals {
            seeds: 1,
            faults: number(" faults")?,
            elections: number(" elections")?,
            cpu_seconds: number(" CPU s")?,
        };

        Some(match fields.next() {
            Some("dense") => Self { dense: totals, ..Self::default() },
            _ => Self { others: totals, ..Self::default() },
        })
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.dense.add(other.dense);
        self.others.add(other.others);
    }
}

impl Totals {
    fn add(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.faults += other.faults;
        self.elections += other.elections;
        self.cpu_seconds += other.cpu_seconds;
    }
}

impl fmt::Display for Density {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { dense, others } = *self;
        let mut all = others;
        all.add(dense);
        write!(f, "{all} for each CPU second")?;

        if dense.seeds > 0 && others.seeds > 0 {
            write!(f, "; {dense} in the {} dense seeds, {others} in the others", dense.seeds)?;
        }
        Ok(())
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.cpu_seconds.max(f64::EPSILON);
        let (faults, elections) = (self.faults / seconds, self.elections / seconds);
        write!(f, "{faults:.1} faults and {elections:.1} elections")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_dense_seeds_apart_from_the_others() {
        let mut density = Density::parse("8 faults, 4 elections, 4.00 CPU s").unwrap();
        assert_eq!(density.to_string(), "2.0 faults and 1.0 elections for each CPU second");

        density.add(Density::parse("22 faults, 11 elections, 1.00 CPU s, dense").unwrap());
        assert_eq!(
            density.to_string(),
            "6.0 faults and 3.0 elections for each CPU second; 22.0 faults and 11.0 elections in \
             the 1 dense seeds, 2.0 faults and 1.0 elections in the others"
        );
    }

    #[test]
    fn refuses_a_truncated_line() {
        assert_eq!(Density::parse("8 faults, 4 elec"), None);
    }
}
