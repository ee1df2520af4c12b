//! What differs between the families of MariaDB images.

/// A family of images, as far as it differs from the official image.
#[derive(Debug, PartialEq, Eq)]
pub struct ImageProfile {
    /// Parts of an image reference that identify the family.
    image_marks: &'static [&'static str],
    /// The beginnings of paths that only this family has.
    path_marks: &'static [&'static str],
    variable_marks: &'static [&'static str],
    /// Where the data volume is mounted.
    pub data_mounts: &'static [&'static str],
    /// The data directory, unless an option names another.
    pub default_datadir: &'static str,
    /// The ends of the paths of scripts that start the server.
    pub start_scripts: &'static [&'static str],
    pub server_paths: &'static [&'static str],
    /// Whether the `args` of the container do not reach the server.
    pub ignores_arguments: bool,
    /// The accounts that every new cluster gets.
    pub managed_users: &'static [&'static str],
    /// Whether the first transaction in the binary log of a new replica is its own setup.
    pub logs_setup_of_replicas: bool,
    /// The variable that bootstraps Galera if it is `yes`, where an added option file is ignored.
    pub bootstrap_variable: Option<&'static str>,
    /// The variable and value with which the image converts the system tables at its start.
    pub upgrade_variable: Option<(&'static str, &'static str)>,
    /// How to see why the server does not start, if the container's log does not show it.
    pub hidden_error_advice: Option<&'static str>,
    /// The variables with users and passwords that this family adds.
    logins: &'static [LoginVariables],
    /// The ends of the paths of scripts for probes that log in with the root password.
    pub root_probe_scripts: &'static [&'static str],
    /// Whether every start gives the accounts the passwords of the container.
    pub sets_passwords_at_start: bool,
    /// Lists for scripts, by the name of their shell variable:
    /// - `program_folders` are searched after `PATH`, and `galera_folders` for the provider;
    /// - `option_paths` contain the configuration;
    /// - the first of `defaults_files` that exists is the server's only option file, to which the
    ///   start script adds `appended_files`;
    /// - `readdressed_files` get a new `wsrep_cluster_address` at every start;
    /// - `setup_scripts` run a temporary server;
    /// - `init_marks`, as `FOLDER:FILE`: an image with FOLDER runs the user's init scripts unless
    ///   the data directory has FILE.
    script_lists: &'static [(&'static str, &'static str)],
    /// The variable whose words the start script passes to the server.
    pub options_variable: Option<&'static str>,
}

/// What an account is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CredentialRole {
    Root,
    Application,
    Replication,
    Sst,
    Probe,
    Exporter,
    /// An account that `database create` has made.
    FurtherApplication,
}

impl CredentialRole {
    #[must_use]
    pub const fn is_of_application(self) -> bool {
        matches!(self, Self::Application | Self::FurtherApplication)
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Root => "root",
            Self::Application | Self::FurtherApplication => "application",
            Self::Replication => "replication",
            Self::Sst => "SST",
            Self::Probe => "probe",
            Self::Exporter => "exporter",
        }
    }
}

/// The variables that declare one account. Of each list, the first that is set counts.
#[derive(Debug, PartialEq, Eq)]
pub struct LoginVariables {
    pub role: CredentialRole,
    pub users: &'static [&'static str],
    pub default_user: Option<&'static str>,
    pub passwords: &'static [&'static str],
}

pub const RANDOM_ROOT_VARIABLES: &[&str] =
    &["MARIADB_RANDOM_ROOT_PASSWORD", "MYSQL_RANDOM_ROOT_PASSWORD"];
pub const EMPTY_ROOT_VARIABLES: &[&str] = &[
    "MARIADB_ALLOW_EMPTY_ROOT_PASSWORD",
    "MYSQL_ALLOW_EMPTY_PASSWORD",
    "ALLOW_EMPTY_PASSWORD",
];

/// The variables of exporters, and those that are usual in the scripts of charts and tutorials.
const CONVENTIONAL_LOGINS: &[LoginVariables] = &[
    LoginVariables {
        role: CredentialRole::Replication,
        users: &["MYSQL_REPLICATION_USER", "REPLICATION_USER", "REPL_USER"],
        default_user: None,
        passwords: &[
            "MYSQL_REPLICATION_PASSWORD",
            "REPLICATION_PASSWORD",
            "REPL_PASSWORD",
        ],
    },
    LoginVariables {
        role: CredentialRole::Sst,
        users: &["WSREP_SST_USER", "SST_USER", "MARIABACKUP_USER"],
        default_user: None,
        passwords: &["WSREP_SST_PASSWORD", "SST_PASSWORD", "MARIABACKUP_PASSWORD"],
    },
    LoginVariables {
        role: CredentialRole::Exporter,
        users: &[],
        default_user: None,
        passwords: &["MYSQLD_EXPORTER_PASSWORD"],
    },
];

