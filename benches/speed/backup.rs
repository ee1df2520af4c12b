//! Backup and restore against the same programs by hand, on a single server of its own.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::measure::{Cost, cost, median};
use crate::place::{Place, Program};
use crate::report::{Bar, Report};

const NAMESPACE: &str = "speed-backup";
/// The size of a dump, unless `SPEED_BACKUP_MB` gives another.
const MEGABYTES: u64 = 1000;
const ROWS_PER_MEGABYTE: u64 = 4000;
const BACKUP_TURNS: usize = 3;

/// Functions for all scripts. `$1`: the namespace; `$2`: the plugin.
const PRELUDE: &str = r#"set -e
ns=$1 program=$2
inside() { kubectl -n "$ns" exec -i db-0 -- sh -c "MYSQL_PWD=\$MARIADB_ROOT_PASSWORD; export MYSQL_PWD; $1"; }
"#;

/// The image is that of the cluster `$3`/`$4`.
const CREATE_SERVER: &str = r#"
image=$(kubectl -n "$3" get statefulset "$4" -o 'jsonpath={.spec.template.spec.containers[0].image}')
kubectl delete namespace "$ns" --ignore-not-found
kubectl create namespace "$ns"
kubectl -n "$ns" apply -f - <<YAML
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: mariadb
        image: $image
        imagePullPolicy: IfNotPresent
        args: [--innodb-buffer-pool-size=1G, --innodb-log-file-size=512M]
        env: [{name: MARIADB_ROOT_PASSWORD, value: speed}, {name: MARIADB_INITDB_SKIP_TZINFO, value: "1"}]
        readinessProbe: {exec: {command: [healthcheck.sh, --connect, --innodb_initialized]}, periodSeconds: 5, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /var/lib/mysql}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Gi}}}
YAML
kubectl -n "$ns" rollout status statefulset/db --timeout=180s
"#;

const DUMP_BY_HAND: &str = "inside 'mariadb-dump -uroot --single-transaction --routines --events -B shop | zstd -1' >by-hand.sql.zst";
const COPY_BY_HAND: &str =
    "inside 'mariadb-backup --backup --stream=xbstream --user=root | zstd -1' >by-hand.xb.zst";
const LOAD_BY_HAND: &str = "inside 'zstd -dc | mariadb -uroot' <by-hand.sql.zst";

struct Bench<'a> {
    program: &'a Program,
    place: &'a Place,
    folder: &'a Path,
}

pub fn measure(report: &mut Report, program: &Program, place: &Place) -> Result<()> {
    let megabytes = match std::env::var("SPEED_BACKUP_MB") {
        Ok(number) => number.parse().context("SPEED_BACKUP_MB is no number")?,
        Err(_) => MEGABYTES,
    };
    let folder = tempfile::tempdir()?;
    let bench = Bench {
        program,
        place,
        folder: folder.path(),
    };

    bench.run(CREATE_SERVER)?;
    let measured = bench.compare(report, megabytes);
    bench.run(r#"kubectl delete namespace "$ns" --wait=false"#)?;
    measured
}

impl Bench<'_> {
    fn run(&self, script: &str) -> Result<Cost> {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("{PRELUDE}{script}"), "sh", NAMESPACE])
            .arg(&self.program.0)
            .args([&self.place.ask.namespace, &self.place.ask.set])
            .current_dir(self.folder);
        cost(&mut command, &[0])
    }

    /// The shell becomes the plugin, so that its memory is measured.
    fn run_plugin(&self, arguments: &str) -> Result<Cost> {
        self.run(&format!(
            r#"rm -f out*; exec "$program" -n "$ns" {arguments}"#
        ))
    }

    fn compare(&self, report: &mut Report, megabytes: u64) -> Result<()> {
        let rows = megabytes * ROWS_PER_MEGABYTE;
        self.run(&format!(
            "echo \"CREATE DATABASE shop; USE shop; \
             CREATE TABLE orders (id INT PRIMARY KEY, customer INT, placed DATETIME, total DECIMAL(8,2), note VARCHAR(255)); \
             INSERT INTO orders SELECT seq, seq % 9973, FROM_UNIXTIME(1700000000 + seq), seq % 1000, \
             CONCAT(MD5(seq), REPEAT(' as ordered', 15)) FROM seq_1_to_{rows}\" | inside 'mariadb -uroot'"
        ))?;

        let mut memory = 0;
        for (method, by_hand) in [("physical", COPY_BY_HAND), ("logical", DUMP_BY_HAND)] {
            let mut turns = Vec::new();
            for _ in 0..BACKUP_TURNS {
                let other = self.run(by_hand)?.taken.as_secs_f64();
                let own =
                    self.run_plugin(&format!("backup create db --method {method} --to out.zst"))?;
                memory = memory.max(own.memory);
                turns.push((own.taken.as_secs_f64(), other));
            }
            let own = median(turns.iter().map(|(own, _)| *own));
            let ratio = median(turns.iter().map(|(own, other)| own / other));
            report.line(
                format!("{method} backup of {megabytes} MB, {own:.1} s"),
                ratio,
                2,
                " ×",
                Bar::AtMost(1.05),
            );
        }

        let other = self.run(LOAD_BY_HAND)?.taken.as_secs_f64();
        for (what, flags) in [
            ("over its table, which is saved", ""),
            ("into a new database", "--into copy"),
        ] {
            let own = self.run_plugin(&format!(
                "restore db --from by-hand.sql.zst --save-to out.zst --yes {flags}"
            ))?;
            memory = memory.max(own.memory);
            let seconds = own.taken.as_secs_f64();
            report.line(
                format!("restore {what}, {seconds:.1} s"),
                seconds / other,
                2,
                " ×",
                Bar::AtMost(1.3),
            );
        }
        report.line(
            "peak memory of all of these",
            (memory >> 20) as f64,
            0,
            " MiB",
            Bar::AtMost(100.0),
        );
        Ok(())
    }
}
