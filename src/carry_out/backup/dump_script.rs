//! Plans a dump, and turns the plan into calls of the functions in `dump.sh`.

use std::collections::BTreeSet;

use futures::future::try_join_all;

use crate::api::script::quoted;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::decide::backup::dump_plan::{DumpPlan, EventPass, plan_dump, unreplicated_rows};
use crate::decide::backup::rehearsal::DumpedView;
use crate::decide::backup::saved_accounts::{AccountScope, AccountSelection, managed_users};
use crate::decide::sql::synced;
use crate::model::backup::catalog::{Catalog, TableKind};
use crate::model::dump::quote_name;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::catalog::CatalogReader;

pub(super) const DUMP: &str = include_str!("dump.sh");

/// What a backup contains beside its databases, and how it is made.
#[derive(Clone, Debug, Default)]
pub struct DumpOptions {
    /// The other Synced members of a Galera cluster, with which unreplicated tables are compared.
    pub other_members: Vec<PodRef>,
    pub accounts: AccountScope,
    /// Users that the manager of the cluster creates. No dump contains them.
    pub managed_users: Vec<String>,
    /// No client writes to the databases. Only then are FLOAT values exact.
    pub is_frozen: bool,
    /// The dump has only parts of its databases, so it does not drop them.
    pub is_partial: bool,
    /// Views that the server does not have, and the dump creates at its end.
    pub extra_views: Vec<DumpedView>,
    /// What the server lacks, because the backup that it was started on does.
    pub left_out: Vec<String>,
}

impl DumpOptions {
    /// Those for a member of a cluster, without accounts.
    pub(super) fn of_member(snapshot: &Snapshot, ordinal: Ordinal) -> Self {
        let others = synced(snapshot)
            .into_iter()
            .filter(|other| *other != ordinal);
        Self {
            other_members: others
                .map(|other| PodRef::of(&snapshot.objects.stateful_set, other))
                .collect(),
            managed_users: managed_users(snapshot, ordinal),
            ..Self::default()
        }
    }
}

/// A dump that is about to be made.
#[derive(Clone, Debug, Default)]
pub(super) struct PreparedDump {
    plan: DumpPlan,
    /// With password hashes.
    accounts_sql: String,
    pub accounts: Vec<String>,
}

impl PreparedDump {
    pub(super) async fn read(
        api: &Api,
        pod: &PodRef,
        databases: &[String],
        options: &DumpOptions,
    ) -> Result<Self, Denied> {
        let mut reader = CatalogReader::open(api, pod, databases).await?;
        let catalog = reader.read_catalog().await?;
        let mut dump = Self {
            plan: plan_dump(&catalog, options.is_frozen),
            ..Self::default()
        };

        if options.accounts != AccountScope::None {
            match dump
                .add_accounts(&mut reader, &catalog, databases, options)
                .await
            {
                Err(Denied::Refused(error)) => {
                    let note = format!("the accounts, which cannot be read (error {error})");
                    dump.plan.left_out.push(note);
                }
                added => added?,
            }
        }
        reader.close();
        Ok(dump)
    }

    async fn add_accounts(
        &mut self,
        reader: &mut CatalogReader,
        catalog: &Catalog,
        databases: &[String],
        options: &DumpOptions,
    ) -> Result<(), Denied> {
        let mut relations = reader.read_privileges().await?;
        if options.accounts == AccountScope::OfDatabases {
            relations.extend(reader.read_definers().await?);
        }
        let selection = AccountSelection {
            relations: &relations,
            databases,
            managed_users: &options.managed_users,
        };
        let grantees = selection.grantees(options.accounts);
        let shown = reader.show_accounts(&grantees).await?;

        let tables: BTreeSet<_> = catalog
            .tables
            .iter()
            .filter(|table| table.kind != TableKind::BrokenView)
            .map(|table| table.name.clone())
            .chain(options.extra_views.iter().map(|view| view.name.clone()))
            .collect();
        let (sql, left_out) = selection.statements(&grantees, &shown, &tables);
        self.accounts_sql = sql;
        self.accounts = grantees.iter().map(ToString::to_string).collect();
        self.plan.left_out.extend(left_out);
        Ok(())
    }

    pub(super) fn left_out(&self) -> &[String] {
        &self.plan.left_out
    }

