use jiff::Timestamp;

use super::*;
use crate::flags::global::{ColourMode, OutputArgs, OutputFormat};

#[tokio::test]
async fn only_a_clear_yes_is_one_and_each_question_has_its_line() {
    let set_up = |is_terminal: bool| {
        let plain = OutputArgs {
            format: OutputFormat::Table,
            no_headers: false,
            color: ColourMode::Never,
        };
        let (mut process, captured) = Process::captured([""; 0], Timestamp::UNIX_EPOCH);
        process.stdin = Box::new("y\nYES \nno\n\nmaybe\n".as_bytes());
        (process.terminal.stdin_is, process.terminal.stderr_is) = (is_terminal, true);
        let prompter = Prompter::new(&mut process);
        (prompter, Printer::new(&mut process, plain), captured)
    };
    let (mut prompter, mut printer, captured) = set_up(true);
    for expected in [
        Confirmation::Yes,
        Confirmation::Yes,
        Confirmation::No,
        Confirmation::No,
        Confirmation::No,
        Confirmation::No,
    ] {
        assert_eq!(prompter.confirm("Sure?", &mut printer).await, expected);
    }
    assert!(
        captured.stderr().starts_with("Sure? [y/N] Sure? "),
        "{}",
        captured.stderr()
    );
    let (mut absent, mut printer, captured) = set_up(false);
    assert_eq!(
        (
            absent.can_ask(),
            absent.confirm("Sure?", &mut printer).await
        ),
        (false, Confirmation::NoTerminal)
    );
    assert_eq!(captured.stderr(), "");
}
