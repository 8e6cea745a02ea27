//! The APIs of deleted topics.

use protocol::{
    ErrorCode,
    api::{
        manage_trash::{ManageTrashRequest, ManageTrashResponse},
        record_txn_outcomes::{RecordTxnOutcomesRequest, RecordTxnOutcomesResponse},
    },
};

use super::Controller;

impl Controller {
    /// Handles ManageTrash.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn manage_trash(
        &self,
        request: ManageTrashRequest,
    ) -> Result<ManageTrashResponse, ErrorCode> {
        self.decide(move |image, context| image.manage_trash(&request, context)).await
    }

    /// Handles RecordTxnOutcomes.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn record_txn_outcomes(
        &self,
        request: RecordTxnOutcomesRequest,
    ) -> Result<RecordTxnOutcomesResponse, ErrorCode> {
        self.decide(move |image, _| image.record_txn_outcomes(&request)).await
    }
}
