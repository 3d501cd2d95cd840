//! Whose defaults apply. The name under which the binary runs decides this once, and everything
//! that behaves differently under etcd's names reads the result.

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
}
