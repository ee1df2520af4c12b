//! `backup errant`.

use std::path::Path;

use crate::api::{Api, PodRef};
use crate::carry_out::backup::errant::save;
use crate::carry_out::prepare::unseen;
use crate::cli::Request;
use crate::cli::backup::SaveErrant;
use crate::commands::cluster::{member, no_member};
use crate::decide::errant::{self, primary_for};
use crate::failure::{Exit, Failure, Kind};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::errant::SavedTransactions;
use crate::process::{Process, run_async};

use super::create::free;
use super::site::Site;

/// `backup errant`.
pub fn errant(
    request: &Request,
    args: &SaveErrant,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let pod = &args.pod.0;
    let Some((set, ordinal)) = member(pod) else {
        return no_member(pod, printer);
    };
    let work = async {
        let site = Site::find(
            request,
            Some(&TargetName::Any(set.to_owned())),
            None,
            process,
        )
        .await?;
        let depth = Depth {
            exec: true,
            pod_timeout: request.pod_timeout,
            clock: process.clock,
        };
        let mut seen = observe::cluster(&site.api, &site.target, depth).await?;
        let roles = format!("`kubectl mariadb status {set}` shows the pods and their roles");
        let member = seen.members.get(&ordinal);
        let member = member.ok_or_else(|| {
            Failure::new(Kind::NotFound, format!("{set} has no pod {pod}")).hint(roles.clone())
        })?;
        member.server.known().map_err(|why| unseen(why.clone()))?;
        let primary = primary_for(&seen, ordinal).ok_or_else(|| {
            Failure::new(
                Kind::Refused,
                format!("no other server of {set} is a primary that {pod} could be compared with"),
            )
            .hint(roles)
        })?;
        Box::pin(save_errant(
            &site.api,
            &mut seen,
            depth,
            (ordinal, primary),
            &args.to,
        ))
        .await
    };
    match run_async(process.signals, work) {
        Ok(saved) => printer.show(&saved),
        Err(failure) => printer.fail(&failure),
    }
}

/// Saves what the server of `ordinal` has and `primary` lacks. If there is nothing, no file is created.
pub(in crate::commands) async fn save_errant(
    api: &Api,
    seen: &mut Snapshot,
    depth: Depth,
    (ordinal, primary): (Ordinal, Ordinal),
    file: &Path,
) -> Result<SavedTransactions, Failure> {
    free(file)?;
    observe::binary_logs(api, seen, depth).await;
    let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
    let failed = |kind, why| {
        let (name, pod) = (&seen.target.name, &pod.name);
        Failure::new(kind, format!("the transactions of {pod} were not all saved: {why}"))
            .hint(format!("save all of its data instead: `kubectl mariadb backup create {name} --from {pod} --to {pod}.sql`"))
    };
    let gtids =
        errant::errant(seen, ordinal, primary).map_err(|why| failed(Kind::Unobserved, why))?;
    let nothing = SavedTransactions::none(seen, ordinal, primary);
    if gtids.is_empty() {
        return Ok(nothing);
    }
    let extracted = save(api, &pod, &gtids, file)
        .await
        .map_err(|why| failed(Kind::Other, why))?;
    let lack = match errant::is_logged(seen, ordinal, &gtids) {
        Some(true) => return Ok(nothing.with(file, &extracted)),
        Some(false) => "earlier ones were purged from its binary log",
        None => "it is unknown whether earlier ones were purged from its binary log",
    };
    Err(failed(
        Kind::Other,
        Why::Failed(format!(
            "{} has the last {}, but {lack}",
            file.display(),
            extracted.count
        )),
    ))
}
