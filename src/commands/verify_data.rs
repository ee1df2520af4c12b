//! `verify-data`.

use std::time::{Duration, Instant};

use crate::api::PodRef;
use crate::api::connect::connect;
use crate::api::secret::with_password;
use crate::cli::{Request, VerifyData};
use crate::decide::sql::{On, SqlEffect, choose};
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::is_database_name;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;
use crate::observe::comparison::{Reader, compare};
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::verified::Verified;
use crate::process::{Process, limited, run_async};

use super::cluster::changed_target;

/// Between two lines about the progress.
const OFTEN: Duration = Duration::from_secs(10);

/// Compares the rows of all servers.
pub fn run(request: &Request, args: &VerifyData, process: &Process, printer: &mut Printer) -> Exit {
    let work = async {
        let api = connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        let api = with_password(api, request.password_from.as_ref(), false).await?;
        let target = changed_target(&api, args.target.as_ref(), false, process.terminal).await?;
        let depth = Depth {
            exec: true,
            pod_timeout: request.pod_timeout,
            clock: process.clock,
        };
        let seen = observe::cluster(&api, &target, depth).await?;
        let comparing = Box::pin(comparing(&api, &seen, args, printer));
        limited(args.timeout, "not all tables were compared", comparing).await
    };
    match run_async(process.signals, work) {
        Ok(verified) => printer.show(&verified),
        Err(failure) => printer.fail(&failure),
    }
}

async fn comparing(
    api: &crate::api::Api,
    seen: &Snapshot,
    args: &VerifyData,
    printer: &mut Printer,
) -> Result<Verified, Failure> {
    let topology = Topology::of(seen);
    if !matches!(topology, Topology::Galera | Topology::Replication { .. }) {
        let text = format!(
            "{} has no servers that replicate from each other, so there is nothing to compare",
            seen.target.name
        );
        return Err(Failure::new(Kind::Refused, text));
    }
    let is_galera = topology == Topology::Galera;
    let first = choose(seen, &On::Primary, SqlEffect::Reads)?.ordinal;
    let open = async |ordinal: Ordinal| {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        Reader::open(api, &pod, is_galera)
            .await
            .map_err(|denied| (pod.name, Why::from(denied).to_string()))
    };
    let mut reference = open(first).await.map_err(|(pod, why)| {
        Failure::new(Kind::Unobserved, format!("{pod} cannot be read: {why}"))
    })?;
    let (mut others, mut unread) = (Vec::new(), Vec::new());
    for (ordinal, member) in seen.expected().filter(|(ordinal, _)| *ordinal != first) {
        let opened = match &member.server.known() {
            Ok(_) => open(ordinal).await,
            Err(why) => Err((seen.pod_name(ordinal), why.to_string())),
        };
        match opened {
            Ok(reader) => others.push(reader),
            Err(problem) => unread.push(problem),
        }
    }
    if others.is_empty() && unread.is_empty() {
        let text = format!(
            "{} is the only server of {}, so there is nothing to compare",
            reference.pod, seen.target.name
        );
        return Err(Failure::new(Kind::Refused, text));
    }
    let tables = reference
        .tables()
        .await
        .map_err(|why| Failure::new(Kind::Unobserved, why))?;
    let wanted = |database: &String| args.database.is_empty() || args.database.contains(database);
    if let Some(missing) = args
        .database
        .iter()
        .find(|name| !tables.iter().any(|table| table.database == **name))
    {
        return Err(Failure::new(
            Kind::NotFound,
            format!("{} has no database {missing} with tables", reference.pod),
        ));
    }
    let tables: Vec<_> = tables
        .into_iter()
        .filter(|table| is_database_name(&table.database) && wanted(&table.database))
        .collect();
    let (mut last, mut rows, mut compared) = (Instant::now(), 0, Vec::new());
    for (index, table) in tables.iter().enumerate() {
        let told = |count: u64| {
            rows += count;
            if last.elapsed() >= OFTEN {
                last = Instant::now();
                printer.progress(&format!(
                    "{rows} rows so far; table {} of {}: {}.{}",
                    index + 1,
                    tables.len(),
                    table.database,
                    table.name
                ));
            }
        };
        compared.push(compare(&mut reference, &mut others, table, told).await);
    }
    Ok(Verified::new(
        &seen.target,
        &reference.pod,
        compared,
        unread,
    ))
}
