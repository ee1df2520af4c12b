//! Which passwords a `password reset` or `rotate` changes, and whether a server has to stop for it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use diagnose::evidence::start_fault::StartFault;
use diagnose::passwords::user_objects::{account_name, pause_patch, resume_patch};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::PASSWORD_UNCHANGEABLE;
use model::cluster::applications::passwords::PasswordHolder;
use model::cluster::applications::pods::name_of;
use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::Cure;
use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::passwords::PasswordHash;
use model::passwords::account::LoginOutcome;
use model::passwords::{CheckedCredential, CredentialRole, MemberLogin, ValueOrigin};
use model::replication::replica::IoThreadState;

use super::PasswordChange;
use super::clients::{DependentClient, restart_commands};
use super::secrets::SecretReader;
use crate::engine::decision::Note;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::passwords::AccountChange;
use crate::operations::hold::ServerHold;
use crate::operations::passwords::cluster::{ResetRoute, choose_reset_route};
use crate::operations::repair::is_login_denied;
use crate::operations::repair::running::can_administer;

const ER_ACCESS_DENIED: u32 = 1045;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordMode {
    Reset,
    Rotate,
    /// The same, even if clients may lose the old password early.
    ForceRotation,
    /// Ends the old password of a rotation.
    Finish,
    /// The same, even if clients still use it.
    Revoke,
}

impl PasswordMode {
    #[must_use]
    pub const fn ends_old_password(self) -> bool {
        matches!(self, Self::Finish | Self::Revoke)
    }
}

/// What has been read for the decision.
pub struct PasswordFacts<'a> {
    pub snapshot: &'a Snapshot,
    pub credentials: &'a [CheckedCredential],
    pub secrets: BTreeMap<String, Value>,
    pub readers: Fact<Vec<SecretReader>>,
    /// By user.
    pub holders: BTreeMap<String, Vec<PasswordHolder>>,
    /// The pod template and its ConfigMaps, as text.
    pub configuration: String,
    /// The `User` objects of mariadb-operator.
    pub user_objects: Fact<Vec<Value>>,
    /// By user, why its `User` object cannot be changed.
    pub pause_obstacles: BTreeMap<String, Why>,
    /// The name to suggest for a Secret with a root password, if the pods declare none.
    pub new_secret_name: String,
}

#[derive(Clone, Debug)]
pub struct PasswordRequest {
    pub mode: PasswordMode,
    pub account: Option<String>,
    /// `None` if there is nothing to change.
    pub change: Result<Option<PasswordChange>, Refusal>,
}

impl PasswordRequest {
    #[must_use]
    pub fn flags(&self) -> String {
        let mode = match self.mode {
            PasswordMode::Finish => Some(" --finish".to_owned()),
            PasswordMode::Revoke => Some(" --finish --ignore-clients".to_owned()),
            PasswordMode::ForceRotation => Some(" --ignore-clients".to_owned()),
            PasswordMode::Reset | PasswordMode::Rotate => None,
        };
        self.account
            .iter()
            .map(|it| format!(" --account {it}"))
            .chain(mode)
            .collect()
    }

    #[must_use]
    pub fn keeps_pods(&self) -> bool {
        self.change
            .iter()
            .flatten()
            .all(|it| it.locked_out.is_empty())
    }

    /// Whether it ends no password, and begins no rotation.
    #[must_use]
    pub fn only_adds_passwords(&self) -> bool {
        matches!(&self.change, Ok(Some(PasswordChange { accounts, .. })) if accounts.users == accounts.users_keeping_old && accounts.paused_objects.is_empty())
    }

    #[must_use]
    pub fn begin(&self, snapshot: &Snapshot) -> BeginDecision<PasswordChange> {
        let name = &snapshot.target.name;
        match &self.change {
            Err(refusal) => BeginDecision::Refuse(refusal.clone()),
            Ok(None) if self.mode != PasswordMode::Reset => {
                BeginDecision::NothingToDo(format!("no account of {name} has a second password"))
            }
            Ok(None) => BeginDecision::NothingToDo(format!(
                "the servers of {name} accept the declared passwords"
            )),
            Ok(Some(change)) => change
                .locked_out
                .iter()
                .find_map(|it| it.refusal(snapshot))
                .map_or_else(
                    || BeginDecision::begin_from_snapshot(snapshot, change.clone()),
                    BeginDecision::Refuse,
                ),
        }
    }
}

