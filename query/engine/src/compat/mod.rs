//! What only older nodes and released interfaces need.

mod forwarding;
mod statement_text;
