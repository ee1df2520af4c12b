//! The command line, and the commands that are more than one call of the library.

pub mod bench;
mod cargo;
pub mod demo;
pub mod dispatch;
pub mod life;
pub mod shell;
pub mod test;
