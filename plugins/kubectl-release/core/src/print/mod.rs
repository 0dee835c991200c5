//! Output formatting: sanitizing, alignment, colour, and JSON and YAML.

pub mod clean;
mod json;
pub mod jsonpath;
pub mod object;
pub mod plan;
pub mod style;
pub mod table;
pub mod text;

pub use self::{
    style::{Icon, Paint, Style},
    table::Table,
    text::{Line, Span, width},
};
