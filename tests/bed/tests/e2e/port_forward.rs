//! `port-forward` with a real client.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use mysql::prelude::Queryable;
use serde_json::Value;

use crate::documents::page::run_in_shell;
use crate::stage::TestStage;
use bed::testing::cluster::IS_READ_ONLY_SQL;

pub fn follows_switchover(stage: &TestStage) -> Result<()> {
    let arguments = [
        "port-forward",
        "db",
        "0",
        "-ojsonl",
        "-n",
        &stage.cluster.namespace,
    ];
    let mut forwarder = stage
        .plugin
        .command(&arguments)
        .stdout(Stdio::piped())
        .spawn()?;
    let mut lines = BufReader::new(forwarder.stdout.take().context("stdout")?).lines();
    let result = lines
        .next()
        .context("no output")
        .and_then(|line| use_port(stage, &line?));
    forwarder.kill()?;
    forwarder.wait()?;
    result
}

fn use_port(stage: &TestStage, output: &str) -> Result<()> {
    let cluster = &stage.cluster;
    let forwarded: Value = serde_json::from_str(output)?;
    let command = forwarded["passwordCommand"]
        .as_str()
        .context(output.to_owned())?;
    let password = run_in_shell(stage, command, &[0])?.stdout;
    ensure!(
        [&cluster.secrets.writer, &cluster.secrets.root].contains(&&password)
            && !output.contains(&password)
    );

    let port = serde_json::from_value(forwarded["port"].clone())?;
    let large = "0123456789".repeat(300_000);
    for primary in ["db-1", "db-0"] {
        run_in_shell(
            stage,
            &format!("kubectl mariadb switchover db --to {primary}"),
            &[0],
        )?;
        let mut client = cluster.connect_writer_at("127.0.0.1", port)?;
        let answer = client.query_first(format!(
            "SELECT @@hostname, ({IS_READ_ONLY_SQL}), '{large}'"
        ))?;
        ensure!(
            answer == Some((primary.to_owned(), 0, large.clone())),
            "the port does not lead to {primary}"
        );
    }
    Ok(())
}
