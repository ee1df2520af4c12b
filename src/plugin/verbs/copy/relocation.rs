//! What a move adds to a copy: the pause of the source, and the checks.

use std::collections::BTreeSet;
use std::time::Instant;

use futures::future::join_all;

use api::writes::ChangeFailure;
use diagnose::client_access::service_switch::follows_services;
use diagnose::client_access::switch::{ClientSwitch, plan_switch};
use diagnose::copy::contents::Differences;
use diagnose::copy::servers_to_pause;
use execute::lease::Lease;
use execute::restore::other_members::describe_unshared_rows;
use execute::time_zones::copy_time_zones;
use model::backup::BackupDescription;
use model::backup::catalog::QualifiedName;
use model::client_access::settings::SettingField;
use model::failure::Failure;
use model::names::Ordinal;
use observe::copy::ComparedServer;
use observe::inspect::client_access::application::redirect_client;
use observe::next_start::read_server_settings;
use plan::engine::decision::{Note, StepId};
use sql::quote::{quote_string, shell_quote_if_needed};

use super::catch_up::catch_up;
use super::clients::{FoundClients, disconnect_late_clients, find_clients};
use super::comparison::Comparison;
use super::ending::{Ending, end_leases};
use super::open_move::{new_open_move, store_open_move};
use super::screen::CopyStep;
use super::screen::move_plan::MoveOutline;
use super::{CopyRun, EarlyEnd, Limits, unread};
use crate::common::operation::context::OperationContext;
use crate::output::operation::{OperationReport, PlanOutput};

pub(super) struct Relocation<'a> {
    pub run: &'a CopyRun<'a>,
    pub target_server: Ordinal,
    pub expected: BackupDescription,
    databases: Vec<String>,
    broken_views: Vec<QualifiedName>,
    found: FoundClients,
    ending: Ending<'a>,
    /// The clients that its Services do not switch.
    other_clients: Vec<String>,
    /// Warnings that ask for an action, for the plan and the result.
    notes: Vec<Note>,
    plan_notes: Vec<Note>,
    /// What the source has had and the target lacks.
    result_notes: Vec<String>,
}

impl<'a> Relocation<'a> {
    /// Adds the steps and notes of a move to `plan`.
    pub async fn prepare(
        run: &'a CopyRun<'a>,
        context: &mut OperationContext<'_>,
        (expected, broken_views): (&BackupDescription, Vec<QualifiedName>),
        plan: &mut PlanOutput,
    ) -> Result<Self, Failure> {
        let (ending, outlook) = Box::pin(Ending::prepare(run, context)).await?;
        let mut relocation = Self {
            run,
            target_server: ending.target_server,
            ending,
            expected: expected.clone(),
            broken_views,
            databases: expected
                .contents
                .databases
                .iter()
                .map(|it| it.name.clone())
                .collect(),
            found: FoundClients::default(),
            other_clients: Vec::new(),
            notes: Vec::new(),
            plan_notes: Vec::new(),
            result_notes: Vec::new(),
        };
        let saving = [StepId::SaveReplacedTables, StepId::SaveDatabases].map(|it| it.to_string());
        let replaces_tables =
            plan.steps.is_empty() || plan.steps.iter().any(|it| saving.contains(&it.id));
        Limits::of(context)
            .apply(relocation.survey(expected, replaces_tables))
            .await?;
        let outline = MoveOutline {
            dump: expected,
            catches_up: run.catch_up.is_some(),
            changes_log_format: (run.catch_up.as_ref())
                .is_some_and(|plan| plan.log_format != "ROW"),
            obstacle: run.obstacle.as_ref(),
            services: &relocation.ending.services,
            other_clients: &relocation.other_clients,
        };
        if run.args.is_final {
            run.messages.add_move(plan, &outline, outlook.stop_steps);
        } else {
            run.messages.add_catch_up(plan, &outline);
        }
        plan.notes.extend_from_slice(&relocation.notes);
        plan.notes.append(&mut relocation.plan_notes);
        plan.notes.extend(outlook.unswitched);
        Ok(relocation)
    }

