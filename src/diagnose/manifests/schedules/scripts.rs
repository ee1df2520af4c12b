//! The files that the Jobs of a schedule mount.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use model::backup::recipe::{DUMP_SCRIPT, SQL_FILES};
use model::backup::settings::SETTINGS_QUERY;
use sql::quote::to_hex;
use sql::statement::session::SESSION_SETUP_SQL;

use super::restore_test::LOAD_SCRIPT;

const JOB_FILES: [(&str, &str); 10] = [
    ("backup.sh", include_str!("backup.sh")),
    ("bucket.sh", include_str!("bucket.sh")),
    ("create.sh", include_str!("create.sh")),
    ("dump.sh", DUMP_SCRIPT),
    ("encryption.sh", include_str!("encryption.sh")),
    ("logs.sh", include_str!("logs.sh")),
    ("retention.sh", include_str!("retention.sh")),
    ("servers.sh", include_str!("servers.sh")),
    ("settings.sql", SETTINGS_QUERY),
    ("test.sh", include_str!("test.sh")),
];

/// The name and the text of each file that a Job mounts.
pub fn script_files() -> impl Iterator<Item = (&'static str, &'static str)> {
    let load = ("load.sh", LOAD_SCRIPT.as_str());
    JOB_FILES.into_iter().chain(SQL_FILES).chain([load])
}

/// The same as the `items` of a ConfigMap volume.
pub(super) fn script_items() -> Value {
    script_files()
        .map(|(file, _)| json!({"key": file, "path": file}))
        .collect()
}

pub(super) fn script_digest() -> String {
    let texts: String = script_files().map(|(_, text)| text).collect();
    to_hex(&Sha256::digest(texts + SESSION_SETUP_SQL)[..8])
}
