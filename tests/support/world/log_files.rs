//! The log files in the containers of the servers.

use std::collections::BTreeMap;

use super::super::streams::FakeExec;
use super::SharedWorld;
use super::backups::script_variable;

#[derive(Default)]
pub struct LogFiles {
    /// The options of all servers that concern logs, one per line.
    pub options: &'static str,
    /// The contents, by ordinal and path.
    pub files: BTreeMap<(u32, &'static str), String>,
}

pub(super) fn is_log_script(script: &[String]) -> bool {
    script.iter().any(|line| line == "list_log_settings() {")
}

impl SharedWorld {
    /// Runs `script`, and the scripts that follow it in the same shell.
    pub(super) async fn run_log_scripts(
        self,
        mut exec: FakeExec,
        ordinal: u32,
        mut script: Vec<String>,
    ) {
        loop {
            let output = self.lock_quietly().log_files.output_of(&script, ordinal);
            exec.write_stdout(output).await;

            script.clear();
            loop {
                match exec.read_line().await {
                    None => return,
                    Some(line) if line == "--go" => break,
                    Some(line) => script.push(line),
                }
            }
        }
    }
}

impl LogFiles {
    fn output_of(&self, script: &[String], ordinal: u32) -> String {
        let mark = script_variable(script, "mark");
        let is_print = |line: &&String| {
            ["print_files ", "print_slow_logs ", "follow_files "]
                .iter()
                .any(|it| line.starts_with(it))
        };
        let Some(command) = script.iter().find(is_print) else {
            return format!("host=db-{ordinal}\nzone=+0000\n{}\n{mark}\n", self.options);
        };

        let paths = command.split('\'').skip(1).step_by(2);
        let texts: Vec<&str> = paths
            .filter_map(|path| {
                Some(
                    self.files
                        .iter()
                        .find(|(key, _)| **key == (ordinal, path))?
                        .1
                        .as_str(),
                )
            })
            .collect();
        let state = if texts.is_empty() {
            "absent"
        } else {
            "present"
        };
        format!("{mark} {state}\n{}{mark} end\n", texts.concat())
    }
}
