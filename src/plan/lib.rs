//! What a command does next: the steps of operations, and the judgments of commands that only read.
//!
//! Operations are commands that take several steps. Any client can resume one whose process has ended.
//! A procedure decides again before every step, and returns a plan of all remaining steps. Only the
//! first one is carried out; then the cluster is checked again. A step may run while it is the
//! first of the plan, and is complete when it no longer is. Resuming an operation simply means
//! deciding again.
//!
//! A procedure must not act on an ordinal range that another client wrote
//! (`check_external_changes`). A step has the same `id` in every plan, and the
//! irreversible one is marked with `Step::into_irreversible`.
//!
//! [`engine`] knows no operation, [`operations`] has one folder for each, and [`lifecycle`] lists them
//! and keeps their journal. `docs/architecture.md` says how to add one.
//!
//! This crate is pure: it uses no file, network, clock or terminal. Of the plugin, it may use `sql`,
//! `model` and `diagnose`.

pub mod engine;
pub mod inspect;
pub mod lifecycle;
pub mod operations;

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;
