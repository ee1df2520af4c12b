//! Image layers: uncompressed tars with what a layer adds to, changes in and removes from those
//! below.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{BufWriter, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

/// Formats a digest as lower-case hex digits.
pub fn to_hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A finished layer on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layer {
    pub path: PathBuf,
    /// SHA-256 of the tar, in hex: the layer's name in an image.
    pub digest: String,
}

/// A layer that is being written.
pub struct LayerWriter {
    path: PathBuf,
    tar: Builder<HashingWriter<BufWriter<File>>>,
}

impl LayerWriter {
    pub fn create(path: impl Into<PathBuf>) -> Result<Self> {
        let path = path.into();
        let file = File::create(&path)
            .with_context(|| format!("{} cannot be written.", path.display()))?;
        let mut tar = Builder::new(HashingWriter {
            inner: BufWriter::with_capacity(1 << 20, file),
            hash: Sha256::new(),
        });
        tar.follow_symlinks(false);
        tar.sparse(false);
        Ok(Self { path, tar })
    }

    /// Adds a folder owned by user and group `owner`.
    pub fn add_folder(&mut self, name: &str, mode: u32, owner: u32) -> Result<()> {
        let mut header = reproducible_header(EntryType::Directory, mode, 0);
        header.set_uid(u64::from(owner));
        header.set_gid(u64::from(owner));
        Ok(self
            .tar
            .append_data(&mut header, format!("{name}/"), std::io::empty())?)
    }

    /// Adds a file owned by root.
    pub fn add_file(&mut self, name: &str, mode: u32, content: &[u8]) -> Result<()> {
        let mut header = reproducible_header(EntryType::Regular, mode, content.len());
        Ok(self.tar.append_data(&mut header, name, content)?)
    }

    pub fn add_symlink(&mut self, name: &str, target: &str) -> Result<()> {
        let mut header = reproducible_header(EntryType::Symlink, 0o777, 0);
        Ok(self.tar.append_link(&mut header, name, target)?)
    }

    /// Adds a whiteout that hides `name` in the layers below; a folder is hidden with all its
    /// contents.
    pub fn add_whiteout(&mut self, name: &Path) -> Result<()> {
        let hidden = name
            .file_name()
            .context("the root itself cannot be hidden")?;
        let mut mark = std::ffi::OsString::from(".wh.");
        mark.push(hidden);
        let mut header = reproducible_header(EntryType::Regular, 0o644, 0);
        Ok(self
            .tar
            .append_data(&mut header, name.with_file_name(mark), std::io::empty())?)
    }

    /// Adds the file, folder or link at `path` with its owner, mode and time. A folder is added
    /// without its contents.
    pub fn add_from_disk(&mut self, path: &Path, name: &Path) -> Result<()> {
        self.tar
            .append_path_with_name(path, name)
            .with_context(|| format!("{} cannot be packed.", path.display()))
    }

    pub fn finish(self) -> Result<Layer> {
        let mut hashing = self.tar.into_inner()?;
        hashing.flush()?;
        Ok(Layer {
            path: self.path,
            digest: to_hex(&hashing.hash.finalize()),
        })
    }
}

/// A header without owner and time, so that equal content makes equal layers.
pub fn reproducible_header(kind: EntryType, mode: u32, size: usize) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(size as u64);
    header
}

/// A writer that hashes everything that passes through it.
struct HashingWriter<W> {
    inner: W,
    hash: Sha256,
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hash.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.inner.flush()
    }
}

/// The state of each file in a tree, used to detect later changes.
#[derive(Debug, Default)]
pub struct TreeIndex(BTreeMap<PathBuf, FileState>);

/// The attributes that distinguish two states of a file. Size and time stand for the content: a
/// package manager never changes a file within the second in which it was created.
#[derive(Debug, PartialEq, Eq)]
struct FileState {
    mode: u32,
    owner: (u32, u32),
    /// Size and modification time in seconds; only for regular files.
    size_and_mtime: Option<(u64, i64)>,
    link_target: Option<PathBuf>,
}

impl FileState {
    fn from_metadata(path: &Path, meta: &Metadata) -> Result<Self> {
        let kind = meta.file_type();
        Ok(Self {
            mode: meta.mode(),
            owner: (meta.uid(), meta.gid()),
            size_and_mtime: kind.is_file().then(|| (meta.size(), meta.mtime())),
            link_target: kind.is_symlink().then(|| fs::read_link(path)).transpose()?,
        })
    }
}

/// Writes the whole `tree` except the `excluded` folders (paths relative to it), and returns its
/// index.
pub fn write_tree(tree: &Path, excluded: &[&str], writer: &mut LayerWriter) -> Result<TreeIndex> {
    write_changes(&TreeIndex::default(), tree, excluded, writer)
}

/// Writes how `tree` differs from the state in `before`, and returns its current index.
pub fn write_changes(
    before: &TreeIndex,
    tree: &Path,
    excluded: &[&str],
    writer: &mut LayerWriter,
) -> Result<TreeIndex> {
    let mut current = TreeIndex::default();
    walk_tree(tree, Path::new(""), excluded, &mut |name, meta| {
        let path = tree.join(name);
        let state = FileState::from_metadata(&path, meta)?;
        if before.0.get(name) != Some(&state) {
            writer.add_from_disk(&path, name)?;
        }
        current.0.insert(name.to_owned(), state);
        Ok(())
    })?;

    let is_removed = |name: &Path| before.0.contains_key(name) && !current.0.contains_key(name);
    for name in before.0.keys().filter(|name| is_removed(name)) {
        // The whiteout of a removed folder also hides its contents.
        if !name.parent().is_some_and(&is_removed) {
            writer.add_whiteout(name)?;
        }
    }
    Ok(current)
}

