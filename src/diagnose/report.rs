//! What the user is told: findings and refusals, their rules, and the commands that they suggest.

pub mod advice;
pub mod age;
pub mod app_errors;
pub mod arrows;
pub mod check;
pub mod command;
pub mod finding;
pub mod refusal;
pub mod rules;
pub mod way_on;
