//! Everything that may show why a test failed, copied into one folder.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::Path;

use anyhow::{Context, Result};

use crate::bed::Bed;
use crate::command::run_checked;

/// The maximum size of a copied log. A larger log is cut down to its end.
const MAX_LOG_BYTES: u64 = 20 << 20;

/// The kubectl queries whose output is saved: file name and arguments.
const KUBECTL_DUMPS: [(&str, &[&str]); 3] = [
    (
        "objects.txt",
        &[
            "get",
            "node,pv,pvc,statefulset,service,pod",
            "-A",
            "-o",
            "wide",
        ],
    ),
    (
        "objects.yaml",
        &[
            "get",
            "node,pv,pvc,statefulset,configmap,service,pod",
            "-A",
            "-o",
            "yaml",
        ],
    ),
    (
        "events.txt",
        &[
            "get",
            "events",
            "-A",
            "--sort-by=.metadata.creationTimestamp",
        ],
    ),
];

pub(crate) fn copy_logs(bed: &Bed, folder: &Path) -> Result<()> {
    fs::create_dir_all(folder).with_context(|| {
        format!(
            "The logs have no place because {} cannot be made",
            folder.display()
        )
    })?;

    copy_tree(&bed.layout().log_dir(), &folder.join("control-plane"))?;
    for node in bed.nodes() {
        let node_dir = folder.join(node.name());
        copy_tree(&node.layout().log_dir(), &node_dir)?;
        copy_tree(
            &node.layout().root().join("var/log/pods"),
            &node_dir.join("pods"),
        )?;
    }

    for (file, args) in KUBECTL_DUMPS {
        // The API server may be down, which is then worth recording.
        let answer = run_checked(bed.kubectl(args).arg("--request-timeout=10s"));
        let text = answer.unwrap_or_else(|cause| format!("{cause:#}\n"));
        fs::write(folder.join(file), text)?;
    }
    Ok(())
}

fn copy_tree(from: &Path, to: &Path) -> Result<()> {
    // Pods come and go while their logs are copied.
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        let Ok(kind) = entry.file_type() else {
            continue;
        };
        let target = to.join(entry.file_name());
        if kind.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else if kind.is_file() {
            fs::create_dir_all(to)?;
            copy_tail(&entry.path(), &target)?;
        }
    }
    Ok(())
}

fn copy_tail(from: &Path, to: &Path) -> Result<()> {
    let Ok(mut file) = File::open(from) else {
        return Ok(());
    };
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(MAX_LOG_BYTES)))?;
    let mut content = Vec::new();
    file.take(MAX_LOG_BYTES).read_to_end(&mut content)?;
    File::create(to)?
        .write_all(&content)
        .with_context(|| format!("{} cannot be written", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trees_are_copied_and_long_logs_lose_their_beginning() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("from");
        let to = folder.path().join("to");
        fs::create_dir_all(from.join("a/b")).unwrap();
        fs::write(from.join("a/b/short"), "short").unwrap();
        let long = File::create(from.join("long")).unwrap();
        long.set_len(MAX_LOG_BYTES + 10).unwrap();
        copy_tree(&from, &to).unwrap();
        assert_eq!(fs::read(to.join("a/b/short")).unwrap(), b"short");
        assert_eq!(fs::metadata(to.join("long")).unwrap().len(), MAX_LOG_BYTES);
    }
}