/// Calls `visit` for everything below `tree/subpath` in name order, each folder before its
/// contents.
fn walk_tree(
    tree: &Path,
    subpath: &Path,
    excluded: &[&str],
    visit: &mut dyn FnMut(&Path, &Metadata) -> Result<()>,
) -> Result<()> {
    let folder = tree.join(subpath);
    let entries =
        fs::read_dir(&folder).with_context(|| format!("{} cannot be read.", folder.display()))?;
    let mut names = entries
        .map(|entry| Ok(entry?.file_name()))
        .collect::<Result<Vec<_>>>()?;
    names.sort_by(|a, b| a.as_bytes().cmp(b.as_bytes()));

    for name in names {
        let name = subpath.join(name);
        if excluded.iter().any(|folder| name == Path::new(folder)) {
            continue;
        }
        let meta = fs::symlink_metadata(tree.join(&name))?;
        let kind = meta.file_type();
        if kind.is_socket() || kind.is_fifo() {
            continue;
        }
        visit(&name, &meta)?;
        if kind.is_dir() {
            walk_tree(tree, &name, excluded, visit)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn entry_names(layer: &Layer) -> Vec<String> {
        let mut archive = tar::Archive::new(File::open(&layer.path).unwrap());
        let name = |entry: std::io::Result<tar::Entry<File>>| {
            entry.unwrap().path().unwrap().display().to_string()
        };
        archive.entries().unwrap().map(name).collect()
    }

    fn create_sample_tree(root: &Path) {
        for folder in ["etc/old", "usr/bin", "tmp/x", "var"] {
            fs::create_dir_all(root.join(folder)).unwrap();
        }
        for file in [
            "etc/passwd",
            "etc/old/a",
            "etc/old/b",
            "usr/bin/tool",
            "tmp/x/y",
            "var/stays",
        ] {
            fs::write(root.join(file), file).unwrap();
        }
        symlink("tool", root.join("usr/bin/alias")).unwrap();
    }

    #[test]
    fn a_whole_tree_is_packed_in_order_without_what_is_excluded() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        create_sample_tree(&root);
        let mut writer = LayerWriter::create(dir.path().join("layer.tar")).unwrap();
        write_tree(&root, &["tmp"], &mut writer).unwrap();
        let layer = writer.finish().unwrap();
        let expected = [
            "etc",
            "etc/old",
            "etc/old/a",
            "etc/old/b",
            "etc/passwd",
            "usr",
            "usr/bin",
            "usr/bin/alias",
            "usr/bin/tool",
            "var",
            "var/stays",
        ];
        assert_eq!(entry_names(&layer), expected);
        let content = fs::read(&layer.path).unwrap();
        assert_eq!(layer.digest, to_hex(&Sha256::digest(content)));
    }

    #[test]
    fn a_difference_holds_what_is_new_changed_and_gone() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        create_sample_tree(&root);
        let mut base = LayerWriter::create(dir.path().join("base.tar")).unwrap();
        let before = write_tree(&root, &["tmp"], &mut base).unwrap();
        base.finish().unwrap();

        fs::remove_dir_all(root.join("etc/old")).unwrap();
        fs::write(root.join("etc/passwd"), "longer than before").unwrap();
        fs::set_permissions(root.join("var/stays"), fs::Permissions::from_mode(0o600)).unwrap();
        fs::remove_file(root.join("usr/bin/alias")).unwrap();
        symlink("new", root.join("usr/bin/alias")).unwrap();
        fs::write(root.join("usr/bin/new"), "").unwrap();
        fs::remove_file(root.join("usr/bin/tool")).unwrap();
        fs::write(root.join("tmp/ignored"), "").unwrap();
        let mut writer = LayerWriter::create(dir.path().join("layer.tar")).unwrap();
        write_changes(&before, &root, &["tmp"], &mut writer).unwrap();
        let layer = writer.finish().unwrap();
        let expected = [
            "etc/passwd",
            "usr/bin/alias",
            "usr/bin/new",
            "var/stays",
            "etc/.wh.old",
            "usr/bin/.wh.tool",
        ];
        assert_eq!(entry_names(&layer), expected);
    }

    #[test]
    fn nothing_changed_is_an_empty_layer() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        create_sample_tree(&root);
        let mut base = LayerWriter::create(dir.path().join("base.tar")).unwrap();
        let before = write_tree(&root, &[], &mut base).unwrap();
        let mut writer = LayerWriter::create(dir.path().join("layer.tar")).unwrap();
        write_changes(&before, &root, &[], &mut writer).unwrap();
        assert!(entry_names(&writer.finish().unwrap()).is_empty());
    }

    #[test]
    fn generated_entries_do_not_depend_on_time_or_user() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str| {
            let mut writer = LayerWriter::create(dir.path().join(name)).unwrap();
            writer.add_folder("bin", 0o755, 0).unwrap();
            writer.add_file("bin/sh", 0o755, b"#!").unwrap();
            writer.add_symlink("bin/bash", "sh").unwrap();
            writer.finish().unwrap()
        };
        let layer = write("a");
        assert_eq!(layer.digest, write("b").digest);
        assert_eq!(entry_names(&layer), ["bin/", "bin/sh", "bin/bash"]);
    }
}
