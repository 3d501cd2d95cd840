//! Timelines determine whether two clusters have the same revisions. The cluster id cannot:
//! unrelated clusters may share it, and a restore keeps it.
//!
//! ```text
//! a  1 ──────── 50 ──── 57        the old primary
//!                └─ b ──── 90     promoted by force at 50:  ancestors [a until 50]
//!                           └─ c  promoted at 90:           ancestors [b until 90, a until 50]
//! ```
//! A standby at revision 50 of `a` may follow `c`. One at 57 has writes that `c` never had.

use std::iter;

use keystead_proto::internal::{Ancestor, Timeline};

/// How many ancestors a timeline remembers. A standby that has missed more promotions counts as
/// unrelated.
const MAX_ANCESTORS: usize = 64;

/// The member id in the alarm CORRUPT with which every promotion stops an etcd.
pub const FENCE: u64 = u64::from_be_bytes(*b"keystead");

/// The member id in a second alarm, which identifies the promotion that has stopped an etcd.
pub fn claim(promotion: u64) -> u64 {
    (FENCE & !u64::from(u32::MAX)) | (promotion & u64::from(u32::MAX))
}

/// Whether an alarm with this member id was raised by a promotion, and not because of damage.
pub fn is_fence(member_id: u64) -> bool {
    member_id >> 32 == FENCE >> 32
}

/// The last revision that two timelines have in common: `i64::MAX` if they are the same, `None` if
/// they are unrelated.
pub fn shared_revision(a: &Timeline, b: &Timeline) -> Option<i64> {
    path(a).find_map(|own| {
        let other = path(b).find(|other| other.id == own.id)?;
        Some(own.last_revision.min(other.last_revision))
    })
}

/// Whether `timeline` has this id, or descends from the timeline that has.
pub fn continues(timeline: &Timeline, id: u64) -> bool {
    path(timeline).any(|it| it.id == id)
}

/// The timeline and its known ancestors, newest first.
fn path(timeline: &Timeline) -> impl Iterator<Item = Ancestor> {
    let own = Ancestor {
        id: timeline.id,
        last_revision: i64::MAX,
    };
    let all = iter::once(own).chain(timeline.ancestors.iter().copied());
    all.filter(|it| it.id != 0)
}

/// The timeline `id`, which leaves `parent` after `revision`. Without a parent it begins a history.
pub(crate) fn branch(parent: Option<&Timeline>, id: u64, revision: i64) -> Timeline {
    let earlier = parent.iter().flat_map(|parent| &parent.ancestors);
    let ids = iter::once((parent.map_or(0, |parent| parent.id), revision))
        .chain(earlier.map(|it| (it.id, it.last_revision)));
    // A standby may be promoted before it has reached the revision at which its source's timeline
    // began.
    let ancestors = ids.take(MAX_ANCESTORS).map(|(id, last)| Ancestor {
        id,
        last_revision: last.min(revision),
    });
    Timeline {
        history: parent.map_or(id, |parent| parent.history),
        id,
        ancestors: ancestors.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timelines_share_the_revisions_up_to_their_earliest_branch() {
        let a = branch(None, 1, 10);
        let b = branch(Some(&a), 2, 50);
        let c = branch(Some(&b), 3, 90);
        let sibling = branch(Some(&a), 4, 57);
        let early = branch(Some(&c), 5, 20);
        let unrelated = branch(None, 6, 10);
        for (one, other, shared) in [
            (&a, &a, Some(i64::MAX)),
            (&a, &c, Some(50)),
            (&b, &c, Some(90)),
            (&c, &sibling, Some(50)),
            (&early, &a, Some(20)),
            (&a, &unrelated, None),
        ] {
            assert_eq!(shared_revision(one, other), shared, "{one:?} {other:?}");
            assert_eq!(shared_revision(other, one), shared);
        }
        assert_eq!((c.history, unrelated.history), (1, 6));
        assert!(continues(&c, 1) && !continues(&a, 3) && !continues(&a, 0));
    }

    #[test]
    fn the_oldest_ancestors_are_forgotten() {
        let first = branch(None, 1, 1);
        let last = (2..100).fold(first, |parent, id| branch(Some(&parent), id, 1));
        assert_eq!((last.history, last.ancestors.len()), (1, MAX_ANCESTORS));
    }

    #[test]
    fn a_claim_is_a_fence_with_the_low_half_of_its_promotion() {
        assert_eq!(
            claim(u64::from_be_bytes(*b"high1234")).to_be_bytes(),
            *b"keys1234"
        );
        assert_eq!([FENCE, claim(7), 7].map(is_fence), [true, true, false]);
    }
}
