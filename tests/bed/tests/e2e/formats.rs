//! The name of a backup tells its format.

use std::fs;

use anyhow::{Result, ensure};

use crate::backup::create_pvc;
use crate::copies::run_command_line;
use crate::operations::describe_output;
use crate::stage::TestStage;

/// In local files, on stdout, and in a folder of a PVC.
pub fn by_name(stage: &TestStage) -> Result<()> {
    for (name, start) in [
        ("named.sql", &b"/*"[..]),
        ("named.sql.gz", b"\x1f\x8b"),
        ("named.sql.zst", b"\x28\xb5"),
    ] {
        run_command_line(stage, &format!("backup create db --to {name}"))?;
        let file = stage.artifacts_folder.join(name);
        ensure!(fs::read(&file)?.starts_with(start), "{name}");

        // Without its description, it is known by its content and read to its end.
        fs::rename(file, stage.artifacts_folder.join("renamed"))?;
        run_command_line(stage, "backup verify renamed")?;
    }

    let printed = run_command_line(stage, "backup create db --to -")?;
    let last_line = printed.stdout.lines().last();
    ensure!(
        last_line.is_some_and(|line| line.starts_with("-- Dump completed")),
        "{last_line:?}"
    );

    create_pvc(stage, "formats")?;
    run_command_line(stage, "backup create db --to pvc/formats/shop/daily/")?;
    let listed = run_command_line(stage, "backup list pvc/formats/shop/daily -o name")?;
    ensure!(
        listed.stdout.ends_with(".sql.zst\n"),
        "{}",
        describe_output(&listed)
    );
    run_command_line(stage, &format!("backup verify {}", listed.stdout.trim())).map(drop)
}