/// The variables of all families, because an image may be renamed, and a sidecar has no family.
pub fn all_login_variables() -> impl Iterator<Item = &'static LoginVariables> {
    PROFILES
        .iter()
        .flat_map(|it| it.logins)
        .chain(CONVENTIONAL_LOGINS)
}

const COMMON: ImageProfile = ImageProfile {
    image_marks: &[],
    path_marks: &[],
    variable_marks: &[],
    data_mounts: &[],
    default_datadir: "/var/lib/mysql",
    start_scripts: &[],
    server_paths: &[],
    ignores_arguments: false,
    managed_users: &[],
    logs_setup_of_replicas: false,
    bootstrap_variable: None,
    upgrade_variable: None,
    options_variable: None,
    hidden_error_advice: None,
    logins: &[],
    root_probe_scripts: &[],
    sets_passwords_at_start: false,
    script_lists: &[],
};

/// Also stands for every image that is not recognized.
pub const OFFICIAL: ImageProfile = ImageProfile {
    data_mounts: &["/var/lib/mysql", "/var/lib/mysql/data", "/var/lib/mariadb"],
    logins: &[
        LoginVariables {
            role: CredentialRole::Root,
            users: &["MARIADB_ROOT_USER"],
            default_user: Some("root"),
            passwords: &[
                "MARIADB_ROOT_PASSWORD",
                "MYSQL_ROOT_PASSWORD",
                "MARIADB_ROOT_PASSWORD_HASH",
            ],
        },
        LoginVariables {
            role: CredentialRole::Application,
            users: &["MARIADB_USER", "MYSQL_USER"],
            default_user: None,
            passwords: &[
                "MARIADB_PASSWORD",
                "MYSQL_PASSWORD",
                "MARIADB_PASSWORD_HASH",
            ],
        },
        LoginVariables {
            role: CredentialRole::Replication,
            users: &["MARIADB_REPLICATION_USER"],
            default_user: None,
            passwords: &[
                "MARIADB_REPLICATION_PASSWORD",
                "MARIADB_REPLICATION_PASSWORD_HASH",
            ],
        },
    ],
    upgrade_variable: Some(("MARIADB_AUTO_UPGRADE", "1")),
    server_paths: &[
        "/usr/sbin/mariadbd",
        "/usr/bin/mariadbd",
        "/usr/libexec/mariadbd",
    ],
    script_lists: &[
        ("program_folders", "/usr/sbin /usr/libexec"),
        (
            "galera_folders",
            "/usr/lib/galera /usr/lib/galera-4 /usr/lib64/galera-4 /usr/lib64/galera /usr/lib",
        ),
        ("option_paths", "/etc/mysql /etc/my.cnf /etc/my.cnf.d"),
        ("setup_scripts", "docker-entrypoint.sh"),
    ],
    ..COMMON
};

pub const BITNAMI: ImageProfile = ImageProfile {
    image_marks: &["bitnami"],
    options_variable: Some("MARIADB_EXTRA_FLAGS"),
    path_marks: &["/bitnami/mariadb", "/bitnami/mysql", "/opt/bitnami/"],
    variable_marks: &["BITNAMI_DEBUG"],
    default_datadir: "/bitnami/mariadb/data",
    data_mounts: &["/bitnami/mariadb", "/bitnami/mariadb/data"],
    start_scripts: &["/scripts/mariadb/run.sh", "/scripts/mariadb-galera/run.sh"],
    server_paths: &[
        "/opt/bitnami/mariadb/sbin/mariadbd",
        "/opt/bitnami/mariadb/sbin/mysqld",
    ],
    ignores_arguments: true,
    managed_users: &["replicator", "mariabackup"],
    logins: &[
        LoginVariables {
            role: CredentialRole::Root,
            users: &["MARIADB_MASTER_ROOT_USER"],
            default_user: Some("root"),
            passwords: &["MARIADB_MASTER_ROOT_PASSWORD"],
        },
        LoginVariables {
            role: CredentialRole::Sst,
            users: &["MARIADB_GALERA_MARIABACKUP_USER"],
            default_user: Some("mariabackup"),
            passwords: &["MARIADB_GALERA_MARIABACKUP_PASSWORD"],
        },
    ],
    root_probe_scripts: &[
        "/scripts/mariadb/healthcheck.sh",
        "/scripts/mariadb-galera/healthcheck.sh",
    ],
    sets_passwords_at_start: false,
    logs_setup_of_replicas: true,
    upgrade_variable: None,
    hidden_error_advice: Some("set BITNAMI_DEBUG=true (in the chart: image.debug)"),
    bootstrap_variable: Some("MARIADB_GALERA_CLUSTER_BOOTSTRAP"),
    script_lists: &[
        (
            "program_folders",
            "/opt/bitnami/mariadb/bin /opt/bitnami/mariadb/sbin /opt/bitnami/mariadb/scripts",
        ),
        ("galera_folders", "/opt/bitnami/mariadb/lib"),
        ("option_paths", "/opt/bitnami/mariadb/conf"),
        // The start script copies the first or the last to the second, which a helper pod lacks.
        (
            "defaults_files",
            "/bitnami/conf/my.cnf /opt/bitnami/mariadb/conf/my.cnf /opt/bitnami/mariadb/conf.default/my.cnf",
        ),
        (
            "appended_files",
            "/opt/bitnami/mariadb/conf/my_custom.cnf /opt/bitnami/mariadb/conf/bitnami/my_custom.cnf",
        ),
        ("readdressed_files", "/opt/bitnami/mariadb/conf/my.cnf"),
        ("setup_scripts", "mariadb/setup.sh mariadb-galera/setup.sh"),
        (
            "init_marks",
            "/opt/bitnami/mariadb:.user_scripts_initialized",
        ),
    ],
};

