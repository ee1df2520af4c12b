//! `backup create`.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::carry_out::backup::bucket::ObjectStore;
use crate::carry_out::backup::operated::Description;
use crate::carry_out::backup::snapshot::NewSnapshot;
use crate::carry_out::backup::store::Store;
use crate::carry_out::backup::{Order, To, contents, events};
use crate::cli::Request;
use crate::cli::backup::{BackupMethod, Beside, Create};
use crate::decide::backup::source::{awaited, source};
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::place::{Destination, OnClaim, Place};
use crate::model::backup::{Backup, Database, Method, is_own, listed};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::operator::BackupKind;
use crate::model::snapshot::Snapshot;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::backup::{RanBackup, StoredBackup};
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, limited, run_async, until_interrupted};

use super::near::file_of;
use super::site::{Site, failed};

/// `backup create`.
pub fn create(request: &Request, args: &Create, process: &Process, printer: &mut Printer) -> Exit {
    match (method(args), &args.to) {
        (Err(why), _) => printer.fail(&Failure::new(Kind::Usage, why)),
        (Ok(_), Some(Destination::Object(kind, name))) => {
            operated((*kind, name), request, args, process, printer)
        }
        (Ok(method), _) => {
            match run_async(false, recorded(method, request, args, process, printer)) {
                Ok((place, backup)) => printer.show(&StoredBackup::new(&place, &backup)),
                Err(failure) => printer.fail(&failure),
            }
        }
    }
}

/// The method, unless the flags contradict each other.
fn method(args: &Create) -> Result<Method, &'static str> {
    let to_snapshot = matches!(args.to, Some(Destination::Place(Place::Snapshot(_))));
    let method = match args.method {
        None if to_snapshot => Method::Snapshot,
        None | Some(BackupMethod::Logical) => Method::Logical,
        Some(BackupMethod::Physical) => Method::Physical,
        Some(BackupMethod::Snapshot) => Method::Snapshot,
    };
    if matches!(args.to, Some(Destination::Object(..)))
        && (args.method.is_some() || args.from.is_some() || !args.database.is_empty())
    {
        Err(
            "the object of mariadb-operator describes the backup: leave out --method, --from and -D",
        )
    } else if args.to.is_some() && to_snapshot != (method == Method::Snapshot) {
        Err(
            "--method snapshot and --to volumesnapshot/NAME belong together: leave out one of the flags",
        )
    } else if args.snapshot_class.is_some() && method != Method::Snapshot {
        Err("--snapshot-class requires --method snapshot")
    } else if method != Method::Logical && !args.database.is_empty() {
        Err(
            "a physical backup or a snapshot contains all databases: leave out -D, or use --method logical",
        )
    } else {
        Ok(method)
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
    let place = named(
        args,
        method,
        &format!(
            "{}-{}",
            site.target.name,
            process.clock.now().strftime("%Y%m%dT%H%M%SZ")
        ),
    );
    if let Place::Local(file) = &place {
        free(file)?;
    }
    let seen = site.seen(request.pod_timeout).await?;
    let backup = Box::pin(stored(&place, method, &site, &seen, args, printer)).await?;
    if let Err(denied) = site.record(&place, &backup).await {
        let why = Why::from(denied);
        printer.progress(&format!("`status` will not show this backup, because it could not be recorded in the cluster: {why}"));
    }
    Ok((place, backup))
}

