//! The decisions of the commands that only read.

pub mod doctor;
pub mod logs;
pub mod wait;
