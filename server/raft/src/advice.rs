//! The remedies that several errors share. Tests run the commands in them.

/// How to replace a member whose data cannot be used. It continues a sentence.
///
/// `member remove` revokes a certificate of `keystead init`, so `member add` cannot bring such a
/// member back.
pub const REPLACE_MEMBER: &str = "move this member's data directory away and replace the member. In a cluster created by \
    `keystead init`, run `keystead cert member DIRECTORY HOST --replace NAME`. In other clusters, restart it if it has \
    --initial-cluster-state=auto; otherwise run `keystead member remove NAME` if it is still listed, then \
    `keystead member add NAME --peer-urls URL`, and start it with the printed settings";

/// How to add a member. It continues a sentence.
pub const ADD_MEMBER: &str = "run `keystead cert member DIRECTORY HOST` in a cluster created by `keystead init`, or else \
    `keystead member add NAME --peer-urls URL`, and start it with an empty data directory and the printed settings";

/// How to end a conflict of histories in favour of this member.
pub(crate) const KEEP_THIS_HISTORY: &str =
    "To keep this member's data, stop all other members and run `keystead recover` here";
