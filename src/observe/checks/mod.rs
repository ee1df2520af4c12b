//! Checks of configuration and data that run only on request.

pub mod audit;
pub mod comparison;
pub mod settings;
pub mod table_check;
