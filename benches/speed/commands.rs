//! Each command against what its user would type instead. The results are kept
//! in `benches/commands.json`, from which the table in `docs/performance.md` is written.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::runtime::Runtime;

use crate::backup::{TURNS, setting};
use crate::measure::median;
use crate::place::{Far, Place, Program};
use crate::report::{Bar, Report};
use crate::server::{Bench, CREATE_SERVER, SETTLE, TARGET_NAMESPACE};
use crate::tpch;

const RECORDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/commands.json");
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/performance.md");
const TABLE_START: &str = "<!-- Written by: cargo bed bench commands -->\n";
const TABLE_END: &str = "<!-- End of the table. -->";

const SMALL: &str = "10 MB";
const FAR: &str = "10 MB, 100 ms away";
const MANY: &str = "10,000 tables";
const LARGE: &str = "1 GB";
const ALL: &[&str] = &[SMALL, FAR, MANY, LARGE];
/// For commands whose work does not depend on the rows, and for those that do not read tables either.
const BY_TABLES: &[&str] = &[SMALL, FAR, MANY];
const FIXED: &[&str] = &[SMALL, FAR];
/// With a large input, a longer pair is not repeated.
const LONG_PAIR: f64 = 5.0;

/// By command and input: the seconds of the plugin and by hand, for each pair of runs.
type Records = BTreeMap<String, BTreeMap<String, Vec<(f64, f64)>>>;

struct Comparison {
    title: &'static str,
    inputs: &'static [&'static str],
    /// It runs before each of the two, and is not timed.
    preparation: &'static str,
    arguments: &'static str,
    by_hand: &'static str,
}

const fn compare(
    title: &'static str,
    inputs: &'static [&'static str],
    arguments: &'static str,
    by_hand: &'static str,
) -> Comparison {
    Comparison {
        title,
        inputs,
        preparation: "",
        arguments,
        by_hand,
    }
}

impl Comparison {
    const fn after(self, preparation: &'static str) -> Self {
        Self {
            preparation,
            ..self
        }
    }
}

/// `$n` is new in each run.
const FUNCTIONS: &str = r#"
n=$(date +%s%N | cut -c7-13)
k() { kubectl -n "$ns" "$@"; }
ready() { k rollout status statefulset/db; }
dump() { inside 'mariadb-dump -uroot --single-transaction --routines --events -B shop | zstd -1'; }
load() { inside 'zstd -dc | mariadb -uroot'; }
elsewhere() (ns=$target; "$@")
"#;

/// What an installation has beside its server: a Service, an option file and an application's account.
const COMPLETE_INSTALLATION: &str = r#"
k create service clusterip db --tcp=3306
k create configmap db --from-literal="my.cnf=$(printf '[mariadb]\nmax_connections=200\n')"
k create secret generic shop --from-literal=password=speed
sql "CREATE USER shop IDENTIFIED BY 'speed'; GRANT ALL ON shop.* TO shop"
k patch statefulset db -p '{"spec": {"template": {"spec": {"volumes": [{"name": "config", "configMap": {"name": "db"}}], "containers": [{
  "name": "mariadb", "volumeMounts": [{"name": "config", "mountPath": "/etc/mysql/conf.d"}],
  "env": [{"name": "MARIADB_USER", "value": "shop"}, {"name": "MARIADB_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "shop", "key": "password"}}}]
}]}}}}'
ready
"#;
const CREATE_MANY_TABLES: &str = r#"
sql 'CREATE OR REPLACE DATABASE shop'
seq -f 'CREATE TABLE t%g (id INT PRIMARY KEY, name VARCHAR(40), KEY (name)) SELECT seq id, MD5(seq) name FROM seq_1_to_20;' 10000 |
  inside 'mariadb -uroot shop'
"#;
const SAVE_SHOP: &str = "rm -f shop.*; (plugin backup create db --to shop.zst); dump >shop.sql.zst";

