//! A partition's findings: the evidence of a loss that the next leader could not find again. The leader stores each
//! before the append that would hide it.

use metadata::ClusterImage;
use protocol::api::{
    describe_mirrors::MirrorFindings,
    update_mirror::{PartitionFindings, UpdateMirrorRequest},
};

use super::{Mirror, PartitionCopy, Problem};

impl PartitionCopy {
    pub(super) fn findings(&self, image: &ClusterImage) -> MirrorFindings {
        image.mirrors().findings(self.partition.key())
    }
}

impl Mirror {
    /// Returns once this broker's metadata has the change. It fails if another change comes in between.
    pub(super) async fn change_findings(
        &self,
        copy: &PartitionCopy,
        change: impl FnOnce(&mut MirrorFindings),
    ) -> Result<(), Problem> {
        let image = self.context.cluster.metadata.owned_image();
        let mut findings = copy.findings(&image);
        change(&mut findings);
        if findings == copy.findings(&image) {
            return Ok(());
        }
        let ((topic_id, partition), leader_epoch) = (copy.partition.key(), copy.leader_epoch);
        let findings = vec![PartitionFindings { topic_id, partition, leader_epoch, findings }];
        Box::pin(self.update(UpdateMirrorRequest { findings, ..Default::default() }))
            .await
            .map(drop)
    }
}
