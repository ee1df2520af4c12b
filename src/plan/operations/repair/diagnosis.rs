//! Chooses the least that helps against a fault.

use diagnose::evidence::start_fault::{StartFault, upgrade_to_rejoin};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::containers::start_failure::{Cure, FileRepair, LoggedFailureCause};
use model::names::Ordinal;
use model::version::image_with_version;
use model::version::{Version, image_repository};

use super::sources::PodSources;
use crate::engine::decision::maintenance::{Diagnosis, Remedy, Treatment};
use crate::operations::hold::lacks_primary_component;

/// What a helper pod has found on the volume, before any server has started.
#[derive(Clone, Debug)]
pub struct VolumeSurvey {
    pub server_version: Version,
    /// The version that has created the redo log.
    pub redo_version: Option<Version>,
    pub tables_version: Option<Version>,
    /// The user and group of the container.
    pub user: (u32, u32),
    /// The user and group of the server. They differ from `user` if that is root.
    pub owner: (u32, u32),
    pub unwritable_path: Option<String>,
    /// A database further down, if the data directory itself has no table of a user.
    pub nested_datadir: Option<String>,
    pub has_files: bool,
    pub has_system_folder: bool,
    pub has_user_tables: bool,
    /// Whether the namespace admits a pod that can change the owner of files.
    pub can_change_owner: bool,
}

impl VolumeSurvey {
    /// The version of the data, if that is of a later series than the server (safety D4).
    #[must_use]
    pub fn newer_data_version(&self) -> Option<&Version> {
        let newest = self.redo_version.as_ref().max(self.tables_version.as_ref());
        newest.filter(|it| it.is_of_later_series(&self.server_version))
    }
}

pub struct Diagnoser<'a> {
    pub snapshot: &'a Snapshot,
    pub ordinal: Ordinal,
    pub sources: &'a PodSources<'a>,
    /// The value of `--image`.
    pub given_image: Option<&'a str>,
    pub salvage_file: &'a str,
    /// `None` until the server is held.
    pub survey: Option<&'a VolumeSurvey>,
}