pub(super) fn refuse(summary: String) -> Refusal {
    Refusal::new(&PASSWORD_UNCHANGEABLE, summary)
}

/// The warning if no other member is sure to serve while the locked-out ones restart.
fn outage_note(snapshot: &Snapshot, locked_out: &[Ordinal]) -> Option<String> {
    let is_serving = |it| {
        can_administer(snapshot, it) && member_pod(snapshot, it).is_some_and(|pod| pod.is_ready)
    };
    let pods = Vec::from_iter(locked_out.iter().map(|it| snapshot.pod_name(*it)));
    (!pods.is_empty()
        && snapshot.desired_member_count() > 1
        && !snapshot.desired_ordinals().any(is_serving))
    .then(|| {
        format!(
            "The whole cluster can go down: {} may have to restart, and probes that are denied end servers meanwhile. A Galera cluster then needs a recovery.",
            pods.join(", ")
        )
    })
}

fn old_password_note(pause_obstacle: Option<&Why>) -> String {
    match pause_obstacle {
        Some(why) => format!(
            "Restart the clients right afterwards: mariadb-operator may end the old password at \
             any time, because its User object cannot be paused ({why})."
        ),
        None => "The old password stays valid until `password rotate --finish`, so that running \
                 pods keep working."
            .to_owned(),
    }
}

pub(super) fn edit_commands(snapshot: &Snapshot) -> Vec<NextCommand> {
    snapshot
        .workloads()
        .map(|it| SpecChange::Edit.of(it.path()))
        .collect()
}

pub(super) fn user_of(checked: &CheckedCredential) -> Option<&str> {
    checked.credential.user.known().map(String::as_str)
}

pub(super) fn is_rejected(login: &MemberLogin) -> bool {
    login
        .declared
        .as_result()
        .is_ok_and(|it| *it != LoginOutcome::Accepted)
}

/// Whether a running container has an earlier password that still works.
fn uses_old_password(checked: &CheckedCredential) -> bool {
    checked.members.values().any(|it| {
        it.is_container_outdated == Fact::Known(true)
            && matches!(
                it.running,
                Fact::Known(LoginOutcome::Accepted | LoginOutcome::AcceptedForSomeHosts)
            )
    })
}