/// The images of OpenShift, RHEL, CentOS and Fedora.
const SCLORG: ImageProfile = ImageProfile {
    image_marks: &[
        "sclorg/",
        "openshift/mariadb",
        "rhscl/",
        "rhel8/",
        "rhel9/",
        "rhel10/",
        "centos/mariadb",
        "fedora/mariadb",
    ],
    variable_marks: &["MYSQL_DATADIR_ACTION"],
    default_datadir: "/var/lib/mysql/data",
    start_scripts: &["run-mysqld", "run-mysqld-master", "run-mysqld-slave"],
    ignores_arguments: true,
    logins: &[LoginVariables {
        role: CredentialRole::Replication,
        users: &["MYSQL_MASTER_USER"],
        default_user: None,
        passwords: &["MYSQL_MASTER_PASSWORD"],
    }],
    sets_passwords_at_start: true,
    upgrade_variable: Some(("MYSQL_DATADIR_ACTION", "upgrade-auto")),
    script_lists: &[(
        "setup_scripts",
        "run-mysqld run-mysqld-master run-mysqld-slave",
    )],
    ..COMMON
};

const LINUXSERVER: ImageProfile = ImageProfile {
    image_marks: &["linuxserver/mariadb"],
    options_variable: Some("CLI_OPTS"),
    default_datadir: "/config/databases",
    data_mounts: &["/config", "/config/databases"],
    ignores_arguments: true,
    hidden_error_advice: Some("read /config/log/mysql/mariadb-error.log on the volume"),
    ..COMMON
};

const YOBASYSTEMS: ImageProfile = ImageProfile {
    image_marks: &["yobasystems/"],
    ..COMMON
};

/// Docker's hardened image. It runs its arguments as a command, and has neither gzip nor tar.
const HARDENED: ImageProfile = ImageProfile {
    image_marks: &["dhi.io/", "dhi/mariadb", "dhi-mariadb"],
    server_paths: &["/opt/mariadb/bin/mariadbd"],
    ignores_arguments: true,
    ..COMMON
};

pub const PROFILES: &[ImageProfile] = &[
    OFFICIAL,
    BITNAMI,
    SCLORG,
    LINUXSERVER,
    YOBASYSTEMS,
    HARDENED,
];

impl ImageProfile {
    /// Recognizes the family of a container by its image, its paths or the names of its variables.
    #[must_use]
    pub fn detect(image: &str, paths: &[&str], variables: &[&str]) -> &'static Self {
        let has_path = |mark: &&str| paths.iter().any(|path| path.starts_with(mark));
        let is_marked = |profile: &&Self| {
            profile.image_marks.iter().any(|mark| image.contains(mark))
                || profile.path_marks.iter().any(has_path)
                || profile
                    .variable_marks
                    .iter()
                    .any(|it| variables.contains(it))
        };
        PROFILES.iter().find(is_marked).unwrap_or(&OFFICIAL)
    }
}

/// Puts the lists of all families before `script`, so that it also works in a renamed image.
#[must_use]
pub fn with_image_lists(script: &str) -> String {
    let mut lists = std::collections::BTreeMap::<_, Vec<_>>::new();
    for (name, words) in PROFILES.iter().flat_map(|profile| profile.script_lists) {
        lists.entry(*name).or_default().push(*words);
    }
    let assign = |(name, words): (&str, Vec<&str>)| format!("{name}='{}'\n", words.join(" "));
    let assignments: String = lists.into_iter().map(assign).collect();
    format!(
        "{assignments}image_path=$PATH\nfor f in $program_folders; do PATH=$PATH:$f; done\n{script}"
    )
}
