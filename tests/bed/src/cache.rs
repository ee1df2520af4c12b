//! A content-addressed cache for things that are slow to build.
//!
//! `<root>/<kind>/<digest>` is either complete or absent: it is built in a sibling directory, under
//! a lock, and renamed when it is finished. A killed build leaves a `.partial` directory, which the
//! next build of the same content removes.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};

/// A cache of directories, keyed by a digest of their build inputs.
#[derive(Debug, Clone)]
pub struct Cache {
    root: PathBuf,
}

impl Cache {
    /// The cache of this user: `${XDG_CACHE_HOME:-$HOME/.cache}/kubectl-mariadb-bed`.
    ///
    /// # Errors
    /// If neither variable is set.
    pub fn open() -> Result<Self> {
        let non_empty_var = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let base = non_empty_var("XDG_CACHE_HOME")
            .map(PathBuf::from)
            .or_else(|| Some(PathBuf::from(non_empty_var("HOME")?).join(".cache")))
            .context("The cache has no place because neither HOME nor XDG_CACHE_HOME is set; set one of them.")?;
        Ok(Self::at(base.join("kubectl-mariadb-bed")))
    }

    /// A cache in `root`, which is created with the first entry.
    #[must_use]
    pub fn at(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The entry's directory if it is complete.
    #[must_use]
    pub fn find(&self, kind: &str, inputs_digest: &str) -> Option<PathBuf> {
        let entry_dir = self.root.join(kind).join(inputs_digest);
        entry_dir.is_dir().then_some(entry_dir)
    }

    /// The directory `<root>/<kind>/<inputs_digest>`, built by `build` if it is not there yet.
    ///
    /// `build` gets an empty directory and fills it; callers that want the same entry at the same
    /// time wait for the first one. `inputs_digest` must name everything the result depends on
    /// (see [`digest`]).
    ///
    /// # Errors
    /// Whatever `build` returned (nothing is kept then), or a file system error.
    pub fn get_or_build(
        &self,
        kind: &str,
        inputs_digest: &str,
        build: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        for part in [kind, inputs_digest] {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            ensure!(
                !part.is_empty() && !part.starts_with('.') && part.chars().all(is_allowed),
                "The cache cannot keep {part:?} because it is no plain file name; use letters, digits, '-', '_' and '.'."
            );
        }

        if let Some(entry_dir) = self.find(kind, inputs_digest) {
            return Ok(entry_dir);
        }

        let folder = self.root.join(kind);
        fs::create_dir_all(&folder)
            .with_context(|| format!("The cache folder {} cannot be made", folder.display()))?;
        let lock = File::create(folder.join(format!(".{inputs_digest}.lock")))?;
        lock.lock()?;
        // Another process may have built it while this one waited for the lock.
        if let Some(entry_dir) = self.find(kind, inputs_digest) {
            return Ok(entry_dir);
        }

        let partial = folder.join(format!(".{inputs_digest}.partial"));
        remove_tree(&partial)?;
        fs::create_dir(&partial)?;
        if let Err(cause) = build(&partial) {
            remove_tree(&partial)?;
            return Err(cause);
        }

        let entry_dir = folder.join(inputs_digest);
        fs::rename(&partial, &entry_dir)?;
        Ok(entry_dir)
    }

    /// Removes every complete entry of `kind` except the one for `inputs_digest`.
    ///
    /// # Errors
    /// If one cannot be removed.
    pub fn keep_only(&self, kind: &str, inputs_digest: &str) -> Result<()> {
        for entry in fs::read_dir(self.root.join(kind))? {
            let entry = entry?;
            let name = entry.file_name();
            let is_complete = !name.to_string_lossy().starts_with('.');
            if is_complete && name != inputs_digest {
                remove_tree(&entry.path())?;
            }
        }
        Ok(())
    }
}

/// Returns a digest of build inputs for [`Cache::get_or_build`]: 32 hex digits of SHA-256 over the
/// inputs, each preceded by its length, so that `["ab", "c"]` and `["a", "bc"]` differ.
pub fn digest<I>(inputs: I) -> String
where
    I: IntoIterator,
    I::Item: AsRef<[u8]>,
{
    let mut hash = Sha256::new();
    for input in inputs {
        let input = input.as_ref();
        hash.update((input.len() as u64).to_be_bytes());
        hash.update(input);
    }
    hash.finalize()
        .iter()
        .take(16)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

fn remove_tree(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(e).with_context(|| format!("{} cannot be removed", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use anyhow::bail;

    use super::*;

    fn temp_cache() -> (tempfile::TempDir, Cache) {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::at(folder.path().join("c"));
        (folder, cache)
    }

    fn write_entry(dir: &Path) -> Result<()> {
        Ok(fs::write(dir.join("file"), "content")?)
    }

    #[test]
    fn builds_once_and_returns_the_same_place() {
        let (_folder, cache) = temp_cache();
        assert_eq!(cache.find("kind", "abc"), None);
        let first = cache.get_or_build("kind", "abc", write_entry).unwrap();
        assert_eq!(fs::read(first.join("file")).unwrap(), b"content");
        let again = cache
            .get_or_build("kind", "abc", |_| bail!("must not be built again"))
            .unwrap();
        assert_eq!(first, again);
        assert_eq!(cache.find("kind", "abc"), Some(first));
    }

    #[test]
    fn a_failed_build_leaves_nothing() {
        let (_folder, cache) = temp_cache();
        let failed = cache.get_or_build("kind", "abc", |dir| {
            write_entry(dir)?;
            bail!("no compiler")
        });
        assert_eq!(failed.unwrap_err().to_string(), "no compiler");
        assert_eq!(cache.find("kind", "abc"), None);
        cache.get_or_build("kind", "abc", write_entry).unwrap();
    }

    #[test]
    fn a_partial_entry_of_a_killed_build_is_discarded() {
        let (_folder, cache) = temp_cache();
        let partial = cache.root().join("kind/.abc.partial");
        fs::create_dir_all(&partial).unwrap();
        fs::write(partial.join("half"), "").unwrap();
        let entry_dir = cache.get_or_build("kind", "abc", write_entry).unwrap();
        assert!(!entry_dir.join("half").exists());
        assert!(!partial.exists());
    }

    #[test]
    fn keep_only_removes_other_entries_of_the_kind() {
        let (_folder, cache) = temp_cache();
        for digest in ["abc", "def"] {
            cache.get_or_build("kind", digest, write_entry).unwrap();
        }
        cache.get_or_build("other", "abc", write_entry).unwrap();
        cache.keep_only("kind", "def").unwrap();
        assert_eq!(cache.find("kind", "abc"), None);
        assert!(cache.find("kind", "def").is_some() && cache.find("other", "abc").is_some());
    }

    #[test]
    fn concurrent_callers_build_once() {
        let (_folder, cache) = temp_cache();
        let builds = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let build = |dir: &Path| {
                        builds.fetch_add(1, Ordering::SeqCst);
                        std::thread::sleep(std::time::Duration::from_millis(50));
                        write_entry(dir)
                    };
                    cache.get_or_build("kind", "abc", build).unwrap();
                });
            }
        });
        assert_eq!(builds.load(Ordering::SeqCst), 1);
    }

    #[test]
    fn names_stay_inside_the_cache() {
        let (_folder, cache) = temp_cache();
        for bad in ["", "..", "a/b", ".hidden"] {
            assert!(
                cache.get_or_build("kind", bad, write_entry).is_err(),
                "{bad}"
            );
            assert!(
                cache.get_or_build(bad, "abc", write_entry).is_err(),
                "{bad}"
            );
        }
    }

    #[test]
    fn the_digest_keeps_inputs_apart() {
        assert_eq!(digest(["a"]).len(), 32);
        assert_eq!(digest(["a", "b"]), digest(["a", "b"]));
        assert_ne!(digest(["ab", "c"]), digest(["a", "bc"]));
        assert_ne!(digest(["a"]), digest(["a", ""]));
    }
}
