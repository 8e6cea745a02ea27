//! Replaces the files of a stopped node with those that a power loss would leave.
//! `xtask/faults/durable_image.c` describes the model and the image.

use anyhow::{Context, Result};
use std::fs;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use testkit::Random;

/// The difference between a disk before and after a power loss.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Loss {
    /// The files that changed or disappeared.
    pub(super) files: usize,
    /// The bytes of those files from the first difference on.
    pub(super) bytes: usize,
}

/// Rebuilds `disk` from `image`, and removes the image. With `tears`, some files also keep a part
/// of their unsynced appends, as if write-back had begun.
pub(super) fn restore(disk: &Path, image: &Path, tears: Option<&mut Random>) -> Result<Loss> {
    let root = fs::read_to_string(image.join("root")).context("the node kept no durable image")?;
    let restored = disk.with_extension("restored");
    Restorer { image, tears }.directory(&root, disk, &restored)?;
    let mut loss = Loss::default();
    for file in files_below(disk)? {
        let (before, after) = (read(&disk.join(&file))?, read(&restored.join(&file))?);
        if before != after {
            loss.files += 1;
            loss.bytes +=
                before.len() - before.iter().zip(&after).take_while(|(a, b)| a == b).count();
        }
    }
    fs::remove_dir_all(disk).context("removing the unsynced files")?;
    fs::rename(&restored, disk).context("moving the restored files")?;
    fs::remove_dir_all(image).context("removing the durable image")?;
    Ok(loss)
}

struct Restorer<'a> {
    image: &'a Path,
    tears: Option<&'a mut Random>,
}

impl Restorer<'_> {
    fn directory(&mut self, id: &str, before: &Path, after: &Path) -> Result<()> {
        fs::create_dir(after).with_context(|| format!("creating {}", after.display()))?;
        let listing =
            String::from_utf8(read(&self.image.join(id))?).context("reading a listing")?;
        for entry in listing.split_terminator('\0') {
            let (id, name) = entry.split_once(' ').context("a listing has an entry without id")?;
            match id.starts_with('d') {
                true => self.directory(id, &before.join(name), &after.join(name))?,
                false => self.file(id, &before.join(name), &after.join(name))?,
            }
        }
        Ok(())
    }

    fn file(&mut self, id: &str, before: &Path, after: &Path) -> Result<()> {
        let durable = read(&self.image.join(id))?;
        let mut file = fs::File::create(after).context("creating a restored file")?;
        file.write_all(&durable).context("writing a restored file")?;
        let Some(random) = self.tears.as_deref_mut() else { return Ok(()) };
        let is_same_inode =
            fs::metadata(before).is_ok_and(|it| id.starts_with(&format!("f-{}-", it.ino())));
        if is_same_inode
            && random.one_in(2)
            && let Some(appended) = read(before)?.strip_prefix(&durable[..])
        {
            let kept = &appended[..random.index(appended.len() + 1)];
            file.write_all(kept).context("writing a torn tail")?;
        }
        Ok(())
    }
}

/// A file that is missing from the image was never synced, and is empty.
fn read(path: &Path) -> Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        result => result.with_context(|| format!("reading {}", path.display())),
    }
}

/// The relative paths of all files in a tree, sorted.
pub(super) fn files_below(root: &Path) -> Result<Vec<PathBuf>> {
    let (mut files, mut directories) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory)).context("listing a node's files")? {
            let entry = entry?;
            let list = if entry.file_type()?.is_dir() { &mut directories } else { &mut files };
            list.push(directory.join(entry.file_name()));
        }
    }
    files.sort();
    Ok(files)
}
