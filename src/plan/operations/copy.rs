//! The decisions of a move: `copy --final` and `--catch-up`, and their `resume` and `abort`.
//!
//! A move encloses two operations, the restore on its target and the stop of its source, and may stay
//! open for days while others run. So it is not the current operation of either journal: both have its
//! [`record`], from which [`continuation`] decides what is left.

pub mod continuation;
pub mod proof;
pub mod record;
#[cfg(test)]
mod tests;
