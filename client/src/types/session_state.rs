//! The states of a session, and the reasons for its end.

use std::fmt;

/// The state of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SessionState {
    /// The lease was renewed recently.
    Active,
    /// A renewal is overdue. The lease is still valid and may still be renewed.
    Suspect,
    /// The session has ended permanently.
    Lost(Loss),
}

/// Why a session has ended. The numbers never change, because clients in other languages use them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i32)]
#[non_exhaustive]
pub enum Loss {
    /// The server did not confirm a renewal in time.
    Expired = 1,
    /// The session was closed, its lease was revoked, or its lock was taken away or deleted.
    Revoked = 2,
    /// The server does not know the lease: the cluster was replaced, wiped or restored from a
    /// snapshot.
    Forgotten = 3,
    /// The server rejected renewals until the lease expired, because of a missing permission or an
    /// invalid token.
    AuthFailed = 4,
    /// This process did not run for too long: it was stopped or starved, or the machine was
    /// suspended.
    Paused = 5,
    /// It belongs to the parent process. Only clients in other languages return it.
    Forked = 6,
}

impl SessionState {
    /// Why the session has ended; `None` while it is valid.
    pub fn loss(self) -> Option<Loss> {
        match self {
            SessionState::Lost(loss) => Some(loss),
            SessionState::Active | SessionState::Suspect => None,
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Loss::Expired => "the lease was not renewed in time",
            Loss::Revoked => "it was revoked",
            Loss::Forgotten => "the server no longer knows it",
            Loss::AuthFailed => "renewals were refused",
            Loss::Paused => "this process was paused for too long",
            Loss::Forked => "it belongs to the parent process",
        })
    }
}
