//! What `copy --final` adds: the pause of the source, the comparison, the clients, and the stop.

use std::collections::BTreeSet;

use futures::future::join_all;

use super::{CopyRun, EarlyEnd, Limits, unread};
use crate::api::workloads::get_workload;
use crate::api::writes::ChangeFailure;
use crate::carry_out::backup::comparison::ComparedServer;
use crate::carry_out::lease::Lease;
use crate::commands::operation::context::OperationContext;
use crate::decide::check::Check;
use crate::decide::client_access::check_client;
use crate::decide::client_access::switch::{ClientSwitch, has_fault, plan_switch};
use crate::decide::copy::contents::Differences;
use crate::decide::copy::servers_to_pause;
use crate::decide::operation::lifecycle::intent::Intent;
use crate::decide::operation::restore::choose_restore_server;
use crate::failure::Exit;
use crate::failure::Failure;
use crate::failure::FailureKind;
use crate::model::applications::passwords::PasswordHolder;
use crate::model::backup::BackupDescription;
use crate::model::backup::catalog::{Grantee, QualifiedName};
use crate::model::client_access::ClientFacts;
use crate::model::names::Ordinal;
use crate::observe::applications::client_access::observe_client;
use crate::observe::applications::client_access::redirect_client;
use crate::observe::applications::password_holders::find_password_holders;
use crate::observe::checks::settings::read_server_settings;
use crate::output::operation::OperationOutput;
use crate::output::operation::OperationReport;
use crate::output::operation::PlanOutput;
use crate::output::operation::copy::CopyStep;

/// The clients of further users are found only if they are connected.
const MAX_IDLE_USERS: usize = 20;

pub(super) struct Relocation<'a> {
    run: &'a CopyRun<'a>,
    target_server: Ordinal,
    broken_views: Vec<QualifiedName>,
    /// Each with its checks on the source.
    clients: Vec<(ClientFacts, Vec<Check>)>,
    /// For the plan and for the result.
    notes: Vec<String>,
    /// Why `stop` is refused.
    stop_obstacle: Option<String>,
}

impl<'a> Relocation<'a> {
    /// Adds the steps and notes of a move to `plan`.
    pub async fn prepare(
        run: &'a CopyRun<'a>,
        context: &mut OperationContext<'_>,
        (expected, broken_views): (&BackupDescription, Vec<QualifiedName>),
        plan: &mut PlanOutput,
    ) -> Result<Self, Failure> {
        let target_server = choose_restore_server(&run.target.snapshot)
            .map_err(|it| Failure::refused(it.summary))?;
        let mut relocation = Self {
            run,
            target_server,
            broken_views,
            clients: Vec::new(),
            notes: Vec::new(),
            stop_obstacle: None,
        };
        Limits::of(context)
            .apply(relocation.survey(expected))
            .await?;
        let stop_steps = match run
            .preview(context, &run.source.cluster, &Intent::Stop)
            .await
        {
            Ok(OperationOutput::Planned(stop)) => Ok(stop.steps),
            Err(failure) if failure.kind == FailureKind::Interrupted => return Err(failure),
            other => Err(reason_of(other)),
        };
        relocation.stop_obstacle = stop_steps.as_ref().err().cloned();
        let clients = Vec::from_iter(relocation.clients.iter().map(|it| it.0.name.to_string()));
        run.messages.add_move(plan, expected, &clients, stop_steps);
        plan.notes.extend_from_slice(&relocation.notes);
        Ok(relocation)
    }

    async fn connect(&self) -> Result<(ComparedServer, ComparedServer), ChangeFailure> {
        let CopyRun {
            source,
            target,
            server,
            ..
        } = self.run;
        let pods = (source.pod(*server), target.pod(self.target_server));
        tokio::try_join!(
            ComparedServer::connect(&source.cluster.api, &pods.0),
            ComparedServer::connect(&target.cluster.api, &pods.1)
        )
    }

