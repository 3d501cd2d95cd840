//! The memory that this process may use, and what the system's allocator keeps of it for reuse.

use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::os;

/// Above a flush transaction of large rows, which LMDB allocates row by row and frees at its
/// commit.
const REUSED_BYTES: usize = 8 << 20;
/// glibc never raises its limit for the free end of a heap above this.
const LARGEST_REUSED_BYTES: usize = 64 << 20;
/// glibc creates at most this many heaps for each core.
const HEAPS_PER_CORE: usize = 8;
/// A member has about this many threads that end: its readers, and a few others.
const TRIMMED_HEAPS: usize = 40;

static HAS_THREAD_ENDED: AtomicBool = AtomicBool::new(false);

/// The memory that this process may use: the machine's, or the limit of its container if that is
/// lower.
pub fn memory_bytes() -> u64 {
    // SAFETY: the call takes no pointer.
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    let page_bytes = rustix::param::page_size() as u64;
    let of_machine = u64::try_from(pages).map_or(u64::MAX, |pages| pages * page_bytes);
    os::memory_limit_bytes().map_or(of_machine, |limit| limit.min(of_machine))
}

/// Makes all threads share at most `heaps` heaps. Call it before they start.
///
/// glibc creates up to eight heaps for each core, and what is freed in one serves no other. So each
/// heap could keep as much as the whole process needs at once. The operator's own setting stays,
/// and other allocators are not affected.
pub fn limit_heaps(heaps: usize) {
    let is_tuned = std::env::var_os("MALLOC_ARENA_MAX").is_some()
        || std::env::var("GLIBC_TUNABLES").is_ok_and(|it| it.contains("arena_max"));
    if heaps < HEAPS_PER_CORE * cores() && !is_tuned {
        #[cfg(target_env = "gnu")]
        // SAFETY: the call takes no pointer, and locks the allocator.
        unsafe {
            libc::mallopt(libc::M_ARENA_MAX, heaps.max(1) as libc::c_int);
        }
    }
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Makes the allocator reuse up to some megabytes of freed memory in each thread.
///
/// glibc returns freed memory to the kernel from 128 KiB on, so each large row would cause a page
/// fault for each of its pages. When a larger block is freed, it raises that limit to twice the
/// block's size: see `M_MMAP_THRESHOLD` in mallopt(3). Setting it with `mallopt` would end that
/// adjustment and override the operator's `GLIBC_TUNABLES`. With other allocators this function has
/// no effect.
pub fn reuse_freed_memory() {
    drop(black_box(Vec::<u8>::with_capacity(REUSED_BYTES)));
}

/// Returns the freed memory of all heaps to the system, except at the end of each.
///
/// Threads that allocate wait meanwhile, for a time that grows with the number of free blocks. With
/// other allocators than glibc's this function has no effect.
pub fn trim_heaps() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the call takes no pointer, and locks the allocator.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Returns the freed memory at the end of the heaps whose threads have ended, where a response lies
/// that has outlived its thread. It starts a thread for each heap that may exist.
pub fn trim_heaps_of_ended_threads() {
    HAS_THREAD_ENDED.store(false, Ordering::Relaxed);
    if cfg!(target_env = "gnu") {
        trim_on_new_threads((HEAPS_PER_CORE * cores()).min(TRIMMED_HEAPS));
    }
}

/// Whether a thread has called [`trim_heap_of_thread`] since the last
/// [`trim_heaps_of_ended_threads`].
pub fn has_thread_ended() -> bool {
    HAS_THREAD_ENDED.load(Ordering::Relaxed)
}

/// A new thread takes over a heap that has none, so `count` threads that live at the same time
/// reach as many heaps.
fn trim_on_new_threads(count: usize) {
    let trim = move || {
        trim_end_of_heap();
        trim_on_new_threads(count - 1);
    };
    // If the system has no further thread, the other heaps stay as they are.
    if count > 0
        && let Ok(thread) = thread::Builder::new().name("trim".into()).spawn(trim)
    {
        thread.join().ok();
    }
}

/// Returns the freed memory at the end of this thread's heap to the system. Call it before a thread
/// exits.
pub fn trim_heap_of_thread() {
    HAS_THREAD_ENDED.store(true, Ordering::Relaxed);
    trim_end_of_heap();
}

/// glibc keeps the heap for a later thread. It shortens a heap only when the free part at its end
/// exceeds the limit of [`reuse_freed_memory`], so this function exceeds it with blocks that it
/// never touches.
fn trim_end_of_heap() {
    const BLOCK_BYTES: usize = REUSED_BYTES / 2;
    if cfg!(target_env = "gnu") {
        let mut blocks: [Vec<u8>; LARGEST_REUSED_BYTES / BLOCK_BYTES] = Default::default();
        for block in &mut blocks {
            // If there is no address space for them, the heap stays as it is.
            block.try_reserve_exact(BLOCK_BYTES).ok();
        }
        drop(black_box(blocks));
    }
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
