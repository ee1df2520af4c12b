//! Stops and starts servers without Galera: a single server, or a primary and its replicas. One
//! operation scales all workloads of the cluster. A physical restore shares the steps and the
//! return to the former roles.

pub(crate) mod roles;
pub mod start;
mod steps;
pub mod stop;
#[cfg(test)]
mod tests;
