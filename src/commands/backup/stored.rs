//! `backup list` and `backup verify`.

use std::time::Instant;

use crate::carry_out::backup::drill::{Drill, Inventory};
use crate::carry_out::backup::storage::Storage;
use crate::carry_out::backup::storage::claim::Store;
use crate::cli::Request;
use crate::cli::backup::{Beside, Level, List, Verify};
use crate::decide::backup::databases::select_databases;
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Contents, Database, Method};
use crate::model::fact::Why;
use crate::output::Printer;
use crate::output::backup::{BackupList, Restored, StoredBackup};
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, run_async};

use super::foreign_dump;
use super::near::{Near, useless};
use super::site::{Site, failed};
use super::storages::{Access, Storages, file_path};

/// `backup list`.
pub fn list(request: &Request, args: &List, process: &Process, printer: &mut Printer) -> Exit {
    let now = process.clock.now();
    let folder = args
        .folder
        .clone()
        .unwrap_or_else(|| Place::Local(".".into()));
    let storages = Storages::new(request, &args.beside, process);
    let listing = async {
        let folder = storages.resolve_folder(&folder).await?;
        let list = async |storage: &dyn Storage| Ok(storage.list_backups(&folder.path()).await?);
        let files = storages.open(&folder, Access::Read, list).await?;
        Ok(BackupList::stored(&folder, files, now))
    };
    match run_async(false, listing) {
        Ok(list) => printer.show(&list),
        Err(failure) => printer.fail(&failure),
    }
}

/// `backup verify`.
pub fn verify(request: &Request, args: &Verify, process: &Process, printer: &mut Printer) -> Exit {
    let checked = match args.level {
        Level::Checksum => run_async(false, compared(request, args, process, printer)),
        Level::Prepare | Level::Start => {
            run_async(false, restored(request, args, process, printer))
        }
    };
    match checked {
        Ok(backup) => printer.show(&backup),
        Err(failure) => printer.fail(&failure),
    }
}

async fn compared(
    request: &Request,
    args: &Verify,
    process: &Process,
    printer: &mut Printer,
) -> Result<StoredBackup, Failure> {
    let storages = Storages::new(request, &args.beside, process);
    let place = &storages.resolve(&args.file).await?;
    let unknown = || {
        Failure::new(
            Kind::Unobserved,
            format!("{place} has no checksum to compare"),
        )
        .hint("add --level start")
    };
    if matches!(place, Place::Snapshot(_)) {
        return Err(unknown());
    }
    let path = file_path(place)?;
    let checking = async |storage: &dyn Storage| {
        let file = storage.get(&path).await?;
        let mut progress = printer.transfer(ExpectedSize::About(file.size_bytes));
        let backup = storage.verify(&path, &mut progress).await?;
        let is_complete = backup.dump.sha256.is_some()
            || backup.method == Method::Logical
                && foreign_dump::read_to_end(storage, place, &file, progress).await?;
        Ok(is_complete.then(|| StoredBackup::new(place, &backup)))
    };
    let checked = storages.open(place, Access::Read, checking).await?;
    checked.ok_or_else(unknown)
}

