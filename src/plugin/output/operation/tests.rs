use jiff::Timestamp;

use api::process::Process;
use diagnose::galera::stop_record::BootstrapNode;
use model::names::Ordinal;
use model::testing::healthy_galera;
use plan::engine::decision::action::Action;
use plan::engine::decision::{Plan, Step, StepId};
use plan::lifecycle::intent::Intent;
use plan::operations::galera::chosen_bootstrap_node::RecoveryRequest;

use super::*;
use crate::flags::global::{ColourMode, OutputArgs, OutputFormat};
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;

#[test]
fn progress_has_times_in_a_log_and_not_at_a_terminal() {
    for (is_terminal, time) in [(false, "1970-01-01T00:00:00Z "), (true, "")] {
        let (mut process, captured) = Process::captured([""; 0], Timestamp::UNIX_EPOCH);
        (process.terminal.own, process.terminal.stderr_is) = (true, is_terminal);
        let mut printer = Printer::new(
            &mut process,
            OutputArgs {
                format: OutputFormat::Table,
                no_headers: false,
                color: ColourMode::Never,
            },
        );

        printer.print_operation_progress(&ProgressEvent::new(&OperationEvent::Waiting {
            why: "db-1 is starting",
        }));
        printer.print_progress("3 MiB so far");

        assert_eq!(
            captured.stderr(),
            format!("{time}      waiting: db-1 is starting\n{time}3 MiB so far\n")
        );
    }
}

#[test]
fn the_second_question_of_a_recovery_names_the_bootstrap_node() {
    let target = healthy_galera().target;
    let intent = Intent::Recover(RecoveryRequest::default());
    let messages = OperationMessages::from_intent(&target, &intent, InheritedFlags::default());
    let ordinal = Ordinal::new(1);
    let bootstrap_node = BootstrapNode {
        ordinal,
        state_uuid: uuid::Uuid::nil(),
    };
    let election = Step::new(
        StepId::Elect(ordinal),
        "",
        Action::RecordBootstrapNode { bootstrap_node },
    );
    let plan = Plan {
        steps: vec![election],
        ..Plan::default()
    };

    assert_eq!(
        messages.confirmation_question(),
        "Recover db in namespace shop?"
    );
    assert_eq!(
        messages.continuation_question(&plan),
        "Continue, and bootstrap db from db-1?"
    );
}
