//! What mariadb-operator leaves undone with Galera: a failed recovery, and the accounts of a dump.

use anyhow::Result;

use crate::documents::page::run_in_shell;
use crate::stage::TestStage;

/// The operator heeds no suspension for five minutes then, so its traces are made by hand: a
/// bootstrap switch, with which each failed start writes another state UUID.
pub fn recovery_ends_healthy(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        prints() { kubectl mariadb $1 2>&1 | tee /dev/stderr | grep "$2"; }
        set_options() { kubectl patch configmap db-config -p "{\"data\":{\"my.cnf\":\"[mariadb]\n$1\n\"}}"; }
        kubectl mariadb sql db --write -e 'CREATE DATABASE kept; CREATE TABLE kept.t (a INT PRIMARY KEY) SELECT 4711 a'
        kubectl mariadb suspend db
        kubectl exec db-0 -c mariadb -- sh -c 'printf "[galera]\nwsrep_new_cluster=ON\n" >/etc/mysql/mariadb.conf.d/1-bootstrap.cnf'
        for left in 2 1 0; do kubectl scale statefulset db --replicas $left; kubectl wait --for=delete pod/db-$left --timeout 90s; done
        set_options max_conections=50
        kubectl scale statefulset db --replicas 1
        until kubectl get pod db-0 -o jsonpath={..restartCount} | grep '[2-9]'; do [ $SECONDS -lt 400 ]; sleep 2; done
        kubectl scale statefulset db --replicas 0; kubectl wait --for=delete pod/db-0 --timeout 90s
        prints 'galera recover db' 'edit configmap db-config '
        set_options innodb_buffer_pool_size=32M
        kubectl mariadb operation resume db --timeout 3m
        kubectl mariadb unsuspend db
        kubectl mariadb sql db --on db-0 -e 'SELECT a FROM kept.t' | grep 4711"#;
    run_in_shell(stage, script, &[0]).map(drop)
}

pub fn unsaved_accounts_are_found(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        schedule() { kubectl mariadb backup schedule db --cron @monthly --to pvc/backups --size 1Gi --keep 7d "$@"; }
        findings() { kubectl mariadb doctor db | tee /dev/stderr | grep -c 'saves no accounts'; }
        schedule; [ "$(findings)" = 0 ]
        kubectl mariadb sql db --write -e 'CREATE USER clerk'; [ "$(findings)" = 1 ]
        kubectl mariadb backup create db --to backup/db-backup | grep 'has no accounts'
        schedule --by cronjob; [ "$(findings)" = 0 ]
        kubectl mariadb sql db --write -e 'DROP USER clerk'
        kubectl mariadb restore db --from "$(kubectl mariadb backup list pvc/backups -o name | sed -n 1p)"
        kubectl mariadb sql db -e 'SHOW GRANTS FOR clerk'"#;
    run_in_shell(stage, script, &[0]).map(drop)
}
