//! `backup create`.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::carry_out::backup::operated::Description;
use crate::carry_out::backup::storage::snapshot::NewSnapshot;
use crate::carry_out::backup::storage::stream::StreamWriter;
use crate::carry_out::backup::storage::{Storage, StorageError};
use crate::carry_out::backup::{Order, contents, events};
use crate::cli::Request;
use crate::cli::backup::{BackupMethod, Beside, Create};
use crate::decide::backup::databases::select_databases;
use crate::decide::backup::request::{BackupRequest, choose_place};
use crate::decide::backup::saved_accounts::AccountScope;
use crate::decide::backup::source::{awaited, source};
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::format::FileFormat;
use crate::model::backup::place::{Destination, Place};
use crate::model::backup::{Backup, Method, listed, readable};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::operator::BackupKind;
use crate::model::snapshot::Snapshot;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::backup::RanBackup;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, limited, run_async, until_interrupted};

use super::site::{Site, failed};
use super::storages::Access;

/// `backup create`.
pub fn create(request: &Request, args: &Create, process: &Process, printer: &mut Printer) -> Exit {
    match (backup_request(args).method(), &args.to) {
        (Err(why), _) => printer.fail(&Failure::new(Kind::Usage, why.to_string())),
        (Ok(_), Some(Destination::Object(kind, name))) => {
            operated((*kind, name), request, args, process, printer)
        }
        (Ok(method), _) => {
            match run_async(false, recorded(method, request, args, process, printer)) {
                Ok((place, backup)) => printer.show_new_backup(&place, &backup),
                Err(failure) => printer.fail(&failure),
            }
        }
    }
}

fn backup_request(args: &Create) -> BackupRequest<'_> {
    BackupRequest {
        to: args.to.as_ref(),
        method: args.method.map(|method| match method {
            BackupMethod::Logical => Method::Logical,
            BackupMethod::Physical => Method::Physical,
            BackupMethod::Snapshot => Method::Snapshot,
        }),
        names_source: args.from.is_some(),
        names_databases: !args.database.is_empty(),
        names_snapshot_class: args.snapshot_class.is_some(),
        omits_accounts: args.no_accounts,
    }
}

/// Makes the backup, and records it for `status`.
async fn recorded(
    method: Method,
    request: &Request,
    args: &Create,
    process: &Process,
    printer: &mut Printer,
) -> Result<(Place, Backup), Failure> {
    let site = Site::find(request, args.target.as_ref(), None, process).await?;
    let given = match &args.to {
        Some(Destination::Place(Place::Local(folder))) if folder.is_dir() => {
            Some(Place::Local(folder.join("")))
        }
        Some(Destination::Place(place)) => Some(place.clone()),
        _ => None,
    };
    let place = choose_place(given, method, &site.target.name, process.clock.now());
    ensure_can_create(&place)?;
    if place.is_stream() && method == Method::Physical && process.terminal.stdout_is {
        let failure = Failure::new(
            Kind::Usage,
            "a physical backup is not written to a terminal",
        );
        return Err(failure.hint("redirect the output, or name a file"));
    }

    let seen = site.seen(request.pod_timeout).await?;
    let backup = Box::pin(stored(&place, method, &site, &seen, args, printer)).await?;
    // It is not known whether the reader of stdout has kept the backup.
    if !place.is_stream()
        && let Err(denied) = site.record(&place, &backup).await
    {
        let why = Why::from(denied);
        printer.progress(&format!("`status` will not show this backup, because it could not be recorded in the cluster: {why}"));
    }
    Ok((place, backup))
}

/// The result of `making`, unless the user or the time limit ends it.
async fn ended<T>(
    process: &Process,
    limit: Duration,
    making: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let made = until_interrupted(
        process.signals,
        limited(limit, "no backup was made", making),
    )
    .await;
    made.map_err(note_no_backup)
}

fn note_no_backup(failure: Failure) -> Failure {
    if failure.kind == Kind::Interrupted {
        failure.and("no backup was made")
    } else {
        failure
    }
}

/// A backup that mariadb-operator makes.
fn operated(
    (kind, name): (BackupKind, &str),
    request: &Request,
    args: &Create,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let work = async {
        let site = Site::find(request, args.target.as_ref(), None, process).await?;
        let seen = observe::cluster(
            &site.api,
            &site.target,
            Depth {
                exec: false,
                pod_timeout: request.pod_timeout,
                clock: process.clock,
            },
        );
        let manager = seen.await?.objects.manager;
        // A scheduled dump is made by a Job alone.
        if kind == BackupKind::Physical && manager.view().is_some_and(|view| view.spec.suspended) {
            let why = format!(
                "mariadb-operator is suspended for {}, and starts no backup",
                site.target.name
            );
            return Err(Failure::new(Kind::Refused, why)
                .hint("run `unsuspend` first, or name a local file or a PVC"));
        }
        let group = manager.operator().map(|operator| operator.group);
        let group = group.ok_or_else(|| {
            Failure::new(
                Kind::Refused,
                format!("{} is not managed by mariadb-operator", site.target.name),
            )
            .hint("name a local file or a PVC")
        })?;
        let object = Description {
            api: &site.api,
            group,
            kind,
            target: &site.target,
            name,
        };
        let (stamp, began) = (
            process.clock.now().strftime("%Y%m%d%H%M%S").to_string(),
            Instant::now(),
        );
        let making = async {
            let told = |text: &str| printer.progress(text);
            let ran = object.run(&stamp, process.pace.check, told).await;
            ran.map_err(Failure::from)
        };
        let job = ended(process, args.timeout, Box::pin(making)).await?;
        Ok(RanBackup::new(
            &site.target,
            kind,
            name,
            job,
            began.elapsed(),
        ))
    };
    match run_async(false, work) {
        Ok(ran) => printer.show(&ran),
        Err(failure) => printer.fail(&failure),
    }
}

