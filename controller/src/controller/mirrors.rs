//! The APIs that change mirrors.

use metadata::{Decision, MetadataRecord};
use protocol::{
    ErrorCode, Timestamp,
    acl::Acl,
    api::{
        manage_mirror::{ManageMirrorRequest, ManageMirrorResponse},
        update_mirror::{UpdateMirrorRequest, UpdateMirrorResponse},
    },
};

use super::Controller;

impl Controller {
    /// Handles ManageMirror.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn manage_mirror(
        &self,
        request: ManageMirrorRequest,
    ) -> Result<ManageMirrorResponse, ErrorCode> {
        self.decide(move |image, context| image.manage_mirror(&request, context)).await
    }

    /// Handles UpdateMirror. Also returns the ACLs that it has created and those that it has deleted.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn update_mirror(
        &self,
        request: UpdateMirrorRequest,
        now: Timestamp,
    ) -> Result<(UpdateMirrorResponse, [Vec<Acl>; 2]), ErrorCode> {
        self.decide(move |image, context| {
            let Decision { records, response } = image.update_mirror(&request, now, context);
            let (mut created, mut deleted) = (Vec::new(), Vec::new());
            for record in &records {
                match record {
                    MetadataRecord::Acl(acl) => created.push(acl.0.clone()),
                    MetadataRecord::RemoveAcl(acl) => deleted.push(acl.0.clone()),
                    _ => {}
                }
            }
            Decision { records, response: (response, [created, deleted]) }
        })
        .await
    }
}
