//! The memory that the system's allocator keeps for reuse.

use std::hint::black_box;

/// Above a flush transaction of large rows, which LMDB allocates row by row and frees at its commit.
const REUSED_BYTES: usize = 8 << 20;

/// Makes the allocator reuse up to some megabytes of freed memory in each thread.
///
/// glibc returns freed memory to the kernel from 128 KiB on, so each large row would cause a page fault for each of its
/// pages. When a larger block is freed, it raises that limit to twice the block's size: see `M_MMAP_THRESHOLD` in
/// mallopt(3). Calling `mallopt` would end that adjustment and override the operator's `GLIBC_TUNABLES`. With other
/// allocators this function has no effect.
pub fn reuse_freed_memory() {
    drop(black_box(Vec::<u8>::with_capacity(REUSED_BYTES)));
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    fn page_faults() -> u64 {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("readable");
        let (_, fields) = stat.rsplit_once(") ").expect("the thread's name");
        let faults = fields.split(' ').nth(7).expect("the tenth field");
        faults.parse().expect("a number")
    }

    #[test]
    fn memory_that_was_freed_causes_no_new_page_faults() {
        let flush = || drop(black_box(vec![vec![7_u8; 20 << 10]; 256]));
        reuse_freed_memory();
        flush();
        let before = page_faults();
        (0..10).for_each(|_| flush());
        let faults = page_faults() - before;
        assert!(faults < 256, "{faults} page faults");
    }
}
