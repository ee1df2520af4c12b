//! Checks that a new backup overwrites nothing.

use std::fs;
use std::path::Path;

use model::backup::format::FileFormat;
use model::backup::parse_description_json;
use model::backup::place::BackupLocation;
use model::failure::Failure;

/// Checks that a new backup can be created at `place`. Only checks that do not need to open the
/// storage are made.
pub fn ensure_can_create_backup(place: &BackupLocation) -> Result<(), Failure> {
    match place {
        BackupLocation::Snapshot(_) => Ok(()),
        _ if place.is_stdin_or_stdout() => Ok(()),
        _ => {
            FileFormat::from_file_name(&place.path())
                .map_err(|error| Failure::usage(error.to_string()))?;
            match place {
                BackupLocation::Local(file) => ensure_can_create_file(file),
                _ => Ok(()),
            }
        }
    }
}

/// Checks that a local backup file and its description file can be created. The only file that may
/// be overwritten is an old backup description.
pub fn ensure_can_create_file(file: &Path) -> Result<(), Failure> {
    // NTFS takes `a:b` for a hidden stream of the file `a`.
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    if cfg!(windows) && name.contains(':') {
        let message = format!("{name} cannot be the name of a file on Windows");
        return Err(Failure::usage(message).with_hint("choose a name without `:`"));
    }

    if let Some(folder) = file
        .parent()
        .filter(|folder| *folder != Path::new("") && !folder.is_dir())
    {
        return Err(Failure::usage(format!(
            "there is no folder {}",
            folder.display()
        )));
    }

    if file.exists() {
        return Err(Failure::usage(format!("{} exists already", file.display()))
            .with_hint("name a file that does not exist"));
    }

    let description = format!("{}.json", file.display());
    let is_description = |text: String| parse_description_json(&text).is_ok();
    if Path::new(&description).exists()
        && !fs::read_to_string(&description).is_ok_and(is_description)
    {
        let message = format!("{description} would be replaced by the description of the backup");
        return Err(Failure::usage(message).with_hint("choose another name"));
    }

    Ok(())
}
