//! `backup …`.

mod confirm;
mod create;
mod errant;
mod extract;
mod foreign_dump;
mod helper_pod;
mod logs;
mod near;
mod operator_restore;
mod prune;
mod restore_source;
mod schedule;
mod show;
mod site;
mod storages;
mod stored;

pub use create::create;
pub(super) use create::free;
pub use errant::errant;
pub(super) use errant::save_errant;
pub(super) use extract::Extraction;
pub use extract::extract;
pub use logs::logs;
pub(super) use near::Near;
pub(super) use operator_restore::restore_by_operator;
pub use prune::prune;
pub use restore_source::resolve_restore_source;
pub use schedule::schedule;
pub use show::show;
pub(super) use site::Site;
pub use stored::{list, verify};