impl PasswordFacts<'_> {
    /// # Errors
    /// A Secret may not be read, or no server can be asked.
    pub fn request(
        &self,
        mode: PasswordMode,
        account: Option<&str>,
    ) -> Result<PasswordRequest, Why> {
        let named = Vec::from_iter(self.credentials.iter().filter(|it| match account {
            Some(_) => user_of(it) == account,
            None => {
                !matches!(mode, PasswordMode::Rotate | PasswordMode::ForceRotation)
                    || it.credential.role == CredentialRole::Root
            }
        }));
        for checked in &named {
            let reasons = checked
                .members
                .values()
                .filter_map(|it| it.declared.as_result().err());
            if let Some(why) = reasons
                .chain(checked.credential.hash.as_result().err())
                .find(|it| matches!(it, Why::Forbidden(_)))
            {
                return Err(why.clone());
            }
        }
        let usable = Vec::from_iter(named.iter().copied().filter(|it| {
            user_of(it).is_some()
                && it
                    .credential
                    .hash
                    .as_result()
                    .is_ok_and(PasswordHash::is_of_password)
        }));
        let change = match mode {
            _ if usable.is_empty() => Err(self.undeclared_refusal(&named)),
            PasswordMode::Reset => self.plan_reset(&usable, account.is_some()),
            PasswordMode::Rotate | PasswordMode::ForceRotation => {
                self.plan_rotation(usable[0], mode).map(Some)
            }
            PasswordMode::Finish | PasswordMode::Revoke => self.plan_finish(&usable, mode, account),
        };
        Ok(PasswordRequest {
            mode,
            account: account.map(str::to_owned),
            change,
        })
    }

    fn undeclared_refusal(&self, named: &[&CheckedCredential]) -> Refusal {
        let name = &self.snapshot.target.name;
        if let Some(missing) = named.iter().find(|it| it.credential.is_origin_missing) {
            return refuse(format!("{} does not exist", missing.credential.origin))
                .suggest(Verb::CheckPasswords, name);
        }
        let secret = &self.new_secret_name;
        refuse(format!(
            "the pods of {name} declare no root password that could be set"
        ))
        .with_evidence(["choose one, and write it to the file PASSWORD_FILE".to_owned()])
        .suggest_kubectl(&format!(
            "create secret generic {secret} --from-file=password=PASSWORD_FILE"
        ))
        .suggest(
            Verb::ResetPassword,
            &format!("{name} --password-from secret/{secret}:password"),
        )
    }

    fn user_objects_of(&self, checked: &CheckedCredential) -> impl Iterator<Item = &Value> {
        self.user_objects
            .known_items()
            .filter(|it| user_of(checked) == Some(account_name(it)))
    }

    pub(super) fn is_user_object_paused(&self, checked: &CheckedCredential) -> bool {
        self.user_objects_of(checked)
            .any(|it| resume_patch(it).is_some())
    }

    /// Why mariadb-operator cannot be kept from ending the old password.
    pub(super) fn pause_obstacle(&self, checked: &CheckedCredential) -> Option<&Why> {
        let user = user_of(checked).filter(|it| *it != "root")?;
        self.user_objects
            .as_result()
            .err()
            .or_else(|| self.pause_obstacles.get(user))
    }

    pub(super) fn readers_of<'a>(
        &'a self,
        checked: &'a CheckedCredential,
    ) -> impl Iterator<Item = &'a SecretReader> {
        self.readers
            .known_items()
            .filter(|it| checked.credential.origin == ValueOrigin::Secret(it.key.clone()))
    }

    /// Whether this server is known to let no administrator in, or may be crash-looping for that reason.
    fn is_locked_out(&self, ordinal: Ordinal) -> bool {
        let snapshot = self.snapshot;
        let mut roots = self
            .credentials
            .iter()
            .filter(|it| it.credential.role == CredentialRole::Root);
        let is_denied = snapshot
            .members
            .get(&ordinal)
            .is_some_and(|it| it.server.as_result().map_or_else(is_login_denied, |_| true));
        let none_serves = !snapshot
            .desired_ordinals()
            .any(|it| can_administer(snapshot, it));
        !can_administer(snapshot, ordinal)
            && (is_denied
                || roots.any(|it| it.members.get(&ordinal).is_some_and(is_rejected))
                || match StartFault::find(snapshot, ordinal) {
                    Some(StartFault::ProbeDenied) => true,
                    None | Some(StartFault::Blocked(_) | StartFault::OutOfMemory) => false,
                    Some(fault) => {
                        none_serves && matches!(fault.cure(), None | Some(Cure::GaleraRecovery))
                    }
                })
    }

    fn plan_reset(
        &self,
        usable: &[&CheckedCredential],
        is_named: bool,
    ) -> Result<Option<PasswordChange>, Refusal> {
        let snapshot = self.snapshot;
        let mut locked_out = Vec::from_iter(
            snapshot
                .desired_ordinals()
                .filter(|it| self.is_locked_out(*it)),
        );
        let none_serves = !snapshot
            .desired_ordinals()
            .any(|it| can_administer(snapshot, it));
        if locked_out.is_empty() && none_serves {
            return Err(refuse(format!(
                "no server of {} can be queried, and a password is not known to be the reason",
                snapshot.target.name
            )));
        }
        let mut channels = snapshot
            .desired_ordinals()
            .filter_map(|it| responding_server(snapshot, it))
            .flat_map(|it| &it.channels);
        let is_replica_denied = channels.any(|it| {
            it.io_error
                .as_ref()
                .is_some_and(|it| it.code == ER_ACCESS_DENIED)
        });
        let may_be_wrong = |it: &&CheckedCredential| {
            is_named
                || (is_replica_denied && it.credential.role == CredentialRole::Replication)
                || it.members.iter().any(|(member, login)| {
                    (is_rejected(login) && !it.is_absent_as_usual(*member))
                        || (locked_out.contains(member) && login.declared.as_result().is_err())
                })
        };
        let wrong = Vec::from_iter(usable.iter().copied().filter(may_be_wrong));
        if wrong.is_empty() {
            return if locked_out.is_empty() {
                Ok(None)
            } else {
                Err(self.undeclared_refusal(&[]))
            };
        }

        let root = wrong
            .iter()
            .find(|it| it.credential.role == CredentialRole::Root);
        self.require_working_root(root.copied(), &locked_out)?;
        // Only an administrator can end the old password later.
        let can_finish = root.is_some() || locked_out.is_empty();
        let mut change = self.new_change(&wrong, &[], |it| {
            let is_in_containers = uses_old_password(it)
                && (it.credential.is_used_by_pods() || self.readers_of(it).next().is_some());
            // Only --finish ends the old password of a rotation, also if a restore has brought it back.
            let is_rotating = self.is_user_object_paused(it) && !it.lacks_account();
            let accounts = it.accounts();
            let has_no_old_password =
                !accounts.is_empty() && accounts.iter().all(|it| it.is_placeholder());
            !has_no_old_password
                && (is_rotating
                    || can_finish && is_in_containers
                    || !self.dependent_clients(it, &[]).is_empty())
        });
        change.accounts.is_reset = true;
        if root.is_some_and(|it| it.credential.origin == ValueOrigin::Flag) {
            change.remarks.push(
                "The pods do not have this password, so later commands need --password-from too. \
                 Repeat `backup schedule` with it, if its Jobs log in as root."
                    .to_owned(),
            );
        }
        change
            .notes
            .extend(root.map(|_| Note::detail("If no root account has a password yet, root also gets the login from the network that the image would have created.")));
        change
            .notes
            .extend(outage_note(snapshot, &locked_out).map(Note::warning));
        // The others get the change from the primary, and may then need no restart.
        let is_replica = |it: &Ordinal| {
            member_datadir_state(snapshot, *it).is_some_and(|it| it.has_replication_source)
        };
        locked_out.sort_by_key(|it| is_replica(it));
        if let ResetRoute::UnblockOperator(member) = choose_reset_route(snapshot) {
            locked_out.retain(|it| *it == member);
        }
        change.locked_out = locked_out
            .into_iter()
            .map(|it| ServerHold::new(snapshot, it))
            .collect();
        change.needs_update = !none_serves;
        if change.accounts.users_keeping_old != change.accounts.users {
            change
                .notes
                .push(Note::warning("Clients that have another password cannot connect afterwards. If a Secret was changed by mistake, put its old value back instead."));
        }
        Ok(Some(change))
    }

    /// Refuses a reset after which the probes, or the next step, could not log in.
    fn require_working_root(
        &self,
        root: Option<&CheckedCredential>,
        locked_out: &[Ordinal],
    ) -> Result<(), Refusal> {
        let name = &self.snapshot.target.name;
        match root.map(|it| &it.credential) {
            None if !locked_out.is_empty() && self.snapshot.desired_member_count() > 1 => {
                Err(self.no_administrator_refusal(locked_out[0]))
            }
            Some(root) if root.origin == ValueOrigin::Flag && !root.probes().is_empty() => {
                Err(refuse(format!(
                    "the probes of {name} log in as root without a password, and would fail"
                ))
                .with_evidence([
                    "declare the password as MARIADB_ROOT_PASSWORD, and use it in the probes"
                        .to_owned(),
                ])
                .with_commands(edit_commands(self.snapshot))
                .suggest(Verb::ResetPassword, name))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn no_administrator_refusal(&self, member: Ordinal) -> Refusal {
        let snapshot = self.snapshot;
        let refusal = refuse(format!(
            "no administrator can log in to {}",
            snapshot.pod_name(member)
        ));
        if self.is_locked_out(member) {
            refusal.suggest(
                Verb::ResetPassword,
                &format!("{} --account root", snapshot.target.name),
            )
        } else {
            refusal
        }
    }

    /// The user, and the place of its first method that a client has, unless that is the first.
    fn older_method_in_use(&self, checked: &CheckedCredential) -> Option<(String, usize)> {
        let user = user_of(checked)?;
        let holders = self.holders.get(user)?;
        let is_used = |method| holders.iter().any(|holder| holder.has_password_of(method));
        let place = (checked.accounts().into_iter())
            .find_map(|account| account.methods.iter().position(is_used))?;
        (place > 0).then(|| (user.to_owned(), place))
    }

    pub(super) fn new_change(
        &self,
        credentials: &[&CheckedCredential],
        rewritten: &[ValueOrigin],
        keeps_old: impl Fn(&CheckedCredential) -> bool,
    ) -> PasswordChange {
        let snapshot = self.snapshot;
        let name = &snapshot.target.name;
        let keeping = Vec::from_iter(credentials.iter().copied().filter(|it| keeps_old(it)));
        let users = |credentials: &[&CheckedCredential]| {
            credentials
                .iter()
                .filter_map(|it| user_of(it))
                .map(str::to_owned)
                .collect()
        };
        let is_stopped = |it: &Ordinal| {
            responding_server(snapshot, *it).is_some_and(|it| {
                it.channels.iter().any(|it| {
                    !it.is_sql_thread_running
                        || (it.io_thread == IoThreadState::No && it.io_error.is_none())
                })
            })
        };

        let mut notes = Vec::from_iter(credentials.iter().map(|it| {
            Note::detail(format!(
                "{} ({}): {}",
                user_of(it).unwrap_or_default(),
                it.credential.role.name(),
                it.credential.origin
            ))
        }));
        notes.extend(self.readers.as_result().err().map(|why| {
            Note::warning(format!(
                "It is unknown which other workloads use the Secret: {why}."
            ))
        }));
        let clients = Vec::from_iter(
            credentials
                .iter()
                .flat_map(|it| self.dependent_clients(it, rewritten)),
        );
        let dependents =
            BTreeSet::from_iter(clients.iter().map(|it| format!("{}.", it.describe())));
        notes.extend(dependents.into_iter().map(Note::warning));
        let readers = credentials
            .iter()
            .flat_map(|it| self.readers_of(it))
            .filter(|it| !it.is_server)
            .filter_map(|it| it.path.parse().ok());
        let mut next_commands = Vec::new();
        for command in clients
            .iter()
            .flat_map(DependentClient::commands)
            .chain(readers.flat_map(|it| restart_commands(&it)))
        {
            if !next_commands.contains(&command) {
                next_commands.push(command);
            }
        }
        let objects = keeping
            .iter()
            .filter(|it| self.pause_obstacle(it).is_none())
            .flat_map(|it| self.user_objects_of(it))
            .filter(|it| pause_patch(it).is_some());
        let paused_objects = BTreeSet::from_iter(objects.map(|it| name_of(it).to_owned()));
        notes.extend(paused_objects.iter().map(|it| {
            Note::warning(format!(
                "Until --finish, the User {it} names no password, because mariadb-operator would \
                 end the old one. Do not apply its manifest meanwhile."
            ))
        }));
        next_commands.extend(
            keeping
                .iter()
                .any(|it| it.credential.is_used_by_pods())
                .then(|| Verb::Restart.command(name)),
        );
        if !keeping.is_empty() {
            notes.push(Note::warning(old_password_note(
                keeping.iter().find_map(|it| self.pause_obstacle(it)),
            )));
            next_commands.push(Verb::RotatePassword.command(&format!("{name} --finish")));
        }
        PasswordChange {
            accounts: AccountChange {
                users: users(credentials),
                users_keeping_old: users(&keeping),
                used_method_by_user: (keeping.iter())
                    .filter_map(|checked| self.older_method_in_use(checked))
                    .collect(),
                paused_objects,
                is_reset: false,
                lifts_error_limit: false,
                stopped_replicas: snapshot.desired_ordinals().filter(is_stopped).collect(),
            },
            needs_update: true,
            notes,
            next_commands,
            ..PasswordChange::default()
        }
    }
}
