//! Flags of the commands that read or write a backup.

use std::time::Duration;

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};

use model::backup::place::BackupLocation;
use model::kubernetes::target_name::TargetName;

use super::duration;

/// The clap parser for the location of a backup, such as a local file, `pvc/NAME/FILE` or
/// `s3://BUCKET/KEY`.
pub fn location_parser() -> impl TypedValueParser<Value = BackupLocation> {
    OsStringValueParser::new().try_map(BackupLocation::parse)
}

/// The cluster that helper pods are made like.
#[derive(Args, Clone, Debug, Default)]
pub struct HelperPodArgs {
    /// Cluster whose image and storage class a helper pod gets [default: the only one of the
    /// namespace]
    #[arg(id = "target", long = "like", value_name = "NAME")]
    pub like: Option<TargetName>,
    /// Image of a temporary server [default: that of the cluster]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}
