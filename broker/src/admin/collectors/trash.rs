//! Metrics of the trash: its size in each log directory, and the entries that have left it early.

use storage::trash::TrashClass;

use crate::{
    admin::{catalog, exposition::Exposition},
    api::Broker,
};

const CLASSES: [TrashClass; 4] = [
    TrashClass::DeletedTopic,
    TrashClass::ChangedRetention,
    TrashClass::PossibleLastCopy,
    TrashClass::UntilCommand,
];

pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    let mut totals = Vec::new();
    for dir in broker.replicas.log_dirs.all() {
        let path = dir.path().display().to_string();
        totals.extend(CLASSES.map(|class| (path.clone(), label(class), dir.trash.total(class))));
    }

    let mut bytes = page.family(&catalog::TRASH_BYTES);
    for (path, class, total) in &totals {
        bytes.sample(&[path.as_str(), *class], total.bytes);
    }
    let mut entries = page.family(&catalog::TRASH_ENTRIES);
    for (path, class, total) in &totals {
        entries.sample(&[path.as_str(), *class], total.entries);
    }

    let metrics = &broker.metrics;
    let mut evictions = page.family(&catalog::TRASH_EVICTIONS);
    evictions.sample(&[label(TrashClass::DeletedTopic)], metrics.evicted_deleted_logs.get());
    evictions
        .sample(&[label(TrashClass::ChangedRetention)], metrics.evicted_changed_retention.get());
    evictions.sample(&[label(TrashClass::PossibleLastCopy)], metrics.evicted_last_copies.get());
}

fn label(class: TrashClass) -> &'static str {
    match class {
        TrashClass::DeletedTopic => "deleted_topic",
        TrashClass::ChangedRetention => "changed_retention",
        TrashClass::PossibleLastCopy => "possible_last_copy",
        TrashClass::UntilCommand => "until_command",
    }
}
