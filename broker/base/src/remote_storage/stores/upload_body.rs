//! The progress of an upload, for which the `object_store` crate has no callback.
//!
//! The HTTP client holds a reference to each piece of a body until the socket has taken it. So every slice of the body
//! is followed by a one-byte piece with a reference count of its own, and the first shared one is the upload's position.

use std::{convert::Infallible, time::Duration};

use bytes::Bytes;
use object_store::PutPayload;
use tiering::Progress;
use tokio::time::sleep;

const SLICE_BYTES: usize = 128 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct UploadBody(PutPayload);

impl UploadBody {
    pub(super) fn new(pieces: Vec<Bytes>) -> Self {
        let mut sliced = Vec::new();
        for mut piece in pieces {
            while !piece.is_empty() {
                let slice = piece.split_to((piece.len() - 1).min(SLICE_BYTES));
                sliced.extend([slice, Bytes::copy_from_slice(&piece.split_to(1))]);
            }
        }
        Self(PutPayload::from_iter(sliced))
    }

    /// A clone of a payload shares the list of its pieces, and adds no reference to them.
    pub(super) fn payload(&self) -> PutPayload {
        self.0.clone()
    }

    pub(super) async fn report_to(&self, progress: &Progress) -> Infallible {
        let mut reported = None;
        loop {
            sleep(POLL_INTERVAL).await;
            let position = self.0.iter().skip(1).step_by(2).position(|byte| !byte.is_unique());
            if std::mem::replace(&mut reported, position)
                .is_some_and(|before| Some(before) != position)
            {
                progress.report();
            }
        }
    }
}
