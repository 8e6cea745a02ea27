//! Loads a stored schedule and runs it.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::{
    nemesis::{Fault, holds, mirror, object_store, operations::is_operation},
    planted_bugs,
    run::{Recording, record_scenario},
    scenario,
    schedule::{Schedule, Scheduler},
};

/// Reads a schedule from a JSON file.
///
/// # Errors
/// The file cannot be read, or is no schedule.
pub(crate) fn load(file: &Path) -> Result<Schedule> {
    let read = || Ok::<_, anyhow::Error>(serde_json::from_str(&std::fs::read_to_string(file)?)?);
    read().with_context(|| format!("reading the schedule {}", file.display()))
}

/// Runs a schedule. That of a recorded run gives the same run again.
///
/// # Errors
/// The schedule names a scenario, bug or action that this build lacks.
pub(crate) fn replay(schedule: &Schedule) -> Result<Recording> {
    let scenario = scenario::pick(Some(&schedule.scenario), schedule.seed)?;
    let find =
        |name: &String| planted_bugs::find(name).with_context(|| format!("unknown bug {name}"));
    let bug = schedule.bug.as_ref().map(find).transpose()?.map(|planted| planted.bug);
    for event in schedule.periods.iter().flat_map(|period| &period.events) {
        let action = &event.action;
        ensure!(
            Fault::named(action).is_some()
                || is_operation(action)
                || holds::Kind::named(action).is_some()
                || mirror::Action::named(action).is_some()
                || object_store::named(action).is_some(),
            "unknown action {action}"
        );
    }
    Ok(record_scenario(scenario, bug, Scheduler::replaying(schedule)))
}
