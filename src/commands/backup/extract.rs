//! `backup extract`.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::carry_out::backup::drill::Drill;
use crate::carry_out::backup::logs::Changes;
use crate::carry_out::backup::storage::stream::StreamWriter;
use crate::carry_out::backup::{DumpOptions, Order, To};
use crate::cli::Request;
use crate::cli::backup::{Beside, Extract};
use crate::decide::backup::databases::select_databases;
use crate::decide::backup::logs::scope::Scope;
use crate::decide::backup::saved_accounts::AccountScope;
use crate::decide::route::MemberTraffic;
use crate::failure::{Exit, Failure};
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Method, listed};
use crate::output::Printer;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, run_async};

use super::create::ensure_can_create;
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
        ensure_can_create(&Place::Local(args.to.clone()))?;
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
        Ok(backup) => printer.show_new_backup(&Place::Local(args.to.clone()), &backup),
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
        let changes = match self.to_time {
            Some(until) => Some((
                until,
                Box::pin(site.changes_until(&self.near.named, until, beside, pod_timeout, printer))
                    .await?,
            )),
            None => None,
        };
        let extracting = async |drill: &Drill, backup: &Backup, printer: &mut Printer| {
            let as_of = match &changes {
                Some((until, changes)) => {
                    (*until, Some(apply_changes(drill, changes, printer).await?))
                }
                None => (backup.as_of(), backup.gtid.clone()),
            };
            let mut contents = drill.contents().await.map_err(|why| failed(&why))?;
            contents.databases =
                select_databases(contents.databases, self.databases, "the backup")?;
            contents.has_all_databases =
                Some(self.databases.is_empty() && Scope::of(backup).is_complete());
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
            let stdout = (self.to == Path::new("-")).then(|| printer.take_stdout());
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
                    left_out: backup.left_out.clone(),
                    ..DumpOptions::default()
                },
                origin: backup.origin.clone(),
                galera_position: backup.galera_position,
                as_of: Some(as_of),
                clock: site.process.clock,
            };
            if let Some(stdout) = stdout {
                return Ok(order.stream(StreamWriter(stdout), told).await?);
            }
            order
                .make(To::Local(self.to), told)
                .await
                .map_err(|why| failed(&why))
        };
        let (_, _, made) = Rehearsal {
            near: self.near,
            starts: true,
            default_database: self.databases.first().map(String::as_str),
            accepts: &|_| Ok(()),
        }
        .run(site, beside, printer, extracting)
        .await?;
        Ok(made)
    }
}

/// Applies the changes since the backup, and returns the GTID position that was reached.
async fn apply_changes(
    drill: &Drill,
    changes: &Changes,
    printer: &mut Printer,
) -> Result<String, Failure> {
    printer.progress("applying the changes from the binary logs");
    drill.replay(changes).await.map_err(|why| {
        failed(&why).hint("choose an earlier time or another backup, or leave out --to-time")
    })?;
    Ok(changes.history.position.to_string())
}
