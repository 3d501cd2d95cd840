//! The signals that this process receives: those that ask it to stop, and those that it catches for
//! its program.

use std::future::poll_fn;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::Poll;

use rustix::process::Signal;
use signal_hook::flag::register_conditional_shutdown;
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};

use super::ctrl_c;
use super::disposition::{is_ignored, set_blocked};

const STOP: [Signal; 2] = [Signal::INT, Signal::TERM];

/// The other signals that terminals and supervisors send. SIGTSTP and SIGTTIN would suspend this
/// process, and all others except SIGWINCH would end it.
const FOR_PROGRAM: [Signal; 9] = [
    Signal::HUP,
    Signal::QUIT,
    Signal::ABORT,
    Signal::ALARM,
    Signal::USR1,
    Signal::USR2,
    Signal::WINCH,
    Signal::TSTP,
    Signal::TTIN,
];

/// True until a command handles the [`StopSignals`] itself.
static EXITS_ON_SIGNAL: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(true.into()));

/// Makes SIGINT and SIGTERM terminate this process if it is PID 1, as in a container: the kernel
/// does not apply their default action to that process. The exit code is the one that a shell
/// reports for the signal.
///
/// # Errors
/// A signal handler could not be installed.
pub fn exit_on_signal_as_pid_1() -> io::Result<()> {
    if std::process::id() == 1 {
        for signal in STOP.into_iter().filter(|&it| !is_ignored(it)) {
            let signal = signal.as_raw();
            register_conditional_shutdown(signal, 128 + signal, EXITS_ON_SIGNAL.clone())?;
        }
    }
    Ok(())
}

/// Listens for the exit or suspension of any child process, also if the caller has blocked SIGCHLD.
///
/// # Errors
/// The signal handler could not be installed.
pub(super) fn child_signals() -> io::Result<Signals> {
    set_blocked(Signal::CHILD, false);
    signal(SignalKind::child())
}

/// The signals that ask this program to stop: SIGINT, SIGTERM, and on request SIGHUP.
pub struct StopSignals(Caught);

impl StopSignals {
    /// Starts to listen, as etcdctl does also to signals that were ignored. From then on the
    /// signals no longer end the program by themselves.
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn listen() -> io::Result<StopSignals> {
        StopSignals::listen_to(STOP)
    }

    /// Like [`StopSignals::listen`], for a command that runs a program. Ignored signals stay ignored:
    /// a shell ignores SIGINT for a script's background jobs, so that they survive Ctrl-C. It also
    /// prepares [`die_of_unhandled_ctrl_c`](crate::die_of_unhandled_ctrl_c).
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn for_program() -> io::Result<StopSignals> {
        let signals = StopSignals::listen_to(STOP.into_iter().filter(|&it| !is_ignored(it)))?;
        ctrl_c::record()?;
        Ok(signals)
    }

    fn listen_to(kinds: impl IntoIterator<Item = Signal>) -> io::Result<StopSignals> {
        let mut caught = Caught::default();
        kinds.into_iter().try_for_each(|kind| caught.add(kind))?;
        EXITS_ON_SIGNAL.store(false, Ordering::SeqCst);
        Ok(StopSignals(caught))
    }

    /// Makes [`StopSignals::next_signal`] return SIGHUP too.
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn include_hangup(&mut self) -> io::Result<()> {
        self.0.add(Signal::HUP)
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        self.next_signal().await;
    }

    /// Waits for the next signal, and returns it.
    pub async fn next_signal(&mut self) -> Signal {
        self.0.next().await
    }

    /// Waits for the next SIGINT, and ignores SIGTERM meanwhile.
    pub async fn interrupted(&mut self) {
        while self.next_signal().await != Signal::INT {}
    }
}

/// The signals that this process catches while it has a program, apart from the [`StopSignals`].
pub(super) struct ProgramSignals(Caught);

impl ProgramSignals {
    /// Starts to listen to all of them that are not ignored.
    ///
    /// # Errors
    /// A signal handler could not be installed.
    pub(super) fn listen() -> io::Result<ProgramSignals> {
        let mut caught = Caught::default();
        for kind in FOR_PROGRAM.into_iter().filter(|&kind| !is_ignored(kind)) {
            caught.add(kind)?;
        }
        for kind in of_this_system().filter(|&kind| !is_ignored(kind)) {
            // An emulator may keep some of these for itself.
            let _ = caught.add(kind);
        }
        Ok(ProgramSignals(caught))
    }

    pub(super) async fn next(&mut self) -> Signal {
        self.0.next().await
    }
}

/// Signals that have a handler.
#[derive(Default)]
struct Caught(Vec<(Signal, Signals)>);

impl Caught {
    fn add(&mut self, kind: Signal) -> io::Result<()> {
        let signals = signal(SignalKind::from_raw(kind.as_raw()))?;
        self.0.push((kind, signals));
        Ok(())
    }

    async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut signals = self.0.iter_mut();
            let arrived =
                signals.find_map(|(kind, it)| it.poll_recv(context).is_ready().then_some(*kind));
            arrived.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Container runtimes stop some programs with these.
#[cfg(target_os = "linux")]
fn of_this_system() -> impl Iterator<Item = Signal> {
    // SAFETY: the C library reserves only signals outside the range that it reports.
    let real_time = |number| unsafe { Signal::from_raw_unchecked(number) };
    let numbers = libc::SIGRTMIN()..=libc::SIGRTMAX();
    numbers.map(real_time).chain([Signal::POWER])
}

#[cfg(not(target_os = "linux"))]
fn of_this_system() -> impl Iterator<Item = Signal> {
    std::iter::empty()
}
