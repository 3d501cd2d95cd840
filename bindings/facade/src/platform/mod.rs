//! What the bindings do differently on each operating system: forks, signals, the exit of the
//! process, and the descriptor that wakes an event loop. `unix.rs` and `windows.rs` define the same
//! names, and so do the three kinds of `WakeFd`.

#[cfg(target_os = "linux")]
mod eventfd;
#[cfg(any(windows, test))]
mod loopback;
#[cfg(all(unix, any(not(target_os = "linux"), test)))]
mod pipe;
#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

#[cfg(target_os = "linux")]
pub(crate) use eventfd::WakeFd;
pub use keystead_client::host_process::{at_exit, exit_has_ended_threads};
pub(crate) use keystead_client::host_process::{block_signals, without_signals};
#[cfg(windows)]
pub(crate) use loopback::WakeFd;
#[cfg(all(unix, not(target_os = "linux")))]
pub(crate) use pipe::WakeFd;
pub(crate) use system::{descriptor_number, in_forked_child};
pub use system::{path_from_bytes, without_cancellation};

#[cfg(test)]
mod tests {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use rustix::fd::BorrowedFd;

    fn is_readable_within(descriptor: BorrowedFd<'_>, tv_sec: i64) -> bool {
        let mut awaited = [PollFd::new(&descriptor, PollFlags::IN)];
        poll(&mut awaited, Some(&Timespec { tv_sec, tv_nsec: 0 })) == Ok(1)
    }

    /// On Linux, the `WakeFd` of every system is tested.
    macro_rules! test_wake_fd {
        ($test:ident, $wake_fd:ty) => {
            #[test]
            fn $test() {
                let wake_fd = <$wake_fd>::new().expect("there are descriptors");
                for _ in 0..3 {
                    assert!(!is_readable_within(wake_fd.readable_end(), 0));
                    assert!(!wake_fd.read());
                    wake_fd.write();
                    assert!(is_readable_within(wake_fd.readable_end(), 60));
                    assert!(wake_fd.read());
                }
            }
        };
    }

    #[cfg(target_os = "linux")]
    test_wake_fd!(
        an_eventfd_is_readable_from_a_write_to_a_read,
        super::eventfd::WakeFd
    );
    #[cfg(unix)]
    test_wake_fd!(
        a_pipe_is_readable_from_a_write_to_a_read,
        super::pipe::WakeFd
    );
    test_wake_fd!(
        a_loopback_socket_is_readable_from_a_write_to_a_read,
        super::loopback::WakeFd
    );
}
