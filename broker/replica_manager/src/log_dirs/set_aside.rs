//! Bounds the records that truncations have set aside, by age and by size.

use std::time::Duration;

use base::runtime::log::{info, warn};
use protocol::Timestamp;
use storage::SetAside;

use super::LogDirHandle;

/// They take at most this part of their volume, apart from the newest directory.
const VOLUME_DIVISOR: u64 = 10;

impl LogDirHandle {
    /// The directories at the last check, newest first.
    pub fn set_aside(&self) -> Vec<SetAside> {
        self.set_aside.lock().clone()
    }

    /// Lists the directories. With a `retention`, deletes those beyond it or beyond the size limit. Blocks.
    pub fn check_set_aside(&self, retention: Option<Duration>, now: Timestamp) {
        let Ok(mut all) = self.dir.list_set_aside() else { return };
        let bytes_max = self.space().map_or(u64::MAX, |it| it.total / VOLUME_DIVISOR);
        for expired in
            retention.map(|it| take_expired(&mut all, it, bytes_max, now)).unwrap_or_default()
        {
            match self.dir.delete_set_aside(&expired) {
                Ok(()) => {
                    info!(path = %expired.path.display(), "deleted records that were set aside")
                }
                Err(error) => {
                    warn!(%error, "failed to delete records that were set aside");
                    all.push(expired);
                }
            }
        }
        *self.set_aside.lock() = all;
    }
}

fn take_expired(
    all: &mut Vec<SetAside>,
    retention: Duration,
    bytes_max: u64,
    now: Timestamp,
) -> Vec<SetAside> {
    let mut total = 0;
    let is_expired = |it: &mut SetAside| {
        total += it.bytes;
        let is_excess = total > bytes_max.max(it.bytes);
        it.expires_at(retention).is_some_and(|at| at <= now || is_excess)
    };
    all.extract_if(.., is_expired).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_excess_directories_expire_but_not_those_without_a_time() {
        let kept = |retention_ms, bytes_max| {
            let of = |at: Option<i64>| SetAside {
                path: "".into(),
                bytes: 10,
                created: at.map(Timestamp),
            };
            let mut all = [Some(90), Some(50), None].map(of).to_vec();
            take_expired(&mut all, Duration::from_millis(retention_ms), bytes_max, Timestamp(100));
            Vec::from_iter(all.iter().map(|it| it.created.map(|at| at.0)))
        };
        assert_eq!(kept(60, 20), [Some(90), Some(50), None]);
        assert_eq!(kept(60, 5), [Some(90), None]);
        assert_eq!(kept(10, 20), [None]);
    }
}