    /// Finds the clients while they are still connected, and what they will find different.
    async fn survey(&mut self, expected: &BackupDescription) -> Result<(), Failure> {
        let CopyRun {
            source,
            target,
            server,
            messages,
            request,
            ..
        } = self.run;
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
        self.notes
            .extend(messages.other_passwords(changed.map(|it| it.0.to_string()).collect()));
        let limit = request.pod_timeout * 5;
        let settings = tokio::join!(
            read_server_settings(&source.cluster.api, &source.snapshot, *server, limit),
            read_server_settings(
                &target.cluster.api,
                &target.snapshot,
                self.target_server,
                limit
            )
        );
        self.notes
            .extend(messages.other_settings(&settings.0, &settings.1));

        let connected = old.read_connected_users().await.map_err(unread)?;
        let users = BTreeSet::from_iter(accounts.keys().map(|it| &it.user))
            .into_iter()
            .enumerate();
        let mut seen = BTreeSet::new();
        for (_, user) in
            users.filter(|(index, user)| *index < MAX_IDLE_USERS || connected.contains(user))
        {
            match Box::pin(find_password_holders(
                &source.cluster.api,
                &source.snapshot,
                user,
                None,
                &[],
            ))
            .await
            {
                Ok(holders) => {
                    for holder in holders.iter().filter(|it| seen.insert(it.name())) {
                        self.add_client(holder).await;
                    }
                }
                Err(why) => self
                    .notes
                    .push(format!("The clients of {user} are unknown: {why}.")),
            }
        }
        Ok(())
    }

