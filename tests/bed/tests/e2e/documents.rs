//! The commands that the manual shows, run as written.

pub mod drain;
pub mod moving;
pub mod new_volume;
pub mod page;

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use bed::testing::reliability::TrialRecord;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use page::{Page, run_in_shell};

const CREATE_SHOP: &str = "CREATE DATABASE shop; USE shop; \
    CREATE TABLE orders (id INT PRIMARY KEY, total INT); \
    INSERT INTO orders SELECT seq, seq FROM seq_1_to_100";

pub fn getting_started(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(0, CREATE_SHOP)?;
    let contents = || {
        stage
            .cluster
            .sql(0, "SHOW DATABASES; CHECKSUM TABLE shop.orders")
    };
    let before = contents()?;
    for command in Page::read("docs/getting-started.md")?.commands()? {
        // Other clusters of the bed may be in any state, and this one has no backup yet.
        let may_have_findings = command.contains("status -A") || command.contains("doctor");
        let exits: &[i32] = if may_have_findings { &[0, 3, 4] } else { &[0] };
        run_in_shell(stage, &command, exits)?;
    }
    ensure!(
        contents()? == before,
        "the walkthrough has changed the databases"
    );
    Ok(())
}

/// Runs the section of `commands.txt` for this kind of cluster.
pub fn typed(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(0, CREATE_SHOP)?;
    let script = Page::read("tests/bed/tests/e2e/documents/commands.txt")?
        .section(&format!("{:?}", stage.cluster.shape.kind))?;
    let lines = script.text.lines().skip(1);
    let began = Instant::now();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (exits, command) = line.split_once(' ').context("a line without a command")?;
        let exits: Vec<i32> = exits.split(',').map(str::parse).collect::<Result<_, _>>()?;
        let command = command.replace("IMAGE", &stage.upgrade_images.other.image);
        run_in_shell(stage, &command, &exits)?;
    }
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.expect_status(&ExpectedStatus::default())?;
    stage.record_result(TrialRecord {
        fault: "none: the commands of the manual".to_owned(),
        plugin_actions: "each ended with the expected exit code".to_owned(),
        duration: Some(began.elapsed()),
        acknowledged_rows: None,
    })
}

/// Splits a command line into words, as a shell would.
pub fn split_shell_words(line: &str) -> Vec<String> {
    let quote = line
        .chars()
        .find(|it| ['"', '\''].contains(it))
        .unwrap_or('"');
    let parts = line.split(quote).enumerate();
    parts
        .flat_map(|(at, part)| {
            if at % 2 == 1 {
                vec![part]
            } else {
                part.split_whitespace().collect()
            }
        })
        .map(str::to_owned)
        .collect()
}
