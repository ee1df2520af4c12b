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

/// Two members form a cluster with a zero UUID, and the operator bootstraps the third beside it. That
/// is a race, so the state files are written by hand. Each side is kept once, and both are saved.
pub fn one_of_two_clusters_is_kept(stage: &TestStage) -> Result<()> {
    let script = r##"set -e; cd "$(mktemp -d -p .)"
        await() { until kubectl mariadb status db | grep "$1"; do [ $SECONDS -lt 200 ]; sleep 2; done; }
        sql() { kubectl exec "$1" -c mariadb -- sh -c 'mariadb -N -uroot -p"$MARIADB_ROOT_PASSWORD" -e "$0"' "$2"; }
        kubectl mariadb suspend db
        kubectl scale statefulset db --replicas 0; kubectl wait --for=delete pod db-0 db-1 db-2 --timeout 90s
        image=$(kubectl get mariadb db -o jsonpath={.spec.image}) id=1111111-1111-1111-1111-111111111111
        for n in 0 1 2; do
          view="my_uuid: $n$id|#vwbeg|view_id: 3 0$id 9|bootstrap: 0|member: 0$id 0|member: 1$id 0|#vwend"
          work="sed -i 's/^seqno.*/seqno: -1/; s/strap: 1/strap: 0/' grastate.dat; echo '$view' | tr '|' '\\\\n' >gvwstate.dat"
          [ $n != 2 ] || work="sed -i 's/strap: 0/strap: 1/' grastate.dat; (echo '[galera]'; echo wsrep_new_cluster=ON) >/c/1-bootstrap.cnf"
          echo "{apiVersion: v1, kind: Pod, metadata: {name: edit-$n}, spec: {restartPolicy: Never, securityContext: {runAsUser: 999},
            volumes: [{name: d, persistentVolumeClaim: {claimName: storage-db-$n}}, {name: c, persistentVolumeClaim: {claimName: galera-db-$n}}],
            containers: [{name: edit, image: '$image', workingDir: /d, command: [sh, -ec, \"$work\"],
              volumeMounts: [{name: d, mountPath: /d}, {name: c, mountPath: /c}]}]}}" | sed '1i ---' | kubectl create -f -
        done
        kubectl wait --for=jsonpath={.status.phase}=Succeeded pod edit-{0,1,2} --timeout 60s; kubectl delete pod edit-{0,1,2}
        kubectl scale statefulset db --replicas 1
        until kubectl logs db-0 -c mariadb | grep NON-PRIMARY; do [ $SECONDS -lt 200 ]; sleep 2; done
        kubectl scale statefulset db --replicas 2; await MDB207
        kubectl scale statefulset db --replicas 3; await MDB205
        kubectl exec db-2 -c mariadb -- rm /etc/mysql/mariadb.conf.d/1-bootstrap.cnf
        for pod in db-0 db-2; do sql $pod "CREATE OR REPLACE DATABASE kept; CREATE TABLE kept.t (a CHAR(9) PRIMARY KEY) SELECT 'on $pod' a"; done
        kubectl mariadb galera recover db 2>&1 | tee /dev/stderr | sed -n 's,.*\(kubectl mariadb .*\) -n .*,\1,p' >printed
        eval "$(grep 'backup create' printed)"
        for pod in db-0 db-2; do gzip -dc $pod.sql.gz | grep "'on $pod'"; done
        eval "$(grep "bootstrap $kept" printed)"
        for pod in db-0 db-1 db-2; do [ "$(sql $pod 'SELECT a FROM kept.t')" = "on $kept" ]; done
        kubectl mariadb unsuspend db"##;
    for kept in ["db-0", "db-2"] {
        run_in_shell(stage, &format!("kept={kept}; {script}"), &[0])?;
    }
    Ok(())
}

pub fn unsaved_accounts_are_found(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        findings() { kubectl mariadb doctor db | tee /dev/stderr | grep -c 'is not exact'; }
        kubectl mariadb backup schedule db --by operator --cron @monthly --to pvc/backups --size 1Gi --keep 7d
        kubectl mariadb sql db --write -e 'CREATE USER clerk'; [ "$(findings)" = 1 ]
        kubectl mariadb backup create db --to backup/db-backup | grep 'has no accounts'
        eval "$(kubectl mariadb doctor db | grep -o 'kubectl mariadb backup schedule .*')"; [ "$(findings)" = 0 ]
        kubectl mariadb sql db --write -e 'DROP USER clerk'
        kubectl mariadb restore db --from "$(kubectl mariadb backup list pvc/backups -o name | sed -n 1p)"
        kubectl mariadb sql db -e 'SHOW GRANTS FOR clerk'"#;
    run_in_shell(stage, script, &[0]).map(drop)
}
