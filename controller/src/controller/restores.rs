//! The APIs that restore a backup's topics and users.

use protocol::{
    ErrorCode,
    api::{
        manage_restore::{ManageRestoreRequest, ManageRestoreResponse},
        restore_users::{RestoreUsersRequest, RestoreUsersResponse},
    },
};

use super::Controller;

impl Controller {
    /// Handles ManageRestore.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn manage_restore(
        &self,
        request: ManageRestoreRequest,
    ) -> Result<ManageRestoreResponse, ErrorCode> {
        self.decide(move |image, context| image.manage_restore(&request, context)).await
    }

    /// Handles RestoreUsers.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn restore_users(
        &self,
        request: RestoreUsersRequest,
    ) -> Result<RestoreUsersResponse, ErrorCode> {
        self.decide(move |image, _| image.restore_users(&request)).await
    }
}
