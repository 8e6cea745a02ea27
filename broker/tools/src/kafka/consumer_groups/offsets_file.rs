//! The CSV of `--export` and `--from-file`: `GROUP,TOPIC,PARTITION,OFFSET`, without the group if the
//! command names exactly one.

use std::{collections::BTreeMap, path::Path};

use protocol::{GroupId, Offset, PartitionIndex, TopicPartition};

use crate::{Error, offset_lookup::Offsets, perf::files};

const FILE_BYTES_MAX: u64 = 256 << 20;

pub(super) fn line(group: Option<&GroupId>, at: &TopicPartition, offset: Offset) -> String {
    // Only a group's id can have a character that needs quotes.
    let prefix = match group.map(GroupId::as_str) {
        None => String::new(),
        Some(id) if id.contains([',', '"']) => format!("\"{}\",", id.replace('"', "\"\"")),
        Some(id) => format!("{id},"),
    };
    format!("{prefix}{},{},{offset}", at.topic, at.partition)
}

/// The offsets of each group. A line without a group is for `only_group`.
pub(super) fn read(
    path: &Path,
    only_group: Option<&str>,
) -> Result<BTreeMap<GroupId, Offsets>, Error> {
    let bytes = files::read(path, FILE_BYTES_MAX)?;
    let text = String::from_utf8_lossy(&bytes);

    let mut by_group: BTreeMap<GroupId, Offsets> = BTreeMap::new();
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let (group, at, offset) = parse(line, only_group).ok_or_else(|| {
            Error::Usage(format!(
                "{}, line {}: expected GROUP,TOPIC,PARTITION,OFFSET, or with one --group \
                 TOPIC,PARTITION,OFFSET",
                path.display(),
                index + 1
            ))
        })?;
        by_group.entry(group).or_default().insert(at, offset);
    }
    Ok(by_group)
}

fn parse(line: &str, only_group: Option<&str>) -> Option<(GroupId, TopicPartition, Offset)> {
    let mut fields = line.rsplitn(4, ',').map(|field| unquoted(field.trim()));
    let offset = Offset(fields.next()?.parse().ok()?);
    let partition = PartitionIndex(fields.next()?.parse().ok()?);
    let topic = fields.next()?;
    let group = fields.next();

    let at = TopicPartition { topic: topic.as_str().into(), partition };
    Some((group.as_deref().or(only_group)?.into(), at, offset))
}

fn unquoted(field: &str) -> String {
    let content = field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    content.map_or_else(|| field.to_owned(), |content| content.replace("\"\"", "\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exported_line_is_read_back() {
        let at = TopicPartition { topic: "t".into(), partition: PartitionIndex(2) };
        for name in ["g", "a,\"b\""] {
            let group: GroupId = name.into();
            let expected = Some((group.clone(), at.clone(), Offset(7)));
            assert_eq!(parse(&line(Some(&group), &at, Offset(7)), Some("other")), expected);
            assert_eq!(parse(&line(None, &at, Offset(7)), Some(name)), expected);
        }
        assert_eq!(parse("t,2,7", None), None);
        assert_eq!(parse("t,2,end", Some("g")), None);
    }
}
