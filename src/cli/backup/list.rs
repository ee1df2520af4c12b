//! `backup list`.

use clap::{Args, ValueHint};

use super::{Beside, place};
use crate::model::backup::place::Place;

/// List the backups in a folder, on a PVC or in a bucket, the newest first
///
/// A file whose size differs from its description is marked; `backup verify` also compares its checksum.
#[derive(Args, Clone, Debug)]
pub struct List {
    /// Local folder, pvc/NAME, s3://BUCKET/PREFIX or volumesnapshot/ [default: the current folder]
    #[arg(value_hint = ValueHint::DirPath, value_parser = place())]
    pub folder: Option<Place>,
    #[command(flatten)]
    pub beside: Beside,
}
