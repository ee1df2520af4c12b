//! The `pvc` commands.

pub mod args;
mod change;
pub mod list;
mod relocate;
pub mod usage;

use model::failure::{Exit, Failure};

use self::args::{PvcArgs, PvcVerb};
use self::change::{run_pvc_expand, run_pvc_prune};
use self::list::run_pvc_list;
use self::relocate::run_pvc_move;
use self::usage::run_pvc_usage;
use crate::common::context::CommandContext;

pub fn run_pvc(args: &PvcArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        PvcVerb::List(args) => run_pvc_list(args, context),
        PvcVerb::Usage(args) => run_pvc_usage(args, context),
        PvcVerb::Prune(args) => run_pvc_prune(args, context),
        PvcVerb::Expand(args) => run_pvc_expand(args, context),
        PvcVerb::Move(args) => run_pvc_move(args, context),
    }
}