    async fn connect(&self) -> Result<(ComparedServer, ComparedServer), ChangeFailure> {
        let run = self.run;
        tokio::try_join!(
            run.source.connect(run.server),
            run.target.connect(self.target_server)
        )
    }

    pub async fn comparison(&self, dump: &BackupDescription) -> Result<Comparison, ChangeFailure> {
        let (old, new) = self.connect().await?;
        Ok(Comparison {
            old,
            new,
            databases: dump.contents.databases.clone(),
            accounts: dump.accounts.clone(),
            broken_views: self.broken_views.clone(),
            converts_to_innodb: self.run.args.to_innodb,
        })
    }

    /// Finds the clients while they are still connected, and what they will find different.
    async fn survey(
        &mut self,
        expected: &BackupDescription,
        replaces_tables: bool,
    ) -> Result<(), Failure> {
        let CopyRun {
            source,
            target,
            server,
            messages,
            global,
            ..
        } = self.run;
        ensure_no_rows_stay(
            &self
                .run
                .backup_task()
                .await?
                .notes_on_unreplicated_rows()
                .await,
        )?;
        let (mut old, mut new) = self.connect().await.map_err(unread)?;
        let (mut accounts, existing) =
            tokio::try_join!(old.read_accounts(), new.read_accounts()).map_err(unread)?;
        accounts.retain(|it, _| {
            !it.is_role()
                && (it.user == "root" && it.host == "%"
                    || expected.accounts.contains(&it.to_string()))
        });
        let changed = accounts
            .iter()
            .filter(|(account, login)| existing.get(account).is_some_and(|it| it != *login));
        let changed = Vec::from_iter(changed.map(|it| it.0.clone()));
        // A move renews the accounts that it has created.
        let added = target.snapshot.open_move().map(|it| &it.accounts);
        let changed = Vec::from_iter(
            changed
                .iter()
                .filter(|it| added.is_none_or(|added| !added.contains(&it.to_string()))),
        );
        let passwords = messages.other_passwords(changed.iter().map(ToString::to_string).collect());
        self.notes.extend(passwords.map(Note::warning));
        let limit = global.pod_timeout * 5;
        let settings = tokio::join!(
            read_server_settings(&source.cluster.api, &source.snapshot, *server, limit),
            read_server_settings(
                &target.cluster.api,
                &target.snapshot,
                self.target_server,
                limit
            )
        );
        self.plan_notes = messages.other_settings(&settings.0, &settings.1);
        self.notes
            .extend(messages.other_scheduler(&settings.0, &settings.1));

        if let Some((old, new)) = settings.0.known().zip(settings.1.known()) {
            self.result_notes = messages.missing_settings(old, new);
        }

        let unknown = old.privileges_unknown_to(&mut new).await.map_err(unread)?;
        self.notes
            .extend(messages.unknown_privileges(unknown).map(Note::warning));

        let (used, loaded) =
            tokio::try_join!(old.read_login_plugins(true), new.read_login_plugins(false))
                .map_err(unread)?;
        let name = &target.cluster.target.name;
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
        self.found = find_clients(source, &mut old, &users, global.pod_timeout).await?;
        if replaces_tables && !self.run.args.ignore_clients {
            let mut found = find_clients(target, &mut new, &users, global.pod_timeout).await?;
            found
                .clients
                .retain(|(facts, _)| !self.found.is_led_here(facts));
            if !found.clients.is_empty() {
                return Err(Failure::refused(format!(
                    "{name} is in use by {}, whose data the move would replace",
                    found.names().join(", ")
                ))
                .with_hint("check the direction, and whether you have moved already; then stop these clients, or add --ignore-clients"));
            }
        }

        self.notes.extend(self.found.gaps.iter().map(Note::warning));

        for (facts, _) in &self.found.clients {
            let settings = facts.settings.known().filter(|it| it.address().is_ok());
            let user = settings.and_then(|it| it.text(SettingField::User).ok());
            if settings.is_none() && !self.ending.services.is_empty() {
                let text = format!(
                    "The host of {} could not be read: switch it yourself unless it uses a switched Service.",
                    facts.name
                );
                self.plan_notes.push(Note::warning(text));
            } else if changed.iter().any(|it| user == Some(&*it.user))
                || !follows_services(&source.snapshot, facts, &self.ending.services)
            {
                self.other_clients.push(facts.name.to_string());
            }
        }
        Ok(())
    }

