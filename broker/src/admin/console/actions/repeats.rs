//! Recognizes a request that arrives twice. A browser or a proxy may repeat even a POST, if a
//! connection that it had opened in advance closes without a response.

use std::collections::VecDeque;

use base::security::Principal;
use hyper::HeaderMap;
use protocol::sync::Mutex;

use super::{check_limit, failure::Failure};

/// The optional header with an id that the client has chosen for one request.
const ID_HEADER: &str = "x-ottla-request-id";

const ID_BYTES_MAX: usize = 64;

/// The limit on the ids that are kept. A repetition follows within seconds.
const IDS_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Repeats {
    /// The oldest is first.
    seen: Mutex<VecDeque<(Principal, Vec<u8>)>>,
}

impl Repeats {
    /// Fails if the user has sent a request with the same id before.
    pub(super) fn check(&self, user: &Principal, headers: &HeaderMap) -> Result<(), Failure> {
        let Some(id) = headers.get(ID_HEADER) else { return Ok(()) };
        check_limit("bytes in a request id", id.len(), ID_BYTES_MAX)?;
        let request = (user.clone(), id.as_bytes().to_vec());
        let mut seen = self.seen.lock();
        if seen.contains(&request) {
            return Err(Failure::conflict(
                "the request has arrived twice; check the outcome of the first before you try again",
            ));
        }
        if seen.len() == IDS_MAX {
            seen.pop_front();
        }
        seen.push_back(request);
        Ok(())
    }
}
