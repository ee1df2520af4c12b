//! Tells the recipe of a dump what to do, and finds what it cannot see.

use futures::future::try_join_all;
use serde_json::json;

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::backup::saved_accounts::AccountScope;
use diagnose::backup::trial_load::DumpedView;
use diagnose::backup::unreplicated_rows::describe_unreplicated_rows;
use diagnose::manager::managed_users;
use diagnose::servers::server_choice::synced_members;
use model::backup::recipe::SQL_FILES;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::quote::{quote_name, quote_string};

use observe::backup::catalog::CatalogReader;

use super::BackupTask;

pub(super) const RUN_DUMP_SCRIPT: &str = include_str!("dump.sh");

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
    /// Whether the databases are known to receive no writes during the dump.
    pub has_no_concurrent_writes: bool,
    /// Whether no event of the dump runs where it is loaded, until a move releases it.
    pub holds_events: bool,
    /// Whether the account may not read the database `mysql`.
    pub is_account_limited: bool,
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
            is_account_limited: responding_server(snapshot, ordinal)
                .is_some_and(|server| server.limited_account.is_some()),
            ..Self::default()
        }
    }
}

pub(crate) struct DumpAttempt {
    /// Counts from 1.
    pub(super) number: u32,
    /// The marks of the tables that have disturbed the earlier attempts.
    pub(super) read_first: String,
}

impl DumpAttempt {
    pub(crate) const FIRST: Self = Self {
        number: 1,
        read_first: String::new(),
    };
}

impl BackupTask<'_> {
    /// The shell variables that `recipe/dump.sh` lists.
    pub(super) fn recipe_variables(&self, attempt: &DumpAttempt) -> Vec<(String, String)> {
        let options = &self.options;
        let databases = self.database_names();
        let extra_views: Vec<&DumpedView> = (options.extra_views.iter())
            .filter(|view| databases.contains(&view.name.database))
            .collect();
        let view_names: Vec<String> = extra_views.iter().map(|view| view.name.to_sql()).collect();
        let view_definitions = extra_views.iter().map(|view| {
            let database = quote_name(&view.name.database);
            format!("USE {database};\n{}\n;\n", view.definition)
        });

        let list = |names: &[String]| quote_string(&json!(names).to_string());
        let request = format!(
            "@selected = {}, @attempt = {}, @read_first = {}, @drops_databases = {}, @is_quiet = {}, \
             @has_position = {}, @accounts = '{}', @managed_users = {}, @extra_views = {}",
            match self.contents.has_all_databases {
                Some(true) => "NULL".to_owned(),
                _ => list(&databases),
            },
            attempt.number,
            quote_string(&attempt.read_first),
            !options.is_partial,
            options.has_no_concurrent_writes,
            self.has_binlog,
            options.accounts_to_include.recipe_word(),
            list(&options.managed_users),
            list(&view_names),
        );
        let events = if options.holds_events {
            SED_PROGRAM_TO_HOLD_EVENTS.to_owned()
        } else {
            sed_program_to_enable_events(&self.contents.enabled_events())
        };

        let mut variables = vec![
            ("dump_request".to_owned(), request),
            ("event_corrections".to_owned(), events),
            ("extra_definitions".to_owned(), view_definitions.collect()),
        ];
        variables.extend(SQL_FILES.map(|(file, text)| (file.replace('.', "_"), text.to_owned())));
        variables
    }

    /// Describes what the server hides from an application's account, without an error.
    pub(super) async fn describe_hidden_parts(&self) -> Result<Vec<String>, ChangeFailure> {
        if !self.options.is_account_limited {
            return Ok(Vec::new());
        }
        let databases = self.database_names();
        let is_whole_server = self.contents.has_all_databases == Some(true);
        let mut reader = CatalogReader::open(self.api, &self.pod, &databases).await?;
        let parts = reader
            .describe_hidden_parts(self.api, &self.pod, &databases, is_whole_server)
            .await?;
        reader.close();
        Ok(parts)
    }
}

/// Changes the status alone, and not the same words in the comment or the body of an event.
const SED_PROGRAM_TO_HOLD_EVENTS: &str = r"/^\/\*!50106 CREATE\*\/ .* ON SCHEDULE /{/ PRESERVE DISABLE .* PRESERVE ENABLE /!s/ PRESERVE ENABLE / PRESERVE DISABLE ON SLAVE /;}";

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
