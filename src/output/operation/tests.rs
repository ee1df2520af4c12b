use jiff::Timestamp;

use super::*;
use crate::cli::global::{Colour, Format, Output};
use crate::output::Printer;
use crate::process::Process;

#[test]
fn progress_has_times_in_a_log_and_not_at_a_terminal() {
    for (is_terminal, time) in [(false, "1970-01-01T00:00:00Z "), (true, "")] {
        let (mut process, captured) = Process::captured([""; 0], Timestamp::UNIX_EPOCH);
        (process.terminal.own, process.terminal.stderr_is) = (true, is_terminal);
        let mut printer = Printer::new(
            &mut process,
            Output {
                format: Format::Table,
                no_headers: false,
                color: Colour::Never,
            },
        );
        printer.step(&Progress::new(&OperationEvent::Waits {
            why: "db-1 is starting",
        }));
        printer.progress("3 MiB so far");
        assert_eq!(
            captured.stderr(),
            format!("{time}      waiting: db-1 is starting\n{time}3 MiB so far\n")
        );
    }
}
