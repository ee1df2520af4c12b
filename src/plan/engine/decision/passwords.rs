//! The changes of passwords. They name users and Secrets, but hold neither passwords nor hashes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use model::names::Ordinal;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AccountChange {
    pub users: BTreeSet<String>,
    /// The users whose present password stays valid beside the declared one.
    pub users_keeping_old: BTreeSet<String>,
    /// For those whose clients have an older password than the newest: its place among the methods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub used_method_by_user: BTreeMap<String, usize>,
    /// The `User` objects of mariadb-operator that are paused for these.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub paused_objects: BTreeSet<String>,
    /// Whether accounts that have another password than the declared one are changed too.
    pub is_reset: bool,
    /// Whether `max_password_errors` is turned off, because clients keep trying an ended password.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lifts_error_limit: bool,
    /// The replicas that were stopped on purpose.
    pub stopped_replicas: BTreeSet<Ordinal>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rotation {
    pub secret: String,
    pub key: String,
    /// Written to the Secret together with the password, so that a resume can tell that.
    pub id: String,
    /// The clients that were connected. `--finish` asks about them even if they are idle then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PasswordWork {
    /// Gives all servers that let an administrator in the declared passwords, and reads them back.
    SetDeclared,
    /// Adds a new password on the servers, and then writes it to the Secret.
    Rotate(Rotation),
    /// Removes that password from the servers, unless the Secret has it.
    CancelRotation(Rotation),
}
