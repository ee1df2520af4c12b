//! The proof of a backup: a restore to a new server. Copies go to such a server, too.

use anyhow::{Context, Result};
use bed::testing::run::wait_until;
use bed::testing::shape::WRITER_DATABASE;
use mysql::Conn;

use super::checks::differences;
use super::{Player, Service};
use crate::life::backups::BACKUP_FOLDER;
use crate::life::contents::{BlobChecksums, Contents};
use crate::life::installation::{Installation, NEW_SERIES};
use crate::life::report::Rule;
use crate::life::script::Interruption;
use crate::life::site::{START_TIMEOUT, connect, execute_all};
use crate::life::{command, items, text};

/// The new server. It is in the same namespace, to reach the PVCs with backups.
const SPARE: &str = "spare";

impl Player<'_> {
    pub(super) fn restore_elsewhere(&mut self) -> Result<Service> {
        if self.backups.newest().is_none() {
            let name = self.site.installation.cluster_name();
            let create = format!(
                "backup create {name} --to {BACKUP_FOLDER}/last-{}.sql.gz",
                self.report.events
            );
            let result = self.run_command(&shell_words::split(&create)?, None)?;
            if self.admits_partial_backup(&result.output) {
                return Ok(self.as_before());
            }
        }
        if self.is_over {
            return Ok(self.as_before());
        }
        let backup = self.backups.newest().with_context(|| {
            format!(
                "no complete backup can be made: {}",
                self.last_result.summary()
            )
        })?;

        // While the series were mixed, a member of either may have made it.
        let has_background = self.site.installation.background.is_some();
        self.create_spare(if has_background {
            NEW_SERIES
        } else {
            &backup.series
        })?;
        // A dump of another program would keep the character set of an existing database.
        execute_all(
            &mut self.connect_spare()?,
            &format!("DROP DATABASE {WRITER_DATABASE}"),
        )?;

        let restore = [
            "restore",
            SPARE,
            "--from",
            &backup.place,
            "--save-to",
            &format!("spare-{}.sql", self.report.events),
        ];
        let result = command::run(self.site, &restore.map(str::to_owned), None)?;
        let problem = if result.is_success() {
            differences(
                &backup.contents,
                &Contents::read(&mut self.connect_spare()?, &mut BlobChecksums::default())?,
            )
        } else {
            Some(result.summary())
        };
        if let Some(problem) = problem {
            self.note_harm(Rule::Data, &format!("from {}: {problem}", backup.place));
        }

        self.delete_spare()?;
        Ok(self.as_before())
    }

    fn create_spare(&self, series: &str) -> Result<()> {
        let cluster = &self.site.cluster;
        let spare: Installation =
            format!("install --series {series} --root literal --probes none").parse()?;
        cluster.apply(&spare.stock_objects(SPARE, &cluster.namespace, &cluster.secrets))?;
        wait_until("the new server runs", START_TIMEOUT, || {
            self.connect_spare().map(drop)
        })?;

        Ok(())
    }

    fn delete_spare(&self) -> Result<()> {
        let objects = format!(
            "delete --ignore-not-found deploy/{SPARE} pvc/{SPARE}-data service/{SPARE} configmap/kubectl-mariadb.{SPARE}"
        );
        self.site
            .cluster
            .kubectl(&Vec::from_iter(objects.split(' ')))
            .map(drop)
    }

    /// Plays `copy NAME spare`. After a move, the owner takes the printed way back. After anything else,
    /// even `kill -9`, the application has to work without help.
    pub(super) fn play_copy(
        &mut self,
        args: &[String],
        interruption: Option<&Interruption>,
    ) -> Result<Service> {
        self.create_spare(NEW_SERIES.max(&self.series))?;
        // The way back would lose what the application writes to the spare.
        let is_final = args.iter().any(|it| it == "--final");
        let flag = is_final.then(|| "--keep-services".to_owned());
        let mut result = self.run_command(&[args, flag.as_slice()].concat(), interruption)?;
        let show = ["operation", "show", SPARE].map(str::to_owned);
        if result.was_interrupted
            && !command::run(self.site, &show, None)?.document["moving"].is_null()
        {
            let resume = ["operation", "resume", SPARE].map(str::to_owned);
            result = self.run_command(&resume, None)?;
        }
        self.report.refusals += usize::from(result.is_refusal());
        if result.is_success() {
            if is_final {
                self.expect_acknowledged_visits();
            }
            if let Some(problem) = differences(
                &self.expected,
                &Contents::read(&mut self.connect_spare()?, &mut BlobChecksums::default())?,
            ) {
                self.note_harm(Rule::Data, &format!("in the copy: {problem}"));
            }
            let way_back = items(&result.document["notes"])
                .map(text)
                .filter(|it| it.contains("To go back"));
            let mut way_back = Vec::from_iter(way_back.flat_map(|it| it.lines().skip(1)));
            // For a source that is stopped, `status` prints this.
            let start = format!("kubectl mariadb start {}", args[1]);
            if way_back.is_empty() && is_final {
                way_back.push(&start);
            }
            for line in way_back {
                if self.application.probe().is_ok() && !self.site.installation.idle {
                    self.note_harm(Rule::Data, "the source still accepts writes");
                }
                self.run_command(&shell_words::split(line)?[2..], None)?;
            }
        } else if self.is_sound()
            && !result.is_refusal()
            && !result.was_interrupted
            && !self.admits_partial_backup(&result.output)
        {
            self.note_harm(Rule::Command, &result.summary());
        }
        self.delete_spare()?;
        Ok(self.as_before())
    }

    fn connect_spare(&self) -> Result<Conn> {
        let pods = self.site.pods_of(SPARE)?;
        let pod = pods.first().context("it has no pod")?;
        connect(
            text(&pod["status"]["podIP"]),
            "root",
            &self.site.cluster.secrets.root,
        )
    }
}
