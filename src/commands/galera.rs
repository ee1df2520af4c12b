//! `galera …`.

use crate::api::connect::connect;
use crate::carry_out::grastate::{self, GrastateReport, Options};
use crate::carry_out::helper::Helpers;
use crate::carry_out::{Consent, Mode};
use crate::cli::Request;
use crate::cli::galera::GrastateArgs;
use crate::cli::write::DryRun;
use crate::decide::helper::Helper;
use crate::failure::{Exit, Failure};
use crate::observe::Depth;
use crate::output::Printer;
use crate::output::command_line::OwnFlags;
use crate::output::grastate::{GrastateScreen, question};
use crate::output::progress::WaitIndicator;
use crate::output::prompt::{Asker, Confirmation};
use crate::process::{Process, limited, run_async, until_interrupted};

use super::cluster;

/// `galera grastate`: what the files contain, and which member can be bootstrapped.
pub fn grastate(
    request: &Request,
    args: &GrastateArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let flags = OwnFlags::new(&request.connection, request.password_from.as_ref(), false);
    let mut asker = Asker::new(process);
    let waiting = WaitIndicator::new(process.terminal, "reading the data directories");
    let work = async {
        let connection = (&request.connection).into();
        let api = Box::pin(connect(&connection, &process.env, process.home.as_deref())).await?;
        let api = api.showing_changes(args.write.show_requests);
        let named = args.target.as_ref().map(|target| target.name().to_owned());
        let target = cluster::target(&api, named, process.terminal).await?;
        let helpers = Helpers::new(&api, &target.namespace, process.clock, process.pace.check);
        let agree = async |planned: &[Helper]| {
            waiting.aside();
            printer.brief(|out| question(&target, planned, out));
            let answer = if args.write.yes {
                Confirmation::Yes
            } else {
                asker.confirm("Create these helper pods?", printer).await
            };
            waiting.back();
            match answer {
                Confirmation::Yes => Consent::Given,
                Confirmation::No => Consent::Declined,
                Confirmation::NoTerminal => Consent::NoTerminal,
            }
        };
        let depth = Depth {
            exec: true,
            pod_timeout: request.pod_timeout,
            clock: process.clock,
        };
        let name = args.target.as_ref();
        let options = Options {
            name,
            depth,
            recover: args.recover_positions,
            mode: mode(args.write.dry_run),
        };
        let run = limited(
            args.write.timeout,
            UNCHANGED,
            Box::pin(grastate::run(&api, &target, options, &helpers, agree)),
        );
        let report = until_interrupted(process.signals, run).await;
        // In any case, the helper pods are removed. After a second Ctrl-C, they end at their own deadline.
        let left = until_interrupted(process.signals, async {
            Ok(Box::pin(helpers.remove_all()).await)
        })
        .await;
        tidied(report, left, helpers.created_any())
    };
    let observed = run_async(false, waiting.during(Box::pin(work)));
    match observed {
        Ok((report, left)) => printer.show(&GrastateScreen::new(&report, &left, &flags)),
        Err(failure) => printer.fail(&failure),
    }
}

const UNCHANGED: &str = "data directories were changed only by the recovery that you confirmed";

const fn mode(dry_run: DryRun) -> Mode {
    match dry_run {
        DryRun::None => Mode::Do,
        DryRun::Client => Mode::Plan,
        DryRun::Server => Mode::Prove,
    }
}

/// The report and the helper pods that are left; a failure names them in its message.
fn tidied(
    report: Result<GrastateReport, Failure>,
    left: Result<Vec<String>, Failure>,
    created: bool,
) -> Result<(GrastateReport, Vec<String>), Failure> {
    let left = match (report, left) {
        (Ok(report), Ok(left)) => return Ok((report, left)),
        (Ok(_), Err(failure)) => return Err(failure),
        (Err(failure), _) if !created => return Err(failure),
        (Err(failure), Ok(left)) if left.is_empty() => {
            return Err(failure.and("no helper pod is left in the cluster"));
        }
        (Err(failure), Ok(left)) => (failure, left.join(", ")),
        (Err(failure), Err(_)) => (failure, "its helper pods".to_owned()),
    };
    Err(left.0.and(&format!(
        "not removed yet: {}, which end by themselves",
        left.1
    )))
}
