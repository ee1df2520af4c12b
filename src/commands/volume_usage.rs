//! The `pvc usage` command.

use super::cluster::select_target;
use crate::api::connect::connect;
use crate::api::secret::with_password_from_secret;
use crate::cli::CommandLine;
use crate::cli::pvc::PvcUsageArgs;
use crate::failure::Exit;
use crate::observe::volume_contents::list_server_folders;
use crate::observe::{self, ObserveOptions};
use crate::output::Printer;
use crate::output::volume_usage::VolumeUsageReport;
use crate::process::{Process, run_async};

pub fn run_pvc_usage(
    request: &CommandLine,
    args: &PvcUsageArgs,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let observe_options = ObserveOptions::new(request.pod_timeout, process.clock);

    let work = async {
        let flags = (&request.connection).into();
        let api = connect(&flags, &process.env, process.home.as_deref()).await?;
        let api = with_password_from_secret(api, request.password_from.as_ref(), false).await?;
        let name = args.target.as_ref().map(|target| target.name().to_owned());
        let target = select_target(&api, name, process.terminal).await?;

        let snapshot = observe::observe_cluster(&api, &target, observe_options).await?;
        if let Some(name) = &args.target {
            observe::ensure_kind_matches(name, &snapshot)?;
        }
        let listings = list_server_folders(&api, &snapshot).await;
        Ok(VolumeUsageReport::new(&snapshot, listings))
    };

    match run_async(process.signals, Box::pin(work)) {
        Ok(report) => printer.print_result(&report),
        Err(failure) => printer.print_failure(&failure),
    }
}