    pub async fn run(
        self,
        context: &mut OperationContext<'_>,
    ) -> Result<OperationReport, EarlyEnd> {
        let CopyRun {
            source,
            target,
            server,
            messages,
            ..
        } = self.run;
        // Events on the target would change the rows before they are compared.
        let (mut of_source, mut of_target) = (Vec::new(), Vec::new());
        for (side, primary, leases, stops_writes) in [
            (source, *server, &mut of_source, true),
            (target, self.target_server, &mut of_target, false),
        ] {
            let members = servers_to_pause(&side.snapshot, primary).into_iter();
            for member in members.filter(|_| self.run.args.is_final || !stops_writes) {
                leases.push(
                    Lease::reserve(&side.cluster.api, side.pod(member), stops_writes)
                        .await
                        .map_err(|it| unread(it).with_detail("nothing was changed"))?,
                );
            }
        }

        let heartbeats = async {
            join_all(of_source.iter().chain(&of_target).map(Lease::keep_alive)).await;
            std::future::pending().await
        };
        let result = tokio::select! {
            result = Box::pin(self.copy_and_switch(context, &of_source, &of_target)) => result,
            never = heartbeats => never,
        };
        let mut report = match result {
            Ok(report) => report,
            Err(end) => {
                let (problems, of_events) =
                    tokio::join!(end_leases(of_source), end_leases(of_target));
                for problem in of_events {
                    context.printer.print_progress(&problem);
                }
                return Err(with_state(end, &messages.not_moved(&problems)));
            }
        };
        report.notes.extend(end_leases(of_target).await);
        if !self.run.args.is_final {
            return Ok(messages.caught_up(report, self.run.args, &source.cluster.target));
        }
        report.notes.extend_from_slice(&self.result_notes);
        Ok(Box::pin(self.ending.finish(context, report, of_source)).await?)
    }