impl Diagnoser<'_> {
    /// The diagnosis if the files alone show that no server may start on them, or that none has to.
    #[must_use]
    pub fn diagnose_volume(&self) -> Option<Diagnosis> {
        let survey = self.survey?;
        if let Some(path) = &survey.nested_datadir {
            return Some(Diagnosis {
                cause: format!(
                    "its data is in {path}, below the data directory. Correct the subPath or mountPath of the volume"
                ),
                treatment: self.edit_and_repeat(&self.sources.declaring_path()),
            });
        }
        let (cause, cure) = if let Some(path) = &survey.unwritable_path {
            (
                format!("the user {} may not write {path}", survey.user.0),
                Cure::Owner,
            )
        } else if let Some(data) = survey.newer_data_version() {
            (
                format!(
                    "its data is of MariaDB {}, and its image of {}",
                    data.series(),
                    survey.server_version.series()
                ),
                Cure::NewerImage,
            )
        } else if !survey.has_files && !survey.has_system_folder {
            return Some(Diagnosis {
                cause: "its data directory is empty".to_owned(),
                treatment: Treatment::NotNeeded,
            });
        } else if !survey.has_system_folder || !survey.has_files {
            (
                "it has no system tables".to_owned(),
                Cure::Files(FileRepair::MissingSystemTables),
            )
        } else {
            return None;
        };
        Some(self.treat(cause, cure, ""))
    }

    #[must_use]
    pub fn diagnose(&self, fault: &StartFault) -> Diagnosis {
        let cause = fault.explain();
        let sources = self.sources;
        let treatment = match fault {
            StartFault::Logged(failure) => match failure.cause {
                Some(known) if known.entry().cure == Cure::Manual => {
                    return Diagnosis {
                        cause: format!("{cause}. {}", known.entry().advice),
                        treatment: self.refer_for(known),
                    };
                }
                Some(known) => return self.treat(cause, known.entry().cure, &failure.log_line),
                None => Treatment::Unknown,
            },
            StartFault::ImageUnavailable(image) => self.replace_image(image),
            StartFault::Blocked(_) => {
                let is_new = sources.set.current_revision != sources.set.update_revision;
                self.apply_or_edit(sources.roll_back().filter(|_| is_new))
            }
            StartFault::Idle(_) => self.apply_or_edit(sources.roll_back()),
            StartFault::OutOfMemory => self.apply_or_edit(sources.raise_memory_limit()),
            StartFault::TooLittleCpu(limit) => self.apply_or_edit(sources.raise_cpu_limit(*limit)),
            StartFault::ProgramMissing => self.apply_or_edit(sources.rename_programs()),
            StartFault::KilledWhileStarting => sources
                .allow_slow_start()
                .map_or(Treatment::Unknown, Treatment::Apply),
            StartFault::ProbeLacksShell => self.apply_or_edit(sources.run_probes_in_shell()),
            StartFault::ProbeDenied => self.refer(Verb::ResetPassword, ""),
            StartFault::HealthcheckDenied => {
                Treatment::Apply(Remedy::Files(FileRepair::HealthcheckAccount))
            }
            StartFault::Hidden | StartFault::VolumeWasFull | StartFault::UnreadyAndOutdated => {
                Treatment::Unknown
            }
        };
        Diagnosis { cause, treatment }
    }

    fn treat(&self, cause: String, cure: Cure, line: &str) -> Diagnosis {
        let sources = self.sources;
        let image = &sources.set.pod_layout.image;
        let treatment = match cure {
            Cure::Manual => Treatment::Unknown,
            Cure::GaleraRecovery => self.refer(Verb::Recover, ""),
            Cure::ImageOfOthers => upgrade_to_rejoin(self.snapshot, self.ordinal).map_or_else(
                || self.refer(Verb::Recover, ""),
                |it| Treatment::Refer(vec![it]),
            ),
            Cure::Option => return self.treat_option(cause, line),
            Cure::BufferPool => return self.treat_option(cause, "'innodb_buffer_pool_size'"),
            Cure::ProgramName => self.apply_or_edit(sources.rename_programs()),
            Cure::WritablePath => self.apply_or_edit(sources.add_writable_folders()),
            Cure::Owner => self.treat_owner(),
            Cure::OtherImage => self.replace_image(image),
            Cure::NewerImage => match self.survey.map(VolumeSurvey::newer_data_version) {
                None => Treatment::Unknown,
                Some(version) => match version.and_then(|version| self.image_of(version)) {
                    Some(newer) => self.apply_or_edit(sources.replace_image(image, &newer)),
                    None => self.refer(Verb::Repair, " --image IMAGE"),
                },
            },
            Cure::EarlierImage => {
                let logged = line.split("MariaDB ").nth(1).and_then(|it| {
                    it.split([' ', ','])
                        .next()?
                        .trim_end_matches('.')
                        .parse()
                        .ok()
                });
                // A redo log keeps the name of its creator for as long as its format fits.
                let tables = self.survey.and_then(|it| it.tables_version.clone());
                let image = logged
                    .max(tables)
                    .and_then(|it| self.image_of(&it))
                    .or(self.given_image.map(str::to_owned));
                image.map_or_else(
                    || self.refer(Verb::Repair, " --image IMAGE"),
                    |it| Treatment::Apply(Remedy::RecoverWith(it)),
                )
            }
            Cure::Files(repair) => self.treat_files(Remedy::Files(repair)),
            Cure::Salvage => self.treat_files(Remedy::Salvage(self.salvage_file.to_owned())),
        };
        Diagnosis { cause, treatment }
    }

    fn treat_option(&self, cause: String, line: &str) -> Diagnosis {
        let quoted = Vec::from_iter(line.split('\'').skip(1).step_by(2));
        let name_in = |text: &str| {
            text.trim_start_matches('-')
                .split('=')
                .next()
                .unwrap_or_default()
                .to_lowercase()
                .replace('-', "_")
        };
        let is_named = |name: &str| quoted.iter().any(|it| name_in(it) == name);
        let is_locale = |name: &str| {
            ["collation", "character_set", "time_zone"]
                .iter()
                .any(|it| name.contains(it))
        };
        let found = self
            .sources
            .find_option(|name, value| {
                quoted.contains(&value) && (is_named(name) || is_locale(name))
            })
            // If the value has changed, the user has corrected it.
            .or_else(|| {
                self.sources.find_option(|name, value| {
                    is_named(name)
                        && (quoted.len() == 1
                            || (self.survey.is_some() && value.contains(quoted[0])))
                })
            });

        let treatment = match found {
            Some(option) if option.is_essential => {
                return Diagnosis {
                    cause: format!(
                        "{cause}. Correct it in {}: running without it would not be safe",
                        option.place
                    ),
                    treatment: self.edit_and_repeat(&self.sources.path_of(&option.edit.object)),
                };
            }
            Some(option) => Treatment::Apply(Remedy::Edit(option.edit)),
            None => {
                let file = line
                    .split("preceding group in config file: ")
                    .nth(1)
                    .and_then(|it| it.split(' ').next());
                file.and_then(|it| self.sources.add_group_header(it))
                    .map_or(Treatment::Unknown, Treatment::Apply)
            }
        };
        Diagnosis { cause, treatment }
    }

    fn treat_owner(&self) -> Treatment {
        let Some(survey) = self.survey else {
            return Treatment::Unknown;
        };
        let (user, group) = survey.owner;
        self.apply_or_edit(match survey.user.0 {
            // This root has no capabilities, or the storage maps it to another user.
            0 if survey.unwritable_path.is_some() => self.sources.run_as(survey.owner),
            _ if survey.can_change_owner => Some(Remedy::ChangeOwner(format!("{user}:{group}"))),
            _ => self.sources.set_fs_group(user),
        })
    }

    fn treat_files(&self, remedy: Remedy) -> Treatment {
        let loses_nothing = matches!(
            remedy,
            Remedy::Files(FileRepair::TcLog | FileRepair::ReplicationIndex)
        );
        if (!loses_nothing || Topology::from_snapshot(self.snapshot) == Topology::Galera)
            && let Some(commands) = commands_to_use_other_copy(self.snapshot, self.ordinal)
        {
            return Treatment::Refer(commands);
        }
        let is_unusable = matches!(
            remedy,
            Remedy::Salvage(_) | Remedy::Files(FileRepair::MissingSystemTables)
        );
        Treatment::Apply(match self.survey {
            Some(survey) if is_unusable && !survey.has_user_tables => {
                // An empty member could bootstrap a cluster, or be taken for the primary.
                if self.snapshot.desired_member_count() > 1 {
                    return Treatment::Refer(commands_to_start_others(self.snapshot, self.ordinal));
                }
                Remedy::Files(FileRepair::FirstStart)
            }
            _ => remedy,
        })
    }

    fn replace_image(&self, image: &str) -> Treatment {
        let is_server = image == self.sources.set.pod_layout.image;
        // Only `latest` is still in `bitnami`, and it is newer than all of `bitnamilegacy`.
        let moved = image
            .trim_start_matches("registry-1.")
            .trim_start_matches("docker.io/")
            .strip_prefix("bitnami/")
            .filter(|rest| rest.contains(':') && !rest.ends_with(":latest"))
            .map(|rest| format!("docker.io/bitnamilegacy/{rest}"));
        let earlier = self.sources.earlier_images().next().filter(|_| is_server);
        match self.given_image.or(moved.as_deref()).or(earlier) {
            Some(new) => self.apply_or_edit(self.sources.replace_image(image, new)),
            None => self.refer(Verb::Repair, " --image IMAGE"),
        }
    }

    /// An image of this series, preferably one that the workload has had.
    pub fn image_of(&self, version: &Version) -> Option<String> {
        let has_series = |image: &&str| {
            let rest = image[image_repository(image).len()..]
                .strip_prefix(&format!(":{}", version.series()));
            rest.is_some_and(|it| !it.starts_with(|it: char| it.is_ascii_digit()))
        };
        let known = self
            .given_image
            .or_else(|| self.sources.earlier_images().find(has_series));
        known
            .map(str::to_owned)
            .or_else(|| image_with_version(&self.sources.set.pod_layout.image, &version.series()))
    }

    fn refer(&self, verb: Verb, flags: &str) -> Treatment {
        Treatment::Refer(vec![
            verb.command(&format!("{}{flags}", self.sources.set.name)),
        ])
    }

    fn refer_for(&self, cause: LoggedFailureCause) -> Treatment {
        let name = &self.sources.set.name;
        Treatment::Refer(match cause {
            LoggedFailureCause::DiskFull => vec![
                Verb::ExpandPvcs.command(&format!("{name} --size SIZE")),
                Verb::PurgeBinlogs.command(&format!("{name} --free SIZE")),
            ],
            _ => vec![Verb::Explain.command(cause.entry().code)],
        })
    }

    fn apply_or_edit(&self, remedy: Option<Remedy>) -> Treatment {
        remedy.map_or_else(
            || self.edit_and_repeat(&self.sources.declaring_path()),
            Treatment::Apply,
        )
    }

    fn edit_and_repeat(&self, path: &str) -> Treatment {
        Treatment::Refer(vec![
            SpecChange::Edit.of(path),
            Verb::Repair.command(&self.sources.set.name),
        ])
    }
}

