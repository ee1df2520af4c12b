//! Tries a server's definitions, and its application's statements, on temporary servers without rows.

pub mod reads;
pub mod watch;

use std::collections::{BTreeMap, BTreeSet};

use api::Api;
use api::sql::connection::SqlConnection;
use api::writes::{ChangeFailure, read_object};
use diagnose::manifests::helper::{HelperBuilder, TemporaryServerVolume};
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::{
    Answers, Definitions, Incompatibility, ServerError, Subject, TriedSql,
};
use model::fact::Why;
use model::kubernetes::{Container, Pod};
use model::names::Ordinal;
use model::version::Version;
use observe::inspect::definitions::read_functions;
use sql::quote::{quote_name, quote_string, to_hex};

use crate::backup::temporary_server::TemporaryServer;
use crate::helper::{HelperPodError, HelperRunner};

/// As for a restore, which also accepts what an older server has accepted. One file holds all tables.
const SETUP_SQL: &str = "SET SESSION foreign_key_checks = 0, innodb_strict_mode = OFF, GLOBAL innodb_file_per_table = OFF";
/// A word is reserved if it cannot name a column of a result.
const RESERVED_WORDS_QUERY: &str = "BEGIN NOT ATOMIC DECLARE km_words TEXT DEFAULT ''; \
    DECLARE CONTINUE HANDLER FOR 1109, 1146 BEGIN END; \
    FOR km_key IN (SELECT UPPER(WORD) AS km_word FROM information_schema.KEYWORDS WHERE WORD RLIKE '^[A-Za-z0-9_]+$') DO BEGIN \
    DECLARE EXIT HANDLER FOR 1064 SET km_words = CONCAT(km_words, ' ', km_key.km_word); \
    PREPARE km_tried FROM CONCAT('SELECT 1 AS ', km_key.km_word); END; END FOR; SELECT km_words; END";

pub struct CheckedImage {
    pub version: Version,
    pub incompatibilities: Vec<Incompatibility>,
    /// What the present version rejects too, as a broken view or a statement on a temporary table.
    /// Only its syntax was checked.
    pub unjudged: BTreeSet<Subject>,
    /// The objects whose definition the live server does not show.
    unread: Vec<String>,
}

impl CheckedImage {
    /// Says which definitions were not tried in full, if any.
    #[must_use]
    pub fn describe_gaps(&self) -> Option<String> {
        let unjudged = (self.unjudged.iter()).filter(|it| !it.is_statement());
        let mut names = self.unread.clone();
        names.extend(unjudged.map(|it| format!("{} {}", it.kind(), it.name())));
        let first = names.first()?;
        Some(format!(
            "definitions that the present version cannot show or create either, such as {first}: {}",
            names.len()
        ))
    }
}

/// A server with the image of `member` is asked only if the new one has rejected something.
pub async fn check_image(
    (api, runner): (&Api, &HelperRunner<'_>),
    (snapshot, member): (&Snapshot, Ordinal),
    image: &str,
    definitions: &Definitions,
    run_id: &str,
) -> Result<CheckedImage, Why> {
    let set = snapshot.workload_of(member);
    let workload = read_object(api, set.kind.into(), &set.namespace, &set.object_name).await?;
    let builder = HelperBuilder {
        set,
        pod_template: &workload["spec"]["template"],
    };
    let ask = async |image: &str, role: &str| {
        let suffix = String::from_iter(role.chars().chain(run_id.chars()).take(5));
        let helper = builder
            .temporary_server_helper(&suffix, &TemporaryServerVolume::NodeDisk, None, Some(image))
            .map_err(|error| Why::Failed(error.to_string()))?;
        let rejected = runner
            .find_rejected_helpers(std::slice::from_ref(&helper))
            .await;
        if let Some(rejection) = rejected.into_values().next() {
            return Err(Why::from(HelperPodError::from(rejection)));
        }
        let asking = runner.with_helper_pod(&helper, |pod| ask_server(api, pod, definitions));
        Box::pin(asking).await?
    };

    let new = ask(image, "n").await?;
    let mut old = None;
    if !new.errors.is_empty() {
        old = Some(ask(&running_image(snapshot, member), "o").await?);
    }
    let incompatibilities = definitions.find_incompatibilities(&new, old.as_ref());
    Ok(CheckedImage {
        unjudged: definitions.find_unjudged(&new, &incompatibilities),
        unread: definitions.unread.clone(),
        incompatibilities,
        version: new.version,
    })
}

/// By its digest, if that is known: a tag may have moved since the start of the member.
#[must_use]
pub fn running_image(snapshot: &Snapshot, member: Ordinal) -> String {
    let container = snapshot.server_container_of(member);
    (container.and_then(Container::image_by_digest))
        .map_or_else(|| snapshot.revision_of(member).image, str::to_owned)
}

async fn ask_server(api: &Api, pod: Pod, definitions: &Definitions) -> Result<Answers, Why> {
    let failed = |error: &dyn std::fmt::Display| Why::Failed(error.to_string());
    let server = TemporaryServer::new(api, pod).map_err(|it| failed(&it))?;
    let settings = [
        ("lower", &*definitions.lower_case_table_names),
        ("skips_zones", "yes"),
    ];
    let script = server.build_script(&settings, "start_empty");
    server.run_script(&script).await.map_err(|it| failed(&it))?;

    let mut connection = SqlConnection::open_with(server.api(), &server.pod, SETUP_SQL).await?;
    let [version, reserved] = connection
        .query_each(["SELECT VERSION()", RESERVED_WORDS_QUERY])
        .await?;
    let [version, reserved] =
        [version, reserved].map(|it| String::from_iter(it.into_iter().flatten().flatten()));
    let answers = Answers {
        version: version.parse().map_err(|it| failed(&it))?,
        reserved_words: reserved.split_whitespace().map(str::to_owned).collect(),
        functions: read_functions(&mut connection).await?,
        errors: try_all(&mut connection, &definitions.tried).await?,
    };
    connection.close();
    Ok(answers)
}

/// Repeats the rejected ones while that helps: a view may read another that comes later.
async fn try_all(
    connection: &mut SqlConnection,
    tried: &[TriedSql],
) -> Result<BTreeMap<usize, ServerError>, ChangeFailure> {
    let mut open = Vec::from_iter(0..tried.len());
    loop {
        let scripts = Vec::from_iter(open.iter().map(|index| {
            let verb = if tried[*index].subject.is_statement() {
                "PREPARE km_tried FROM"
            } else {
                "EXECUTE IMMEDIATE"
            };
            script_of(&tried[*index], verb) + "; SELECT 1"
        }));
        let results = open.iter().zip(connection.try_each(&scripts).await?);
        let errors = BTreeMap::from_iter(results.filter_map(|(index, result)| match result {
            Err(ChangeFailure::SqlError { code, message }) => {
                Some((*index, ServerError { code, message }))
            }
            _ => None,
        }));
        if errors.len() == open.len() {
            return Ok(errors);
        }
        open = errors.into_keys().collect();
        // A compressed table needs a file of its own.
        connection
            .execute("SET GLOBAL innodb_file_per_table = ON")
            .await?;
    }
}

/// The text travels as bytes, so that it stays one statement in every `sql_mode`.
fn script_of(tried: &TriedSql, verb: &str) -> String {
    let database = Some(&*tried.database).filter(|it| !it.is_empty());
    format!(
        "SET sql_mode = ''; USE {}; SET sql_mode = {}; {verb} CONVERT(X'{}' USING utf8mb4)",
        quote_name(database.unwrap_or("mysql")),
        quote_string(&tried.sql_mode),
        to_hex(tried.text.as_bytes())
    )
}
