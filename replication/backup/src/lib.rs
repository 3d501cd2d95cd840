//! Continuous backup to a directory or to S3, and restore to a point in time.
