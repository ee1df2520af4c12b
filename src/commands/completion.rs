//! `completion --install`: the second name by which kubectl finds this program for what is being typed.

use std::env::{consts::EXE_SUFFIX, split_paths};
use std::io;
use std::path::{Path, PathBuf};

use crate::cli::complete::KUBECTLS_NAME;
use crate::failure::{Failure, Kind};

const PROGRAM: &str = "kubectl-mariadb";

/// Creates it in the folder where kubectl finds the plugin; returns its path.
///
/// # Errors
/// The plugin is not on `path`, another file has the name, or the folder cannot be written.
pub fn install(path: &str) -> Result<PathBuf, Failure> {
    let program = format!("{PROGRAM}{EXE_SUFFIX}");
    let folder = split_paths(path)
        .find(|folder| folder.join(&program).is_file())
        .ok_or_else(|| {
            Failure::new(
                Kind::NotFound,
                format!("{PROGRAM} is in no folder of PATH, so kubectl does not find it"),
            )
            .hint("move it into one of them, and try again")
        })?;
    let link = folder.join(format!("{KUBECTLS_NAME}{EXE_SUFFIX}"));
    let fails = |error: &io::Error| {
        let hint = format!(
            "create it as a user who may write to {}: ln -s {program} {}",
            folder.display(),
            link.display()
        );
        Failure::new(
            Kind::Other,
            format!("{} cannot be created: {error}", link.display()),
        )
        .hint(hint)
    };
    if link.symlink_metadata().is_ok() {
        if !is_ours(&folder.join(&program), &link) {
            let hint = format!(
                "if you do not need it, remove it and try again: rm {}",
                link.display()
            );
            return Err(Failure::new(
                Kind::Other,
                format!("{} exists, and is another program", link.display()),
            )
            .hint(hint));
        }
        std::fs::remove_file(&link).map_err(|error| fails(&error))?;
    }
    created(&program, &link).map_err(|error| fails(&error))?;
    Ok(link)
}

/// Whether `link` was made by an earlier installation: it leads to the program, or nowhere, or is its copy.
fn is_ours(program: &Path, link: &Path) -> bool {
    let is_link = link
        .symlink_metadata()
        .is_ok_and(|found| found.is_symlink());
    match (program.canonicalize(), link.canonicalize()) {
        (Ok(program), Ok(to)) if program == to => true,
        (Ok(_), Err(_)) => is_link,
        _ => cfg!(windows),
    }
}

/// A relative link stays valid when the program is replaced by a newer version.
#[cfg(unix)]
fn created(program: &str, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(program, link)
}

#[cfg(windows)]
fn created(program: &str, link: &Path) -> io::Result<()> {
    std::fs::copy(link.with_file_name(program), link).map(|_| ())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_second_name_is_beside_the_program() {
        let folder = tempfile::tempdir().unwrap();
        let path = format!("/nowhere:{}", folder.path().display());
        let missing = install(&path).unwrap_err();
        assert!(
            missing.to_string().contains("in no folder of PATH"),
            "{missing}"
        );
        std::fs::write(folder.path().join(PROGRAM), "program").unwrap();
        let link = install(&path).unwrap();
        assert_eq!(std::fs::read_to_string(&link).unwrap(), "program");
        assert_eq!(install(&path).unwrap(), link, "again");
        std::fs::remove_file(&link).unwrap();
        std::os::unix::fs::symlink("/of/an/old/version", &link).unwrap();
        install(&path).unwrap();
        assert_eq!(std::fs::read_to_string(&link).unwrap(), "program");
        std::fs::remove_file(&link).unwrap();
        std::fs::write(&link, "of another program").unwrap();
        let other = install(&path).unwrap_err();
        assert!(other.to_string().contains("is another program"), "{other}");
        assert_eq!(
            std::fs::read_to_string(&link).unwrap(),
            "of another program"
        );
    }
}
