use proptest::prelude::*;

use super::*;

proptest! {
    #[test]
    fn a_program_gets_its_own_output_however_the_stream_is_cut(
        outputs in prop::collection::vec("(she|shell-|l|\n| 0){0,8}", 1..4),
        piece_length in 1..20_usize,
    ) {
        let stream = String::from_iter(outputs.iter().map(|output| format!("{output}shell-7 3\n")));
        let (mut divided, mut taken) = (ProgramOutput::default(), Vec::new());
        for piece in stream.as_bytes().chunks(piece_length) {
            taken.extend(divided.take(piece, b"shell-7", outputs.len() - 1));
        }
        prop_assert_eq!(taken, outputs.last().unwrap().as_bytes());
        prop_assert_eq!((divided.ended_count, divided.exit_code), (outputs.len(), 3));
    }
}

#[test]
fn only_short_plain_text_is_passed_by_the_shell() {
    assert!(can_shell_pass("SELECT 'é\t\\'\r\n".as_bytes()));
    let long = vec![b'a'; MAX_PASSED_BYTES + 1];
    for lines in [&b"\0\n"[..], b"\x01\n", b"\x7f\n", b"\xe9\n", &long] {
        assert!(!can_shell_pass(lines));
    }
}

/// What the machine's shells make of these requests: stdout, and the exit code.
#[cfg(unix)]
fn run_in_local_shells(requests: &str) -> Vec<(String, Option<i32>)> {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    let run = |shell| {
        let mut child = Command::new(shell)
            .args(&SCRIPT_LOADER_ARGV[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let functions = include_str!("../shell.sh");
        let input = format!("shell_key=KEY\n{functions}serve_requests\n--go\n{requests}");
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(input.as_bytes()).unwrap();
        drop(stdin);
        let output = child.wait_with_output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        (stdout, output.status.code())
    };
    vec![run("sh"), run("bash")]
}

#[cfg(unix)]
#[test]
fn a_session_leaves_nothing_to_the_next_and_its_input_is_never_run() {
    let requests = "KEY session\nsecret=1; export secret; cat\n--go\n $(echo a) \\n\n--go\nKEY close\n\
                    echo unread input\n\
                    KEY session\necho \"[$secret]\"; exit 3\n--go\nKEY close\n\
                    KEY last\ncat; exit 4\n--go\nKEY close\n";
    let expected = " $(echo a) \\n\n--go\nKEY 0\n[]\nKEY 3\nKEY close\n";
    for (stdout, code) in run_in_local_shells(requests) {
        assert_eq!((stdout.as_str(), code), (expected, Some(4)));
    }
}
