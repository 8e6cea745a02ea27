//! Ends a restored partition at the offset that the restore has recorded. Its source may name further segments: a copy
//! of a live bucket lacks their objects, and a source that still runs has added them since.

use std::sync::Arc;

use base::remote_storage::RemoteLogReader;
use protocol::Offset;
use tiering::Manifest;

use super::{Context, Failure};

impl Context {
    /// Drops the segments from `end` on. It reads none of their objects.
    pub(super) async fn truncate_inherited(
        &self,
        manifest: &mut Manifest,
        end: Offset,
    ) -> Result<(), Failure> {
        if end >= manifest.end_offset {
            return Ok(());
        }

        let reader = RemoteLogReader {
            storage: Arc::clone(self.storage()),
            manifest: Arc::new(manifest.clone()),
        };
        let last_page = match reader.manifest.page_before(end) {
            Some(entry) => Some(reader.page(entry).await?),
            None => None,
        };
        manifest.truncate(end, last_page.as_deref());

        // A former compaction may have left a gap at the end of the segment that is now the last.
        if let Some(last) = manifest.segments.last().copied() {
            let index = reader.index(&last).await?;
            manifest.batches_end =
                index.chunks.last().map_or(last.start_offset, |chunk| chunk.end_offset);
        }
        Ok(())
    }
}
