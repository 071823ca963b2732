//! Clients of the MySQL protocol with the server of a data directory.

mod at_once;
mod calls;
mod client;
mod column_types;
mod connections;
mod conversation;
mod declarations;
mod dumps;
mod error_phrases;
mod hostile;
mod metadata;
mod orms;
mod queries;
mod rows;
mod session_functions;
mod session_state;
mod settings;
mod small_queries;
mod times;
