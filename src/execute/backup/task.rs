//! What a backup contains, and the script that makes it on a server.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;

use api::exec::in_pod::run_script_for_text;
use api::exec::transfer::find_reported_value;
use api::process::Clock;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::backup::source::CatchUpTarget;
use diagnose::manifests::helper::SHARED_SHELL_FUNCTIONS;
use model::backup::catalog::QualifiedName;
use model::backup::recipe::DUMP_SCRIPT;
use model::backup::{
    BackupContents, BackupCreationMethod, BackupDescription, BackupFileInfo, BackupOrigin,
    Compression, Database,
};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::position::GaleraPosition;
use model::names::Ordinal;
use model::replication::log_event::LogPosition;

use observe::backup::schemas::{SCHEMAS_QUERY, ServerSchemas};

use super::dump_script::DumpAttempt;
use super::dump_script::{DumpOptions, RUN_DUMP_SCRIPT, compare_unreplicated_tables};
use super::{BackupCreationError, SEND_BACKUP_SCRIPT, now_in_whole_seconds};
use crate::backup::storage::encryption::BackupKey;
use crate::client_site::{ClientSite, ClientTarget};
use crate::executor::server::SqlConnection;
use crate::replication::seed::PHYSICAL_COPY_SCRIPT;

/// How long a server may take to apply what the other servers have committed.
const CATCH_UP_TIMEOUT_SECONDS: u32 = 60;
/// How long a server may take to list its tables.
const PREDICTION_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits until the server has caught up to `awaited`, and then lists its databases, including the
/// system databases.
pub async fn read_server_contents(
    api: &Api,
    pod: &PodRef,
    awaited: &CatchUpTarget,
) -> Result<BackupContents, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    match awaited {
        CatchUpTarget::Nothing => {}
        // With this setting, the next query waits until the member has caught up.
        CatchUpTarget::GaleraCommits => drop(
            connection
                .execute("SET SESSION wsrep_sync_wait = 1")
                .await?,
        ),
        CatchUpTarget::PrimaryPosition(position) => {
            let rows = connection
                .execute(&format!(
                    "SELECT MASTER_GTID_WAIT('{position}', {CATCH_UP_TIMEOUT_SECONDS})"
                ))
                .await?;
            if rows.first().and_then(|row| row.first()?.as_deref()) != Some("0") {
                let why = format!(
                    "{} has not applied {position} of its primary within {CATCH_UP_TIMEOUT_SECONDS} s",
                    pod.name
                );
                return Err(ChangeFailure::Rejected(why));
            }
        }
    }

    let setting_query = "SELECT @@lower_case_table_names";
    connection
        .read_ahead(&[SCHEMAS_QUERY, setting_query])
        .await?;
    let databases = ServerSchemas::read(api, pod, &mut connection)
        .await?
        .databases;
    let setting_rows = connection.execute(setting_query).await?;
    connection.close();

    let lower_case_table_names = setting_rows
        .concat()
        .pop()
        .flatten()
        .and_then(|setting| setting.parse().ok())
        .ok_or_else(|| {
            ChangeFailure::OutcomeUnknown("lower_case_table_names is not readable".to_owned())
        })?;
    Ok(BackupContents {
        databases,
        lower_case_table_names,
        ..BackupContents::default()
    })
}

/// Returns the database and name of each event that is enabled on any server that is not a replica.
/// Servers that cannot be queried are skipped.
pub(crate) async fn read_enabled_events(api: &Api, snapshot: &Snapshot) -> Vec<(String, String)> {
    let answers = ask_for_enabled_events(api, snapshot).await;
    answers.into_iter().flatten().flatten().collect()
}

/// The same, but each of those servers has to answer.
pub(crate) async fn read_all_enabled_events(
    api: &Api,
    snapshot: &Snapshot,
) -> Result<Vec<(String, String)>, ChangeFailure> {
    let answers = ask_for_enabled_events(api, snapshot).await.into_iter();
    Ok(answers.collect::<Result<Vec<_>, _>>()?.concat())
}

async fn ask_for_enabled_events(
    api: &Api,
    snapshot: &Snapshot,
) -> Vec<Result<Vec<(String, String)>, ChangeFailure>> {
    const QUERY: &str =
        "SELECT EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'";

    let sources = (snapshot.servers_by_member()).filter(|(_, server)| server.channels.is_empty());
    let queries = sources.map(async |(member, _)| {
        let mut connection =
            SqlConnection::open_read_only(api, &PodRef::for_member(snapshot, member)).await?;
        let rows = connection.execute(QUERY).await?;
        connection.close();
        let names = rows.into_iter().filter_map(|row| {
            let [database, name] = row.try_into().ok()?;
            database.zip(name)
        });
        Ok(names.collect())
    });
    join_all(queries).await
}

