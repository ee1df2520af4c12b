//! The steps of the tour, each with the check of its effect.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;

use crate::random_word;
use crate::site::{Site, wait_until};

type Step = fn(&mut Tour) -> Result<()>;

pub const STEPS: [(&str, Step); 10] = [
    ("install Galera", Tour::install_galera),
    ("status", |tour| tour.run("status db")),
    ("scale", Tour::scale),
    ("upgrade --partition", Tour::hold_canary),
    ("galera recover", Tour::recover),
    ("upgrade", Tour::finish_upgrade),
    ("pvc prune", Tour::prune),
    ("backup and restore", Tour::restore),
    ("install replication", Tour::install_replication),
    ("failover", Tour::fail_over),
];

const GALERA: &str = include_str!("../../../docs/examples/galera.yaml");
const REPLICATION: &str = include_str!("replication.yaml");
const WRITER: &str = include_str!("writer.yaml");
const CREATE_TABLE: &str = "CREATE TABLE shop.orders (id INT PRIMARY KEY);";
/// Freezes a primary between two commits. Within one, it would keep a transaction that nobody
/// acknowledged, and need `rebuild` before it has all rows again.
const FREEZE: &str = "read -r < <(MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot --unbuffered \
    -e 'FLUSH TABLES WITH READ LOCK; SELECT SLEEP(1); DO SLEEP(600)' 2>/dev/null) && kill -STOP -1";
const UNHEALTHY: i32 = 3;
/// How long an effect may take to show after its command.
const SETTLING: Duration = Duration::from_secs(90);

pub struct Tour {
    pub site: Site,
    image: String,
    first_image: Option<String>,
    /// The revision of the pods before the upgrade.
    first_revision: String,
    app_password: String,
    /// The cluster whose writer runs.
    cluster: &'static str,
    folder: TempDir,
}

impl Tour {
    pub fn new(site: Site, image: String, first_image: Option<String>) -> Result<Self> {
        Ok(Self {
            site,
            image,
            first_image,
            first_revision: String::new(),
            app_password: random_word(),
            cluster: "db",
            folder: TempDir::new()?,
        })
    }

    fn run(&self, words: &str) -> Result<()> {
        self.site.show_plugin(self.folder.path(), words, 0)
    }

    fn show_outage(&self) -> Result<()> {
        self.site.show_plugin(
            self.folder.path(),
            &format!("status {}", self.cluster),
            UNHEALTHY,
        )
    }

    fn install(&self, manifest: &str, image: &str) -> Result<()> {
        let image = serde_json::to_string(image)?;
        self.site.apply(&manifest.replace("mariadb:lts", &image))
    }

    fn start_writer(&self) -> Result<()> {
        self.install(&WRITER.replace("CLUSTER", self.cluster), &self.image)?;
        // It may have to pull its image.
        wait_until(5 * SETTLING, || self.acknowledged_rows()).map(drop)
    }

    fn acknowledged_rows(&self) -> Result<BTreeSet<u64>> {
        let log = self
            .site
            .kubectl(&["logs", &format!("writer-{}", self.cluster)])?;
        Ok(log.lines().filter_map(|line| line.parse().ok()).collect())
    }

    fn ensure_servers_have(&self, table: &str, expected: &BTreeSet<u64>) -> Result<()> {
        wait_until(SETTLING, || {
            let pods = self.site.pods_of(self.cluster)?;
            ensure!(pods.len() == 3, "{} has {} pods", self.cluster, pods.len());
            for pod in pods {
                let rows = self.site.sql(&pod, &format!("SELECT id FROM {table}"))?;
                let present = BTreeSet::from_iter(rows.lines().filter_map(|id| id.parse().ok()));
                let lost = expected.difference(&present).count();
                ensure!(lost == 0, "{table} on {pod} lacks {lost} acknowledged rows");
            }
            Ok(())
        })
    }

