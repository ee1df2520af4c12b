//! `restore`, from its arguments to the operation: one that loads a dump in a local file, or one that replaces the data directories.

mod logical;

use std::path::Path;

use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::cli::operation::Restore;
use crate::cli::operation::RestoreMethod;
use crate::cli::write::DryRun;
use crate::commands::backup::{Near, Site, restore_by_operator};
use crate::decide::operation::intent::Intent;
use crate::decide::operation::replace::ReplaceRequest;
use crate::decide::operation::replace::files::RestorePoint;
use crate::decide::restore::scope::Selection;
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::Method;
use crate::model::backup::place::Place;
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
    if args.method == RestoreMethod::Operator {
        return restore_by_operator(request, args, process, printer);
    }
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
    logical::restore(request, args, process, printer)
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
    if args.selection() != Selection::default() || args.reads_stdin() {
        let failure = Failure::new(
            Kind::Usage,
            "--method physical replaces all databases and accounts by those of a stored backup",
        );
        return Err(failure
            .hint("leave it out for -D, --table, --into, --replace, --accounts and --from -"));
    }
    let site = Site::find(request, args.whole.target.as_ref(), None, process).await?;
    let backup = site.described(&args.from).await?.without_databases();
    if backup.method == Method::Logical {
        return Err(
            Failure::new(Kind::Usage, format!("{} is a dump in SQL", args.from))
                .hint("leave out --method physical"),
        );
    }
    check_window(&site, request, args, printer).await?;
    let near = if args.whole.write.dry_run == DryRun::None {
        Some(Near::get(&args.from, &site.storages(&Beside::default()), printer).await?)
    } else {
        None
    };
    if let (Some(near), Some(_)) = (&near, args.to_time) {
        near.fetch_logs(&site.storages(&Beside::default())).await?;
    }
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

/// Fails if the binary logs do not reach from the backup to the time that the user has named.
async fn check_window(
    site: &Site<'_>,
    request: &Request,
    args: &Restore,
    printer: &mut Printer,
) -> Result<(), Failure> {
    if let Some(until) = args.to_time {
        let beside = Beside::default();
        Box::pin(site.changes_until(&args.from, until, &beside, request.pod_timeout, printer))
            .await?;
    }
    Ok(())
}
