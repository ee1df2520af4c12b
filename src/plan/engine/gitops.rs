//! Operations on clusters that Argo CD or Flux applies (safety F3).

pub mod commit;
pub mod fields;
pub mod manifest;
pub mod pause;
pub mod resume;

#[cfg(test)]
mod tests;
