//! Trimming the heaps. The test measures its whole process, so it is alone in its program.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::hint::black_box;
use std::sync::Barrier;
use std::thread;

use keystead_platform::{reuse_freed_memory, trim_heaps, trim_heaps_of_ended_threads};

const THREADS: usize = 6;
const RESPONSE_KIB: usize = 6 << 10;

fn anonymous_kib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("readable");
    let (_, rest) = status.split_once("RssAnon:").expect("the kernel has it");
    let number = rest.split_whitespace().next().expect("a value");
    number.parse().expect("a number")
}

#[test]
fn memory_that_outlived_its_thread_returns_to_the_system() {
    reuse_freed_memory();
    let before = anonymous_kib();
    // Threads that live at the same time have a heap each.
    let all_have_read = Barrier::new(THREADS);
    let read = || {
        let response = black_box(vec![7_u8; RESPONSE_KIB << 10]);
        all_have_read.wait();
        response
    };
    let responses = thread::scope(|scope| {
        let readers = [(); THREADS].map(|()| scope.spawn(read));
        readers.map(|reader| reader.join().expect("no panic"))
    });
    drop(responses);
    trim_heaps_of_ended_threads();
    trim_heaps();
    let kept = anonymous_kib().saturating_sub(before);
    assert!(kept < RESPONSE_KIB, "{kept} KiB were kept");
}
