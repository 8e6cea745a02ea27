//! The flags that name a store and its key.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use ::backup::{Repository, archive::SecretKey};
use clap::Args;
use client::security::read_properties;

use crate::{Error, perf::files, printable};

const KEY_FILE_BYTES_MAX: u64 = 64 * 1024;

#[derive(Debug, Args)]
pub(super) struct Store {
    /// The place of the backups: s3://, gs:// or az://BUCKET/PREFIX, or file:///DIRECTORY.
    #[arg(value_name = "URL")]
    url: String,
    /// An option of the store, such as aws_region=eu-west-1. May be repeated.
    #[arg(long, value_name = "NAME=VALUE")]
    store_option: Vec<String>,
    /// A file of such options, one on each line, which keeps secrets off the command line.
    #[arg(long, value_name = "FILE")]
    store_config: Option<PathBuf>,
    /// A file with a key of at least 32 bytes. It signs the manifests, and encrypts the users.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

impl Store {
    /// Reads the files, and sends no request.
    pub(super) fn open(&self) -> Result<Repository, Error> {
        let key = self.key_file.as_deref().map(read_key).transpose()?;
        let opened = Repository::open(&self.url, self.options()?, key);

        opened.map_err(|error| match error {
            ::backup::Error::Refused { cause, remedy } => {
                Error::Usage(printable(&cause)).with_tip(printable(&remedy))
            }
            other => Error::Usage(printable(&other.to_string())),
        })
    }

    /// For messages after [`Self::open`], which refuses a URL with credentials.
    pub(super) fn url(&self) -> String {
        printable(&self.url)
    }

    /// A flag wins over the file. The flags are split here, because clap's errors quote the value.
    fn options(&self) -> Result<BTreeMap<String, String>, Error> {
        let in_file = self.store_config.as_deref().map(read_properties).transpose();
        let in_file = in_file.map_err(|error| Error::Usage(format!("--store-config {error}")))?;
        let mut options = BTreeMap::from_iter(in_file.unwrap_or_default());

        for option in &self.store_option {
            let Some((name, value)) = option.split_once('=').filter(|(name, _)| !name.is_empty())
            else {
                return Err(Error::Usage("--store-option takes NAME=VALUE".to_owned()));
            };
            options.insert(name.to_owned(), value.to_owned());
        }
        Ok(options)
    }
}

fn read_key(path: &Path) -> Result<SecretKey, Error> {
    let content = files::read(path, KEY_FILE_BYTES_MAX)
        .map_err(|error| Error::Usage(format!("--key-file: {error}")))?;

    SecretKey::new(&content).ok_or_else(|| {
        let (path, least) = (path.display(), SecretKey::BYTES_MIN);
        Error::Usage(format!("--key-file: {path} has fewer than {least} bytes"))
            .with_tip("`openssl rand -hex 32` prints a key; keep a copy outside the bucket")
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn store(option: &str, file: Option<&Path>) -> Store {
        Store {
            url: "s3://bucket".to_owned(),
            store_option: vec![option.to_owned()],
            store_config: file.map(Path::to_path_buf),
            key_file: None,
        }
    }

    #[test]
    fn flag_wins_over_the_file() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"# comment\naws_region=a\naws_secret_access_key=b=c\n").unwrap();

        let options = store("aws_region=d=e", Some(file.path())).options().unwrap();

        assert_eq!(options.len(), 2);
        assert_eq!(options["aws_region"], "d=e");
        assert_eq!(options["aws_secret_access_key"], "b=c");
    }

    #[test]
    fn malformed_option_is_not_quoted() {
        for option in ["hunter2", "=hunter2"] {
            let error = store(option, None).options().unwrap_err();
            assert_eq!(error.to_string(), "--store-option takes NAME=VALUE");
        }
    }
}
