//! Draws a life from a seed.

use anyhow::Result;
use bed::images::GivenImage;
use bed::testing::shape::mix::DataLocation;
use bed::testing::shape::{ClusterKind, HabitMix, SECONDARY_SET};
use fastrand::Rng;

use super::installation::{
    Installation, NEW_SERIES, OLD_SERIES, RootPassword, Storage, Topology, Workload,
};
use super::script::Life;

/// A life ends with the episode in which it reaches this many events.
const EVENTS: usize = 14;
/// The same with a background state, whose beginning and end take minutes.
const BACKGROUND_EVENTS: usize = 6;
/// One in so many lives has a background state.
const BACKGROUND_SHARE: u8 = 6;
/// Rare enough that only the event `jobs` runs a schedule.
const RARELY: &str = "'0 3 29 2 *'";

pub fn draw_life(seed: u64) -> Result<Life> {
    let mut rng = Rng::with_seed(seed);
    let has_background = rng.u8(..BACKGROUND_SHARE) == 0 && GivenImage::get().is_none();
    let line = if has_background {
        draw_background(&mut rng)?
    } else {
        draw_installation(&mut rng)?
    };
    let installation: Installation = line.parse()?;
    let mut author = Author {
        rng,
        lines: vec![line],
        is_on_last_series: installation.series != OLD_SERIES,
        installation,
        has_backup: false,
        has_schedule: false,
        is_monitored: false,
    };

    if has_background {
        while author.lines.len() <= BACKGROUND_EVENTS {
            author.add_background_episode();
        }
        return author.lines.join("\n").parse();
    }
    while author.lines.len() <= EVENTS {
        author.add_episode();
    }
    // No command undoes this one, so it comes last.
    if author.has_own_pvcs() && author.rng.u8(..6) == 0 {
        author.add("delete-pvc");
        author.add_maintenance();
    }
    author.lines.join("\n").parse()
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[(u32, T)]) -> T {
    let mut lot = rng.u32(..choices.iter().map(|(weight, _)| weight).sum::<u32>());
    let mut index = 0;
    while lot >= choices[index].0 {
        lot -= choices[index].0;
        index += 1;
    }
    choices[index].1
}

/// A weight that applies only under a condition.
fn only_if(condition: bool, weight: u32) -> u32 {
    u32::from(condition) * weight
}

