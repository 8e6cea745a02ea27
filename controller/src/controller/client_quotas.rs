//! The API that changes client quotas.

use protocol::{
    ErrorCode,
    api::alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse},
};

use super::Controller;

impl Controller {
    /// Sets and removes client quotas.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn alter_client_quotas(
        &self,
        request: AlterClientQuotasRequest,
    ) -> Result<AlterClientQuotasResponse, ErrorCode> {
        self.decide(move |image, _| image.alter_client_quotas(&request)).await
    }
}
