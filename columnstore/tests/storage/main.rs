//! The data directory from outside: rows in are rows out, commits are whole or not at all, damage is named.

mod alter;
mod checked;
mod damage;
mod directory;
mod encoding;
mod golden;
mod limits;
mod maintenance;
mod model;
mod nested;
mod pages;
mod portable;
mod replication;
mod rows;
mod snapshot_order;
mod snapshots;
mod tables;
mod two_phase_commit;
mod unreadable;
mod updates;
mod view_states;
