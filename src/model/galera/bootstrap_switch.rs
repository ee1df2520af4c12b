//! What the start scripts of a Galera member do with bootstrap switches.

use std::collections::BTreeSet;

/// The option file with which mariadb-operator bootstraps. Only the operator removes it.
pub const OPERATOR_BOOTSTRAP_FILE: &str = "1-bootstrap.cnf";
/// What makes a member bootstrap again after a failed attempt of the operator: that file, and a
/// saved view in which the member is alone.
pub const OPERATOR_BOOTSTRAP_LEFTOVERS: [&str; 2] = [
    "/etc/mysql/mariadb.conf.d/1-bootstrap.cnf",
    "/var/lib/mysql/gvwstate.dat",
];

const SWITCH_KEYWORDS: [&str; 3] = ["gcomm://", "wsrep_new_cluster", "wsrep-new-cluster"];
/// The signs that a script checks the data directory, or searches for other members.
const CONDITION_KEYWORDS: [&str; 13] = [
    "[ -d ",
    "[ ! -d ",
    "test -d ",
    "test ! -d ",
    "/mysql ]",
    "/mysql\" ]",
    "grastate.dat",
    "ibdata1",
    "ls -A",
    "getent",
    "nslookup",
    "peer-finder",
    "/dev/tcp/",
];
/// The signs that a script edits `safe_to_bootstrap` with `sed`.
const FORCING_KEYWORDS: [&str; 3] = [
    "/safe_to_bootstrap",
    "/^safe_to_bootstrap",
    "|safe_to_bootstrap",
];

/// How start scripts use bootstrap switches. Of several scripts, the greatest value counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScriptedBootstrap {
    /// No readable script mentions a switch.
    #[default]
    Unseen,
    /// A script mentions a switch, and checks neither the data nor the other members.
    Unconditional,
    /// A script mentions a switch, and checks the data or the other members.
    Conditional,
    /// A script edits `safe_to_bootstrap`, so Galera would not refuse a wrong bootstrap.
    Forced,
}

impl ScriptedBootstrap {
    /// The only parts of a script on which [`Self::from_script`] depends.
    pub fn keywords() -> impl Iterator<Item = &'static str> {
        (SWITCH_KEYWORDS.into_iter())
            .chain(CONDITION_KEYWORDS)
            .chain(FORCING_KEYWORDS)
    }

    #[must_use]
    pub fn from_script(script: &str) -> Self {
        let has_any = |keywords: &[&str]| keywords.iter().any(|word| script.contains(word));
        if has_any(&FORCING_KEYWORDS) {
            Self::Forced
        } else if !has_any(&SWITCH_KEYWORDS) {
            Self::Unseen
        } else if has_any(&CONDITION_KEYWORDS) {
            Self::Conditional
        } else {
            Self::Unconditional
        }
    }
}

/// What a pod template shows of the scripts that run before the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartScripts {
    /// The scripts in the commands of the init containers and of the server's container.
    pub inline_bootstrap: ScriptedBootstrap,
    /// The script files that these commands name.
    pub paths: BTreeSet<String>,
    /// The volumes of the init containers that also mount a PVC, and so can check the data.
    pub volumes_written_with_data: BTreeSet<String>,
}

/// What a running container shows of the origin of the option files that have a bootstrap switch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SwitchFileOrigins {
    /// The files that were written since the container started.
    pub written_by_container: BTreeSet<String>,
    /// The files that were written before the database was created.
    pub older_than_database: BTreeSet<String>,
    /// The files of [`StartScripts::paths`] that the container can read.
    pub script_file_bootstrap: ScriptedBootstrap,
}
