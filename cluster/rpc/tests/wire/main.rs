//! The interfaces as others see them: clients and nodes of other programs and versions, on real connections.

mod commits;
mod exchanges;
mod golden;
mod golden_requests;
mod leaves;
mod locks;
mod messages;
mod metadata;
mod previous_minor;
mod raw;
mod relayed;
mod sessions;
mod silence;
