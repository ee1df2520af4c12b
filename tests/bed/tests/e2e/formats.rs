//! The name of a backup tells its format.

use std::fs;

use anyhow::{Result, ensure};

use crate::backup::create_claim;
use crate::copies::run;
use crate::operations::told;
use crate::stage::Stage;

/// In local files, on stdout, and in a folder of a PVC.
pub fn by_name(stage: &Stage) -> Result<()> {
    for (name, start) in [
        ("named.sql", &b"/*"[..]),
        ("named.sql.gz", b"\x1f\x8b"),
        ("named.sql.zst", b"\x28\xb5"),
    ] {
        run(stage, &format!("backup create db --to {name}"))?;
        let file = stage.folder.join(name);
        ensure!(fs::read(&file)?.starts_with(start), "{name}");

        // Without its description, it is known by its content and read to its end.
        fs::rename(file, stage.folder.join("renamed"))?;
        run(stage, "backup verify renamed")?;
    }

    let printed = run(stage, "backup create db --to -")?;
    let last_line = printed.stdout.lines().last();
    ensure!(
        last_line.is_some_and(|line| line.starts_with("-- Dump completed")),
        "{last_line:?}"
    );

    create_claim(stage, "formats")?;
    run(stage, "backup create db --to pvc/formats/shop/daily/")?;
    let listed = run(stage, "backup list pvc/formats/shop/daily -o name")?;
    ensure!(listed.stdout.ends_with(".sql.zst\n"), "{}", told(&listed));
    run(stage, &format!("backup verify {}", listed.stdout.trim())).map(drop)
}
