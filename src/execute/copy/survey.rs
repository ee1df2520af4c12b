//! Finds the clients of a move while they are still connected, and what they will find different.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;

use diagnose::client_access::service_switch::{
    ServiceSwitch, follows_services, return_own_services,
};
use diagnose::client_access::switch::{ClientSwitch, plan_switch};
use model::backup::BackupDescription;
use model::backup::catalog::Grantee;
use model::cluster::settings::ServerSettings;
use model::fact::Fact;
use model::failure::Failure;
use observe::inspect::client_access::application::redirect_client;
use observe::next_start::read_server_settings;
use sql::quote::{quote_string, shell_quote_if_needed};

use super::clients::{FoundClients, find_clients};
use super::pauses::ensure_no_rows_stay;
use super::{Move, unread};

pub struct Survey {
    /// The accounts that the target has with another password.
    pub other_passwords: Vec<Grantee>,
    /// Of the source, and of the target.
    pub settings: (Fact<ServerSettings>, Fact<ServerSettings>),
    /// Those that an older target lacks.
    pub unknown_privileges: BTreeSet<String>,
    pub found: FoundClients,
}

impl Move<'_> {
    /// With `protects_target`, it refuses if the target has clients of its own.
    pub async fn survey(
        &self,
        expected: &BackupDescription,
        protects_target: bool,
    ) -> Result<Survey, Failure> {
        let Self {
            source,
            target,
            pod_timeout,
            ..
        } = *self;
        ensure_no_rows_stay(&self.backup_task().await?.notes_on_unreplicated_rows().await)?;
        let (mut old, mut new) = self.connect().await.map_err(unread)?;
        let (mut accounts, existing) =
            tokio::try_join!(old.read_accounts(), new.read_accounts()).map_err(unread)?;
        accounts.retain(|it, _| {
            !it.is_role()
                && (it.user == "root" && it.host == "%"
                    || expected.accounts.contains(&it.to_string()))
        });
        // A move renews the accounts that it has created.
        let added = target.snapshot.open_move().map(|it| &it.accounts);
        let changed = accounts.iter().filter(|(account, login)| {
            existing.get(account).is_some_and(|it| it != *login)
                && added.is_none_or(|added| !added.contains(&account.to_string()))
        });
        let other_passwords = Vec::from_iter(changed.map(|it| it.0.clone()));
        let limit = pod_timeout * 5;
        let settings = tokio::join!(
            read_server_settings(&source.api, &source.snapshot, self.server, limit),
            read_server_settings(&target.api, &target.snapshot, self.target_server, limit)
        );
        let unknown_privileges = old.privileges_unknown_to(&mut new).await.map_err(unread)?;

        let (used, loaded) =
            tokio::try_join!(old.read_login_plugins(true), new.read_login_plugins(false))
                .map_err(unread)?;
        let name = &target.snapshot.target.name;
        if let Some((plugin, library)) = used.iter().find(|it| !loaded.contains_key(it.0)) {
            let statement =
                shell_quote_if_needed(&format!("INSTALL SONAME {}", quote_string(library)))
                    .to_string();
            return Err(Failure::refused(format!(
                "{name} lacks the plugin {plugin}, with which accounts of the source log in"
            ))
            .with_hint(format!(
                "run `kubectl mariadb sql {name} --write -e {statement}`"
            )));
        }

        let users = BTreeSet::from_iter(accounts.into_keys().map(|it| it.user));
        let of_source = find_clients(source, &mut old, &users, pod_timeout).await?;
        if protects_target {
            let mut found = find_clients(target, &mut new, &users, pod_timeout).await?;
            found
                .clients
                .retain(|(facts, _)| !of_source.is_led_here(facts));
            if !found.names().is_empty() {
                return Err(Failure::refused(format!(
                    "{name} is in use by {}, whose data the move would replace",
                    found.names().join(", ")
                ))
                .with_hint("check the direction, and whether you have moved already; then stop these clients, or add --ignore-clients"));
            }
        }

        Ok(Survey {
            other_passwords,
            settings,
            unknown_privileges,
            found: of_source,
        })
    }

    /// Checks the clients against the copy, and says how each is switched.
    pub async fn check_clients(
        &self,
        found: &FoundClients,
        services: &[ServiceSwitch],
        is_same_kubernetes: bool,
    ) -> Vec<ClientSwitch> {
        let Self { source, target, .. } = *self;
        join_all(found.clients.iter().map(async |(facts, on_source)| {
            let follows = follows_services(&source.snapshot, facts, services);
            let redirecting = redirect_client(
                &target.api,
                &target.snapshot,
                facts.clone(),
                self.pod_timeout,
            );
            let mut facts = Box::pin(redirecting).await;
            let names = (&source.snapshot.target, &target.snapshot.target);
            return_own_services(Arc::make_mut(&mut facts.server_objects), services, names);
            if facts.namespace == names.1.namespace {
                return_own_services(Arc::make_mut(&mut facts.client_objects), services, names);
            }
            plan_switch(
                &target.snapshot,
                &facts,
                on_source,
                (is_same_kubernetes, follows),
            )
        }))
        .await
    }
}