    async fn copy_and_switch(
        &self,
        context: &mut OperationContext<'_>,
        of_source: &[Lease<'_>],
        of_target: &[Lease<'_>],
    ) -> Result<OperationReport, EarlyEnd> {
        for lease in of_target {
            lease.begin().await.map_err(unread)?;
        }
        let copying = async { Box::pin(self.copy_time_zones()).await.map_err(unread) };
        Limits::of(context).apply(copying).await?;
        let (mut report, paused_at) = match &self.run.catch_up {
            Some(plan) => Box::pin(catch_up(self, plan, context, of_source)).await?,
            None => Box::pin(self.copy_paused(context, of_source)).await?,
        };
        if self.run.args.is_final {
            Box::pin(self.ending.switch(context, &mut report, Some(paused_at))).await;
            if !self.ending.services.is_empty() {
                disconnect_late_clients(of_source).await;
            }
        }
        report.notes.extend(self.notes.iter().map(Note::to_string));
        Ok(report)
    }

    async fn copy_time_zones(&self) -> Result<(), ChangeFailure> {
        let run = self.run;
        let mut old = run.source.connect(run.server).await?;
        for (member, _) in run.target.snapshot.servers_by_member() {
            copy_time_zones(&mut old.0, &mut run.target.connect(member).await?.0).await?;
        }
        Ok(())
    }

    /// Copies and compares within one pause, which it makes permanent. Returns when that began.
    async fn copy_paused(
        &self,
        context: &mut OperationContext<'_>,
        of_source: &[Lease<'_>],
    ) -> Result<(OperationReport, Instant), EarlyEnd> {
        let CopyRun { source, server, .. } = self.run;
        let connect = async || source.connect(*server).await.map_err(unread);
        self.run.announce(context, CopyStep::Pause);
        let paused_at = Instant::now();
        for lease in of_source {
            lease.begin().await.map_err(unread)?;
        }
        let mut paused = connect().await?;
        ensure_nothing_is_prepared(&mut paused).await?;
        let position = paused.read_galera_position().await.map_err(unread)?;
        let unshared = async {
            Box::pin(describe_unshared_rows(
                &source.cluster.api,
                (&source.snapshot, *server),
                &self.databases,
            ))
            .await
            .map_err(unread)
        };
        ensure_no_rows_stay(&Limits::of(context).apply(unshared).await?)?;
        let dump = Box::pin(self.run.dump(context)).await?;
        let mut report = Box::pin(self.run.load(context, &dump)).await?;

        self.run.announce(context, CopyStep::Compare);
        // The checks add how to switch the clients, which is wrong after a failure.
        let restore_notes = report.notes.clone();
        let checking = async {
            let mut comparison = self.comparison(&dump).await.map_err(unread)?;
            let differences = comparison.of_all().await.map_err(unread)?;
            self.run.messages.ensure_same(&differences)?;
            self.add_checks(&mut report, &differences).await?;
            for lease in of_source {
                lease.seal().await.map_err(unread)?;
            }
            if connect()
                .await?
                .read_galera_position()
                .await
                .map_err(unread)?
                != position
            {
                return Err(Failure::other(
                    "a client has overridden tx_read_only, and written during the copy",
                )
                .with_hint("stop that client, and repeat the command"));
            }
            // With this record, `operation resume` finds the target of a closed source.
            store_open_move(self.run, Some(&new_open_move(self.run))).await?;
            for lease in of_source {
                lease.make_permanent().await.map_err(unread)?;
            }
            Ok(())
        };
        if let Err(failure) = Limits::of(context).apply(checking).await {
            for note in &restore_notes {
                context.printer.print_progress(note);
            }
            return Err(failure
                .with_detail(&format!("{} keeps the copy", self.run.messages.target_name))
                .into());
        }
        Ok((report, paused_at))
    }

    /// Checks the clients against the copy, and adds how to switch them.
    pub async fn add_checks(
        &self,
        report: &mut OperationReport,
        differences: &Differences,
    ) -> Result<(), Failure> {
        let switches = Box::pin(self.check_clients()).await;
        (self.run.messages).add_checks(report, differences, switches, self.run.args.ignore_clients)
    }

    async fn check_clients(&self) -> Vec<ClientSwitch> {
        let CopyRun { target, global, .. } = self.run;
        let is_same_kubernetes = self.run.shares_kubernetes().await;
        join_all(self.found.clients.iter().map(async |(facts, on_source)| {
            let follows = follows_services(&self.run.source.snapshot, facts, &self.ending.services);
            let facts = Box::pin(redirect_client(
                &target.cluster.api,
                &target.snapshot,
                facts.clone(),
                global.pod_timeout,
            ))
            .await;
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

pub(super) async fn ensure_nothing_is_prepared(source: &mut ComparedServer) -> Result<(), Failure> {
    if source.has_prepared_transactions().await.map_err(unread)? {
        return Err(Failure::refused(
            "the source has prepared XA transactions, which no copy contains",
        )
        .with_hint("commit or roll back those that XA RECOVER lists"));
    }
    Ok(())
}

/// `parts` are the rows that only other Galera members have.
fn ensure_no_rows_stay(parts: &[String]) -> Result<(), Failure> {
    const HINT: &str = "name the member that has all rows with --from POD; \
        if it is refused too, stop the clients, and leave out --final";

    parts.first().map_or(Ok(()), |it| {
        Err(Failure::refused(format!("the move would leave behind {it}")).with_hint(HINT))
    })
}

fn with_state(end: EarlyEnd, state: &str) -> EarlyEnd {
    match end {
        EarlyEnd::Failure(failure) => failure.with_detail(state).into(),
        EarlyEnd::Output(output) => EarlyEnd::Output(Box::new(output.with_final_state_note(Some(
            &format!("Repeat `copy --final` once the restore has ended: {state}"),
        )))),
    }
}