    /// Checks that the application can write, and that all servers have all its rows. Returns their number.
    pub fn check_rows(&self) -> Result<usize> {
        let earlier = self.acknowledged_rows()?.len();
        let rows = wait_until(SETTLING, || {
            let rows = self.acknowledged_rows()?;
            ensure!(rows.len() > earlier, "the application cannot write");
            Ok(rows)
        })?;
        self.ensure_servers_have("shop.orders", &rows)?;
        println!(
            "\nThe application writes, and each server has its {} acknowledged rows.",
            rows.len()
        );
        Ok(rows.len())
    }

    fn install_galera(&mut self) -> Result<()> {
        let passwords = serde_json::json!({"root": random_word(), "app": self.app_password});
        let secret = serde_json::json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": passwords});
        self.site.apply(&secret.to_string())?;
        let image = self.first_image.as_ref().unwrap_or(&self.image);
        println!("Starting docs/examples/galera.yaml with {image}, and a pod that writes.");
        self.install(GALERA, image)?;
        self.site.wait_until_ready("db")?;
        self.site.sql("db-0", CREATE_TABLE)?;
        self.start_writer()
    }

    fn scale(&mut self) -> Result<()> {
        for replicas in ["4", "3"] {
            self.run(&format!("scale db --replicas {replicas} --yes"))?;
            let query = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'wsrep_cluster_size'";
            let size = self.site.sql("db-0", query)?;
            ensure!(size == replicas, "the cluster has {size} members");
        }
        Ok(())
    }

    fn revisions(&self) -> Result<Vec<String>> {
        self.site.get(
            &["pods", "--selector=app=db"],
            "{.items[*].metadata.labels.controller-revision-hash}",
        )
    }

    fn ensure_replaced(&self, expected: [bool; 3]) -> Result<()> {
        let revisions = self.revisions()?;
        let is_new = |revision: &String| *revision != self.first_revision;
        let replaced = Vec::from_iter(revisions.iter().map(is_new));
        ensure!(replaced == expected, "replaced pods: {replaced:?}");
        Ok(())
    }

    /// The release series of each member, such as 11.8.
    fn series(&self) -> Result<Vec<String>> {
        let query = "SELECT SUBSTRING_INDEX(VERSION(), '.', 2)";
        let pods = self.site.pods_of("db")?;
        pods.iter().map(|pod| self.site.sql(pod, query)).collect()
    }

    fn hold_canary(&mut self) -> Result<()> {
        self.first_revision = self.revisions()?.pop().context("db has no pod")?;
        if self.first_image.is_some() {
            self.run(&format!(
                "upgrade db --image {} --partition 2 --allow-lts-skip --yes",
                self.image
            ))?;
            return self.ensure_replaced([false, false, true]);
        }

        let patch = r#"{"spec":{"updateStrategy":{"rollingUpdate":{"partition":3}},"template":{"metadata":{"annotations":{"tour":"changed"}}}}}"#;
        println!("Without --from, a changed annotation stands for the new image.");
        self.site
            .kubectl(&["patch", "statefulset", "db", "--patch", patch])?;
        self.run("upgrade db --partition 2 --yes")?;
        self.ensure_replaced([false, false, true])
    }

    fn recover(&mut self) -> Result<()> {
        let before = self.series()?;
        self.site
            .show_kubectl(&["delete", "pods", "--selector=app=db", "--grace-period=1"])?;
        wait_until(SETTLING, || {
            let phase = self.site.get(&["pod", "db-0"], "{.status.phase}")?;
            ensure!(phase == ["Running"], "db-0 is not back");
            Ok(())
        })?;
        self.show_outage()?;
        let plan = self
            .site
            .show_plugin_and_read_plan(self.folder.path(), "galera recover db --yes")?;

        let after = wait_until(SETTLING, || self.series())?;
        let [old_series, _, new_series] = &before[..] else {
            bail!("db had {} pods", before.len());
        };
        let is_announced = plan.contains(&format!("give db-0, db-1 {}", self.image))
            && (old_series == new_series || announces_upgrade(&plan, old_series, new_series));
        if after == [new_series.as_str(); 3] && is_announced {
            return self.ensure_replaced([true; 3]);
        }
        ensure!(
            after == before,
            "the members ran {before:?}, and now run {after:?}"
        );
        self.ensure_replaced([false, false, true])
    }

