//! Keeps the blocking differences of a mirror's last comparison in the metadata. A failover reports them when the
//! source is lost, and the brokers that found them may have restarted since.

use std::collections::BTreeMap;

use metadata::record::MirrorDifferencesRecord;
use protocol::api::{
    describe_mirrors::{BLOCKING, DescribedMirror, MirrorDifference},
    update_mirror::UpdateMirrorRequest,
};
use tracing::debug;

use super::Mirror;

/// The coordinator calls this after each complete refresh, so the next one repeats a failed write.
pub(super) async fn update(mirror: &Mirror) {
    let name = &mirror.record.name;
    let Some(described) = mirror.context.describe(Some(name)).await.pop() else { return };
    let Some(differences) = changed_differences(&described, &mirror.record.accepted) else {
        return;
    };

    let request = UpdateMirrorRequest { differences: Some(differences), ..Default::default() };
    if let Err(problem) = mirror.update(request).await {
        debug!(mirror = name, cause = problem.cause, "cannot store the comparison; retrying");
    }
}

/// The differences to store, unless the stored ones have the same names. A cause can have numbers that change with
/// each refresh. Those that a promotion has `accepted` count as blocking, since a failover may end that promotion.
fn changed_differences(
    mirror: &DescribedMirror,
    accepted: &[String],
) -> Option<Vec<MirrorDifference>> {
    let stored = mirror.stored_differences.iter().flatten();
    let unchecked = stored.filter(|difference| !is_checked(mirror, &difference.name));
    let found = mirror.comparison.differences.iter().filter(|difference| {
        difference.severity == BLOCKING || accepted.contains(&difference.name)
    });

    let by_name: BTreeMap<_, _> =
        unchecked.chain(found).map(|difference| (&difference.name, difference)).collect();
    let differences: Vec<_> = by_name
        .into_values()
        .take(MirrorDifferencesRecord::DIFFERENCES_MAX)
        .map(|difference| MirrorDifference { severity: BLOCKING, ..difference.clone() })
        .collect();

    let is_stored = mirror.stored_differences.as_ref().is_some_and(|stored| {
        stored.iter().map(|old| &old.name).eq(differences.iter().map(|new| &new.name))
    });
    (!is_stored).then_some(differences)
}

/// Whether the comparison would have this difference if it still existed. Partition leaders and group coordinators
/// find theirs by themselves, and know nothing right after an election.
fn is_checked(mirror: &DescribedMirror, difference: &str) -> bool {
    match difference.split_once(':') {
        Some(("failed-copy", name)) => mirror
            .topics
            .iter()
            .filter(|topic| topic.name.as_str() == name && !topic.is_stopped)
            .flat_map(|topic| &topic.partitions)
            .all(|partition| partition.problem.is_none() && partition.contact_age_ms >= 0),
        Some(("group", _)) => mirror.offsets_age_ms >= 0,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use protocol::api::describe_mirrors::{ACCEPTED, MirrorPartition, MirrorTopic, WARNING};

    use super::*;

    fn difference(name: &str, severity: i8) -> MirrorDifference {
        MirrorDifference { name: name.to_owned(), severity, ..Default::default() }
    }

    fn changed_names(mirror: &DescribedMirror) -> Option<String> {
        let differences = changed_differences(mirror, &["topic:accepted".to_owned()])?;
        Some(Vec::from_iter(differences.into_iter().map(|difference| difference.name)).join(" "))
    }

    #[test]
    fn first_comparison_is_stored_and_then_only_a_change_of_names() {
        let mut mirror = DescribedMirror::default();
        assert_eq!(changed_names(&mirror).as_deref(), Some(""));

        mirror.comparison.differences = vec![
            difference("topic:taken", BLOCKING),
            difference("visibility", WARNING),
            difference("excluded-topics", ACCEPTED),
            difference("topic:accepted", ACCEPTED),
        ];
        assert_eq!(changed_names(&mirror).as_deref(), Some("topic:accepted topic:taken"));

        mirror.stored_differences =
            Some(vec![difference("topic:accepted", BLOCKING), difference("topic:taken", BLOCKING)]);
        mirror.comparison.differences[0].cause = "another cause".to_owned();
        assert_eq!(changed_names(&mirror), None);
    }

    #[test]
    fn difference_stays_until_its_new_leader_has_checked() {
        let partitions = vec![MirrorPartition::default()];
        let stored = ["failed-copy:t", "group:g", "topic:u"].map(|name| difference(name, BLOCKING));
        let mut mirror = DescribedMirror {
            topics: vec![MirrorTopic { name: "t".into(), partitions, ..Default::default() }],
            stored_differences: Some(stored.into()),
            ..Default::default()
        };
        assert_eq!(changed_names(&mirror).as_deref(), Some("failed-copy:t group:g"));

        mirror.offsets_age_ms = 0;
        mirror.topics[0].partitions[0].contact_age_ms = 0;
        assert_eq!(changed_names(&mirror).as_deref(), Some(""));
    }
}
