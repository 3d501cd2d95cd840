//! A control group with a memory limit, below that of the tests. It is removed when it is dropped.

use std::fs;
use std::path::{Path, PathBuf};

use keystead_harness::skip;

/// A group without swap. Drop it after its processes have ended.
pub struct MemoryCgroup(PathBuf);

impl MemoryCgroup {
    /// Creates a group of version 1 or 2. Reports a skip and returns `None` where the tests may
    /// not.
    pub fn create(limit_bytes: u64) -> Option<Self> {
        let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let own = |controller: &str| {
            let path = groups.lines().find_map(|it| it.split_once(controller));
            path.map(|(_, path)| path.to_owned())
        };
        let limit = limit_bytes.to_string();
        let created = match (own(":memory:/"), own("0::/")) {
            (Some(own), _) => Self::below(
                &Path::new("/sys/fs/cgroup/memory").join(own),
                ("memory.limit_in_bytes", &limit),
                ("memory.memsw.limit_in_bytes", &limit),
            ),
            (None, Some(own)) => Self::below(
                &Path::new("/sys/fs/cgroup").join(own),
                ("memory.max", &limit),
                ("memory.swap.max", "0"),
            ),
            (None, None) => None,
        };
        if created.is_none() {
            skip("the tests may not create a cgroup with a memory limit below their own");
        }
        created
    }

    fn below(parent: &Path, limit: (&str, &str), swap: (&str, &str)) -> Option<Self> {
        let directory = parent.join(format!("keystead-test-{}", std::process::id()));
        fs::create_dir(&directory).ok()?;
        let group = Self(directory);
        fs::write(group.0.join(limit.0), limit.1).ok()?;
        // The file exists only where swap is counted.
        fs::write(group.0.join(swap.0), swap.1).ok();
        Some(group)
    }

    /// The words that run the command after them in this group.
    pub(crate) fn launcher(&self) -> Vec<String> {
        let processes = self.0.join("cgroup.procs").display().to_string();
        let script = r#"echo $$ > "$0" && exec "$@""#;
        ["sh", "-c", script, &processes].map(String::from).into()
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        fs::remove_dir(&self.0).ok();
    }
}
