//! Generates the tables of `docs/reference/configuration.md` from the tables of broker and topic keys.

use std::collections::BTreeMap;

use metadata::config::{
    CLIENT_METRICS_KEYS, ConfigDef, Effect, GROUP_KEYS, SYNC_KEYS, TOPIC_KEYS, Update, Valid,
};

use crate::config::{
    generated_page::{GeneratedPage, code_list},
    keys,
    sources::PLUGINS_UNSUPPORTED,
};

#[test]
fn configuration_page_is_up_to_date() {
    let mut page = GeneratedPage::default();

    page.heading(2, "Broker and controller keys");
    for (title, table) in keys::TABLES {
        let rows: Vec<_> = effective(table).map(broker_row).collect();
        if !rows.is_empty() {
            page.heading(3, title);
            page.table(["key", "type", "default", "dynamic", "description"], rows);
        }
    }

    page.heading(2, "Topic keys");
    page.paragraph(
        "Every topic key is dynamic. Where a topic does not set a key, the broker keys in the fourth \
         column supply its value.",
    );
    page.table(
        ["key", "type", "default", "broker keys", "description"],
        effective(TOPIC_KEYS).chain(SYNC_KEYS).map(topic_row),
    );

    page.heading(2, "Group keys");
    page.table(
        ["key", "type", "default", "broker key", "description"],
        effective(GROUP_KEYS).map(topic_row),
    );

    page.heading(2, "Client metrics keys");
    let subscription_row = |def| {
        let [key, kind, default, _, description] = topic_row(def);
        [key, kind, default, description]
    };
    page.table(
        ["key", "type", "default", "description"],
        effective(CLIENT_METRICS_KEYS).map(subscription_row),
    );

    page.heading(2, "Keys without effect");
    page.paragraph(
        "These keys are validated and accepted, so that Kafka's configurations load. Those that \
         Kafka changes at run time are accepted at run time too.",
    );
    page.heading(3, "Broker and controller keys without effect");
    page.table(["reason", "keys"], ignored_rows(keys::all()));
    page.heading(3, "Topic keys without effect");
    page.table(["reason", "keys"], ignored_rows(TOPIC_KEYS.iter()));
    page.heading(3, "Keys that Kafka 4 removed");
    page.paragraph("These cause a warning, or an error with `--strict`.");
    page.table(["key", "reason"], keys::REMOVED.map(removed_row));

    page.check("docs/reference/configuration.md");
}

/// The keys of a table that take effect, without the internal ones.
fn effective(table: &[ConfigDef]) -> impl Iterator<Item = &ConfigDef> {
    table.iter().filter(|def| def.effect == Effect::Honoured && !def.internal)
}

fn broker_row(def: &ConfigDef) -> [String; 5] {
    let dynamic = match def.update {
        Update::ReadOnly => "no",
        Update::PerBroker => "per broker",
        Update::ClusterWide => "yes",
    };
    row(def, dynamic.to_owned())
}

fn topic_row(def: &ConfigDef) -> [String; 5] {
    row(def, code_list(def.synonyms.iter().map(|synonym| synonym.0)))
}

fn row(def: &ConfigDef, fourth_column: String) -> [String; 5] {
    let default = match def.default {
        None => "none".to_owned(),
        Some("") => "empty".to_owned(),
        // A space lets a long list wrap in its cell.
        Some(default) => format!("`{}`", default.replace(',', ", ")),
    };
    [format!("`{}`", def.name), type_and_range(def), default, fourth_column, def.doc().to_owned()]
}

fn type_and_range(def: &ConfigDef) -> String {
    let kind = format!("{:?}", def.kind).to_lowercase();
    match def.valid {
        Valid::Any | Valid::ThrottledReplicas => kind,
        Valid::AtLeast(min) => format!("{kind} ≥ {min}"),
        Valid::Between(min, max) => format!("{kind}, {min} to {max}"),
        Valid::TimeOrForever => format!("{kind} ≥ 1, or -1 for no limit"),
        Valid::OneOf(values) | Valid::OneOfAnyCase(values) => {
            format!("one of {}", code_list(values.iter().copied()))
        }
        Valid::SubsetOf(values) => format!("list of {}", code_list(values.iter().copied())),
        Valid::NonEmpty => format!("{kind}, not empty"),
        Valid::GzipLevel => format!("{kind}, 1 to 9, or -1"),
    }
}

/// One row for each reason, with the public keys that are ignored for that reason.
fn ignored_rows<'a>(defs: impl Iterator<Item = &'a ConfigDef>) -> Vec<[String; 2]> {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for def in defs.filter(|def| !def.internal) {
        let reason = match def.effect {
            Effect::Honoured => continue,
            Effect::Ignored(reason) => reason,
            Effect::Plugin => PLUGINS_UNSUPPORTED,
        };
        by_reason.entry(reason).or_default().push(def.name);
    }
    by_reason.into_iter().map(|(reason, names)| [reason.to_owned(), code_list(names)]).collect()
}

fn removed_row((prefix, reason): (&str, &str)) -> [String; 2] {
    let wildcard = if prefix.ends_with('.') { "*" } else { "" };
    [format!("`{prefix}{wildcard}`"), reason.to_owned()]
}