    fn finish_upgrade(&mut self) -> Result<()> {
        if self.revisions()?.contains(&self.first_revision) {
            self.run("upgrade db --yes")?;
        } else {
            println!("The recovery has upgraded all members.");
        }
        self.ensure_replaced([true; 3])
    }

    fn prune(&mut self) -> Result<()> {
        let claims = || self.site.get(&["pvc"], "{.items[*].metadata.name}");
        ensure!(
            claims()?.len() == 4,
            "`scale` has not kept the volume of db-3"
        );
        self.run("pvc prune db --yes")?;
        let left = claims()?;
        ensure!(
            left == ["data-db-0", "data-db-1", "data-db-2"],
            "these PVCs are left: {left:?}"
        );
        Ok(())
    }

    fn restore(&mut self) -> Result<()> {
        let before_backup = self.acknowledged_rows()?;
        self.run("backup create db --to db.sql.zst")?;
        self.run("restore db --from db.sql.zst -D shop --into shop_before --yes")?;
        self.ensure_servers_have("shop_before.orders", &before_backup)
    }

    fn install_replication(&mut self) -> Result<()> {
        println!("Starting a primary with two replicas, and a pod that writes.");
        self.site.kubectl(&["delete", "pod", "writer-db"])?;
        self.cluster = "replicated";
        self.install(REPLICATION, &self.image)?;
        self.site.wait_until_ready(self.cluster)?;

        let (app, replication) = (&self.app_password, random_word());
        let accounts = format!(
            "CREATE USER replica IDENTIFIED BY '{replication}'; GRANT REPLICATION SLAVE ON *.* TO replica; \
             CREATE USER shop IDENTIFIED BY '{app}'; GRANT ALL ON shop.* TO shop; CREATE DATABASE shop; {CREATE_TABLE}"
        );
        self.site.sql("replicated-0", &accounts)?;
        let follow = format!(
            "CHANGE MASTER TO MASTER_HOST='replicated-0.replicated-peers', MASTER_USER='replica', \
             MASTER_PASSWORD='{replication}', MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=2; START SLAVE"
        );
        for replica in ["replicated-1", "replicated-2"] {
            self.site.sql(replica, &follow)?;
        }
        // A commit is acknowledged only when a replica has it.
        self.site.sql(
            "replicated-0",
            "SET GLOBAL rpl_semi_sync_master_enabled = ON, GLOBAL read_only = OFF",
        )?;
        self.start_writer()
    }

    fn fail_over(&mut self) -> Result<()> {
        println!("Freezing the primary.");
        self.site
            .kubectl(&["exec", "replicated-0", "--", "bash", "-c", FREEZE])?;
        self.show_outage()?;
        self.run("failover replicated --yes")?;
        let selected = self.site.get(
            &["service", "replicated"],
            r"{.spec.selector.statefulset\.kubernetes\.io/pod-name}",
        )?;
        ensure!(
            selected != ["replicated-0"],
            "the Service still leads to the old primary"
        );
        Ok(())
    }
}

/// Whether a sentence names both series, and says that this cannot be undone.
fn announces_upgrade(plan: &str, old_series: &str, new_series: &str) -> bool {
    let unwrapped = Vec::from_iter(plan.split_whitespace()).join(" ");
    let has_all_words = |sentence: &str| {
        [old_series, new_series, "cannot be undone"]
            .iter()
            .all(|words| sentence.contains(words))
    };
    old_series != new_series && unwrapped.split(". ").any(has_all_words)
}