/// A backup to be made: the source server, the method and the contents.
pub struct BackupTask<'a> {
    pub api: &'a Api,
    pub pod: PodRef,
    /// `None` for a temporary server.
    pub member: Option<ClientTarget<'a>>,
    pub method: BackupCreationMethod,
    /// Whether the server's binary log records every change. Only then can a dump contain the GTID
    /// position of its data.
    pub has_binlog: bool,
    pub contents: BackupContents,
    pub options: DumpOptions,
    pub key: Option<BackupKey>,
    pub origin: Option<BackupOrigin>,
    pub galera_position: Option<GaleraPosition>,
    /// The point in time that the backed-up data represents, and the GTID position of that data. It
    /// is set only for a backup of a temporary server.
    pub data_time_and_gtid: Option<(Timestamp, Option<String>)>,
    pub clock: Clock,
}

/// A backup that was transferred completely, with what its script reported.
pub(super) struct TransferredBackup {
    pub file_info: BackupFileInfo,
    pub omissions: Vec<String>,
    pub is_incomplete: bool,
    pub accounts: Vec<String>,
    /// The databases at the instant of a dump. Empty for other methods.
    pub databases: Vec<Database>,
    pub gtid: Option<String>,
    pub log_position: Option<LogPosition>,
    /// When a physical backup ended. The time is from the server's clock, like the timestamps in
    /// binary logs.
    pub ended_at: Option<Timestamp>,
}

impl<'a> BackupTask<'a> {
    /// Creates the task for a logical backup of a cluster member.
    ///
    /// # Errors
    /// If the state of the member's server is unknown.
    pub fn for_member(
        api: &'a Api,
        snapshot: &'a Snapshot,
        ordinal: Ordinal,
        clock: Clock,
    ) -> Result<Self, Why> {
        let pod = PodRef::for_member(snapshot, ordinal);

        let server = snapshot
            .members
            .get(&ordinal)
            .map(|member| member.server.as_result())
            .transpose()
            .map_err(Clone::clone)?;
        let server =
            server.ok_or_else(|| Why::NotRunning(format!("there is no pod {}", pod.name)))?;
        let origin = BackupOrigin {
            namespace: snapshot.target.namespace.clone(),
            name: snapshot.target.name.clone(),
            pod: pod.name.clone(),
            server_version: server.version.to_string(),
        };

        let method = BackupCreationMethod::Logical;
        let has_binlog = server.logs_all_changes() && server.limited_account.is_none();
        Ok(Self {
            api,
            pod,
            member: Some(ClientTarget {
                api,
                snapshot,
                member: ordinal,
                clock,
                databases: &[],
            }),
            method,
            has_binlog,
            contents: BackupContents::default(),
            options: DumpOptions::for_member(snapshot, ordinal),
            origin: Some(origin),
            key: None,
            galera_position: server.galera_position(),
            data_time_and_gtid: None,
            clock,
        })
    }

    pub(super) fn build_description(
        &self,
        started_at: Timestamp,
        transferred: TransferredBackup,
    ) -> BackupDescription {
        let (as_of, gtid) = self
            .data_time_and_gtid
            .clone()
            .unwrap_or((started_at, transferred.gtid));
        BackupDescription {
            format_version: self.method.description_format_version(),
            method: self.method,
            origin: self.origin.clone(),
            galera_position: self.galera_position,
            started_at: as_of,
            ended_at: transferred
                .ended_at
                .unwrap_or_else(|| now_in_whole_seconds(self.clock)),
            gtid,
            log_position: transferred.log_position,
            contents: self.contents_with(transferred.databases),
            file: transferred.file_info,
            omissions: transferred.omissions,
            is_incomplete: transferred.is_incomplete || self.options.is_original_backup_incomplete,
            accounts: transferred.accounts,
            encryption: None,
        }
        .with_encryption(self.key.as_ref().map(BackupKey::description))
    }

    /// A database or a table may have been created since the task was prepared.
    fn contents_with(&self, mut dumped: Vec<Database>) -> BackupContents {
        let mut contents = self.contents.clone();
        if !dumped.is_empty() {
            let sizes: BTreeMap<_, _> = (contents.databases.iter())
                .map(|database| (&database.name, database.data_bytes))
                .collect();
            for database in &mut dumped {
                let measured = sizes.get(&database.name).copied().flatten();
                database.data_bytes = database.data_bytes.max(measured);
            }
            contents.databases = dumped;
        }
        contents
    }

    /// Describes the dump that this task would make, and names the views that it would leave out.
    pub async fn predict(&self) -> Result<(BackupDescription, Vec<QualifiedName>), ChangeFailure> {
        let site = ClientSite::beside(&self.pod, None);
        let script = self
            .build_call(&site, "", &DumpAttempt::FIRST, "predict_dump")
            .await?;
        let output = run_script_for_text(self.api, &self.pod, &script, PREDICTION_TIMEOUT)
            .await
            .map_err(|error| error.into_change_failure("the plan of the dump"))?;

        let unreadable = reported_texts(&output, "unreadable")
            .filter_map(|text| serde_json::from_str(text).ok())
            .map(|(database, name)| QualifiedName { database, name })
            .collect();
        let file_info = BackupFileInfo {
            compression: None,
            size_bytes: 0,
            sha256: None,
        };
        let dump = TransferredBackup::from_reports(&output, file_info);
        Ok((
            self.build_description(now_in_whole_seconds(self.clock), dump),
            unreadable,
        ))
    }