/// The commands that give a member the data of a running one. That loses less than a repair of its
/// files, and keeps all members equal.
#[must_use]
pub(crate) fn commands_to_use_other_copy(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Option<Vec<NextCommand>> {
    let rebuild = Verb::Rebuild.command(&snapshot.pod_name(ordinal));
    let mut others = snapshot
        .members
        .iter()
        .filter(|(other, _)| **other != ordinal);
    others.find(|(_, it)| it.server.as_result().is_ok())?;
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => GaleraComponents::from_snapshot(snapshot)
            .primary_components()
            .next()
            .map(|_| vec![rebuild]),
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if primary != ordinal => Some(vec![rebuild]),
        Topology::Replication { .. } => {
            Some(vec![Verb::Failover.command(&snapshot.target.name), rebuild])
        }
        _ => None,
    }
}

/// The commands that start the other members, whose copies are unknown while they are down.
pub(super) fn commands_to_start_others(snapshot: &Snapshot, ordinal: Ordinal) -> Vec<NextCommand> {
    let name = &snapshot.target.name;
    if lacks_primary_component(snapshot) {
        return vec![Verb::Recover.command(name)];
    }
    let others = snapshot.desired_ordinals().filter(|it| *it != ordinal);
    others
        .map(|it| Verb::Repair.command(&format!("{name} --pod {}", snapshot.pod_name(it))))
        .collect()
}
