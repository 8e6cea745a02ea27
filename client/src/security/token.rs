//! The sources of OAuth bearer tokens.

use std::{fmt, path::PathBuf, sync::Arc};

use futures_util::future::BoxFuture;
use protocol::Secret;

use super::{files, grant::Grant};
use crate::net::{CredentialError, Net};

type Callback = dyn Fn() -> BoxFuture<'static, Result<String, String>> + Send + Sync;

#[derive(Clone)]
pub(super) enum TokenSource {
    Fixed(Secret<String>),
    File(PathBuf),
    Callback(Arc<Callback>),
    Grant(Arc<Grant>),
}

impl TokenSource {
    pub(super) async fn token(&self, net: &dyn Net) -> Result<Secret<String>, CredentialError> {
        let token = match self {
            Self::Fixed(token) => return Ok(token.clone()),
            Self::Grant(grant) => return grant.token(net).await,
            Self::File(path) => read(path.clone()).await,
            Self::Callback(callback) => callback().await,
        };
        token.map(Secret::new).map_err(CredentialError::Unavailable)
    }
}

#[allow(deprecated, reason = "the simulator deprecates spawn_blocking, and reads no token file")]
async fn read(path: PathBuf) -> Result<String, String> {
    let reading = tokio::task::spawn_blocking(move || {
        let token = files::read_text(&path)?;
        // A file is empty for a moment while it is rewritten.
        if token.trim().is_empty() {
            Err(format!("{} is empty", path.display()))
        } else {
            Ok(token)
        }
    });
    reading.await.map_err(|error| error.to_string())?
}

impl fmt::Debug for TokenSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(_) => f.write_str("Fixed"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Callback(_) => f.write_str("Callback"),
            Self::Grant(_) => f.write_str("Grant"),
        }
    }
}