    /// The end of a script that sends the dump. `events`: those that run on any server.
    pub(super) fn call(
        &self,
        databases: &[String],
        events: &[String],
        options: &DumpOptions,
    ) -> String {
        let plan = &self.plan;
        let mut common: Vec<String> = plan
            .ignored_views
            .iter()
            .map(|view| format!("--ignore-table={view}"))
            .collect();
        if plan.with_history {
            common.push("--dump-history".to_owned());
        }
        let selection = format!("{} --databases -- \"$@\"", shell_words(&common));

        let mut passes = vec![format!(
            "print_tables {} {selection}",
            shell_words(&self.first_pass_options(options))
        )];
        for (table, query) in &plan.exact_rows {
            passes.push(print_text(&format!(
                "USE {};\n",
                quote_name(&table.database)
            )));
            let filter = format!("--where=0 UNION ALL {query}");
            let words = [
                filter,
                "--".to_owned(),
                table.database.clone(),
                table.name.clone(),
            ];
            passes.push(format!(
                "print_rows {}",
                shell_words(&[&common[..], &words].concat())
            ));
        }
        if !plan.exact_rows.is_empty() {
            passes.push(format!("print_objects --triggers {selection}"));
        }
        if plan.events == EventPass::Separate {
            passes.push(format!(
                "print_events {} {selection}",
                quoted(&enabling_program(events))
            ));
        }
        let extra_views = options.extra_views.iter();
        for view in extra_views.filter(|view| databases.contains(&view.name.database)) {
            let database = quote_name(&view.name.database);
            passes.push(print_text(&format!(
                "USE {database};\n{}\n;\n",
                view.definition
            )));
        }
        if passes.len() > 1 || !self.accounts_sql.is_empty() {
            passes.push(print_text(&format!(
                "{}-- Dump completed\n",
                self.accounts_sql
            )));
        }

        format!(
            "print_passes() {{\n{}\n}}\ndump {}",
            passes.join(" &&\n"),
            shell_words(databases)
        )
    }

    fn first_pass_options(&self, options: &DumpOptions) -> Vec<String> {
        let plan = &self.plan;
        let switches = [
            ("--add-drop-database", !options.is_partial),
            ("--events", plan.events == EventPass::WithTables),
            ("--triggers", plan.exact_rows.is_empty()),
        ];
        let late_rows = plan
            .exact_rows
            .iter()
            .map(|(table, _)| format!("--ignore-table-data={table}"));
        switches
            .into_iter()
            .filter(|(_, is_on)| *is_on)
            .map(|(switch, _)| switch.to_owned())
            .chain(late_rows)
            .collect()
    }
}

fn shell_words(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|word| quoted(word)).collect();
    words.join(" ")
}

/// A command on one line: a line of `text` must not end the script. `printf` is built into the shell, so no process has the text in argv.
fn print_text(text: &str) -> String {
    let escaped = text.replace('\\', r"\\").replace('\n', r"\n");
    format!("printf %b {}", quoted(&escaped))
}

/// A `sed` program that enables these events in a dump of a server that has them disabled.
fn enabling_program(events: &[String]) -> String {
    let escape = |letter: char| {
        let backslash = "/\\.*[]^$".contains(letter).then_some('\\');
        backslash.into_iter().chain([letter])
    };
    let command = |name: &String| {
        let name: String = name.replace('`', "``").chars().flat_map(escape).collect();
        format!(
            "/^\\/\\*!50106 CREATE\\*\\/ .* EVENT `{name}` ON SCHEDULE /s/ PRESERVE DISABLE ON SLAVE / PRESERVE ENABLE /\n"
        )
    };
    events
        .iter()
        .filter(|name| !name.contains('\n'))
        .map(command)
        .collect()
}

/// What a backup of the Galera member `source` lacks of the tables that differ between members.
pub(super) async fn compare_local_tables(
    api: &Api,
    source: &PodRef,
    others: &[PodRef],
    databases: &[String],
) -> Vec<String> {
    let read = async |pod: &PodRef| {
        let mut reader = CatalogReader::open(api, pod, databases).await?;
        let tables = reader.read_local_tables().await?;
        reader.close();
        Ok::<_, Denied>((pod.name.clone(), tables))
    };
    let compare = async {
        let own = read(source).await?;
        if own.1.is_empty() {
            return Ok(Vec::new());
        }
        let others = try_join_all(others.iter().map(read)).await?;
        Ok(unreplicated_rows(&own, &others))
    };

    if others.is_empty() {
        return Vec::new();
    }
    compare.await.unwrap_or_else(|denied: Denied| {
        vec![format!(
            "any rows that MyISAM or Aria tables have only on other members, which could not be compared: {}",
            Why::from(denied)
        )]
    })
}
