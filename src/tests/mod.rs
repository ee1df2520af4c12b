//! Tests of the repository as a whole: its generated pages, and the imports of its layers.

pub mod files;
pub mod generated;
mod imports;
