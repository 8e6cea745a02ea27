//! Finds out whether ACLs hide topics from the backup's user. A listing leaves those out without an error.

use archive::{Note, NoteKind};
use protocol::{
    ErrorCode, TopicName,
    api::{
        describe_metadata::{DescribeMetadataRequest, TOPICS_ALL_VISIBLE, TOPICS_SOME_HIDDEN},
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use super::Fault;
use crate::cut::Source;

/// The first Metadata version that can forbid the creation of the named topics.
const NO_CREATION_FROM: i16 = 4;

/// The result of DescribeAcls, which needs Describe on the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AclAccess {
    NoAuthorizer,
    Readable,
    Unreadable,
}

/// The topics of a cut, compared with the parent's.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) is_empty: bool,
    /// The topics that have a copy, and that the cut lacks.
    pub(super) unlisted: Vec<TopicName>,
}

#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) notes: Vec<Note>,
    /// The unlisted topics that may still exist. They keep their copies, so the next run checks them again.
    pub(super) kept: Vec<TopicName>,
}

pub(super) async fn check(source: &Source, acls: AclAccess, listing: Listing) -> Findings {
    if acls == AclAccess::NoAuthorizer {
        return Findings::default();
    }

    let examined = Box::pin(examine(source, acls, &listing)).await;
    match examined {
        Ok(findings) => findings,
        Err(fault) => {
            let note = Note::new(NoteKind::Unavailable, "list of topics", fault.reason());
            Findings { notes: vec![note], kept: listing.unlisted }
        }
    }
}

async fn examine(source: &Source, acls: AclAccess, listing: &Listing) -> Result<Findings, Fault> {
    let request = DescribeMetadataRequest { topics: None, first_topic: None, include_life: false };
    let visibility = match source.call_any(&request, 0, |response| response.error_code).await {
        Ok(response) => response.topic_visibility,
        // Apache Kafka lacks the API, and it needs Describe on the cluster.
        Err(Fault::Lasting(_)) => 0,
        Err(fault) => return Err(fault),
    };
    if visibility == TOPICS_ALL_VISIBLE {
        return Ok(Findings::default());
    }

    let denied = denied_topics(source, &listing.unlisted).await?;
    Ok(judge(visibility == TOPICS_SOME_HIDDEN, acls, listing, denied))
}

/// The names that this user may not describe, whether or not such topics exist.
async fn denied_topics(source: &Source, names: &[TopicName]) -> Result<Vec<TopicName>, Fault> {
    if names.is_empty() {
        return Ok(Vec::new());
    }

    let named =
        |name: &TopicName| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    let topics = Some(names.iter().map(named).collect());
    let request =
        MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let response =
        source.call_any(&request, NO_CREATION_FROM, |response| response.error_code).await?;

    let topics = response.topics.into_iter();
    let denied = topics.filter(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed);
    Ok(denied.filter_map(|topic| topic.name).collect())
}

/// For a cluster that has not confirmed that every topic is visible.
fn judge(hides_some: bool, acls: AclAccess, listing: &Listing, denied: Vec<TopicName>) -> Findings {
    let is_suspect =
        listing.is_empty && (acls == AclAccess::Unreadable || !listing.unlisted.is_empty());
    let hidden = |cause: &str| {
        let remedy =
            "grant it Describe on the cluster, and Read and DescribeConfigs on the topic *";
        Note::new(NoteKind::Hidden, "", format!("{cause}; {remedy}"))
    };

    let mut notes = vec![if hides_some {
        hidden("the cluster has topics that the backup's user may not describe")
    } else if is_suspect {
        hidden("the cluster lists no topic to the backup's user, and may hide them")
    } else {
        let detail = "the cluster does not list those that the backup's user may not describe";
        Note::new(NoteKind::LeftOut, "hidden topics and groups", detail)
    }];

    let detail = "the backup's user may no longer describe this topic, which keeps its earlier \
                  copy; grant it Read and DescribeConfigs on this name, also if the topic was deleted";
    notes.extend(denied.iter().map(|name| Note::new(NoteKind::Hidden, name.as_str(), detail)));
    Findings { notes, kept: denied }
}

#[cfg(test)]
mod tests {
    use archive::Manifest;

    use super::*;

    fn is_complete(findings: Findings) -> bool {
        Manifest { notes: findings.notes, ..Manifest::default() }.is_complete()
    }

    #[test]
    fn without_evidence_only_a_suspect_empty_listing_is_partial() {
        for (is_empty, had_topics, acls, expected) in [
            (false, true, AclAccess::Unreadable, true),
            (true, false, AclAccess::Readable, true),
            (true, true, AclAccess::Readable, false),
            (true, false, AclAccess::Unreadable, false),
        ] {
            let unlisted = Vec::from_iter(had_topics.then(|| TopicName::from("orders")));
            let listing = Listing { is_empty, unlisted };
            let findings = judge(false, acls, &listing, Vec::new());
            assert_eq!(is_complete(findings), expected, "{listing:?} {acls:?}");
        }
    }

    #[test]
    fn hidden_topics_make_a_backup_partial() {
        let listing = Listing { is_empty: false, unlisted: vec![TopicName::from("orders")] };
        assert!(!is_complete(judge(true, AclAccess::Readable, &listing, Vec::new())));

        let findings = judge(false, AclAccess::Readable, &listing, listing.unlisted.clone());
        assert_eq!(findings.kept, listing.unlisted);
        assert!(!is_complete(findings));
    }
}
