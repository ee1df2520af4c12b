//! The `verify-data` command.

pub mod args;
pub mod screen;

use api::process::progress::{ExpectedSize, Progress};
use api::process::{run_async, with_time_limit};
use api::{Api, PodRef};
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use diagnose::servers::version::unsupported::ensure_is_supported;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::cluster::verify_data::table::ComparableTable;
use model::cluster::verify_data::table_check::{MemberTables, StoredTable, TableCondition};
use model::fact::Why;
use model::failure::{Exit, Failure};
use model::names::Ordinal;
use observe::ObserveOptions;
use observe::inspect::verify_data::table_check::check_tables;
use observe::inspect::verify_data::{
    ComparedServerConnection, add_extra_definitions, compare_table,
};
use sql::statement::database_name::is_database_name;

use self::args::VerifyDataArgs;
use self::screen::VerifyDataReport;
use self::screen::checked_tables::TableCheckReport;
use crate::common::cluster::{connect_with_password, select_target_to_change};
use crate::common::context::CommandContext;
use crate::output::command_line::InheritedFlags;

/// Runs `verify-data`: compares the rows of all servers, and checks their tables on request.
pub fn run_verify_data(
    args: &VerifyDataArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        let api = connect_with_password(global, process, false).await?;
        let target =
            select_target_to_change(&api, args.target.as_ref(), false, process.terminal).await?;

        let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);
        let snapshot = observe::observe_cluster(&api, &target, observe_options).await?;
        ensure_is_supported(&snapshot)?;
        ensure_exec_is_permitted(&snapshot)?;
        if args.check_tables {
            let flags = InheritedFlags::of(global, false);
            let check = Box::pin(check_and_compare(&api, &snapshot, args, &flags));
            return with_time_limit(args.timeout, "not all tables were read", check).await;
        }
        let comparison = Box::pin(compare_servers(&api, &snapshot, &args.database));
        with_time_limit(args.timeout, "not all tables were compared", comparison).await
    };

    let verified = run_async(process.signals, work)?;
    Ok(printer.print_result(&verified))
}

async fn check_and_compare(
    api: &Api,
    snapshot: &Snapshot,
    args: &VerifyDataArgs,
    flags: &InheritedFlags,
) -> Result<VerifyDataReport, Failure> {
    let mut members = Vec::new();
    for (ordinal, member) in snapshot.expected_members() {
        let checked = match member.server.as_result() {
            Ok(server) => check_member(api, &PodRef::for_member(snapshot, ordinal), args)
                .await
                .map(|tables| {
                    let account = server
                        .limited_account
                        .as_ref()
                        .filter(|_| args.database.is_empty());
                    (
                        tables,
                        account.map(|user| format!("the account {user} may not see all tables")),
                    )
                }),

            Err(why) => Err(why.clone()),
        };
        let (tables, incomplete_reason) =
            checked.unwrap_or_else(|why| (Vec::new(), Some(why.to_string())));
        members.push(MemberTables {
            ordinal,
            tables,
            incomplete_reason,
        });
    }

    let name = &snapshot.target.name;
    if members.is_empty() {
        return Err(Failure::unobserved(format!("{name} runs no server")));
    }
    let is_missing = |database: &&String| {
        members.iter().all(|it| {
            it.incomplete_reason.is_none()
                && it
                    .tables
                    .iter()
                    .all(|(table, _)| table.database != **database)
        })
    };
    if let Some(missing) = args.database.iter().find(is_missing) {
        return Err(Failure::not_found(format!(
            "{name} has no database {missing} with tables that can be checked"
        )));
    }

    let check = TableCheckReport::new(snapshot, &members, flags);
    let replicates = matches!(
        Topology::from_snapshot(snapshot),
        Topology::Galera | Topology::Replication { .. }
    );
    // Reading a damaged table would start the server's automatic repair, which can lose rows.
    let mut report = if replicates && members.len() > 1 && check.is_intact != Some(false) {
        let compared = compare_servers(api, snapshot, &args.database).await;
        compared.unwrap_or_else(|failure| {
            VerifyDataReport::without_comparison(
                &snapshot.target,
                vec![(name.clone(), failure.message)],
            )
        })
    } else {
        VerifyDataReport::without_comparison(&snapshot.target, Vec::new())
    };
    report.table_check = Some(check);
    Ok(report)
}

