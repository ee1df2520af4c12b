//! A Secret that is changed under a running server.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::documents::page::run_in_shell;
use crate::operations::{describe_output, run_expecting_exit};
use crate::permissions::{grant, grant_secrets};
use crate::stage::TestStage;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// With what would end a shell word, or the whole script.
const NEW_PASSWORD: &str = "Kestrel's $(x) \\\n--go\nä";

pub fn changed_secret(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let expect = |args: &[&str], exit, words: &str| {
        let output = run_expecting_exit(
            stage,
            &[args, &["db", LONG_POD_TIMEOUT_FLAG]].concat(),
            exit,
        )?;
        let text = describe_output(&output);
        ensure!(
            text.contains(words)
                && !text.contains("Kestrel")
                && !text.contains(&cluster.secrets.root),
            "{text}"
        );
        Ok(())
    };
    let set_secret = |password: &str| {
        let patch = json!({"stringData": {"root": password}}).to_string();
        cluster.kubectl(&["patch", "secret", "db-passwords", "-p", &patch])
    };
    let denials = || cluster.sql(0, "SHOW GLOBAL STATUS LIKE 'Access_denied_errors'");

    expect(&["password", "check"], 0, "are accepted")?;
    set_secret(NEW_PASSWORD)?;
    let before = denials()?;
    expect(&["password", "check"], 3, "MDB551")?;
    expect(&["doctor"], 3, "MDB551")?;
    expect(&["restart", "--yes"], 5, "password reset db")?;
    expect(
        &["stop", "--dry-run=client"],
        0,
        "Warning: the password of root",
    )?;
    ensure!(denials()? == before, "a check has tried a wrong password");

    cluster.kubectl(&["delete", "pod", "db-0"])?;
    crate::operations::wait_for_cluster_state(stage, |_, _| {
        expect(&["status"], 3, "Critical: Access denied for root").is_ok()
    })?;
    expect(&["password", "check"], 3, "MDB550")?;

    set_secret(&cluster.secrets.root)?;
    cluster.kubectl(&["delete", "pod", "db-0"])?;
    cluster.wait_healthy(Duration::from_secs(180))?;
    expect(&["status"], 0, "Healthy")
}

/// mariadb-operator checks its users during a rotation, and a client keeps the revoked password.
pub fn revocation_with_operator(stage: &TestStage) -> Result<()> {
    let run = |line: &str| run_in_shell(stage, line, &[0]).map(|it| it.stdout);
    let (cluster, old) = (&stage.cluster, &stage.cluster.secrets.writer);
    run(&format!(
        "kubectl create deployment web --image=bed.local/busybox:1 -- sleep 999 && \
 kubectl set env deploy/web DB_HOST=db DB_USER=writer DB_PASSWORD={old} && \
 kubectl mariadb password rotate db --account writer && kubectl annotate users --all checked=again && sleep 10"
    ))?;
    ensure!(
        cluster.sql(0, "SHOW CREATE USER writer")?.contains(" OR "),
        "the old password has ended"
    );

    cluster.sql(0, "SET GLOBAL max_password_errors = 3")?;
    let result = run("kubectl mariadb password rotate db --finish --ignore-clients")?;
    ensure!(
        result.contains("max_password_errors = 3")
            && cluster.sql(0, "SELECT @@max_password_errors")? != "3",
        "{result}"
    );
    run("kubectl get users -o yaml | grep passwordSecretKeyRef").map(drop)
}

/// The volume is lost during a rotation. First the restore creates the account, then the operator does,
/// which ends the rotation. Last, a physical restore brings the old password.
pub fn restore_during_rotation(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        password() { kubectl get secret db-passwords -o jsonpath='{.data.writer}' | base64 -d; }
        log_in() { kubectl exec db-0 -- mariadb -h 127.0.0.1 -u writer "-p$1" trial -e 'SELECT * FROM t'; }
        await() { for _ in $(seq 120); do kubectl mariadb sql db -e "$1" && return; sleep 1; done; false; }
        lose() { kubectl delete pvc/storage-db-0 pod/db-0 --wait=false; sleep 15; await 'SELECT 1'; kubectl wait pod/db-0 --for condition=Ready --timeout 2m; }
        old=$(password)
        kubectl mariadb sql db --write -e 'CREATE TABLE trial.t (i INT PRIMARY KEY)'
        kubectl mariadb backup create db --to all.sql
        kubectl mariadb backup create db --to base --method physical
        kubectl mariadb password rotate db --account writer
        lose
        kubectl mariadb restore db --from all.sql
        log_in "$old"
        log_in "$(password)"
        lose
        kubectl annotate users --all checked=again
        await 'SHOW CREATE USER writer' | grep 'ACCOUNT LOCK'
        kubectl mariadb password check db | grep 'password reset db --account writer'
        kubectl mariadb restore db --from all.sql
        log_in "$(password)"
        kubectl get users -o jsonpath='{..spec}' | grep '"key":"writer"'
        lose
        kubectl mariadb restore db --from base --method physical
        log_in "$(password)""#;
    run_in_shell(stage, script, &[0]).map(drop)
}

/// The roles of 0.1.0 grant nothing on `User` objects.
pub fn rotation_with_older_roles(stage: &TestStage) -> Result<()> {
    let run = |line: &str, exit| run_in_shell(stage, line, &[exit]).map(|it| describe_output(&it));
    let (cluster, old) = (&stage.cluster, &stage.cluster.secrets.writer);
    grant(stage)?;
    grant_secrets(stage)?;
    run(
        &format!(
            "kubectl create deployment web --image=bed.local/busybox:1 -- sleep 999 && \
             kubectl set env deploy/web DB_HOST=db DB_USER=writer DB_PASSWORD={old} && \
             kubectl wait --for=create user/db-user --timeout=60s"
        ),
        0,
    )?;
    let has_two_passwords =
        || anyhow::Ok(cluster.sql(0, "SHOW CREATE USER writer")?.contains(" OR "));

    let rotate =
        "kubectl mariadb password rotate db --account writer --as ann --as-group mariadb-on-call";
    for (role, lacking) in [("operations", "may not patch"), ("reader", "may not list")] {
        run(
            &format!(
                "kubectl get role kubectl-mariadb-{role} -o yaml | sed '/- users$/d' | \
                 kubectl replace -f -"
            ),
            0,
        )?;
        let refusal = run(rotate, 5)?;
        ensure!(
            refusal.contains(lacking) && refusal.contains("web"),
            "{refusal}"
        );
        ensure!(!has_two_passwords()?);
    }
    let result = run(&format!("{rotate} --ignore-clients"), 0)?;
    ensure!(
        !result.contains("stays valid") && has_two_passwords()?,
        "{result}"
    );
    run(&format!("{rotate} --finish --ignore-clients"), 0)?;
    ensure!(!has_two_passwords()?);
    Ok(())
}
