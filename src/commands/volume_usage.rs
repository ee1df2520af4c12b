//! The `pvc usage` command.

use super::cluster::connect_and_select;
use crate::cli::CommandLine;
use crate::cli::pvc::PvcUsageArgs;
use crate::failure::Exit;
use crate::observe::volumes::volume_contents::list_server_folders;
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
        let (api, name) = connect_and_select(request, args.target.as_ref(), process).await?;
        let snapshot = observe::observe_named_cluster(&api, &name, observe_options).await?;
        let listings = list_server_folders(&api, &snapshot).await;
        Ok(VolumeUsageReport::new(&snapshot, listings))
    };

    match run_async(process.signals, Box::pin(work)) {
        Ok(report) => printer.print_result(&report),
        Err(failure) => printer.print_failure(&failure),
    }
}
