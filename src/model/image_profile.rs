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
    /// Lists for scripts, by the name of their shell variable:
    /// - `program_folders` are searched after `PATH`, and `galera_folders` for the provider;
    /// - `option_paths` contain the configuration;
    /// - the first of `defaults_files` that exists is the server's only option file;
    /// - `readdressed_files` get a new `wsrep_cluster_address` at every start;
    /// - `setup_scripts` run a temporary server;
    /// - `init_marks`, as `FOLDER:FILE`: an image with FOLDER runs the user's init scripts unless
    ///   the data directory has FILE.
    script_lists: &'static [(&'static str, &'static str)],
}

const COMMON: ImageProfile = ImageProfile {
    image_marks: &[],
    path_marks: &[],
    variable_marks: &[],
    data_mounts: &[],
    start_scripts: &[],
    server_paths: &[],
    ignores_arguments: false,
    managed_users: &[],
    logs_setup_of_replicas: false,
    bootstrap_variable: None,
    upgrade_variable: None,
    hidden_error_advice: None,
    script_lists: &[],
};

/// Also stands for every image that is not recognized.
pub const OFFICIAL: ImageProfile = ImageProfile {
    data_mounts: &["/var/lib/mysql", "/var/lib/mysql/data", "/var/lib/mariadb"],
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
    path_marks: &["/bitnami/", "/opt/bitnami/"],
    variable_marks: &["BITNAMI_DEBUG"],
    data_mounts: &["/bitnami/mariadb", "/bitnami/mariadb/data"],
    start_scripts: &["/scripts/mariadb/run.sh", "/scripts/mariadb-galera/run.sh"],
    server_paths: &[
        "/opt/bitnami/mariadb/sbin/mariadbd",
        "/opt/bitnami/mariadb/sbin/mysqld",
    ],
    ignores_arguments: true,
    managed_users: &["replicator", "mariabackup"],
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
    start_scripts: &["run-mysqld", "run-mysqld-master", "run-mysqld-slave"],
    ignores_arguments: true,
    upgrade_variable: Some(("MYSQL_DATADIR_ACTION", "upgrade-auto")),
    script_lists: &[(
        "setup_scripts",
        "run-mysqld run-mysqld-master run-mysqld-slave",
    )],
    ..COMMON
};

const LINUXSERVER: ImageProfile = ImageProfile {
    image_marks: &["linuxserver/mariadb"],
    data_mounts: &["/config", "/config/databases"],
    ignores_arguments: true,
    hidden_error_advice: Some("read /config/log/mysql/mariadb-error.log on the volume"),
    ..COMMON
};

const YOBASYSTEMS: ImageProfile = ImageProfile {
    image_marks: &["yobasystems/"],
    ..COMMON
};

pub const PROFILES: &[ImageProfile] = &[OFFICIAL, BITNAMI, SCLORG, LINUXSERVER, YOBASYSTEMS];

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