/// The place of the backup, with `name` unless the user has given one.
fn named(args: &Create, method: Method, name: &str) -> Place {
    let Some(Destination::Place(place)) = args.to.clone() else {
        return if method == Method::Snapshot {
            Place::Snapshot(name.to_lowercase())
        } else {
            Place::Local(name.into())
        };
    };
    match place {
        Place::Local(folder) if folder.is_dir() => Place::Local(folder.join(name)),
        Place::Claim(OnClaim { claim, file: None }) => Place::Claim(OnClaim {
            claim,
            file: Some(name.to_owned()),
        }),
        Place::Bucket { bucket, key } if key.is_empty() || key.ends_with('/') => Place::Bucket {
            bucket,
            key: key + name,
        },
        Place::Snapshot(given) if given.is_empty() => Place::Snapshot(name.to_lowercase()),
        place => place,
    }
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
    made.map_err(|failure| {
        if failure.kind == Kind::Interrupted {
            failure.and("no backup was made")
        } else {
            failure
        }
    })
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
            ran.map_err(|why| Failure::new(Kind::Other, format!("the backup failed: {why}")))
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
    databases: &[String],
) -> Result<Order<'a>, Failure> {
    let unseen = |why: Why| {
        Failure::new(
            Kind::Unobserved,
            format!("{} cannot be backed up: {why}", seen.pod_name(ordinal)),
        )
    };
    let order = Order::of(&site.api, seen, ordinal, site.process.clock).map_err(unseen)?;
    let mut there = contents(&site.api, &order.pod, &awaited(seen, ordinal))
        .await
        .map_err(|denied| unseen(denied.into()))?;
    there.databases = wanted(there.databases, databases, &order.pod.name)?;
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
            order(site, seen, choice.ordinal, &args.database),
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
    let failed = |why: Why| Failure::new(failed(&why).kind, format!("the backup failed: {why}"));
    let mut make = async |to: To<'_>| {
        Box::pin(order.make(to, printer.transfer(expected)))
            .await
            .map_err(failed)
    };
    match place {
        Place::Local(file) => ended(process, args.timeout, make(To::Local(file))).await,
        Place::Bucket { bucket, key } => {
            let objects = ObjectStore::new(bucket, &process.env)?;
            let making = async {
                objects.free(key).await.map_err(failed)?;
                make(To::Bucket(&objects, key)).await
            };
            let made = ended(process, args.timeout, making).await;
            objects.abandon().await;
            made
        }
        Place::Claim(on) => {
            let beside = Beside {
                timeout: args.timeout,
                ..Beside::default()
            };
            let making = |pod| async move {
                make(To::Claim(
                    &Store::new(api, pod).map_err(failed)?,
                    file_of(on)?,
                ))
                .await
            };
            site.beside(site.store(&on.claim, true), &beside, making)
                .await
        }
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
                    .map_err(failed)
            };
            let made = ended(process, args.timeout, Box::pin(making)).await;
            snapshot.abandon().await;
            made
        }
    }
}

/// The databases that the user names, or all that belong to users.
pub(super) fn wanted(
    all: Vec<Database>,
    named: &[String],
    pod: &str,
) -> Result<Vec<Database>, Failure> {
    if let Some(missing) = named
        .iter()
        .find(|name| !all.iter().any(|database| database.name == **name))
    {
        let names: Vec<&str> = all
            .iter()
            .map(|database| database.name.as_str())
            .filter(|name| !is_own(name))
            .collect();
        return Err(
            Failure::new(Kind::NotFound, format!("{pod} has no database {missing}"))
                .hint(format!("its databases: {}", names.join(", "))),
        );
    }
    if let Some(own) = named.iter().find(|name| is_own(name)) {
        let text = format!(
            "{own} belongs to the server: a dump of it would replace accounts and settings when it is restored"
        );
        return Err(Failure::new(Kind::Refused, text));
    }
    let is_wanted = |database: &Database| {
        if named.is_empty() {
            !is_own(&database.name)
        } else {
            named.contains(&database.name)
        }
    };
    let wanted: Vec<Database> = all.into_iter().filter(is_wanted).collect();
    if wanted.is_empty() {
        return Err(Failure::new(
            Kind::Other,
            format!("{pod} has no database of users: there is nothing to back up"),
        ));
    }
    Ok(wanted)
}

/// Whether the file can be created without replacing another one.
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
    Ok(())
}
