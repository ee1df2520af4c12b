//! Plans a dump, and turns the plan into calls of the functions in `dump.sh`.

use std::collections::BTreeSet;

use futures::future::try_join_all;

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::backup::dump_plan::{DumpPlan, EventDumpMode, describe_unreplicated_rows, plan_dump};
use diagnose::backup::saved_accounts::{
    AccountScope, AccountSelection, describe_unknown_definitions, managed_users,
};
use diagnose::backup::trial_load::DumpedView;
use diagnose::servers::server_choice::synced_members;
use model::backup::catalog::{DumpCatalog, TableKind};
use model::backup::{DEFINITIONS_SCRIPT, INEXACT_PARTS_SCRIPT};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::quote::{quote_name, quote_string, shell_quote};

use observe::backup::catalog::CatalogReader;

pub(super) const DUMP_SCRIPT: &str = include_str!("dump.sh");

/// Options for a logical backup: what it contains besides its databases, and how it is made.
#[derive(Clone, Debug, Default)]
pub struct DumpOptions {
    /// The other Synced members of a Galera cluster. Tables that Galera does not replicate are
    /// compared with their copies on these members.
    pub other_members: Vec<PodRef>,
    pub accounts_to_include: AccountScope,
    /// Database users that the cluster's operator or chart creates. They are left out of every
    /// dump.
    pub managed_users: Vec<String>,
    /// Whether the databases are known to receive no writes during the dump. FLOAT values can only
    /// be dumped exactly in that case.
    pub has_no_concurrent_writes: bool,
    /// Whether the dump contains only some of the objects in its databases. A partial dump has no
    /// `DROP DATABASE` statements.
    pub is_partial: bool,
    /// Extra view definitions to append to the dump. These views do not exist on the server.
    pub extra_views: Vec<DumpedView>,
    /// Notes on what is missing from the backup that the server was started from. A dump of the
    /// server lacks the same things. Empty if the server was not started from a backup.
    pub omissions_of_original_backup: Vec<String>,
    pub is_original_backup_incomplete: bool,
}

impl DumpOptions {
    /// Returns the options for a dump of a cluster member, without accounts.
    pub fn for_member(snapshot: &Snapshot, ordinal: Ordinal) -> Self {
        let others = synced_members(snapshot)
            .into_iter()
            .filter(|other| *other != ordinal);
        Self {
            other_members: others
                .map(|other| PodRef::for_member(snapshot, other))
                .collect(),
            managed_users: managed_users(snapshot, ordinal),
            ..Self::default()
        }
    }
}

/// A dump that is about to be made.
#[derive(Clone, Debug, Default)]
pub(super) struct PreparedDump {
    pub plan: DumpPlan,
    /// The statements that create the accounts. They contain password hashes.
    accounts_sql: String,
    skips_routines: bool,
    checks_definitions: bool,
    pub account_names: Vec<String>,
}

