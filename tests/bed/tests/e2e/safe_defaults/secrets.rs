//! With default settings, no rows lie in a plain file, no key is deleted, and certificates are verified.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::copies::run_command_line;
use crate::documents::page::run_in_shell;
use crate::monitor::ensure_programs;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::TestStage;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// Adds options and files to the ConfigMap, and restarts the servers.
fn configure(stage: &TestStage, options: &str, files: &[(&str, String)]) -> Result<()> {
    let mut data = stage.cluster.get_object("configmap/db")?["data"].take();
    data["db.cnf"] = json!(data["db.cnf"].as_str().unwrap_or_default().to_owned() + options);
    for (name, text) in files {
        data[name] = json!(text);
    }
    let patch = json!({"data": data}).to_string();
    (stage.cluster).kubectl(&["patch", "configmap", "db", "-p", &patch])?;
    run_command_line(stage, "restart db --yes --skip-rehearsal").map(drop)
}

/// A killed `copy` leaves an encrypted file, from which `operation resume` still loads.
pub fn copy_is_encrypted(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "CREATE DATABASE mail; USE mail; CREATE TABLE t (id INT PRIMARY KEY, body TEXT) \
         SELECT seq AS id, SHA2(seq, 512) AS body FROM seq_1_to_200000",
    )?;
    let killed = run_in_shell(
        stage,
        "\"$PLUGIN\" copy db db -D mail --into mail2 --yes -n \"$NAMESPACE\" >copy.log 2>&1 & \
         for _ in $(seq 6000); do grep -q 'step 2/' copy.log && break; sleep 0.01; done; \
         kill -KILL $!; wait $!; cat copy.log; head -qc 21 *.dump-*",
        &[0],
    )?;
    ensure!(
        killed.stdout.contains("age-encryption.org/v1"),
        "{}",
        describe_output(&killed)
    );

    run_command_line(stage, "operation resume db --yes")?;
    let rows = cluster.sql(
        0,
        "SELECT COUNT(*) FROM mail.t JOIN mail2.t USING (id, body)",
    )?;
    ensure!(rows == "200000", "{rows} rows have arrived");
    let journal = cluster.kubectl(&["get", "configmaps", "-o", "json"])?;
    ensure!(!journal.contains("AGE-SECRET"), "the key has stayed");
    (cluster.sql(0, "DROP DATABASE mail; DROP DATABASE mail2")).map(drop)
}

/// No member is left without keys that are only in the data directories.
pub fn keys_in_datadir(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let file = format!("{}/keys.txt", cluster.shape.layout().datadir);
    for member in cluster.shape.ordinals() {
        let key = format!("1;{}\n", "5a".repeat(32));
        cluster.exec(member, &format!("cat >{file}"), &key)?;
    }
    let options = format!(
        "plugin_load_add=file_key_management\nfile_key_management_filename={file}\ninnodb_encrypt_tables=ON\n"
    );
    configure(stage, &options, &[])?;

    for command in [["rebuild", "db-2", "-y"], ["scale", "db", "--replicas=4"]] {
        let args = [&command[..], &["--dry-run", LONG_POD_TIMEOUT_FLAG]].concat();
        let refused = run_expecting_exit(stage, &args, 5)?;
        ensure!(
            stdout_contains(&refused, "MDB818"),
            "{}",
            describe_output(&refused)
        );
    }
    Ok(())
}

/// A replica with a new account, and the exporters, verify the certificate by the cluster's CA.
pub fn certificates_are_verified(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let name = format!("*.db.{}.svc.cluster.local", cluster.namespace);
    let issued = rcgen::generate_simple_self_signed([name])?;
    configure(
        stage,
        "ssl_cert=/config/tls.crt\nssl_key=/config/tls.key\nssl_ca=/config/tls.crt\n",
        &[
            ("tls.crt", issued.cert.pem()),
            ("tls.key", issued.signing_key.serialize_pem()),
        ],
    )?;

    for replica in [1, 2] {
        cluster.sql(replica, "STOP SLAVE; RESET SLAVE ALL")?;
    }
    run_command_line(stage, "rebuild db-1 --yes")?;
    for primary in ["db-0", "db-1"] {
        run_command_line(stage, &format!("switchover db --to {primary} --yes"))?;
    }
    let datadir = cluster.shape.layout().datadir;
    let source = cluster.exec(0, &format!("sed -n '10p;15p' {datadir}/master.info"), "")?;
    ensure!(source.stdout == "/config/tls.crt\n1\n", "{}", source.stdout);

    let (image, _) = ensure_programs()?;
    for node in cluster.bed.nodes() {
        node.import_image(&image)?;
    }
    run_command_line(
        stage,
        "monitor db --exporter-image=bed.local/mysqld-exporter:1 --yes",
    )?;
    let settings = cluster.get_object("configmap/metrics-of-db")?["data"].to_string();
    ensure!(settings.contains("ssl-ca"), "{settings}");
    Ok(())
}