async fn restored(
    request: &Request,
    args: &Verify,
    process: &Process,
    printer: &mut Printer,
) -> Result<StoredBackup, Failure> {
    let storages = Storages::new(request, &args.beside, process);
    let near = Near::get(&args.file, &storages, printer).await?;
    let site = Site::find(request, args.beside.like.as_ref(), near.cluster(), process).await?;
    let starts = args.level == Level::Start;
    let accepts = |backup: &Backup| match backup.method {
        method if starts || method == Method::Physical => Ok(()),
        _ => Err(Failure::new(
            Kind::Usage,
            "only a backup of mariadb-backup can be prepared",
        )
        .hint("use --level start")),
    };
    let checking = async |drill: &Drill, backup: &Backup, _: &mut Printer| {
        if !starts {
            return Ok(None);
        }
        let bad = |why: Why| useless(why.to_string());
        let (inventory, there) = (
            drill.check().await.map_err(bad)?,
            drill.contents().await.map_err(bad)?,
        );
        missing(&backup.contents, &there).map_or(Ok(()), |missing| Err(useless(missing)))?;
        Ok(Some((
            inventory,
            select_databases(there.databases, &[], "the backup")?,
        )))
    };
    let (backup, seconds, read) = Rehearsal {
        near: &near,
        starts,
        default_database: None,
        accepts: &accepts,
    }
    .run(&site, &args.beside, printer, checking)
    .await?;
    let shown = StoredBackup::new(&args.file, &backup);
    Ok(match read {
        Some((
            Inventory {
                tables,
                rows,
                position,
            },
            databases,
        )) => StoredBackup {
            databases,
            restored: Some(Restored {
                seconds,
                tables,
                rows: rows.to_string(),
                position,
            }),
            ..shown
        },
        None => StoredBackup {
            prepared_seconds: Some(seconds),
            ..shown
        },
    })
}

/// A backup that is restored in a helper pod.
pub(super) struct Rehearsal<'a> {
    pub near: &'a Near,
    /// `false`: it is only prepared.
    pub starts: bool,
    /// The database for a dump that names none.
    pub default_database: Option<&'a str>,
    /// Whether its description is what the command requires.
    pub accepts: &'a dyn Fn(&Backup) -> Result<(), Failure>,
}

impl Rehearsal<'_> {
    /// Restores it, and does `work` with the server. Also returns how many seconds the restore took.
    pub(super) async fn run<T>(
        self,
        site: &Site<'_>,
        beside: &Beside,
        printer: &mut Printer,
        work: impl AsyncFnOnce(&Drill, &Backup, &mut Printer) -> Result<T, Failure>,
    ) -> Result<(Backup, u64, T), Failure> {
        let place = &self.near.place;
        let backup = site.described(place).await?;
        (self.accepts)(&backup)?;
        printer.progress(&format!(
            "starting a helper pod like those of {}",
            site.target.name
        ));
        let helper = site.drill(place, &backup, beside.image.as_deref()).await;
        let (seconds, result) = site.beside(helper, beside, |pod| async {
            let mut drill = Drill::new(&site.api, pod).map_err(|why| failed(&why))?;
            if let Some(name) = self.default_database {
                name.clone_into(&mut drill.default_database);
            }
            if let Place::Claim(on) = place {
                let store = Store::at(&site.api, drill.pod.clone()).of_claim(&on.claim);
                store.verify(&place.path(), &mut |_| {}).await?;
            }
            printer.progress(&format!("restoring {}, as of {}", backup.names(), backup.as_of()));
            let began = Instant::now();
            let restored = if self.starts { drill.start(&backup, place).await } else { drill.prepare(&backup, place).await };
            restored.map_err(|why| {
                // A backup that must be converted first may be a good one.
                if why.to_string().contains(": run `") {
                    return failed(&why);
                }
                let version = backup.origin.as_ref().map_or_else(String::new, |origin| format!(" ({})", origin.server_version));
                Failure::new(Kind::Other, why.to_string()).hint(format!(
                    "if {} runs another series than the backup{version}, name an image of that series with --image; otherwise do not \
                     rely on this backup",
                    site.target.name
                ))
            })?;
            for remark in drill.remarks() {
                printer.progress(&remark);
            }
            Ok((began.elapsed().as_secs(), work(&drill, &backup, printer).await?))
        })
        .await?;
        Ok((backup, seconds, result))
    }
}

/// A database that the backup should contain and does not, as one sentence. Clients may have created and dropped tables meanwhile. What an
/// earlier release has listed without tables may be a folder that is no database.
fn missing(wanted: &Contents, there: &Contents) -> Option<String> {
    let is_there = |database: &&Database| {
        there
            .databases
            .iter()
            .any(|found| found.name == database.name)
    };
    wanted
        .databases
        .iter()
        .find(|database| database.tables > 0 && !is_there(database))
        .map(|database| format!("the backup has no database {}", database.name))
}
