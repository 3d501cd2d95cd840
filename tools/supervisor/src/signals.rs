//! The signals that this process receives: those that ask it to stop, and those that it catches for
//! its program.

use std::future::{pending, poll_fn};
use std::io;
use std::mem::MaybeUninit;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::Poll;

use rustix::process::Signal;
use signal_hook::flag::register_conditional_shutdown;
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};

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
        for signal in [libc::SIGINT, libc::SIGTERM] {
            register_conditional_shutdown(signal, 128 + signal, EXITS_ON_SIGNAL.clone())?;
        }
    }
    Ok(())
}

/// Terminates this process with SIGINT. After Ctrl-C, bash stops a script only if its command has
/// died that way. Returns if this process is PID 1, which the signal cannot terminate.
pub fn die_of_sigint() {
    // SAFETY: the calls take no pointer, and the new action names no function.
    unsafe {
        libc::signal(libc::SIGINT, libc::SIG_DFL);
        libc::raise(libc::SIGINT);
    }
}

/// The signals that ask this program to stop: SIGINT, SIGTERM, and on request SIGHUP.
pub struct StopSignals {
    interrupt: Signals,
    terminate: Signals,
    hangup: Option<Signals>,
}

impl StopSignals {
    /// Starts to listen. From then on the signals no longer end the program by themselves.
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn listen() -> io::Result<StopSignals> {
        let signals = StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: None,
        };
        EXITS_ON_SIGNAL.store(false, Ordering::SeqCst);
        Ok(signals)
    }

    /// Makes [`StopSignals::next_signal`] return SIGHUP too.
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn include_hangup(&mut self) -> io::Result<()> {
        self.hangup = Some(signal(SignalKind::hangup())?);
        Ok(())
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        self.next_signal().await;
    }

    /// Waits for the next signal, and returns it.
    pub async fn next_signal(&mut self) -> Signal {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => pending().await,
            }
        };
        tokio::select! {
            _ = hangup => Signal::HUP,
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.terminate.recv() => Signal::TERM,
        }
    }

    /// Waits for the next SIGINT, and ignores SIGTERM meanwhile.
    pub async fn interrupted(&mut self) {
        while self.next_signal().await != Signal::INT {}
    }
}

/// The signals that this process catches while it has a program, apart from the [`StopSignals`].
pub(super) struct ProgramSignals(Vec<(Signal, Signals)>);

impl ProgramSignals {
    /// Starts to listen to all of them that are not ignored.
    ///
    /// # Errors
    /// A signal handler could not be installed.
    pub(super) fn listen() -> io::Result<ProgramSignals> {
        let mut caught = Vec::new();
        for kind in FOR_PROGRAM.into_iter().filter(|&kind| !is_ignored(kind)) {
            caught.push((kind, signal(SignalKind::from_raw(kind.as_raw()))?));
        }
        // An emulator may keep some of these for itself.
        for kind in of_this_system().filter(|&kind| !is_ignored(kind)) {
            let signals = signal(SignalKind::from_raw(kind.as_raw())).ok();
            caught.extend(signals.map(|signals| (kind, signals)));
        }
        Ok(ProgramSignals(caught))
    }

    pub(super) async fn next(&mut self) -> Signal {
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

/// Whether this process was started with the signal ignored, as by `nohup`. The program must
/// inherit that.
pub fn is_ignored(signal: Signal) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action, `sigaction` only writes the current one. If it fails, zeros are
    // a valid action.
    let action = unsafe {
        libc::sigaction(signal.as_raw(), std::ptr::null(), action.as_mut_ptr());
        action.assume_init()
    };
    action.sa_sigaction == libc::SIG_IGN
}