    pub(super) fn database_names(&self) -> Vec<String> {
        let databases = self.contents.databases.iter();
        databases.map(|database| database.name.clone()).collect()
    }

    /// Returns notes about rows that the backup misses because they exist only on other Galera
    /// members.
    pub(crate) async fn notes_on_unreplicated_rows(&self) -> Vec<String> {
        let others = &self.options.other_members;
        let databases = self.database_names();
        Box::pin(compare_unreplicated_tables(
            self.api, &self.pod, others, &databases,
        ))
        .await
    }

    /// Builds the script that produces the backup. The script sends it to the receiving pod in a
    /// pod-to-pod copy, and otherwise to stdout.
    pub(crate) async fn build_script(
        &self,
        site: &ClientSite,
        compressor: &str,
        attempt: &DumpAttempt,
    ) -> Result<String, ChangeFailure> {
        let call = match self.method {
            BackupCreationMethod::Logical => "dump",
            _ => "copy",
        };
        self.build_call(site, compressor, attempt, call).await
    }

    async fn build_call(
        &self,
        site: &ClientSite,
        compressor: &str,
        attempt: &DumpAttempt,
        call: &str,
    ) -> Result<String, ChangeFailure> {
        let mut notes = format_note_lines("missing", &self.notes_on_unreplicated_rows().await);
        notes += &format_note_lines("missing", &Box::pin(self.describe_hidden_parts()).await?);
        notes += &format_note_lines("left out", &self.options.omissions_of_original_backup);

        let mut functions = vec![SHARED_SHELL_FUNCTIONS, SEND_BACKUP_SCRIPT];
        let mut recipe = Vec::new();
        if self.method == BackupCreationMethod::Logical {
            functions.extend([DUMP_SCRIPT, RUN_DUMP_SCRIPT]);
            recipe = self.recipe_variables(attempt);
        } else {
            functions.push(PHYSICAL_COPY_SCRIPT);
        }
        let mut settings = vec![("packer", compressor), ("notes", &notes)];
        settings.extend(recipe.iter().map(|(name, value)| (&**name, &**value)));
        Ok(site.build_script(self.api, &settings, &functions, call))
    }
}

/// Formats `texts` as `kubectl-mariadb: <kind> <text>` lines. The backup script prints these lines,
/// and [`TransferredBackup::parse`] reads them back.
fn format_note_lines(kind: &str, texts: &[String]) -> String {
    texts
        .iter()
        .map(|text| {
            format!(
                "kubectl-mariadb: {kind} {}\n",
                text.replace(char::is_control, " ")
            )
        })
        .collect()
}

impl TransferredBackup {
    /// Parses the values that the sending script printed.
    pub fn parse(
        script_output: &str,
        size_bytes: u64,
        sha256: String,
    ) -> Result<Self, BackupCreationError> {
        let compressor = find_reported_value(script_output, "compression")
            .ok_or(BackupCreationError::CompressionUnknown)?;
        let file_info = BackupFileInfo {
            compression: Compression::from_program(compressor),
            size_bytes,
            sha256: Some(sha256),
        };
        Ok(Self::from_reports(script_output, file_info))
    }

    fn from_reports(script_output: &str, file_info: BackupFileInfo) -> Self {
        let texts = |kind| reported_texts(script_output, kind).map(str::to_owned);
        Self {
            file_info,
            is_incomplete: texts("missing").next().is_some(),
            omissions: texts("missing").chain(texts("left out")).collect(),
            accounts: texts("account").collect(),
            databases: texts("database")
                .filter_map(|text| serde_json::from_str(&text).ok())
                .collect(),
            gtid: texts("position").find(|position| !position.is_empty()),
            log_position: (texts("log").zip(texts("position")))
                .find_map(|(log, gtids)| parse_log_position(&log, &gtids)),
            ended_at: texts("clock")
                .find_map(|text| Timestamp::from_second(text.parse().ok()?).ok()),
        }
    }
}

/// `log` is the name of the file in hexadecimal, and the offset.
fn parse_log_position(log: &str, gtids: &str) -> Option<LogPosition> {
    let (hex, offset) = log.split_once(' ')?;
    let byte_at = |index| u8::from_str_radix(hex.get(index..index + 2)?, 16).ok();
    let name: Option<_> = (0..hex.len()).step_by(2).map(byte_at).collect();
    Some(LogPosition {
        file: String::from_utf8(name?).ok()?,
        offset: offset.parse().ok()?,
        gtids: gtids.parse().ok()?,
    })
}

/// The text of each line `kubectl-mariadb: KIND TEXT`.
fn reported_texts<'a>(script_output: &'a str, kind: &'a str) -> impl Iterator<Item = &'a str> {
    script_output.lines().filter_map(move |line| {
        let report = line.strip_prefix("kubectl-mariadb: ")?;
        report.strip_prefix(kind)?.strip_prefix(' ')
    })
}
