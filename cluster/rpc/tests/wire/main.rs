//! The interfaces as others see them: clients and nodes of other programs and versions, on real connections.

mod commits;
mod exchanges;
mod golden;
mod leaves;
mod locks;
#[path = "../messages/mod.rs"]
mod messages;
mod metadata;
mod previous_minor;
mod raw;
mod relayed;
mod sessions;
mod silence;