    async fn add_client(&mut self, holder: &PasswordHolder) {
        let CopyRun {
            source, request, ..
        } = self.run;
        let facts = match &holder.client {
            Ok(name) => Box::pin(observe_client(
                &source.cluster.api,
                &source.snapshot,
                name,
                request.pod_timeout,
            ))
            .await
            .map_err(|it| it.message),
            Err(_) => Err("it is no known pod".to_owned()),
        };
        match facts {
            Ok(facts) => {
                let checks = check_client(&source.snapshot, &facts);
                if holder.is_connected || !has_fault(&checks, "service") {
                    self.clients.push((facts, checks));
                }
            }
            Err(why) => self.notes.push(format!(
                "Switch the client {} yourself: {why}.",
                holder.name()
            )),
        }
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
        self.run.announce(context, CopyStep::Pause);
        // Events on the target would change the rows before they are compared.
        let (mut of_source, mut of_target) = (Vec::new(), Vec::new());
        for (side, primary, leases, stops_writes) in [
            (source, *server, &mut of_source, true),
            (target, self.target_server, &mut of_target, false),
        ] {
            for member in servers_to_pause(&side.snapshot, primary) {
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
            result = Box::pin(self.copy_paused(context, &of_source, &of_target)) => result,
            never = heartbeats => never,
        };
        let mut report = match result {
            Ok(report) => report,
            Err(end) => {
                let (mut problems, of_events) =
                    tokio::join!(end_leases(of_source), end_leases(of_target));
                problems.extend(of_events);
                return Err(with_state(end, &messages.not_moved(&problems)));
            }
        };
        report.notes.extend(end_leases(of_target).await);

        // The stop may take long, or be cut off.
        context.printer.print_progress(&format!(
            "the copy is verified: clients can be switched to {} now",
            messages.target_name
        ));
        let pods = Vec::from_iter(of_source.into_iter().map(|it| it.pod.name));
        let stopped = match &self.stop_obstacle {
            Some(why) => Err(why.clone()),
            None => self.stop_source(context).await,
        };
        Ok(messages.moved(report, stopped, &pods, self.stop_obstacle.is_none()))
    }

    async fn copy_paused(
        &self,
        context: &mut OperationContext<'_>,
        of_source: &[Lease<'_>],
        of_target: &[Lease<'_>],
    ) -> Result<OperationReport, EarlyEnd> {
        let CopyRun { source, server, .. } = self.run;
        let read_position = async || {
            ComparedServer::connect(&source.cluster.api, &source.pod(*server))
                .await?
                .read_galera_position()
                .await
        };
        for lease in of_target.iter().chain(of_source) {
            lease.begin().await.map_err(unread)?;
        }
        let position = read_position().await.map_err(unread)?;
        let (dump, mut report) = Box::pin(self.run.transfer(context)).await?;

        self.run.announce(context, CopyStep::Compare);
        let checking = async {
            let differences = self.compare(&dump).await.map_err(unread)?;
            let switches = self.check_clients().await;
            self.run.messages.add_checks(
                &mut report,
                &differences,
                switches,
                self.run.args.ignore_clients,
            )?;
            if read_position().await.map_err(unread)? != position {
                return Err(Failure::other(
                    "a client has overridden tx_read_only, and written during the copy",
                )
                .with_hint("stop that client, and repeat the command"));
            }
            for lease in of_source {
                lease.make_permanent().await.map_err(unread)?;
            }
            Ok(())
        };
        if let Err(failure) = Limits::of(context).apply(checking).await {
            report
                .notes
                .iter()
                .for_each(|it| context.printer.print_progress(it));
            return Err(failure
                .with_detail(&format!("{} keeps the copy", self.run.messages.target_name))
                .into());
        }
        report.notes.extend_from_slice(&self.notes);
        Ok(report)
    }

    async fn compare(&self, dump: &BackupDescription) -> Result<Differences, ChangeFailure> {
        let (mut old, mut new) = self.connect().await?;
        let databases = &dump.contents.databases;
        let (mut original, copy) =
            tokio::try_join!(old.read_contents(databases), new.read_contents(databases))?;
        for view in &self.broken_views {
            original.remove(&format!("the view {view}"));
        }
        let mut differences = Differences::between(&original, &copy);

        let (accounts, existing) = tokio::try_join!(old.read_accounts(), new.read_accounts())?;
        let is_public = |it: &Grantee| it.user == "PUBLIC" && it.is_role();
        let grantees = Vec::from_iter(
            accounts
                .into_keys()
                .filter(|it| is_public(it) || dump.accounts.contains(&it.to_string())),
        );
        differences.faults.extend(
            grantees
                .iter()
                .filter(|it| !is_public(it) && !existing.contains_key(it))
                .map(|it| format!("the account {it}: missing")),
        );
        if differences.faults.is_empty() {
            let mut wanted = old.read_grants(&grantees).await?;
            // Some images give everyone the databases `test…`.
            wanted.retain(|it| {
                !is_public(&it.grantee) || !["test", r"test\_%"].contains(&it.database.as_str())
            });
            differences.faults = new.complete_grants(&grantees, &wanted).await?;
        }
        Ok(differences)
    }

    async fn check_clients(&self) -> Vec<ClientSwitch> {
        let CopyRun {
            source,
            target,
            request,
            ..
        } = self.run;
        let is_same_kubernetes = self.run.args.source_context.is_none() || {
            let read = get_workload(
                &source.cluster.api,
                &target.cluster.target.namespace,
                &target.cluster.target.name,
            )
            .await;
            read.is_ok_and(|seen| target.snapshot.workloads().any(|it| it.uid == seen.uid))
        };
        join_all(self.clients.iter().map(async |(facts, on_source)| {
            let facts = Box::pin(redirect_client(
                &target.cluster.api,
                &target.snapshot,
                facts.clone(),
                request.pod_timeout,
            ))
            .await;
            plan_switch(&target.snapshot, &facts, on_source, is_same_kubernetes)
        }))
        .await
    }

    /// A restart would make the source writable for the clients that have not been switched.
    async fn stop_source(
        &self,
        context: &mut OperationContext<'_>,
    ) -> Result<OperationReport, String> {
        context.change_flags.yes = true;
        context.flags = self.run.messages.source_flags.clone();
        match self
            .run
            .operate(context, &self.run.source.cluster, &Intent::Stop)
            .await
        {
            Ok(OperationOutput::Ended(report)) if report.exit == Exit::Ok => Ok(report),
            other => Err(reason_of(other)),
        }
    }
}

/// Returns a sentence for each server that was not seen to work as before.
async fn end_leases(leases: Vec<Lease<'_>>) -> Vec<String> {
    let endings = leases.into_iter().map(async |lease| {
        let pod = lease.pod.name.clone();
        lease.end().await.err().map(|why| {
            format!(
                "{pod} should end its pause by itself within a minute, which was not seen ({why})"
            )
        })
    });
    join_all(endings).await.into_iter().flatten().collect()
}

fn with_state(end: EarlyEnd, state: &str) -> EarlyEnd {
    match end {
        EarlyEnd::Failure(failure) => failure.with_detail(state).into(),
        EarlyEnd::Output(output) => EarlyEnd::Output(Box::new(output.with_final_state_note(Some(
            &format!("Repeat `copy --final` once the restore has ended: {state}"),
        )))),
    }
}

fn reason_of(output: Result<OperationOutput, Failure>) -> String {
    match output {
        Ok(OperationOutput::Refused(refusal)) => refusal.message,
        Ok(OperationOutput::Ended(report)) => report.message.trim_end_matches('.').to_owned(),
        Ok(OperationOutput::Planned(_) | OperationOutput::VolumeChange(_)) => {
            "the API server would reject a step".to_owned()
        }
        Err(failure) => failure.message,
    }
}