/// The server that is backed up, once it has what clients have committed so far.
async fn order<'a>(
    site: &'a Site<'_>,
    seen: &Snapshot,
    ordinal: Ordinal,
    args: &Create,
) -> Result<Order<'a>, Failure> {
    let unseen = |why: Why| {
        Failure::new(
            Kind::Unobserved,
            format!("{} cannot be backed up: {why}", seen.pod_name(ordinal)),
        )
    };
    let databases = &args.database;
    let mut order = Order::of(&site.api, seen, ordinal, site.process.clock).map_err(unseen)?;
    if !args.no_accounts {
        order.options.accounts = AccountScope::for_databases(databases);
    }
    let mut there = contents(&site.api, &order.pod, &awaited(seen, ordinal))
        .await
        .map_err(|denied| unseen(denied.into()))?;
    there.databases = select_databases(there.databases, databases, &order.pod.name)?;
    there.has_all_databases = Some(databases.is_empty());
    there.events = events(&site.api, seen).await;
    Ok(Order {
        contents: there,
        ..order
    })
}

/// Makes the backup. What remains of a failed one is deleted, also after Ctrl-C.
async fn stored(
    place: &Place,
    method: Method,
    site: &Site<'_>,
    seen: &Snapshot,
    args: &Create,
    printer: &mut Printer,
) -> Result<Backup, Failure> {
    let (api, process) = (&site.api, site.process);
    let choice = source(seen, args.from.as_ref().map(|pod| pod.0.as_str()))?;
    let order = Order {
        method,
        ..ended(
            process,
            args.timeout,
            order(site, seen, choice.ordinal, args),
        )
        .await?
    };
    let names: Vec<&str> = order
        .contents
        .databases
        .iter()
        .map(|database| database.name.as_str())
        .collect();
    printer.progress(&format!(
        "backing up {} on {}, {}",
        listed(&names),
        order.pod.name,
        choice.role
    ));
    let previous = seen
        .last_backup()
        .filter(|last| last.method == method && args.database.is_empty())
        .and_then(|last| last.size_bytes);
    let expected = previous.map_or(
        ExpectedSize::Uncompressed(order.contents.data_bytes()),
        ExpectedSize::About,
    );
    let explain = |failure: Failure| Failure {
        message: format!("the backup failed: {}", failure.message),
        ..failure
    };
    match place {
        Place::Snapshot(name) => {
            let claim = seen
                .data_claim(choice.ordinal)
                .map_err(|why| Failure::new(Kind::Refused, why).hint("use --method physical"))?;
            let datadir = seen.folders(choice.ordinal).swap_remove(0).path;
            let snapshot = NewSnapshot::new(
                api,
                name,
                args.snapshot_class.as_deref(),
                process.pace.check,
            );
            let making = async {
                snapshot
                    .take(&order, &claim, &datadir, |text| printer.progress(text))
                    .await
                    .map_err(|why| explain(failed(&why)))
            };
            let made = ended(process, args.timeout, Box::pin(making)).await;
            snapshot.abandon().await;
            made
        }
        _ if place.is_stream() => {
            let stdout = StreamWriter(printer.take_stdout());
            let making = async {
                let made = order.stream(stdout, printer.transfer(expected)).await;
                made.map_err(|error| explain(error.into()))
            };
            ended(process, args.timeout, Box::pin(making)).await
        }
        _ => {
            let path = place.path();
            let making = async |storage: &dyn Storage| {
                if storage.find(&path).await?.is_some() {
                    return Err(StorageError::Exists(place.to_string()).into());
                }
                let made = order
                    .store(storage, &path, printer.transfer(expected))
                    .await;
                made.map_err(|error| explain(error.into()))
            };
            let beside = Beside {
                timeout: args.timeout,
                ..Beside::default()
            };
            let storages = site.storages(&beside);
            storages
                .open(place, Access::Write, making)
                .await
                .map_err(note_no_backup)
        }
    }
}

/// Checks what can be checked of a new backup without opening its storage.
pub(super) fn ensure_can_create(place: &Place) -> Result<(), Failure> {
    match place {
        Place::Snapshot(_) => Ok(()),
        _ if place.is_stream() => Ok(()),
        _ => {
            FileFormat::of_name(&place.path())
                .map_err(|error| Failure::new(Kind::Usage, error.to_string()))?;
            match place {
                Place::Local(file) => free(file),
                _ => Ok(()),
            }
        }
    }
}

/// Whether the file and its description can be created without replacing another file.
pub(in crate::commands) fn free(file: &Path) -> Result<(), Failure> {
    if let Some(folder) = file
        .parent()
        .filter(|folder| *folder != Path::new("") && !folder.is_dir())
    {
        return Err(Failure::new(
            Kind::Usage,
            format!("there is no folder {}", folder.display()),
        ));
    }
    if file.exists() {
        return Err(
            Failure::new(Kind::Usage, format!("{} exists already", file.display()))
                .hint("name a file that does not exist"),
        );
    }

    let description = format!("{}.json", file.display());
    let is_description = |text: String| readable(&text).is_ok();
    if Path::new(&description).exists()
        && !fs::read_to_string(&description).is_ok_and(is_description)
    {
        let message = format!("{description} would be replaced by the description of the backup");
        return Err(Failure::new(Kind::Usage, message).hint("choose another name"));
    }
    Ok(())
}
