//! Operations are commands that take several steps. Any client can resume an operation whose
//! process has ended.
//!
//! A procedure decides again before every step, and returns a plan of all remaining steps. Only the
//! first one is carried out; then the cluster is checked again. A step may run while it is the
//! first of the plan, and is complete when it no longer is. Resuming an operation simply means
//! deciding again.
//!
//! A procedure must not act on an ordinal range that another client wrote
//! ([`checks::gates::check_external_changes`]). A step has the same `id` in every plan, and the
//! irreversible one is marked with [`decision::Step::into_irreversible`].
//!
//! [`decision`], [`procedure`], [`checks`], [`guards`], [`lifecycle`] and [`briefing`] are the engine.
//! The other folders are one feature each; `docs/architecture.md` says how to add an operation.
//!
//! This crate is pure: it uses no file, network, clock or terminal. Of the plugin, it may use `sql`,
//! `model` and `diagnose`.

pub mod binlog;
pub mod briefing;
pub mod can_stop;
pub mod checks;
pub mod config;
pub mod decision;
pub mod doctor;
pub mod galera;
pub mod gitops;
pub mod guards;
mod held_rollout;
mod hold;
pub mod lifecycle;
pub mod logs;
mod operator;
mod operator_settings;
pub mod passwords;
pub mod procedure;
pub mod pvc;
pub mod rebuild;
pub mod repair;
pub mod replication;
pub mod restore;
pub mod rolling;
pub mod scale;
mod stop_start;
pub mod upgrade;
pub mod wait;

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;