impl PreparedDump {
    pub(super) async fn prepare(
        api: &Api,
        pod: &PodRef,
        databases: &[String],
        is_whole_server: bool,
        options: &DumpOptions,
    ) -> Result<Self, ChangeFailure> {
        let mut reader = CatalogReader::open(api, pod, databases).await?;
        let catalog = reader.read_catalog().await?;
        let mut dump = Self {
            plan: plan_dump(&catalog, options.has_no_concurrent_writes),
            checks_definitions: catalog.has_question_marks,
            ..Self::default()
        };

        let wants_accounts = options.accounts_to_include != AccountScope::None;
        if reader.is_account_limited {
            let hidden = reader.describe_hidden_parts(api, pod, databases, is_whole_server);
            dump.plan.missing_parts.extend(hidden.await?);
            dump.skips_routines = reader.has_unreadable_routines().await?;
            if dump.skips_routines {
                let note = "the routines, because the account may not read those of other definers";
                dump.plan.missing_parts.push(note.to_owned());
            }
            if wants_accounts {
                let note = "the accounts, which only an administrator may read";
                dump.plan.omission_notes.push(note.to_owned());
            }
        } else if wants_accounts {
            match dump
                .add_accounts(&mut reader, &catalog, databases, options)
                .await
            {
                Err(error @ (ChangeFailure::Rejected(_) | ChangeFailure::SqlError { .. })) => {
                    let note = format!("the accounts, which cannot be read (error {error})");
                    dump.plan.missing_parts.push(note);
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
        catalog: &DumpCatalog,
        databases: &[String],
        options: &DumpOptions,
    ) -> Result<(), ChangeFailure> {
        let mut relations = reader.read_privileges().await?;
        if options.accounts_to_include == AccountScope::RelatedToDatabases {
            relations.extend(reader.read_definers().await?);
        }
        let selection = AccountSelection {
            grantee_relations: &relations,
            databases,
            managed_users: &options.managed_users,
        };
        let grantees = selection.select_grantees(options.accounts_to_include);
        let account_definitions = reader.show_accounts(&grantees).await?;

        let tables: BTreeSet<_> = catalog
            .tables
            .iter()
            .filter(|table| !matches!(table.kind, TableKind::BrokenView | TableKind::BrokenMerge))
            .map(|table| table.name.clone())
            .chain(options.extra_views.iter().map(|view| view.name.clone()))
            .collect();

        let (sql, omissions) =
            selection.build_sql_and_notes(&grantees, &account_definitions, &tables);
        self.accounts_sql = sql;
        self.account_names = grantees.iter().map(ToString::to_string).collect();
        self.plan.omission_notes.extend(omissions);
        self.plan
            .missing_parts
            .extend(describe_unknown_definitions(&account_definitions));
        Ok(())
    }

    /// Builds the shell commands that produce and send the dump; they go at the end of a script.
    /// `events` names the scheduled events that are enabled on at least one server.
    pub(super) fn shell_commands(
        &self,
        databases: &[String],
        events: &[(Option<&str>, &str)],
        options: &DumpOptions,
    ) -> String {
        let plan = &self.plan;
        let mut common_options: Vec<String> = plan
            .unreadable_objects
            .iter()
            .map(|name| format!("--ignore-table={name}"))
            .collect();
        if plan.includes_row_history {
            common_options.push("--dump-history".to_owned());
        }
        let selection = format!(
            "{} --databases -- \"$@\"",
            quote_shell_words(&common_options)
        );

        let mut passes = vec![format!(
            "print_tables {} {selection}",
            quote_shell_words(&self.main_mariadb_dump_flags(options))
        )];
        for (table, query) in &plan.exact_float_queries {
            passes.push(printf_command(&format!(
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
                quote_shell_words(&[&common_options[..], &words].concat())
            ));
        }
        if !plan.exact_float_queries.is_empty() {
            passes.push(format!("print_objects --triggers {selection}"));
        }
        if plan.event_dump_mode == EventDumpMode::AfterRows {
            passes.push(format!(
                "print_events {} {selection}",
                shell_quote(&sed_program_to_enable_events(events))
            ));
        }

        let extra_views = options.extra_views.iter();
        for view in extra_views.filter(|view| databases.contains(&view.name.database)) {
            let database = quote_name(&view.name.database);
            passes.push(printf_command(&format!(
                "USE {database};\n{}\n;\n",
                view.definition
            )));
        }

        if passes.len() > 1 || !self.accounts_sql.is_empty() {
            passes.push(printf_command(&format!(
                "{}-- Dump completed\n",
                self.accounts_sql
            )));
        }

        let names = quote_string(&serde_json::json!(databases).to_string());
        let print_script = |script| printf_command(&format!("SET @databases = {names};\n{script}"));
        if self.checks_definitions {
            passes.insert(
                0,
                format!(
                    "corrections=$({} | read_corrections)",
                    print_script(DEFINITIONS_SCRIPT)
                ),
            );
        }
        if plan.may_be_inexact {
            passes.push(format!(
                "{} | report_inexact_parts",
                print_script(INEXACT_PARTS_SCRIPT)
            ));
        }
        format!(
            "print_passes() {{\n{}\n}}\ndump {}",
            passes.join(" &&\n"),
            quote_shell_words(databases)
        )
    }

    fn main_mariadb_dump_flags(&self, options: &DumpOptions) -> Vec<String> {
        let plan = &self.plan;
        let switches = [
            // Loading the dump must not drop the routines that it lacks.
            (
                "--add-drop-database",
                !options.is_partial && !self.skips_routines,
            ),
            ("--skip-routines", self.skips_routines),
            (
                "--events",
                plan.event_dump_mode == EventDumpMode::WithTables,
            ),
            ("--triggers", plan.exact_float_queries.is_empty()),
        ];

        let ignore_data_options = plan
            .exact_float_queries
            .iter()
            .map(|(table, _)| format!("--ignore-table-data={table}"));

        switches
            .into_iter()
            .filter(|(_, is_on)| *is_on)
            .map(|(switch, _)| switch.to_owned())
            .chain(ignore_data_options)
            .collect()
    }
}

fn quote_shell_words(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
    words.join(" ")
}

/// Builds a shell command that prints `text`. The command is a single line, so that no line of
/// `text` can end the script. It uses the shell's built-in `printf`, which keeps the text out of
/// process lists.
fn printf_command(text: &str) -> String {
    let escaped = text.replace('\\', r"\\").replace('\n', r"\n");
    format!("printf %b {}", shell_quote(&escaped))
}

/// Builds a `sed` program that rewrites a dump so that the scheduled `events` are enabled in it. It
/// is for dumps of a server on which they are disabled.
fn sed_program_to_enable_events(events: &[(Option<&str>, &str)]) -> String {
    let escape = |letter: char| {
        if "/\\.*[]^$".contains(letter) {
            vec!['\\', letter]
        } else {
            vec![letter]
        }
    };
    let pattern = |name: &str| String::from_iter(quote_name(name).chars().flat_map(escape));
    // The hold space has the latest `USE`.
    let command = |(database, name): &(Option<&str>, &str)| {
        let database = database
            .filter(|it| !it.contains('\n'))
            .map_or_else(|| "^".to_owned(), |it| format!("^USE {};", pattern(it)));
        format!(
            "/^\\/\\*!50106 CREATE\\*\\/ .* EVENT {} ON SCHEDULE /{{x;/{database}/{{x;s/ PRESERVE DISABLE ON SLAVE / PRESERVE ENABLE /;x;}};x;}}\n",
            pattern(name)
        )
    };

    let commands = events.iter().filter(|it| !it.1.contains('\n')).map(command);
    std::iter::once("/^USE `/h\n".to_owned())
        .chain(commands)
        .collect()
}

/// Compares the tables that Galera does not replicate between the member `source` and the members
/// `others`. Returns notes about rows that a backup of `source` would miss.
pub(super) async fn compare_unreplicated_tables(
    api: &Api,
    source: &PodRef,
    others: &[PodRef],
    databases: &[String],
) -> Vec<String> {
    let read_tables = async |pod: &PodRef| {
        let mut reader = CatalogReader::open(api, pod, databases).await?;
        let tables = reader.read_unreplicated_tables().await?;
        reader.close();
        Ok::<_, ChangeFailure>((pod.name.clone(), tables))
    };
    let compare = async {
        let source_tables = read_tables(source).await?;
        if source_tables.1.is_empty() {
            return Ok(Vec::new());
        }
        let others = try_join_all(others.iter().map(read_tables)).await?;
        Ok(describe_unreplicated_rows(&source_tables, &others))
    };

    if others.is_empty() {
        return Vec::new();
    }
    compare.await.unwrap_or_else(|denied: ChangeFailure| {
        vec![format!(
            "any rows that MyISAM or Aria tables have only on other members, which could not be compared: {denied}"
        )]
    })
}
