//! Finds the memory limit of this process in Linux's control groups, of version 1 or 2.

use std::fs;
use std::path::{Path, PathBuf};

/// The lowest limit of the process's group and the groups above it. `None` if no group has one.
pub fn memory_limit_bytes() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let mounts = fs::read_to_string("/proc/self/mountinfo").ok()?;
    lowest_limit(&groups, &mounts)
}

fn lowest_limit(groups: &str, mounts: &str) -> Option<u64> {
    let files = mounts.lines().filter_map(|it| limit_files(groups, it));
    files.flatten().filter_map(|it| read_limit(&it)).min()
}

/// Version 2 writes "max" for no limit, and version 1 a number above any machine's memory.
fn read_limit(file: &Path) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    // In `memory.stat`, version 1 reports the lowest limit of all groups above, even those that a
    // container cannot see.
    let mut lines = text.lines();
    let inherited = lines.find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    inherited.unwrap_or(&text).trim().parse().ok()
}

/// The files that may hold a limit, if `mount` is a line of mountinfo for a hierarchy with the
/// memory controller.
fn limit_files(groups: &str, mount: &str) -> Option<Vec<PathBuf>> {
    let (place, kind) = mount.split_once(" - ")?;
    let (mut place, mut kind) = (place.split(' ').skip(3), kind.split(' '));
    let (root, mount_point) = (place.next()?, Path::new(place.next()?));
    let (controller, names): (_, &[&str]) = match (kind.next()?, kind.nth(1)?) {
        ("cgroup2", _) => ("", &["memory.max", "memory.high"]),
        ("cgroup", options) if lists(options, "memory") => {
            ("memory", &["memory.limit_in_bytes", "memory.stat"])
        }
        _ => return None,
    };
    let group = groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        lists(controllers, controller).then_some(Path::new(group))
    })?;
    // A container may see only its own group, at the mount point.
    let below = group.strip_prefix(root).unwrap_or(Path::new(""));
    let directories = below.ancestors().map(|it| mount_point.join(it));
    let files = directories.flat_map(|it| names.iter().map(move |name| it.join(name)));
    Some(files.collect())
}

fn lists(list: &str, item: &str) -> bool {
    list.split(',').any(|it| it == item)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit in a hierarchy with `files`. `kind` is the end of its line in mountinfo.
    fn limit(groups: &str, root: &str, kind: &str, files: &[(&str, &str)]) -> Option<u64> {
        let dir = tempfile::tempdir().expect("a directory");
        fs::create_dir_all(dir.path().join("pod/member")).expect("created");
        for (file, text) in files {
            fs::write(dir.path().join(file), text).expect("written");
        }
        let mount_point = dir.path().display();
        let mounts = format!("30 24 0:26 {root} {mount_point} rw shared:9 - {kind}\n");
        lowest_limit(groups, &mounts)
    }

    #[test]
    fn the_lowest_limit_on_the_way_to_the_root_counts() {
        let (groups, kind) = ("0::/pod/member\n", "cgroup2 cgroup2 rw");
        let unlimited = ("pod/member/memory.max", "max\n");
        assert_eq!(limit(groups, "/", kind, &[unlimited]), None);
        let files = [unlimited, ("pod/memory.max", "7\n"), ("memory.max", "9\n")];
        assert_eq!(limit(groups, "/", kind, &files), Some(7));
        let files = [("pod/member/memory.high", "5\n"), ("memory.max", "9\n")];
        assert_eq!(limit(groups, "/", kind, &files), Some(5));
    }

    #[test]
    fn version_1_is_read_from_the_hierarchy_of_the_memory_controller() {
        let groups = "5:cpu:/other\n4:blkio,memory:/pod/member\n0::/\n";
        let kind = "cgroup cgroup rw,blkio,memory";
        let files = [("pod/member/memory.limit_in_bytes", "7\n")];
        assert_eq!(limit(groups, "/", kind, &files), Some(7));
        assert_eq!(limit(groups, "/", "cgroup cgroup rw,cpu", &files), None);
        let own_group_only = [("memory.limit_in_bytes", "8\n")];
        assert_eq!(limit(groups, "/pod/member", kind, &own_group_only), Some(8));
        let stat = "cache 1\nhierarchical_memory_limit 6\nhierarchical_memsw_limit 2\n";
        let hidden_parent = [own_group_only[0], ("memory.stat", stat)];
        assert_eq!(limit(groups, "/pod/member", kind, &hidden_parent), Some(6));
    }
}
