//! How much memory this process may use: what the machine has, or less where a control group bounds it, as containers do.

use std::fs::read_to_string;
use std::path::{Component, Path, PathBuf};

/// Bytes that this process may use, where the operating system has a limit.
#[must_use]
pub fn available_memory() -> Option<usize> {
    available_in(Path::new("/"))
}

/// As [`available_memory`], of a machine whose root folder this is.
fn available_in(root: &Path) -> Option<usize> {
    control_groups(root).into_iter().flat_map(|group| group.limits()).chain(physical(root)).min()
}

fn physical(root: &Path) -> Option<usize> {
    let text = read_to_string(root.join("proc/meminfo")).ok()?;
    let line = text.lines().find(|l| l.starts_with("MemTotal:"))?;
    line.split_whitespace().nth(1)?.parse::<usize>().ok().map(|kib| kib.saturating_mul(1024))
}

/// The control group of this process in a hierarchy that bounds memory.
struct ControlGroup {
    /// Where the hierarchy, or the part of it that this process sees, is mounted.
    mount: PathBuf,
    /// The group, from there on.
    path: PathBuf,
    /// The file with the limit of a group.
    file: &'static str,
}

impl ControlGroup {
    /// The limits of the group and of those above it: all of them count. `max`, which is none, is no number.
    fn limits(&self) -> Vec<usize> {
        let limit = |group: &Path| read_to_string(self.mount.join(group).join(self.file)).ok()?.trim().parse().ok();
        self.path.ancestors().filter_map(limit).collect()
    }
}

/// The groups of this process, by `/proc/self/cgroup` and `/proc/self/mountinfo` (cgroups(7), proc_pid_mountinfo(5)).
fn control_groups(root: &Path) -> Vec<ControlGroup> {
    let read = |file: &str| read_to_string(root.join("proc/self").join(file)).unwrap_or_default();
    let (own, mounts) = (read("cgroup"), read("mountinfo"));
    // Version 2 has one hierarchy, which names no controllers.
    let own_path = |is_wanted: fn(&str) -> bool| {
        let mut lines = own.lines().map(|line| line.splitn(3, ':').collect::<Vec<_>>());
        lines.find_map(|line| matches!(line[..], [_, controllers, _] if is_wanted(controllers)).then(|| line[2].to_owned()))
    };
    let mut found = Vec::new();
    for line in mounts.lines() {
        let Some((place, kind)) = line.split_once(" - ") else { continue };
        let (place, kind): (Vec<&str>, Vec<&str>) = (place.split(' ').collect(), kind.split(' ').collect());
        let (Some(mounted), Some(mount)) = (place.get(3), place.get(4)) else { continue };
        let (path, file) = match kind[..] {
            ["cgroup2", ..] => (own_path(str::is_empty), "memory.max"),
            ["cgroup", _, options, ..] if names_memory(options) => (own_path(names_memory), "memory.limit_in_bytes"),
            _ => continue,
        };
        let Some(path) = path else { continue };
        found.push(ControlGroup { mount: root.join(mount.trim_start_matches('/')), path: seen_path(&path, mounted), file });
    }
    found
}

fn names_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

/// A group's path from a mount on that shows the hierarchy from the group `mounted` on. Where it is not below that one, as in a container
/// that sees only its own group, the mount itself is the best that is known.
fn seen_path(path: &str, mounted: &str) -> PathBuf {
    let below = Path::new(path).strip_prefix(mounted).unwrap_or(Path::new(""));
    let is_plain = below.components().all(|part| matches!(part, Component::Normal(_)));
    if is_plain { below.to_owned() } else { PathBuf::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 24 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n";
    const MEMINFO: (&str, &str) = ("proc/meminfo", "MemTotal:       64000000 kB\nMemFree: 1 kB\n");

    /// The limit on a machine with these files, in MB.
    fn limit(files: &[(&str, &str)]) -> Option<usize> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        available_in(root.path()).map(|bytes| bytes / 1_000_000)
    }

    #[test]
    fn the_least_limit_on_the_way_to_the_group_counts() {
        assert_eq!(limit(&[]), None);
        assert_eq!(limit(&[MEMINFO]), Some(65_536));
        let files = |inner, outer| {
            limit(&[
                MEMINFO,
                ("proc/self/cgroup", "0::/system.slice/a.scope\n"),
                ("proc/self/mountinfo", V2),
                ("sys/fs/cgroup/system.slice/a.scope/memory.max", inner),
                ("sys/fs/cgroup/system.slice/memory.max", outer),
                ("sys/fs/cgroup/other/memory.max", "1000000\n"),
            ])
        };
        assert_eq!(files("2000000000\n", "max\n"), Some(2000));
        assert_eq!(files("max\n", "3000000000\n"), Some(3000));
        assert_eq!(files("4000000000\n", "3000000000\n"), Some(3000));
        assert_eq!(files("max\n", "max\n"), Some(65_536));
    }

    #[test]
    fn a_container_sees_its_group_as_the_root() {
        let files = |own, mounts| {
            let own_limit = ("sys/fs/cgroup/memory.max", "2000000000\n");
            limit(&[MEMINFO, ("proc/self/cgroup", own), ("proc/self/mountinfo", mounts), own_limit])
        };
        assert_eq!(files("0::/\n", V2), Some(2000));
        assert_eq!(files("0::/../other\n", V2), Some(2000));
        // Without a namespace of its own the process knows its whole path, of which the mount shows the end.
        let bound = V2.replace(" / ", " /docker/7 ");
        assert_eq!(files("0::/docker/7\n", &bound), Some(2000));
    }

    #[test]
    fn version_1_has_a_hierarchy_for_memory() {
        let mounts = "33 30 0:30 /docker/7 /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n\
                      34 30 0:31 /docker/7 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n";
        let files = |value| {
            limit(&[
                MEMINFO,
                ("proc/self/cgroup", "5:cpu,cpuacct:/docker/7\n4:memory:/docker/7/inner\n0::/docker/7\n"),
                ("proc/self/mountinfo", mounts),
                ("sys/fs/cgroup/memory/memory.limit_in_bytes", value),
                ("sys/fs/cgroup/memory/inner/memory.limit_in_bytes", "9223372036854771712\n"),
            ])
        };
        assert_eq!(files("1000000000\n"), Some(1000));
        assert_eq!(files("9223372036854771712\n"), Some(65_536));
    }
}
