//! Folders, buckets and topics.
