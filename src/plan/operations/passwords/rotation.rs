//! The two halves of a rotation: adding a new password, and ending the old one.

use super::PasswordChange;
use super::begin::{PasswordFacts, PasswordMode, edit_commands, is_rejected, refuse, user_of};
use super::secrets::{WATCH_PAUSED_ANNOTATION, rewrite_connection_strings};
use super::secrets::{helm_release, source_of_secret};
use crate::engine::decision::Note;
use crate::engine::decision::passwords::Rotation;
use crate::operations::repair::running::can_administer;
use diagnose::manager;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use model::cluster::applications::passwords::PasswordHolder;
use model::cluster::member_lookup::responding_server;
use model::fact::{Fact, Why};
use model::names::secret_key::SecretKey;
use model::passwords::account::LoginOutcome;
use model::passwords::{CheckedCredential, CredentialRole, MemberLogin, ValueOrigin};
use serde_json::Value;
use std::collections::BTreeSet;

impl PasswordFacts<'_> {
    fn require_all_accepted(&self, checked: &CheckedCredential) -> Result<(), Refusal> {
        let name = &self.snapshot.target.name;
        for (member, login) in &checked.members {
            let pod = self.snapshot.pod_name(*member);
            if is_rejected(login)
                && !checked.is_absent_as_usual(*member)
                && login.declared != Fact::Known(LoginOutcome::AcceptedForSomeHosts)
            {
                return Err(refuse(format!(
                    "{pod} does not accept the present password of {}",
                    checked.credential.origin
                ))
                .suggest(Verb::ResetPassword, name));
            }
        }
        match self
            .snapshot
            .desired_ordinals()
            .find(|it| !can_administer(self.snapshot, *it))
        {
            Some(member) => Err(self.no_administrator_refusal(member)),
            None if self.snapshot.desired_member_count() == 0 => {
                Err(refuse(format!("{name} is stopped")))
            }
            None => Ok(()),
        }
    }

    pub(super) fn plan_rotation(
        &self,
        named: &CheckedCredential,
        mode: PasswordMode,
    ) -> Result<PasswordChange, Refusal> {
        let (snapshot, origin) = (self.snapshot, &named.credential.origin);
        let name = &snapshot.target.name;
        let change_there = |place: &str| {
            refuse(format!("this password has to be changed in {place}"))
                .with_evidence([
                    "then give it to the servers at once, before their pods restart".to_owned(),
                ])
                .suggest(Verb::ResetPassword, name)
        };
        let (ValueOrigin::Secret(key), Fact::Known(password)) =
            (origin, &named.credential.password)
        else {
            let mut refusal = change_there(&origin.to_string());
            if *origin == ValueOrigin::Literal {
                refusal
                    .suggested_commands
                    .splice(0..0, edit_commands(snapshot));
            }
            return Err(refusal);
        };
        let secret = self.secrets.get(&key.name).unwrap_or(&Value::Null);
        if let Some(source) = source_of_secret(
            secret,
            snapshot.workloads().any(|it| it.pod_layout.chart.is_some()),
        ) {
            return Err(change_there(&source));
        }
        if let Some(server) = self.readers_of(named).find(|it| it.is_server) {
            return Err(refuse(format!(
                "{} uses {key} too, and would be locked out",
                server.path
            ))
            .with_evidence(["change the Secret yourself, then reset both at once".to_owned()])
            .suggest(Verb::ResetPassword, name)
            .suggest(Verb::ResetPassword, &server.path));
        }

        let sharing = Vec::from_iter(
            self.credentials
                .iter()
                .filter(|it| it.credential.origin == *origin),
        );
        for checked in &sharing {
            self.require_all_accepted(checked)?;
            if checked.has_second_password() {
                return Err(
                    refuse(format!("the last rotation of {key} is not finished"))
                        .suggest(Verb::RotatePassword, &format!("{name} --finish")),
                );
            }
            let copies = [
                format!(
                    "{}:{}",
                    user_of(checked).unwrap_or_default(),
                    password.reveal()
                ),
                format!("PASSWORD='{}'", password.reveal()),
            ];
            let is_copied = |copy: &String| {
                self.configuration.match_indices(copy).any(|(at, _)| {
                    let before =
                        self.configuration[..at].trim_end_matches(['"', '\\', '\'', ' ', '=']);
                    before.ends_with("auth") || before.ends_with("MASTER_")
                })
            };
            if copies.iter().any(is_copied) {
                return Err(change_there(&format!(
                    "{key}, and also in the wsrep_sst_auth or CHANGE MASTER of the configuration"
                )));
            }
        }

        let has_several_sources =
            |it| responding_server(snapshot, it).is_some_and(|it| it.channels.len() > 1);
        if sharing
            .iter()
            .any(|it| it.credential.role == CredentialRole::Replication)
            && snapshot.desired_ordinals().any(has_several_sources)
        {
            return Err(change_there(&format!(
                "{key}, and with CHANGE MASTER on the replicas that have several sources"
            )));
        }

        if mode == PasswordMode::Rotate {
            for checked in &sharing {
                self.require_lasting_old_password(checked)?;
            }
        }
        Ok(self.rotation_of(&sharing, key, secret))
    }

    fn rotation_of(
        &self,
        sharing: &[&CheckedCredential],
        key: &SecretKey,
        secret: &Value,
    ) -> PasswordChange {
        let (snapshot, name) = (self.snapshot, &key.name);
        let users: BTreeSet<_> = sharing
            .iter()
            .filter_map(|it| user_of(it))
            .map(str::to_owned)
            .collect();
        let copies = rewrite_connection_strings(snapshot, secret, &key.key, &users, "new");
        let copies = Vec::from_iter(copies.into_keys().map(|key| {
            ValueOrigin::Secret(SecretKey {
                name: name.clone(),
                key,
            })
        }));
        let rewritten = [&copies[..], &[ValueOrigin::Secret(key.clone())]].concat();
        let mut change = self.new_change(sharing, &rewritten, |_| true);
        change.notes.extend(copies.iter().map(|it| {
            Note::warning(format!(
                "The connection string in {it} gets the new password, too."
            ))
        }));
        change.rotation = Some(Rotation {
            secret: name.clone(),
            key: key.key.clone(),
            id: snapshot.taken_at.to_string(),
            clients: users
                .iter()
                .filter_map(|it| self.holders.get(it))
                .flatten()
                .filter(|it| it.is_connected)
                .map(PasswordHolder::name)
                .collect(),
        });

        change.remarks.extend(helm_release(secret).map(|it| {
            format!(
                "If the values of the Helm release {it} contain this password, replace it there \
                 too."
            )
        }));
        let metadata = &secret["metadata"];
        if metadata["annotations"]["kubectl.kubernetes.io/last-applied-configuration"].is_string() {
            change.remarks.push(format!(
                "Do not apply the old manifest of the Secret {name} again."
            ));
        }
        let label = manager::watch_label(snapshot);
        if manager::has_operator(snapshot) && metadata["labels"][&label].is_string() {
            change.notes.push(Note::detail(format!(
                "Until --finish, the Secret {name} loses the label {label}, with which \
                 mariadb-operator would end the old password at once."
            )));
        }
        change
    }

    pub(super) fn plan_finish(
        &self,
        usable: &[&CheckedCredential],
        mode: PasswordMode,
        account: Option<&str>,
    ) -> Result<Option<PasswordChange>, Refusal> {
        let name = &self.snapshot.target.name;
        let may_have_two = |it: &&CheckedCredential| {
            let is_watch_paused = matches!(&it.credential.origin, ValueOrigin::Secret(key) if self.secrets.get(&key.name).is_some_and(|it| it["metadata"]["annotations"][WATCH_PAUSED_ANNOTATION] == key.key));
            is_watch_paused
                || self.is_user_object_paused(it)
                || it.has_second_password()
                || it
                    .members
                    .values()
                    .any(|it| it.accounts.as_result().is_err())
        };
        let unfinished = Vec::from_iter(usable.iter().copied().filter(may_have_two));
        for checked in &unfinished {
            self.require_all_accepted(checked)?;
            let is_current = |it: &MemberLogin| {
                matches!(
                    it.is_container_outdated,
                    Fact::Known(false) | Fact::Unknown(Why::NotRequested)
                )
            };
            if !checked.credential.probes().is_empty() && !checked.members.values().all(is_current)
            {
                return Err(refuse(format!(
                    "the probes of {name} still use the old password of {}",
                    checked.credential.origin
                ))
                .suggest(Verb::Restart, name)
                .suggest(Verb::RotatePassword, &format!("{name} --finish")));
            }
        }
        if mode == PasswordMode::Finish {
            let account = account
                .map(|it| format!(" --account {it}"))
                .unwrap_or_default();
            self.require_no_dependent_client(
                &unfinished,
                &format!("password rotate {name}{account} --finish"),
            )?;
        }
        let mut change = self.new_change(&unfinished, &[], |_| false);
        change.notes.extend([
            Note::clients("The old password ends: clients that still have it cannot connect."),
            Note::undo("None: the plugin does not keep the old password."),
        ]);
        if unfinished
            .iter()
            .all(|it| self.dependent_clients(it, &[]).is_empty())
        {
            change.next_commands.clear();
        } else {
            change.accounts.lifts_error_limit = true;
            change
                .notes
                .push(Note::warning("If max_password_errors is set, it is turned off until the next restart: the retries of these clients would block the account for all."));
        }
        Ok((!unfinished.is_empty()).then_some(change))
    }
}