#[rustfmt::skip]
const COMPARISONS: &[Comparison] = &[
    compare("status", ALL, "status db", "k get statefulsets,pods,services,pvc; sql 'SHOW GLOBAL STATUS'"),
    compare("top", FIXED, "top db", "sql 'SHOW FULL PROCESSLIST; SHOW ENGINE INNODB STATUS; SHOW GLOBAL STATUS; DO SLEEP(1); SHOW GLOBAL STATUS'"),
    compare("logs", FIXED, "logs db", "k logs db-0"),
    compare("doctor", ALL, "doctor db --fail-on never",
        "k get statefulsets,cronjobs,pdb,pvc,configmaps -o yaml
        sql 'SHOW GLOBAL VARIABLES; SELECT * FROM mysql.user; SELECT * FROM information_schema.tables; SELECT * FROM information_schema.statistics'"),
    compare("verify-data --check-tables", ALL, "verify-data db --check-tables", "inside 'mariadb-check -uroot --all-databases'"),
    compare("report", BY_TABLES, "report db --to out.tar.gz",
        "mkdir out; k get all,pvc,configmaps,events -o yaml >out/objects; k logs db-0 >out/log
        sql 'SHOW GLOBAL STATUS; SHOW GLOBAL VARIABLES; SHOW ENGINE INNODB STATUS' >out/server; tar czf out.tar.gz out"),
    compare("password check", FIXED, "password check db", "k get secret shop -o yaml; inside 'mariadb -uroot -e DO\\ 1 && mariadb -ushop -p$MARIADB_PASSWORD -e DO\\ 1 || true'"),
    compare("kill", FIXED, "kill db --idle-in-transaction 5m -y", "sql 'SELECT * FROM information_schema.innodb_trx'"),
    compare("config show", FIXED, "config show db", "k get configmap db -o yaml; sql 'SHOW GLOBAL VARIABLES'"),
    compare("config set", FIXED, "config set db max_connections=$((n % 9000 + 100)) -y",
        r#"k patch configmap db -p '{"data": {"my.cnf": "[mariadb]\nmax_connections=200\n"}}'; sql 'SET GLOBAL max_connections = 200'"#),
    compare("pvc list", FIXED, "pvc list db -y", "k get pvc,pods"),
    compare("pvc usage", ALL, "pvc usage db", "inside 'df /var/lib/mysql; du -a /var/lib/mysql | sort -n | tail'"),
    compare("sql", FIXED, "sql db -e 'SELECT 1'", "sql 'SELECT 1'"),
    compare("sql, a whole table", &[SMALL, FAR, LARGE], "sql db -e 'SELECT * FROM shop.orders'", "sql 'SELECT * FROM shop.orders'"),
    compare("database list", ALL, "database list db",
        "sql 'SELECT table_schema, SUM(data_length + index_length) FROM information_schema.tables GROUP BY 1; SELECT * FROM mysql.db'"),
    compare("database create", FIXED, "database create db app$n -y",
        r#"sql "CREATE DATABASE app$n; CREATE USER app$n IDENTIFIED BY 'speed'; GRANT ALL ON app$n.* TO app$n"
        k create secret generic "app$n" --from-literal=password=speed"#)
        .after(r#"sql 'SHOW DATABASES LIKE "app%"' | sed 's/.*/DROP DATABASE &;/' | inside 'mariadb -uroot'"#),
    compare("backup create", ALL, "backup create db --to out.zst", "dump >out"),
    compare("backup create --method physical", ALL, "backup create db --method physical --to out.zst",
        "inside 'mariadb-backup --backup --stream=xbstream --user=root | zstd -1' >out"),
    compare("backup verify", ALL, "backup verify shop.zst", "zstd -dc shop.sql.zst | tail -n 1 | grep 'Dump completed'"),
    compare("backup extract", ALL, "backup extract shop.zst --to out.sql -D shop",
        "zstd -dc shop.sql.zst | sed -n '/^-- Current Database: `shop`/,/^-- Current Database: /p' >out.sql"),
    compare("backup show", FIXED, "backup show db", "k get cronjobs,jobs"),
    compare("restore", ALL, "restore db --from shop.sql.zst --save-to out.zst -y", "load <shop.sql.zst")
        .after("sql 'DROP DATABASE IF EXISTS shop'"),
    compare("restore, over the same tables", FIXED, "restore db --from shop.sql.zst --save-to out.zst -y", "dump >out; load <shop.sql.zst"),
    // By way of a file: between two execs, a pipe of 1 GB has failed.
    compare("copy", ALL, r#"copy db db --source-namespace "$ns" -n "$target" -y"#, "dump >out; elsewhere load <out")
        .after("elsewhere sql 'DROP DATABASE IF EXISTS shop'"),
    compare("restart", FIXED, "restart db -y", "k rollout restart statefulset/db; ready"),
    compare("scale --memory", FIXED, "scale db --memory $((n % 900 + 4000))Mi -y", "k set resources statefulset/db --limits=memory=3Gi; ready"),
    compare("stop", FIXED, "stop db -y", "k scale statefulset/db --replicas=0; k wait --for=delete pod/db-0")
        .after(r#"("$program" -n "$ns" start db -y)"#),
    compare("start", FIXED, "start db -y", "k scale statefulset/db --replicas=1; ready")
        .after(r#"("$program" -n "$ns" stop db -y)"#),
    compare("version", FIXED, "version", "k version; sql 'SELECT VERSION()'"),
];

/// For clusters of three members. `on N SQL` runs statements on one of them.
const CLUSTER_FUNCTIONS: &str = concat!(
    "benches=",
    env!("CARGO_MANIFEST_DIR"),
    r#"/benches
on() { k exec "db-$1" -- env MYSQL_PWD=speed mariadb -uroot -Ne "$2"; }
create() { kubectl delete namespace "$ns" --ignore-not-found; kubectl create namespace "$ns"; sed "s|IMAGE|${SPEED_TAGS% *}|" "$benches/$1" | k create -f -; }
image() { k get statefulset db -o 'jsonpath={.spec.template.spec.containers[0].image}'; }
follow() { echo "CHANGE MASTER TO MASTER_HOST='db-$1.db', MASTER_USER='copier', MASTER_PASSWORD='speed', MASTER_USE_GTID=slave_pos,
  MASTER_CONNECT_RETRY=2, MASTER_SSL_VERIFY_SERVER_CERT=0; START SLAVE"; }
settle() {
  for member in 0 1 2; do [ -n "$(on $member 'SHOW SLAVE STATUS')" ] || on $member 'SET GLOBAL read_only = OFF'; done
  "$program" -n "$ns" wait db --for=healthy --timeout=5m
}
"#
);
const CREATE_GALERA: &str = r#"create galera-recovery/cluster.yaml
for members in 1 2 3; do k scale statefulset/db --replicas=$members; ready; done"#;
const CREATE_REPLICATION: &str = r#"create speed/replication.yaml; ready
on 0 "CREATE USER copier IDENTIFIED BY 'speed'; GRANT REPLICATION REPLICA ON *.* TO copier"
on 1 "$(follow 0)"; on 2 "$(follow 0)""#;
/// Galera can reject an older patch release, so the two images are tags of one version.
const CHOOSE_OTHER_IMAGE: &str =
    r#"settle; printf '%s\n' $SPEED_TAGS | grep -vxF "$(image)" >image"#;
const UPGRADE: &str = r#"upgrade db --image "$(cat image)" -y"#;
const UPGRADE_BY_HAND: &str = r#"k set image statefulset/db "mariadb=$(cat image)"; ready"#;

#[rustfmt::skip]
const CLUSTERS: &[(&str, &[Comparison])] = &[
    (CREATE_GALERA, &[
        compare("status, Galera", &[FAR], "status db",
            "k get statefulsets,pods,services,pvc; for member in 0 1 2; do on $member 'SHOW GLOBAL STATUS'; done").after("settle"),
        compare("upgrade, Galera", &[FAR], UPGRADE, UPGRADE_BY_HAND).after(CHOOSE_OTHER_IMAGE),
        compare("galera recover", &[FAR], "galera recover db -y",
            r#""$benches/galera-recovery/by-hand.sh" "$ns" "$(cat image)"; k wait statefulset/db --for='jsonpath={.status.readyReplicas}=3' --timeout=5m"#)
            .after("settle; image >image; k delete pod --selector app=db --wait=false; sleep 30"),
    ]),
    (CREATE_REPLICATION, &[
        compare("status, replication", &[FAR], "status db",
            "k get statefulsets,pods,services,pvc; for member in 0 1 2; do on $member 'SHOW GLOBAL STATUS; SHOW ALL SLAVES STATUS'; done").after("settle"),
        compare("switchover", &[FAR], "switchover db --to db-1 -y",
            r#"position=$(on 0 'SET GLOBAL read_only = ON; SELECT @@gtid_binlog_pos')
            [ "$(on 1 "SELECT MASTER_GTID_WAIT('$position', 10)")" = 0 ]
            on 1 'STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF'
            k patch service db-client -p '{"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "db-1"}}}'
            on 0 "SET GLOBAL gtid_slave_pos = @@gtid_current_pos; $(follow 1)"; on 2 "STOP SLAVE; $(follow 1)""#)
            .after(r#"settle; "$program" -n "$ns" switchover db --to db-0 -y"#),
        compare("upgrade, replication", &[FAR], UPGRADE, UPGRADE_BY_HAND).after(CHOOSE_OTHER_IMAGE),
    ]),
];

/// `SPEED_COMMANDS` and `SPEED_INPUTS` select rows and columns by their titles, separated by `;`.
fn is_selected(variable: &str, title: &str) -> bool {
    std::env::var(variable).map_or(true, |titles| titles.split(';').any(|it| it == title))
}

pub fn measure(
    report: &mut Report,
    runtime: &Runtime,
    program: &Program,
    place: &Place,
) -> Result<()> {
    let mut records: Records = serde_json::from_str(&fs::read_to_string(RECORDS)?)?;
    let bench = Bench::start(program, place)?;
    let run = |script: &str| bench.run(&format!("target={TARGET_NAMESPACE}{FUNCTIONS}{script}"));
    run(COMPLETE_INSTALLATION)?;
    run(&format!("ns=$target{CREATE_SERVER}"))?;
    let far = runtime.block_on(Far::from(place, Duration::from_millis(100)))?;

    let mut record = |it: &Comparison, input: &str, context: &str| {
        let distance = match input {
            FAR => format!("export KUBECONFIG={}\n", far.kubeconfig.display()),
            _ => String::new(),
        };
        let time = |script: &str| {
            run(&format!("{context}{}\n({SETTLE}) || true", it.preparation))?;
            let cost = run(&format!("{context}{distance}{script}"))?;
            anyhow::Ok((cost.taken.as_secs_f64() * 1e3).round() / 1e3)
        };
        let pairs =
            time_pairs(it, input, time).with_context(|| format!("{}, {input}", it.title))?;
        let what = format!("{}, {input}: {pairs:.2?} s", it.title);
        report.line(what, ratio(&pairs), 2, " ×", Bar::None);
        let row = records.entry(it.title.to_owned()).or_default();
        row.insert(input.to_owned(), pairs);
        save(&records)
    };

    for &input in ALL {
        let chosen = select(COMPARISONS, input);
        match input {
            _ if chosen.is_empty() => continue,
            MANY => run(CREATE_MANY_TABLES).map(drop)?,
            LARGE => tpch::create_shop(&bench, 1.0)?,
            _ => tpch::create_shop(&bench, 0.01)?,
        }
        run(SAVE_SHOP)?;
        chosen.iter().try_for_each(|it| record(it, input, ""))?;
    }
    let context = format!("ns=$target {CLUSTER_FUNCTIONS}");
    for (creation, comparisons) in CLUSTERS {
        let chosen = select(comparisons, FAR);
        if !chosen.is_empty() {
            run(&format!("{context}{creation}"))?;
        }
        chosen.iter().try_for_each(|it| record(it, FAR, &context))?;
    }
    Ok(())
}

fn select<'a>(comparisons: &'a [Comparison], input: &str) -> Vec<&'a Comparison> {
    let is_chosen = |it: &&Comparison| {
        it.inputs.contains(&input)
            && is_selected("SPEED_INPUTS", input)
            && is_selected("SPEED_COMMANDS", it.title)
    };
    comparisons.iter().filter(is_chosen).collect()
}

fn time_pairs(
    comparison: &Comparison,
    input: &str,
    time: impl Fn(&str) -> Result<f64>,
) -> Result<Vec<(f64, f64)>> {
    let mut pairs = Vec::new();
    for _ in 0..setting("SPEED_TURNS", TURNS)? {
        let own = time(&format!("plugin {}", comparison.arguments))?;
        let other = time(comparison.by_hand)?;
        pairs.push((own, other));
        if !FIXED.contains(&input) && own + other >= LONG_PAIR {
            break;
        }
    }
    Ok(pairs)
}

fn ratio(pairs: &[(f64, f64)]) -> f64 {
    median(pairs.iter().map(|(own, other)| own / other))
}

fn save(records: &Records) -> Result<()> {
    let rows = (records.iter())
        .map(|(title, row)| Ok(format!("{title:?}: {}", serde_json::to_string(row)?)));
    let rows: Vec<String> = rows.collect::<Result<_>>()?;
    fs::write(RECORDS, format!("{{\n{}\n}}\n", rows.join(",\n")))?;

    let mut lines = vec![
        format!("| command | {} |", ALL.join(" | ")),
        format!("|---|{}", "---:|".repeat(ALL.len())),
    ];
    let of_clusters = CLUSTERS.iter().flat_map(|cluster| cluster.1);
    for Comparison { title, .. } in COMPARISONS.iter().chain(of_clusters) {
        let cell = |input: &&str| {
            let pairs = records.get(*title)?.get(*input)?;
            let seconds = median(pairs.iter().map(|pair| pair.0));
            Some(format!("{seconds:.2} s, **{:.2}**", ratio(pairs)))
        };
        let cells = Vec::from_iter(ALL.iter().map(|it| cell(it).unwrap_or_default()));
        lines.push(format!("| {title} | {} |", cells.join(" | ")));
    }
    let page = fs::read_to_string(PAGE)?;
    let (head, (_, tail)) = (page.split_once(TABLE_START))
        .and_then(|(head, rest)| Some((head, rest.split_once(TABLE_END)?)))
        .context("docs/performance.md lacks the marks of the table")?;
    let table = lines.join("\n");
    Ok(fs::write(
        PAGE,
        format!("{head}{TABLE_START}\n{table}\n\n{TABLE_END}{tail}"),
    )?)
}
