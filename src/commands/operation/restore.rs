//! `restore`, from its arguments to the operation: one that loads a dump in a local file, or one that replaces the data directories.

use std::path::{Path, PathBuf};

use crate::carry_out::backup::remove;
use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::cli::operation::Restore;
use crate::cli::operation::RestoreMethod;
use crate::cli::write::DryRun;
use crate::commands::backup::{Extraction, Near, Site, Storages, free};
use crate::decide::backup::logs::window;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::replace::ReplaceRequest;
use crate::decide::operation::replace::files::RestorePoint;
use crate::decide::operation::restore::{Replacement, obstacle};
use crate::decide::rules::restore::STANDBY;
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Method};
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::process::{Process, run_async};

use super::begin::whole;

/// `restore`.
pub fn restore(
    request: &Request,
    args: &Restore,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    if args.method == RestoreMethod::Physical {
        return match run_async(false, physical(request, args, process, printer)) {
            // A copy from a bucket is deleted after the operation.
            Ok((asked, _near)) => whole(
                &Intent::Replace(Box::new(asked)),
                request,
                &args.whole,
                process,
                printer,
            ),
            Err(failure) => printer.fail(&failure),
        };
    }
    let (replacement, made) = match replacement(request, args, process, printer) {
        Ok(found) => found,
        Err(failure) => return printer.fail(&failure),
    };
    let exit = whole(
        &Intent::Restore(Box::new(replacement)),
        request,
        &args.whole,
        process,
        printer,
    );
    // `operation resume` would need it.
    if let Some(dump) = made.filter(|_| exit == Exit::Ok) {
        remove(&dump);
    }
    exit
}

async fn physical(
    request: &Request,
    args: &Restore,
    process: &Process,
    printer: &mut Printer,
) -> Result<(ReplaceRequest, Option<Near>), Failure> {
    if args.save_to.is_some() {
        return Err(
            Failure::new(Kind::Usage, "--method physical keeps the old data on PVCs")
                .hint("leave out --save-to"),
        );
    }
    let site = Site::find(request, args.whole.target.as_ref(), None, process).await?;
    let backup = site.described(&args.from).await?.without_databases();
    if backup.method == Method::Logical {
        return Err(
            Failure::new(Kind::Usage, format!("{} is a dump in SQL", args.from))
                .hint("leave out --method physical"),
        );
    }
    if let Some(until) = args.to_time {
        window(&site.with_logs(request.pod_timeout).await?, &backup, until)?;
    }
    let near = if args.whole.write.dry_run == DryRun::None {
        Some(Near::get(&args.from, &site.storages(&Beside::default()), printer).await?)
    } else {
        None
    };
    let place = match near.as_ref().map_or(&args.from, |near| &near.place) {
        Place::Local(file) => absolute(file)?,
        place => place.to_string(),
    };
    let state_uuid = process
        .session()
        .parse()
        .map_err(|problem| Failure::new(Kind::Other, format!("no state UUID: {problem}")))?;
    Ok((
        ReplaceRequest {
            point: RestorePoint {
                place,
                backup,
                until: args.to_time,
            },
            from: args.from.to_string(),
            members: args.replicas,
            state_uuid,
        },
        near,
    ))
}

/// Another command may resume the operation in another folder.
fn absolute(path: &Path) -> Result<String, Failure> {
    let path = std::path::absolute(path)
        .map_err(|problem| Failure::new(Kind::Other, problem.to_string()))?;
    path.to_str().map(str::to_owned).ok_or_else(|| {
        Failure::new(
            Kind::Usage,
            format!("{} is not valid UTF-8", path.display()),
        )
    })
}

/// The backup as a local dump, and the file for what it replaces. Also returns the dump if it was made for this.
fn replacement(
    request: &Request,
    args: &Restore,
    process: &Process,
    printer: &mut Printer,
) -> Result<(Replacement, Option<PathBuf>), Failure> {
    if args.replicas.is_some() {
        return Err(Failure::new(
            Kind::Usage,
            "--replicas requires --method physical",
        ));
    }
    let at = process.clock.now().strftime("%Y%m%dT%H%M%SZ").to_string();
    let base = match &args.from {
        Place::Local(file) => file.clone(),
        place => PathBuf::from(place.local_name()),
    };
    let beside = |what: &str| {
        let mut name = base.clone().into_os_string();
        name.push(format!(".{what}-{at}"));
        PathBuf::from(name)
    };
    let save_to = args.save_to.clone().unwrap_or_else(|| beside("before"));
    free(&save_to)?;
    let useless = |failure: Failure| {
        Failure::new(Kind::Refused, failure.message)
            .hint("choose another backup; nothing was changed")
    };
    let local = match &args.from {
        Place::Local(_) => {
            let beside = Beside::default();
            let storages = Storages::new(request, &beside, process);
            let checking = storages.local_backup(&args.from, Path::new(""), printer);
            run_async(false, checking)
                .map_err(useless)?
                .description
                .take()
        }
        Place::Claim(_) | Place::Bucket { .. } | Place::Snapshot(_) => None,
    };
    let (file, backup, made) = match local {
        Some(backup) if backup.is_loadable() && args.to_time.is_none() => {
            (base.clone(), backup, None)
        }
        _ => {
            // Where there is room for what is replaced.
            let dump = save_to.with_file_name(beside("dump").file_name().unwrap_or_default());
            let (dump, backup) = dumped(request, args, &dump, process, printer)?;
            (dump.clone(), backup, Some(dump))
        }
    };
    Ok((
        Replacement {
            backup,
            save_to: absolute(&save_to)?,
            file: absolute(&file)?,
        },
        made,
    ))
}

/// Makes the dump that is loaded. The cluster is not changed yet.
fn dumped(
    request: &Request,
    args: &Restore,
    to: &Path,
    process: &Process,
    printer: &mut Printer,
) -> Result<(PathBuf, Backup), Failure> {
    if args.whole.write.dry_run != DryRun::None {
        let failure = Failure::new(
            Kind::Usage,
            "a dry run would have to make a dump from this backup first".to_owned(),
        );
        return Err(failure.hint("make it with `backup extract`, and restore that file"));
    }
    free(to)?;
    run_async(false, async {
        let site = Site::find(request, args.whole.target.as_ref(), None, process).await?;
        let depth = Depth {
            exec: true,
            pod_timeout: request.pod_timeout,
            clock: process.clock,
        };
        let seen = observe::cluster(&site.api, &site.target, depth).await?;
        if let Err(refusal) = obstacle(&seen) {
            let hint = if refusal.rule == &STANDBY {
                "nothing was changed; `explain MDB806` shows how to end the replication"
            } else {
                "nothing was changed; `--method physical` also works while servers are down"
            };
            return Err(Failure::new(Kind::Refused, refusal.reason()).hint(hint));
        }
        let timeout = args.whole.write.timeout;
        let beside = Beside {
            timeout,
            ..Beside::default()
        };
        let storages = site.storages(&beside);
        if args.to_time.is_none() {
            let backup = storages.describe(&args.from).await?;
            if backup.is_loadable() {
                let folder = to.with_file_name("");
                let mut copy = storages.local_backup(&args.from, &folder, printer).await?;
                copy.keep();
                return Ok((copy.path.clone(), backup));
            }
        }
        let near = Near::get(&args.from, &storages, printer).await?;
        Extraction {
            near: &near,
            to,
            to_time: args.to_time,
            databases: &[],
        }
        .run(&site, &beside, request.pod_timeout, printer)
        .await
        .map(|backup| (to.to_owned(), backup))
    })
}
