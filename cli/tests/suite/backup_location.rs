//! Lets the backup tests run against a real object store: `STOA_TEST_BUCKET` names a bucket, and the `AWS_*` variables its endpoint.

use tempfile::TempDir;

/// An unused prefix in that bucket, named after a test's folder.
pub fn in_bucket(folder: &TempDir) -> Option<String> {
    let bucket = std::env::var("STOA_TEST_BUCKET").ok()?;
    Some(format!("s3://{bucket}/backup{}", folder.path().file_name().unwrap().display()))
}

/// That prefix, or else the folder.
pub fn backup_location(folder: &TempDir) -> String {
    in_bucket(folder).unwrap_or_else(|| folder.path().display().to_string())
}
