//! What a client needs to work with the target of a move.

use model::client_access::ClientFacts;
use model::client_access::ClientKind;
use model::cluster::snapshot::Snapshot;

use super::ClientCheck;
use super::route::ClientRoute;
use super::{ClientContext, check_on_route};
use crate::report::check::{Check, CheckOutcome};
use crate::report::command::NextCommand;
use crate::report::command::Verb;

#[derive(Debug, Default)]
pub struct ClientSwitch {
    /// Faults that the client does not have on the source, and that `commands` do not end.
    pub obstacles: Vec<String>,
    pub notes: Vec<String>,
    pub commands: Vec<NextCommand>,
}

/// `on_source` are the client's checks on the source. It reaches no Service of another Kubernetes
/// cluster, and may follow one that the move switches.
#[must_use]
pub fn plan_switch(
    target: &Snapshot,
    facts: &ClientFacts,
    on_source: &[Check],
    (can_reach_services, follows_service): (bool, bool),
) -> ClientSwitch {
    let (client, name) = (&facts.name, &target.target.name);
    let mut switch = ClientSwitch::default();
    let to_writers = |context: &ClientContext| ClientRoute {
        result: Ok(CheckOutcome::Passed(String::new())),
        members: context.services.writable_members(),
        leads_here: true,
    };
    let mut gap = None;
    for check in check_on_route(target, facts, to_writers) {
        let kind = ClientCheck::of(&check);
        let is_on_source = kind.is_some_and(|kind| kind.has_fault_in(on_source));
        match check.result {
            Ok(CheckOutcome::Found(faults)) if !is_on_source => {
                for fault in faults {
                    let finding = fault.finding;
                    // A new installation usually has passwords of its own.
                    if kind == Some(ClientCheck::Password) {
                        switch.notes.push(format!(
                            "{}. {}",
                            finding.summary,
                            fault.fix.map(|it| it.description).unwrap_or_default()
                        ));
                        switch.commands.extend(finding.next_commands);
                    } else {
                        switch.obstacles.push(finding.summary);
                    }
                }
            }
            Err(why) => gap = gap.or(Some(why)),
            Ok(_) => {}
        }
    }
    switch
        .notes
        .extend(gap.map(|why| format!("{client} was not fully checked: {why}.")));

    let context = ClientContext::new(target, facts);
    let uses_own_service = context.as_ref().is_ok_and(|context| {
        (context.used_service()).is_some_and(|it| !context.services.selected_members(it).is_empty())
    });
    if follows_service && uses_own_service {
        return switch;
    }
    match context.and_then(|it| it.use_own_service()) {
        Ok(remedy) if can_reach_services => {
            switch
                .notes
                .push(format!("{client}: {}", remedy.description));
            switch.commands.extend(remedy.commands);
            if !matches!(
                client.kind,
                ClientKind::Pod | ClientKind::Job | ClientKind::CronJob
            ) {
                let scope = client
                    .namespace
                    .as_ref()
                    .map(|it| format!(" -n {it}"))
                    .unwrap_or_default();
                switch.commands.push(NextCommand::kubectl(&format!(
                    "rollout status {}{scope}",
                    client.path()
                )));
            }
            switch
                .commands
                .push(Verb::CheckPasswords.command(&format!("{name} --client {client}")));
        }
        _ => {
            switch.commands.retain(|_| can_reach_services);
            switch
                .notes
                .push(format!("Give {client} an address that leads to {name}."));
        }
    }
    switch
}
