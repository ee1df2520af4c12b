//! `backup extract`.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::carry_out::backup::drill::Drill;
use crate::carry_out::backup::{DumpOptions, Order, To};
use crate::cli::Request;
use crate::cli::backup::{Beside, Extract};
use crate::decide::backup::databases::select_databases;
use crate::decide::backup::logs::{Window, window};
use crate::decide::backup::saved_accounts::AccountScope;
use crate::decide::route::MemberTraffic;
use crate::failure::{Exit, Failure};
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Method, listed};
use crate::model::snapshot::Snapshot;
use crate::output::Printer;
use crate::output::backup::StoredBackup;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, run_async};

use super::create::free;
use super::near::Near;
use super::site::{Site, failed};
use super::storages::Storages;
use super::stored::Rehearsal;

/// `backup extract`.
pub fn extract(
    request: &Request,
    args: &Extract,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let work = async {
        free(&args.to)?;
        let storages = Storages::new(request, &args.beside, process);
        let near = Near::get(&args.file, &storages, printer).await?;
        let site = Site::find(request, args.beside.like.as_ref(), near.cluster(), process).await?;
        let extraction = Extraction {
            near: &near,
            to: &args.to,
            to_time: args.to_time,
            databases: &args.database,
        };
        extraction
            .run(&site, &args.beside, request.pod_timeout, printer)
            .await
    };
    match run_async(false, work) {
        Ok(backup) => printer.show(&StoredBackup::new(&Place::Local(args.to.clone()), &backup)),
        Err(failure) => printer.fail(&failure),
    }
}

/// What of a backup becomes a dump.
pub(in crate::commands) struct Extraction<'a> {
    pub near: &'a Near,
    pub to: &'a Path,
    pub to_time: Option<Timestamp>,
    /// Empty: all.
    pub databases: &'a [String],
}

impl Extraction<'_> {
    pub(in crate::commands) async fn run(
        self,
        site: &Site<'_>,
        beside: &Beside,
        pod_timeout: Duration,
        printer: &mut Printer,
    ) -> Result<Backup, Failure> {
        let later = if let Some(until) = self.to_time {
            Some((site.with_logs(pod_timeout).await?, until))
        } else {
            None
        };
        let accepts = |backup: &Backup| {
            later.as_ref().map_or(Ok(()), |(seen, until)| {
                window(seen, backup, *until).map(drop)
            })
        };
        let extracting = async |drill: &Drill, backup: &Backup, printer: &mut Printer| {
            let as_of = match &later {
                Some((seen, until)) => (
                    *until,
                    Some(advanced(site, drill, seen, backup, *until, printer).await?),
                ),
                None => (backup.as_of(), backup.gtid.clone()),
            };
            let mut contents = drill.contents().await.map_err(|why| failed(&why))?;
            contents.databases =
                select_databases(contents.databases, self.databases, "the backup")?;
            contents.events.clone_from(&backup.contents.events);
            let names: Vec<&str> = contents
                .databases
                .iter()
                .map(|database| database.name.as_str())
                .collect();
            printer.progress(&format!(
                "dumping {} from the temporary server to {}",
                listed(&names),
                self.to.display()
            ));
            let told = printer.transfer(ExpectedSize::Uncompressed(contents.data_bytes()));
            let loaded = drill.loaded.get();
            let order = Order {
                api: drill.api(),
                pod: drill.pod.clone(),
                ip: None,
                member_traffic: MemberTraffic::Unknown,
                method: Method::Logical,
                has_binlog: false,
                contents,
                options: DumpOptions {
                    accounts: AccountScope::for_databases(self.databases),
                    is_frozen: true,
                    is_partial: loaded.is_some_and(|loaded| !loaded.drops_databases),
                    extra_views: loaded
                        .map_or_else(Vec::new, |loaded| loaded.unloaded_views.clone()),
                    ..DumpOptions::default()
                },
                origin: backup.origin.clone(),
                galera_position: backup.galera_position,
                as_of: Some(as_of),
                clock: site.process.clock,
            };
            order
                .make(To::Local(self.to), told)
                .await
                .map_err(|why| failed(&why))
        };
        let (_, _, made) = Rehearsal {
            near: self.near,
            starts: true,
            default_database: self.databases.first().map(String::as_str),
            accepts: &accepts,
        }
        .run(site, beside, printer, extracting)
        .await?;
        Ok(made)
    }
}

/// Applies the changes since the backup, and returns the GTID position that was reached.
async fn advanced(
    site: &Site<'_>,
    drill: &Drill,
    seen: &Snapshot,
    backup: &Backup,
    until: Timestamp,
    printer: &mut Printer,
) -> Result<String, Failure> {
    let Window { ordinal, since } = window(seen, backup, until)?;
    let pod = seen.pod_name(ordinal);
    printer.progress(&format!(
        "applying the changes after {since} from the binary logs of {pod}, which reach from the backup until now"
    ));
    let replay = drill.replay(&site.api, seen, backup, until).await.map_err(|why| {
        failed(&why).hint("the changes since this backup cannot be applied: choose a newer one, or leave out --to-time")
    })?;

    let applied = match &replay.last {
        Some(last) => format!("the last change is {}, from {}", last.gtid, last.at),
        None => format!("there was no change between the backup and {until}"),
    };
    let remaining = match &replay.next {
        Some(next) => format!("the next one is {}, from {}", next.gtid, next.at),
        None => format!("the binary logs of {pod} contain no later one"),
    };
    printer.progress(&format!("{applied}; {remaining}"));
    Ok(replay.last.map_or(since, |last| last.gtid))
}
