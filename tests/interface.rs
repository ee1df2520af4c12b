//! What users and scripts rely on in all commands.

pub mod complete;
pub mod contract;
pub mod documents;
pub mod exit_codes;
pub mod k9s;
pub mod links;
pub mod manual;
pub mod permissions;
pub mod prompts;
pub mod screens;
