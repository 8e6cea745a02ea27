//! A backup, its notes and its bad objects in a command's output.

use ::backup::{
    BadObject,
    archive::{BackupId, Manifest, Note},
};
use indicatif::HumanBytes;
use protocol::Timestamp;
use serde::{Serialize, Serializer};

use super::local_time;
use crate::{cluster::counted, printable, time::rfc3339};

/// The most notes of one kind in the text. An outage has a note for each partition.
const NOTES_SHOWN_MAX: usize = 20;

#[derive(Debug, Serialize)]
pub(super) struct BackupView {
    pub(super) id: String,
    cluster_id: String,
    #[serde(serialize_with = "serialize_time")]
    pub(super) taken_at: Timestamp,
    pub(super) complete: bool,
    pub(super) consistent: bool,
    hold_ms: i64,
    pub(super) topics: usize,
    pub(super) total_bytes: u64,
    pub(super) new_bytes: u64,
    pub(super) notes: Vec<NoteView>,
}

impl From<&Manifest> for BackupView {
    fn from(manifest: &Manifest) -> Self {
        Self {
            id: manifest.id().to_string(),
            cluster_id: manifest.cluster_id.clone(),
            taken_at: manifest.taken_at,
            complete: manifest.is_complete(),
            consistent: manifest.is_consistent(),
            hold_ms: manifest.hold_ms,
            topics: usize::try_from(manifest.topic_count).unwrap_or(0),
            total_bytes: u64::try_from(manifest.total_bytes).unwrap_or(0),
            new_bytes: u64::try_from(manifest.new_bytes).unwrap_or(0),
            notes: manifest.notes.iter().map(NoteView::from).collect(),
        }
    }
}

impl BackupView {
    pub(super) fn state(&self) -> &'static str {
        match (self.complete, self.consistent) {
            (true, true) => "complete and consistent",
            (true, false) => "complete, but not consistent",
            (false, _) => "partial, and not consistent",
        }
    }

    /// The id and the time, with its zone.
    pub(super) fn title(&self) -> String {
        format!("backup {} of {}", self.id, local_time::text(self.taken_at))
    }

    /// The result of `create`.
    pub(super) fn text(&self) -> String {
        let mut text = format!(
            "{} is {}\n{}, {}, of which {} are new",
            self.title(),
            self.state(),
            counted(self.topics, "topic"),
            HumanBytes(self.total_bytes),
            HumanBytes(self.new_bytes),
        );
        if self.consistent {
            text.push_str(&format!("; commits were held for {} ms", self.hold_ms));
        }
        text + "\n" + &notes_text("notes", &self.notes)
    }
}

fn serialize_time<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&rfc3339(time.0))
}

#[derive(Debug, Serialize)]
pub(super) struct NoteView {
    kind: String,
    subject: String,
    detail: String,
}

impl From<&Note> for NoteView {
    fn from(note: &Note) -> Self {
        Self { kind: note.name.clone(), subject: note.subject.clone(), detail: note.detail.clone() }
    }
}

/// The notes by kind, below a heading. Empty if there are none.
pub(super) fn notes_text(heading: &str, notes: &[NoteView]) -> String {
    if notes.is_empty() {
        return String::new();
    }
    let mut sorted = Vec::from_iter(notes);
    sorted.sort_by(|first, second| first.kind.cmp(&second.kind));

    let mut text = format!("\n{heading}:\n");
    for of_kind in sorted.chunk_by(|first, second| first.kind == second.kind) {
        let kind = printable(&of_kind[0].kind);
        for NoteView { subject, detail, .. } in of_kind.iter().take(NOTES_SHOWN_MAX) {
            let separator = if subject.is_empty() { "" } else { ": " };
            let (subject, detail) = (printable(subject), printable(detail));
            text.push_str(&format!("  {kind}: {subject}{separator}{detail}\n"));
        }
        if of_kind.len() > NOTES_SHOWN_MAX {
            let omitted = of_kind.len() - NOTES_SHOWN_MAX;
            text.push_str(&format!("  {kind}: {omitted} more, which -o json lists\n"));
        }
    }
    text
}

#[derive(Debug, Serialize)]
pub(super) struct BadObjectView {
    key: String,
    reason: String,
}

impl From<&BadObject> for BadObjectView {
    fn from(object: &BadObject) -> Self {
        Self { key: object.key.clone(), reason: object.reason.clone() }
    }
}

impl BadObjectView {
    pub(super) fn text(&self) -> String {
        printable(&format!("bad object {}: {}", self.key, self.reason))
    }
}

pub(super) fn id_texts(ids: &[BackupId]) -> Vec<String> {
    ids.iter().map(BackupId::to_string).collect()
}

#[cfg(test)]
mod tests {
    use ::backup::archive::NoteKind;

    use super::*;

    #[test]
    fn many_notes_of_one_kind_hide_none_of_another() {
        let mut notes = vec![Note::new(NoteKind::Unavailable, "orders-0", "no leader"); 23];
        notes.push(Note::new(NoteKind::LeftOut, "", "users\x1b[2J"));

        let text = notes_text("notes", &Vec::from_iter(notes.iter().map(NoteView::from)));

        assert!(text.starts_with("\nnotes:\n  left-out: users\\u{1b}[2J\n"), "{text}");
        assert_eq!(text.matches("  unavailable: orders-0: no leader\n").count(), NOTES_SHOWN_MAX);
        assert!(text.ends_with("  unavailable: 3 more, which -o json lists\n"), "{text}");
    }
}