/// Workload, topology, series, storage and root's password have the frequencies of 53 public
/// installations. The other weights are estimates.
fn draw_installation(rng: &mut Rng) -> Result<String> {
    let workload = pick(
        rng,
        &[
            (24, "deployment"),
            (only_if(GivenImage::get().is_none(), 11), "bitnami"),
            (10, "statefulset"),
            (8, "operator"),
        ],
    );
    let topology = match workload {
        "deployment" => "single",
        _ => pick(rng, &[(22, "single"), (6, "galera"), (1, "replication")]),
    };
    let series = match GivenImage::get() {
        Some(given) => given.series(),
        None => pick(rng, &[(18, OLD_SERIES), (10, NEW_SERIES)]),
    };
    let mut line = format!("install --workload {workload} --topology {topology} --series {series}");
    if workload == "statefulset" && (topology != "single" || rng.u8(..4) == 0) {
        line += &format!(" --habits {}", draw_habits(rng));
    }

    let is_stock = line.parse::<Installation>()?.is_stock();
    let is_single = topology == "single";
    let mut add = |choices: &[(u32, &'static str)]| {
        let option = pick(rng, choices);
        if !option.is_empty() {
            line += &format!(" {option}");
        }
        option
    };
    if is_stock {
        // The 19 installations by a chart or the operator have a PVC and a Secret.
        add(&[
            (15, ""),
            (7, "--expandable"),
            (3, "--storage host-path"),
            (4, "--storage empty-dir"),
            (5, "--storage container"),
        ]);
        let root = add(&[
            (19, ""),
            (11, "--root literal"),
            (2, "--root empty"),
            (1, "--root random"),
            (1, "--root file"),
        ]);
        let has_variable = ["", "--root literal"].contains(&root);
        add(&[
            (4, "--probes none"),
            (2, ""),
            (2, "--probes healthcheck"),
            (only_if(has_variable, 2), "--probes login"),
        ]);
        add(&[(1, ""), (only_if(workload == "deployment", 1), "--rolling")]);
    } else {
        add(&[
            (2, ""),
            (
                only_if(workload != "operator" || is_single, 1),
                "--expandable",
            ),
        ]);
    }

    add(&[
        (5, ""),
        (2, "--memory 512Mi --rows 5000"),
        (only_if(is_single, 1), "--memory 256Mi --rows 20000"),
        (
            only_if(is_single, 1),
            "--memory 320Mi --rows 80000 --blobs 2",
        ),
    ]);
    add(&[
        (2, ""),
        (1, "--tz America/New_York"),
        (1, "--tz Asia/Kolkata"),
    ]);
    if is_single {
        add(&[
            (2, ""),
            (2, "--set log_bin=binlog"),
            (1, "--set log_bin=binlog --set binlog_format=ROW"),
        ]);
    }
    add(&[
        (4, ""),
        (
            2,
            "--set character_set_server=utf8mb4 --set collation_server=utf8mb4_unicode_ci",
        ),
        (1, "--set sql_mode=ANSI_QUOTES"),
        (1, "--set binlog_ignore_db=scratch"),
        (1, "--set lower_case_table_names=1"),
        (1, "--set max_connections=20 --set wait_timeout=30"),
    ]);
    add(&[(3, ""), (1, "--url")]);
    add(&[(9, ""), (1, "--idle")]);
    add(&[(1, ""), (1, "--linked --set event_scheduler=ON")]);
    Ok(line)
}

/// An installation in the middle of an upgrade.
fn draw_background(rng: &mut Rng) -> Result<String> {
    let workload = pick(rng, &[(2, "statefulset"), (1, "bitnami"), (1, "operator")]);
    let topology = pick(rng, &[(3, "galera"), (2, "replication")]);
    let mut line = format!("install --workload {workload} --topology {topology}");
    if workload == "statefulset" {
        let with_habits = format!("{line} --habits {}", draw_habits(rng));
        if with_habits.parse::<Installation>()?.can_have_background() {
            line = with_habits;
        }
    }
    let states = [
        (3, "canary"),
        (1, "canary --partition 1"),
        (only_if(workload != "operator", 2), "stalled"),
    ];
    let state = pick(rng, &states);
    let end = pick(rng, &[(1, "finish"), (1, "undo")]);
    line += pick(rng, &[(1, ""), (2, " --client-group")]);
    Ok(format!("{line} --background {state} --end {end}"))
}

/// Habits with which no operation has to be refused.
fn draw_habits(rng: &mut Rng) -> u64 {
    loop {
        let number = rng.u64(..1000);
        if !HabitMix::nth(number)
            .0
            .may_refuse(ClusterKind::Galera, 3, "stop")
        {
            return number;
        }
    }
}

/// Adds one event, or a few that belong together.
type Episode = fn(&mut Author);

/// Writes events that make sense after those before them, assuming that these have succeeded.
struct Author {
    rng: Rng,
    installation: Installation,
    lines: Vec<String>,
    is_on_last_series: bool,
    has_backup: bool,
    has_schedule: bool,
    is_monitored: bool,
}

impl Author {
    fn add_episode(&mut self) {
        let episodes: [(u32, Episode); 14] = [
            (4, Self::add_setting),
            (3, Self::add_copy),
            (if self.is_monitored { 1 } else { 3 }, Self::add_monitor),
            (if self.has_backup { 2 } else { 8 }, Self::add_backup),
            (if self.has_schedule { 1 } else { 5 }, Self::add_schedule),
            (only_if(self.has_schedule, 4), Self::add_jobs),
            (only_if(self.has_backup, 2), Self::add_backup_care),
            (only_if(self.has_backup, 7), Self::add_restore),
            (only_if(self.has_backup, 2), Self::add_disaster),
            (
                if self.can_restart() { 6 } else { 2 },
                Self::add_maintenance,
            ),
            (4, Self::add_password_change),
            (only_if(self.can_restart(), 5), Self::add_incident),
            (2, |author| author.add("follow doctor")),
            (
                only_if(!self.installation.is_single(), 14),
                Self::add_member_change,
            ),
        ];
        pick(&mut self.rng, &episodes)(self);
    }

    /// Adds what may happen while an upgrade is unfinished.
    fn add_background_episode(&mut self) {
        let is_galera = self.installation.topology == Topology::Galera;
        // The last replica has the new series, and the first one usually the old one.
        let victims = [
            (2, "last-replica"),
            (2, "first-replica"),
            (only_if(is_galera, 1), "primary"),
        ];
        let victim = pick(&mut self.rng, &victims);
        let replica = pick(&mut self.rng, &[(1, "{replica}"), (1, "{first-replica}")]);
        let backup = format!(
            "mariadb backup create DB --to backups/{}.sql.gz; mariadb restore DB --from {{backup}}",
            self.lines.len()
        );
        let can_scale_to_zero = is_galera && !self.is_operated();
        let episodes = [
            (4, "crash-all; follow status"),
            (
                only_if(is_galera, 2),
                "crash-all; mariadb galera recover DB; follow status",
            ),
            (
                only_if(can_scale_to_zero, 2),
                "scale-to-zero; follow status",
            ),
            (
                only_if(can_scale_to_zero, 1),
                "scale-to-zero; mariadb galera grastate DB --recover-positions; \
                 mariadb galera bootstrap db-0 --replicas 3; follow status",
            ),
            (2, "crash VICTIM; follow status"),
            (2, "delete-pod VICTIM; follow status"),
            (2, "lose-volume VICTIM; follow status"),
            (2, "break-data VICTIM; follow status"),
            (
                only_if(!is_galera, 2),
                "break-data VICTIM; mariadb repair DB; follow status",
            ),
            (only_if(is_galera, 1), "hang; follow status"),
            (
                only_if(!is_galera, 3),
                "hang; mariadb failover DB; follow status",
            ),
            (
                only_if(!is_galera || self.is_operated(), 3),
                "mariadb switchover DB",
            ),
            (3, "mariadb restart DB"),
            (3, "mariadb rebuild REPLICA"),
            (3, &backup),
            (2, "mariadb password rotate DB; follow result"),
            (
                1,
                "lose-root-password; mariadb password reset DB; follow status",
            ),
            (1, "mariadb config set DB innodb_ft_min_token_size=2"),
            (6, "mariadb config set DB thread_cache_size=77"),
            (
                2,
                "mariadb config set DB table_open_cache=777 net_retry_count=7; mariadb config unset DB net_retry_count",
            ),
            (only_if(is_galera, 1), "mariadb stop DB; follow status"),
        ];
        let events = pick(&mut self.rng, &episodes);
        self.add(&events.replace("VICTIM", victim).replace("REPLICA", replica));
    }

    /// Adds events that are separated by `; `. `DB` is any name of the cluster.
    fn add(&mut self, events: &str) {
        for event in events.split("; ") {
            let name = if self.installation.has_two_sets() && self.rng.bool() {
                SECONDARY_SET
            } else {
                self.installation.cluster_name()
            };
            self.lines.push(event.replace("DB", name));
        }
    }

    fn add_one_of(&mut self, choices: &[(u32, &str)]) {
        let events = pick(&mut self.rng, choices);
        self.add(events);
    }

    /// Adds a command, which is sometimes interrupted.
    fn add_operation(&mut self, command: &str) {
        if self.rng.u8(..4) > 0 {
            return self.add(&format!("mariadb {command}"));
        }
        let causes = [
            (4, "hangup"),
            (4, "ctrl-c"),
            (2, "kill"),
            (1, "sleep"),
            (1, "mariadb operation stop DB"),
            (only_if(self.has_schedule, 5), "jobs"),
            (only_if(self.can_restart(), 2), "crash"),
            (only_if(self.can_restart(), 1), "delete-pod"),
        ];
        let cause = pick(&mut self.rng, &causes);
        let is_backup = command.starts_with("backup");
        let has_load = command.starts_with("restore") && self.installation.rows > 0;
        let steps = [(1, "1"), (1, "2"), (1, "3"), (only_if(has_load, 3), "load")];
        let step = if is_backup {
            "0"
        } else {
            pick(&mut self.rng, &steps)
        };
        let delay = pick(
            &mut self.rng,
            &[(only_if(!is_backup, 2), ""), (1, "+700ms"), (1, "+1500ms")],
        );
        self.add(&format!("at {step}{delay} {cause}: mariadb {command}"));

        if cause != "jobs" {
            self.add_one_of(&[
                (3, "follow status"),
                (only_if(self.has_schedule, 2), "jobs; follow status"),
                (
                    only_if(!is_backup, 1),
                    "mariadb operation resume DB; follow status",
                ),
                (
                    only_if(!is_backup, 2),
                    "mariadb operation abort DB; follow status",
                ),
            ]);
        }
    }

    fn add_copy(&mut self) {
        let cause = pick(
            &mut self.rng,
            &[
                (6, ""),
                (2, "hangup"),
                (2, "ctrl-c"),
                (2, "kill"),
                (1, "sleep"),
            ],
        );
        let flag = pick(&mut self.rng, &[(1, ""), (2, " --final")]);
        // The later steps are those of `stop`.
        let moment = match cause {
            "" => String::new(),
            _ => format!("at {} {cause}: ", self.rng.u8(1..=6)),
        };
        self.add(&format!("{moment}mariadb copy DB spare{flag}"));
    }

    fn add_monitor(&mut self) {
        self.is_monitored = !self.is_monitored;
        self.add(if self.is_monitored {
            "mariadb monitor DB --exporter-image {exporter-image}"
        } else {
            "mariadb monitor DB --remove"
        });
    }

    fn add_backup(&mut self) {
        let number = self.lines.len();
        let folder = pick(
            &mut self.rng,
            &[
                (2, "backups"),
                (only_if(self.has_schedule, 1), "pvc/backups"),
            ],
        );
        let file = pick(
            &mut self.rng,
            &[
                (2, "dump"),
                (1, "sql.gz"),
                (1, "sql"),
                (2, "xb --method physical"),
                (1, "sql.zst.age --encrypt-with secret/backup-key:key"),
                (
                    1,
                    "xb.age --method physical --encrypt-with secret/backup-key:key",
                ),
            ],
        );
        self.add_operation(&format!("backup create DB --to {folder}/{number}.{file}"));
        self.has_backup = true;

        let can_replace_files = self.has_own_pvcs() && !self.installation.has_two_sets();
        if file.contains("physical") && can_replace_files && self.rng.bool() {
            self.add_operation("restore DB --from {backup} --method physical");
        }
    }

    fn add_schedule(&mut self) {
        if self.has_schedule {
            self.has_schedule = self.rng.bool();
            let change = if self.has_schedule {
                "refresh"
            } else {
                "remove"
            };
            return self.add(&format!("mariadb backup schedule DB --{change}"));
        }

        let mut command =
            format!("mariadb backup schedule DB --cron {RARELY} --to pvc/backups --size 1Gi");
        // The operator's dumps of Galera lack the accounts.
        if self.is_operated() && self.installation.topology != Topology::Galera && self.rng.bool() {
            command += " --by operator --keep 7d";
            if self.installation.is_single() && self.rng.bool() {
                command += "; mariadb password rotate DB; follow result; \
                    mariadb restore DB --method operator --from backup/db-backup";
            }
        } else {
            command += &format!(" --by cronjob --keep {}", self.rng.u8(1..=2));
            if self.has_binary_log() {
                command += &format!(" --logs-cron {RARELY}");
            }
            if self.rng.bool() {
                command += &format!(" --verify-cron {RARELY}");
            }
        }
        self.add(&command);
        self.has_schedule = true;
        self.has_backup = true;
    }

    fn add_jobs(&mut self) {
        self.add_one_of(&[
            (2, "jobs"),
            (only_if(self.has_binary_log(), 1), "jobs logs"),
        ]);
    }

    fn add_backup_care(&mut self) {
        let extract = format!(
            "mariadb backup extract {{backup}} --to {}.sql --to-time {{now}}",
            self.lines.len()
        );
        self.add_one_of(&[
            (2, "mariadb backup verify {backup} --level start"),
            (1, "mariadb backup prune backups --keep 1"),
            (
                only_if(self.has_schedule, 2),
                "mariadb backup prune pvc/backups --keep 1",
            ),
            (only_if(self.has_binary_log(), 1), &extract),
            (
                only_if(self.has_binary_log(), 2),
                "mariadb backup logs {backup}",
            ),
            (
                only_if(self.has_binary_log(), 2),
                "mariadb sql DB --write -e 'FLUSH BINARY LOGS'; mariadb binlog purge DB --keep 1s",
            ),
        ]);
    }

    fn add_restore(&mut self) {
        let copy = format!(" -D trial --into copy{}", self.lines.len());
        let scope = pick(
            &mut self.rng,
            &[(3, ""), (1, " --table trial.sessions"), (2, &copy)],
        );
        let with_logs = u32::from(self.has_binary_log());
        let time = pick(
            &mut self.rng,
            &[
                (1, ""),
                (with_logs, " --to-time {now}"),
                (with_logs, " --to-time {after-backup}"),
            ],
        );
        self.add_operation(&format!("restore DB --from {{backup}}{scope}{time}"));
    }

    fn add_disaster(&mut self) {
        if self.can_restart() && !self.has_own_pvcs() {
            return;
        }
        if !self.installation.is_single() {
            return self.add("lose-volume; follow status");
        }
        // The new server would reject the application, which could not create its tables.
        if self.lines.iter().any(|it| it == "change-app-password") {
            return;
        }
        self.add_one_of(&[
            (1, "lose-volume"),
            (only_if(self.has_schedule, 1), "lose-volume; jobs"),
        ]);
        self.add_one_of(&[
            (1, "mariadb restore DB --from {backup}"),
            (1, "mariadb restore DB --from {backup} --accounts"),
        ]);
    }

    fn add_maintenance(&mut self) {
        let image = self.installation.new_image();
        let major = format!("upgrade DB --image {image} --allow-lts-skip");
        let expand = format!("pvc expand DB --size {}Mi", 1024 + 64 * self.lines.len());
        let relocate = expand.replace("expand", "move");
        // A later event may apply the first manifest, which has to fit the new volume.
        let has_claim_template = matches!(
            self.installation.workload,
            Workload::Statefulset | Workload::Bitnami
        ) && self.installation.stock.storage == Storage::Pvc;
        let can_move = self.installation.is_single() && (has_claim_template || !self.can_restart());
        let commands = [
            (3, "restart DB"),
            (
                only_if(self.installation.workload != Workload::Bitnami, 2),
                "upgrade DB --image {patch-image}",
            ),
            (only_if(!self.is_on_last_series, 5), &major),
            (only_if(self.installation.expandable, 3), &expand),
            (only_if(can_move, 3), &relocate),
            (2, "stop DB; mariadb start DB"),
            (
                only_if(self.is_operated(), 1),
                "suspend DB; mariadb unsuspend DB",
            ),
            (1, "kill DB --client deploy/web"),
        ];
        let command = pick(&mut self.rng, &commands);
        self.is_on_last_series |= command == major;

        if command.contains("; ") || command.starts_with("kill") {
            self.add(&format!("mariadb {command}"));
        } else if self.can_restart() || command == relocate {
            self.add_operation(command);
        } else {
            self.add(&format!("mariadb {command}; follow result"));
        }
    }

    fn add_setting(&mut self) {
        match self.rng.u8(..6) {
            0 if self.can_restart() => return self.add_operation("scale DB --memory 1Gi"),
            1 => return self.add("mariadb database create DB wiki; mariadb password check DB"),
            _ => {}
        }
        // The last one is static.
        let settings = [
            (2, "max_connections=120"),
            (1, "max_allowed_packet=50331648"),
            (2, "innodb_ft_min_token_size=2"),
        ];
        let setting = pick(&mut self.rng, &settings);
        self.add_operation(&format!("config set DB {setting}"));
        if let Some((name, _)) = setting.split_once('=')
            && self.rng.u8(..3) == 0
        {
            self.add_operation(&format!("config unset DB {name}"));
        }
    }

    fn add_password_change(&mut self) {
        let declares_account = self.installation.habits.is_none();
        let has_root = !matches!(
            self.installation.stock.root,
            RootPassword::Empty | RootPassword::Random
        );
        let can_reset = has_root && self.can_restart();
        let choices = [
            (
                if self.has_root_secret() { 4 } else { 1 },
                "mariadb password rotate DB; follow result",
            ),
            (
                only_if(declares_account, 4),
                "mariadb password rotate DB --account writer; follow result",
            ),
            (
                only_if(declares_account, 1),
                "change-app-password; follow doctor",
            ),
            (
                only_if(declares_account, 1),
                "mistype-app-password; follow status",
            ),
            (
                only_if(!self.is_operated(), 1),
                "break-service; follow status",
            ),
            (
                only_if(!self.is_operated(), 1),
                "edit-secret writer + restart-app; mariadb password set DB --client deploy/web; follow result",
            ),
            (
                only_if(
                    can_reset && (self.has_root_secret() || !self.installation.stock.rolling),
                    2,
                ),
                "edit-secret root",
            ),
            (only_if(can_reset, 3), "lose-root-password"),
            (
                only_if(can_reset, 1),
                "lose-root-password + edit-config max_conections=50",
            ),
        ];
        let events = pick(&mut self.rng, &choices);
        self.add(events);
        if !events.contains("follow") {
            self.add_operation("password reset DB");
            self.add_follow_status();
        }
    }

    fn add_incident(&mut self) {
        let faults = [
            (4, "apply"),
            (2, "delete-pod"),
            (2, "crash"),
            (1, "restart-app"),
            (2, "reinstall"),
            (
                only_if(self.has_root_secret(), 2),
                "edit-secret root + reinstall",
            ),
            (2, "edit-config max_conections=50 + delete-pod"),
            (
                only_if(self.installation.is_single(), 1),
                "edit-config bind_address=:: + delete-pod",
            ),
        ];
        let first = pick(&mut self.rng, &faults);
        let second = pick(&mut self.rng, &faults);
        match self.rng.u8(..8) {
            0 if !first.contains("reinstall") => self.add(&format!("{first} + {second}")),
            1 => self.add("edit-config max_allowed_packet=32M; mariadb restart DB"),
            2 => {
                self.add("edit-config max_conections=50");
                self.add_maintenance();
                self.add("delete-pod");
                self.add_operation("repair DB");
            }
            _ => self.add(first),
        }
        self.add_follow_status();
    }

    fn add_member_change(&mut self) {
        let is_galera = self.installation.topology == Topology::Galera;
        let (set, more, as_before) = match (self.installation.has_two_sets(), self.is_operated()) {
            (true, _) => (SECONDARY_SET, 3, 2),
            (false, true) if is_galera => ("DB", 5, 3),
            (false, _) => ("DB", 4, 3),
        };
        let scale = format!(
            "mariadb scale {set} --replicas {more}; mariadb scale {set} --replicas {as_before}; \
             mariadb pvc list {set} --inspect; mariadb pvc prune {set}"
        );
        let choices = [
            (2, "rebuild {replica}"),
            (
                only_if(!is_galera || self.is_operated(), 3),
                "switchover DB",
            ),
            (2, &scale),
            (
                only_if(self.installation.workload != Workload::Bitnami, 1),
                "mariadb upgrade DB --image {patch-image} --partition 2; mariadb upgrade DB --partition 0",
            ),
            (
                only_if(self.installation.workload != Workload::Bitnami, 1),
                "mariadb upgrade DB --image {patch-image} --partition 2; mariadb upgrade DB --undo",
            ),
            (
                only_if(!is_galera, 2),
                "hang; mariadb failover DB; follow status",
            ),
            (
                only_if(is_galera, 2),
                "crash-all; mariadb galera recover DB; follow status",
            ),
            (1, "crash-all; follow status"),
            (
                only_if(is_galera && !self.is_operated(), 1),
                "scale-to-zero; mariadb galera grastate DB --recover-positions; \
                 mariadb galera bootstrap db-0 --replicas 3; follow status",
            ),
        ];
        match pick(&mut self.rng, &choices) {
            events if events.contains("; ") => self.add(events),
            command => self.add_operation(command),
        }
    }

    fn add_follow_status(&mut self) {
        if self.lines.last().is_none_or(|line| line != "follow status") {
            self.add("follow status");
        }
    }

    fn can_restart(&self) -> bool {
        self.installation.data_outlives_pods()
    }

    fn has_own_pvcs(&self) -> bool {
        let mix = self.installation.habit_mix();
        self.installation.stock.storage == Storage::Pvc
            && mix.is_none_or(|mix| mix.data != DataLocation::SharedClaim)
    }

    fn is_operated(&self) -> bool {
        self.installation.workload == Workload::Operator
    }

    fn has_root_secret(&self) -> bool {
        matches!(
            self.installation.stock.root,
            RootPassword::Secret | RootPassword::File
        )
    }

    fn has_binary_log(&self) -> bool {
        self.installation.topology == Topology::Replication
            || self
                .installation
                .settings
                .iter()
                .any(|line| line.starts_with("log_bin"))
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::life::command::READING_COMMANDS;
    use crate::life::faults::Fault;

    fn sample() -> Vec<Life> {
        (0..1270).map(|seed| draw_life(seed).unwrap()).collect()
    }

    #[test]
    fn every_changing_command_and_every_fault_is_among_the_events() {
        let drawn: String = sample().iter().map(Life::to_string).collect();
        // Another test keeps this page equal to the program's help.
        let sections = include_str!("../../../../docs/commands.md").split("\n## ");
        let commands: Vec<_> = sections
            .filter(|section| section.contains("Usage: kubectl mariadb"))
            .filter_map(|section| section.split_once('\n'))
            .collect();
        assert!(commands.len() > READING_COMMANDS.len());

        for (name, help) in commands {
            if READING_COMMANDS.contains(&name) {
                assert!(
                    !help.contains("`--yes`"),
                    "`{name}` asks, so it changes something"
                );
            } else {
                assert!(
                    drawn.contains(&format!("mariadb {name} ")),
                    "no life runs `{name}`"
                );
            }
        }
        for fault in Fault::command().get_subcommands() {
            let name = fault.get_name();
            assert!(
                drawn.split_whitespace().any(|word| word == name),
                "no life has `{name}`"
            );
        }
    }

    #[test]
    fn installations_are_as_frequent_as_the_public_ones() {
        let mut lives = sample();
        lives.retain(|life| life.installation.value.background.is_none());
        for (option, of_53) in [
            ("deployment", 24),
            ("operator", 8),
            ("galera", 6),
            ("--storage", 12),
            ("literal", 11),
        ] {
            let drawn = lives
                .iter()
                .filter(|life| life.installation.text.contains(option));
            let drawn_of_53 = drawn.count() * 53 / lives.len();
            assert!(drawn_of_53.abs_diff(of_53) <= 3, "{option}: {drawn_of_53}");
        }
    }

    #[test]
    fn a_seed_determines_its_life() {
        let file = |seed| draw_life(seed).unwrap().to_string();
        assert_eq!(file(7), file(7));
        assert_ne!(file(7), file(8));
    }
}
