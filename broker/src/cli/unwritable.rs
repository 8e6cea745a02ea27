//! The remedy for a log directory that the process may not write, such as a volume that root owns.

use std::{os::unix::fs::MetadataExt as _, path::Path};

use base::config::{BrokerConfig, is_container};
use rustix::{
    fs::{Access, access},
    io::Errno,
    process::{getegid, geteuid},
};

use super::Error;

/// Adds a tip to an error of the storage, if one of the node's directories is not writable.
pub(super) fn explain(
    error: base::error::Error,
    config: &BrokerConfig,
    environment: &[(String, String)],
) -> Error {
    use base::error::Error::{NoLogDir, Storage, Store};
    let mut dirs = config.log_dirs.iter().chain([&config.metadata_log_dir]);
    match dirs.find_map(|dir| tip(dir, is_container(environment))) {
        Some(tip) if matches!(error, Storage(_) | Store(_) | NoLogDir(_)) => {
            Error::from(error).with_tip(tip)
        }
        _ => error.into(),
    }
}

fn tip(dir: &Path, is_container: bool) -> Option<String> {
    // The lock file shows that another user has run a node in a directory that both may write.
    let lock = std::path::absolute(dir).ok()?.join(".lock");
    let (path, metadata) = lock.ancestors().find_map(|path| Some((path, path.metadata().ok()?)))?;
    let cause = access(path, Access::WRITE_OK).err()?;
    let (path, dir, owner) = (path.display(), lock.parent()?.display(), metadata.uid());
    if cause == Errno::ROFS {
        return Some(format!(
            "{path} is on a read-only file system; mount a writable one for {dir}"
        ));
    }
    let user = format!("{}:{}", geteuid().as_raw(), getegid().as_raw());
    let remedy = match is_container {
        true => format!(
            "run `chown -R {user}` on the volume's directory on the host, or run the container with `--user {owner}`; \
             on Kubernetes, set fsGroup"
        ),
        false => format!("create {dir} if it is missing, and run `chown -R {user}` on it"),
    };
    Some(format!("{path} belongs to user {owner}, and this process runs as {user}: {remedy}"))
}