async fn check_member(
    api: &Api,
    pod: &PodRef,
    args: &VerifyDataArgs,
) -> Result<Vec<(StoredTable, TableCondition)>, Why> {
    let is_selected = |table: &StoredTable| {
        is_database_name(&table.database)
            && (args.database.is_empty() || args.database.contains(&table.database))
    };
    let mut progress = None;
    let report_progress = |table: &StoredTable| {
        let subject = format!("checking {} on {}", table.qualified_name(), pod.name);
        progress.replace(Progress::start(subject, ExpectedSize::Unknown));
    };
    Ok(check_tables(api, pod, is_selected, report_progress).await?)
}

fn nothing_to_compare(snapshot: &Snapshot, message: String) -> Failure {
    let name = &snapshot.target.name;
    Failure::refused(message).with_hint(format!(
        "`kubectl mariadb verify-data {name} --check-tables` looks for damaged tables"
    ))
}

pub(super) fn ensure_comparable(snapshot: &Snapshot) -> Result<(), Failure> {
    if matches!(
        Topology::from_snapshot(snapshot),
        Topology::Galera | Topology::Replication { .. }
    ) {
        return Ok(());
    }
    let name = &snapshot.target.name;
    let text = format!(
        "{name} has no servers that replicate from each other, so there is nothing to compare"
    );
    Err(nothing_to_compare(snapshot, text))
}

/// Compares the rows of `databases`, or of all if it is empty.
pub(super) async fn compare_servers(
    api: &Api,
    snapshot: &Snapshot,
    databases: &[String],
) -> Result<VerifyDataReport, Failure> {
    ensure_comparable(snapshot)?;
    let is_galera = Topology::from_snapshot(snapshot) == Topology::Galera;
    let primary = choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)?.ordinal;
    let open_reader = async |ordinal: Ordinal| {
        let pod = PodRef::for_member(snapshot, ordinal);
        ComparedServerConnection::open(api, &pod, is_galera)
            .await
            .map_err(|denied| (pod.name, denied.to_string()))
    };
    let mut reference = open_reader(primary)
        .await
        .map_err(|(pod, why)| Failure::unobserved(format!("{pod} cannot be read: {why}")))?;

    let mut others = Vec::new();
    let mut unread_members = Vec::new();
    for (ordinal, member) in snapshot
        .expected_members()
        .filter(|(ordinal, _)| *ordinal != primary)
    {
        let opened = match &member.server.as_result() {
            Ok(_) => open_reader(ordinal).await,
            Err(why) => Err((snapshot.pod_name(ordinal), why.to_string())),
        };
        match opened {
            Ok(mut reader) => {
                reader.disable_binary_log().await;
                others.push(reader);
            }
            Err(problem) => unread_members.push(problem),
        }
    }
    if others.is_empty() && unread_members.is_empty() {
        let text = format!(
            "{} is the only server of {}, so there is nothing to compare",
            reference.pod, snapshot.target.name
        );
        return Err(nothing_to_compare(snapshot, text));
    }

    let tables = reference
        .list_tables()
        .await
        .map_err(|why| Failure::unobserved(why.to_string()))?;
    let is_selected = |table: &ComparableTable| {
        is_database_name(&table.database)
            && (databases.is_empty() || databases.contains(&table.database))
    };
    if let Some(missing) = databases
        .iter()
        .find(|name| !tables.iter().any(|table| table.database == **name))
    {
        return Err(Failure::not_found(format!(
            "{} has no database {missing} with tables",
            reference.pod
        )));
    }
    let tables: Vec<_> = tables.into_iter().filter(is_selected).collect();

    let (mut rows, mut progress) = (0, None);
    let mut compared = Vec::new();
    for (index, table) in tables.iter().enumerate() {
        let report_progress = |count: u64| {
            rows += count;
            let (number, total) = (index + 1, tables.len());
            let (database, name) = (&table.database, &table.name);
            let subject =
                format!("{rows} rows so far; table {number} of {total}: {database}.{name}");
            progress.replace(Progress::start(subject, ExpectedSize::Unknown));
        };
        compared.push(compare_table(&mut reference, &mut others, table, report_progress).await);
    }

    for other in &mut others {
        let listed =
            add_extra_definitions(&mut reference, other, &tables, is_selected, &mut compared);
        if let Err(why) = listed.await {
            unread_members.push((other.pod.clone(), why.to_string()));
        }
    }

    Ok(VerifyDataReport::new(
        &snapshot.target,
        &reference.pod,
        compared,
        unread_members,
    ))
}
