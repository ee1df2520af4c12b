//! What in the pod template of a StatefulSet can prevent a helper pod or a bootstrap pod.

/// Why a helper pod or a bootstrap pod cannot be built from the pod template.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PodTemplateError {
    #[error("the pod template has no container {0}")]
    MissingContainer(String),
    #[error("the pod template has no labels")]
    NoLabels,
    #[error("its pod has no volumes")]
    NoVolumes,
    #[error("its data is not on a PVC, so it was deleted with its pod")]
    DataNotOnPvc,
    #[error("its data directory was not found, and recovery would use another one")]
    UnknownDatadir,
    /// `MARIADB_HOME` or `MYSQL_HOME` is set in the pod template, but not to a literal value, so
    /// the directory that it names is unknown.
    #[error(
        "the pod template takes \"{variable}\" from elsewhere, so the bootstrap switch cannot be \
         added to it"
    )]
    MariadbHomeNotLiteral { variable: String },
    #[error(
        "the database container starts {program}, which may not pass the bootstrap switch to the \
         server; with --defaults-file or --no-defaults the server does not read it from another \
         file"
    )]
    UnknownStartProgram { program: String },
}
