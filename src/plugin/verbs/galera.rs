//! The `galera` commands.

pub mod args;
mod grastate;
pub mod recover;
pub mod screen;

use model::failure::{Exit, Failure};

use self::args::{GaleraArgs, GaleraVerb};
use self::grastate::run_grastate;
use self::recover::{run_galera_bootstrap, run_galera_recover};
use crate::common::context::CommandContext;

pub fn run_galera(args: &GaleraArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        GaleraVerb::Grastate(args) => run_grastate(args, context),
        GaleraVerb::Recover(args) => run_galera_recover(args, context),
        GaleraVerb::Bootstrap(args) => run_galera_bootstrap(args, context),
    }
}
