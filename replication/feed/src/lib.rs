//! The snapshots and ordered changes of a Keystead or etcd cluster.
