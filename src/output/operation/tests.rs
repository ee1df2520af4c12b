use jiff::Timestamp;

use super::*;
use crate::cli::global::{ColourMode, OutputArgs, OutputFormat};
use crate::output::Printer;
use crate::process::Process;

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
