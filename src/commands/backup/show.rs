//! `backup show`.

use crate::cli::Request;
use crate::cli::backup::ShowArgs;
use crate::failure::Exit;
use crate::observe::cron_jobs::backup_cron_jobs;
use crate::output::Printer;
use crate::output::backup_status::BackupSummary;
use crate::process::{Process, run_async};

use super::site::Site;

/// `backup show`.
pub fn show(request: &Request, args: &ShowArgs, process: &Process, printer: &mut Printer) -> Exit {
    let work = async {
        let site = Site::find(request, args.target.as_ref(), None, process).await?;
        let seen = site.with_logs(request.pod_timeout).await?;
        let cron_jobs = backup_cron_jobs(&site.api, &seen).await;
        let named = if let Some(place) = &args.from {
            Some((place.to_string(), site.described(place).await?))
        } else {
            None
        };
        Ok(BackupSummary::new(&seen, &cron_jobs, named))
    };
    match run_async(false, work) {
        Ok(summary) => printer.show(&summary),
        Err(failure) => printer.fail(&failure),
    }
}
