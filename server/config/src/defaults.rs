//! Whose defaults apply. The name under which the binary runs decides this once, and everything
//! that behaves differently under etcd's names reads the result.

use std::path::PathBuf;

/// The set of defaults. `docs/cli.md` has the table of their differences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Defaults {
    /// The obvious call is safe, and an ambiguous one is refused.
    #[default]
    Keystead,
    /// etcd's documented behaviour, on which scripts for `etcd`, `etcdctl` and `etcdutl` rely.
    Etcd,
}

impl Defaults {
    /// The defaults of the binary when it is called by this name.
    pub fn of(program: &str) -> Defaults {
        match program {
            "etcd" | "etcdctl" | "etcdutl" => Defaults::Etcd,
            _ => Defaults::Keystead,
        }
    }

    /// The data directory of the member `name`, if no setting specifies one.
    pub fn data_dir(self, name: &str) -> PathBuf {
        match self {
            Defaults::Keystead => format!("{name}.keystead").into(),
            Defaults::Etcd => format!("{name}.etcd").into(),
        }
    }
}
