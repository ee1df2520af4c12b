//! `pvc list`.

use crate::api::connect::connect;
use crate::api::objects::Scope;
use crate::api::secret::with_password;
use crate::carry_out::helper::Helpers;
use crate::carry_out::volumes::list;
use crate::carry_out::{Consent, Mode};
use crate::cli::Request;
use crate::cli::pvc::PvcListArgs;
use crate::cli::write::DryRun;
use crate::decide::helper::Helper;
use crate::failure::{Exit, Failure};
use crate::model::names::Target;
use crate::observe::Depth;
use crate::output::Printer;
use crate::output::progress::WaitIndicator;
use crate::output::prompt::{Asker, Confirmation};
use crate::output::volumes::{VolumeList, helper_question};
use crate::process::{Process, limited, run_async, until_interrupted};

pub fn list(
    request: &Request,
    args: &PvcListArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let (mut asker, waiting) = (
        Asker::new(process),
        WaitIndicator::new(process.terminal, "reading volumes"),
    );
    let depth = Depth {
        exec: true,
        pod_timeout: request.pod_timeout,
        clock: process.clock,
    };
    let mut agree = async |target: &Target, planned: &[Helper]| {
        waiting.aside();
        printer.brief(|out| helper_question(target, planned, out));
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
    let work = async {
        let api = Box::pin(connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        ))
        .await?;
        let api = with_password(api, request.password_from.as_ref(), args.all_namespaces)
            .await?
            .showing_changes(args.write.show_requests);
        let namespace = api.namespace().to_owned();
        let helpers = Helpers::new(&api, &namespace, process.clock, process.pace.check);
        let scope = if args.all_namespaces {
            Scope::AllNamespaces
        } else {
            Scope::Namespace(&namespace)
        };
        let listing = list::Listing {
            api: &api,
            scope,
            only: args.target.as_ref(),
            inspect: args.inspect,
            depth,
            mode: mode(args.write.dry_run),
            helpers: &helpers,
        };
        let run = limited(
            args.write.timeout,
            "nothing was changed",
            Box::pin(listing.run(&mut agree)),
        );
        let found = until_interrupted(process.signals, run).await;
        let left = until_interrupted(process.signals, async {
            Ok(Box::pin(helpers.remove_all()).await)
        })
        .await;
        tidied(found, left)
    };
    let found = run_async(false, waiting.during(Box::pin(work)));
    match found {
        Ok((found, left)) => printer.show(&VolumeList::new(&found, left)),
        Err(failure) => printer.fail(&failure),
    }
}

const fn mode(dry_run: DryRun) -> Mode {
    match dry_run {
        DryRun::None => Mode::Do,
        DryRun::Client => Mode::Plan,
        DryRun::Server => Mode::Prove,
    }
}

/// The result and the helper pods that are left; a failure names them in its message.
fn tidied<T>(
    found: Result<T, Failure>,
    left: Result<Vec<String>, Failure>,
) -> Result<(T, Vec<String>), Failure> {
    match (found, left) {
        (Ok(found), Ok(left)) => Ok((found, left)),
        (Ok(_), Err(failure)) => Err(failure),
        (Err(failure), Ok(left)) if left.is_empty() => Err(failure),
        (Err(failure), Ok(left)) => Err(failure.and(&format!(
            "not removed yet: {}, which end by themselves",
            left.join(", ")
        ))),
        (Err(failure), Err(_)) => {
            Err(failure.and("its helper pods may still exist; they end by themselves"))
        }
    }
}
