//! The files of `ottla dev --secure`: a certificate authority, the nodes' certificate, and the
//! password of one user.
//!
//! They are created once, and kept in a directory that only its owner can read. The authority's key
//! is discarded, so a browser that trusts the authority trusts no other certificate.
#![allow(clippy::disallowed_methods)] // The files need permissions; this code is not simulated.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use protocol::Secret;
use tls::generate::Authority;

use super::{super::Error, random_name};

/// The cluster's first user, who is a super user.
pub(super) const USER: &str = "admin";

/// The subject of the nodes' certificate.
pub(super) const NODE_SUBJECT: &str = "CN=node";

pub(super) const AUTHORITY_FILE: &str = "ca.crt";
pub(super) const KEY_STORE_FILE: &str = "node.pem";
pub(super) const PASSWORD_FILE: &str = "password";

/// The directory of the files, inside the cluster's. Its presence marks a cluster as secure.
const DIRECTORY: &str = "secure";

#[derive(Debug)]
pub(super) struct Credentials {
    /// An absolute path, because clients run in other working directories.
    dir: PathBuf,
    pub(super) password: Secret<String>,
}

impl Credentials {
    /// Whether the cluster in `cluster_dir` was created with `--secure`.
    pub(super) fn exist(cluster_dir: &Path) -> bool {
        cluster_dir.join(DIRECTORY).exists()
    }

    /// Reads the files of the cluster in `cluster_dir`, which are created first if it has none.
    pub(super) fn open(cluster_dir: &Path) -> Result<Self, Error> {
        let dir = cluster_dir.join(DIRECTORY);
        let dir = std::path::absolute(&dir).map_err(|error| failed("resolve", &dir, &error))?;
        if !Self::exist(cluster_dir) {
            create(&dir).map_err(|error| failed("create", &dir, &error))?;
        }
        let file = dir.join(PASSWORD_FILE);
        let text = fs::read_to_string(&file).map_err(|error| failed("read", &file, &error))?;
        let password = text.trim_end();
        // The password goes into several file formats without quoting.
        if password.is_empty() || !password.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            let message = format!("{} does not hold the generated password", file.display());
            return Err(Error::Usage(message).with_tip("start a new cluster with --dir"));
        }
        Ok(Self { dir, password: Secret::new(password.to_owned()) })
    }

    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.dir.join(file)
    }

    /// Writes a further file that only the owner can read.
    pub(super) fn write(&self, file: &str, text: &str) -> Result<(), Error> {
        let path = self.path(file);
        write_private(&path, text).map_err(|error| failed("write", &path, &error))
    }
}

fn failed(action: &str, path: &Path, error: &io::Error) -> Error {
    Error::Ended(format!("can't {action} {}: {error}", path.display()))
}

/// The directory appears with all its files or not at all.
fn create(dir: &Path) -> io::Result<()> {
    let incomplete = dir.with_extension("tmp");
    if incomplete.exists() {
        fs::remove_dir_all(&incomplete)?;
    }
    let parent = dir.parent().expect("the path ends in the directory's name");
    fs::create_dir_all(parent)?;
    DirBuilder::new().mode(0o700).create(&incomplete)?;

    let authority = Authority::new("Ottla development cluster").map_err(io::Error::other)?;
    let hosts = ["localhost", "127.0.0.1"];
    let node = authority.issue(NODE_SUBJECT, &hosts).map_err(io::Error::other)?;
    let password = random_name() + "\n";
    write_private(&incomplete.join(AUTHORITY_FILE), &authority.certificate_pem())?;
    write_private(&incomplete.join(KEY_STORE_FILE), &node.keystore_pem())?;
    write_private(&incomplete.join(PASSWORD_FILE), &password)?;

    File::open(&incomplete)?.sync_all()?;
    fs::rename(&incomplete, dir)?;
    File::open(parent)?.sync_all()
}

fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cluster_keeps_a_password_of_its_own() {
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let password = |dir: &Path| Credentials::open(dir).unwrap().password;
        assert_eq!(password(first.path()), password(first.path()));
        assert_ne!(password(first.path()), password(second.path()));
    }

    #[test]
    fn interrupted_creation_is_repeated() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("secure.tmp")).unwrap();
        fs::write(dir.path().join("secure.tmp/password"), "half").unwrap();
        assert!(!Credentials::exist(dir.path()));
        assert_eq!(Credentials::open(dir.path()).unwrap().password.expose().len(), 32);
    }

    #[test]
    fn edited_password_file_is_refused_without_its_content() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "hunter2\";"] {
            let file = dir.path().join("secure/password");
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
            let message = Credentials::open(dir.path()).unwrap_err().to_string();
            assert!(
                message.ends_with("password does not hold the generated password"),
                "{message}"
            );
        }
    }
}
