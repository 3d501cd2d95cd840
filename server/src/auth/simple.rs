//! etcd's simple tokens: sixteen random letters and the log position of the login that created
//! them.
//!
//! Every member learns a token when it applies the login, and keeps only its digest. It forgets the
//! token when it has not been used for the TTL, by its own clock. The first TTL counts from the
//! [earliest time](LoginTimes) of the login, so replaying the log brings no expired token back.
//!
//! A [`TokenList`] carries tokens to other members and over a restart. It is merged only at the
//! auth revision at which it was made. Every revocation changes that revision, so a list cannot
//! bring a revoked token back.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use bytes::Bytes;
use keystead_proto::peer::{ListedToken, TokenList};
use keystead_state::AuthChange;
use parking_lot::RwLock;
use sha2::{Digest as _, Sha256};

use super::login_times::LoginTimes;
use super::token_gaps::TokenGaps;

/// How many random letters a token has.
const LETTERS: usize = 16;
const ALPHABET: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
/// About 15 MB. Repeated logins are cheap, so the TTL alone would allow millions of tokens.
const MAX_TOKENS: usize = 100_000;
/// About 500 KB, which a member writes a few times per TTL.
const MAX_LISTED: usize = 10_000;

/// The tokens that this member knows. Any thread may use it.
pub(crate) struct SimpleTokens {
    ttl: Duration,
    begin: Instant,
    table: RwLock<Table>,
    /// The saved list is outdated by more than logins.
    is_unsaved: AtomicBool,
    pub(crate) gaps: TokenGaps,
}

type Digest = [u8; 32];

#[derive(Default)]
struct Table {
    tokens: HashMap<Digest, Token>,
    /// The tokens that were revoked up to this revision are gone.
    auth_revision: u64,
    /// A list whose revision this member has yet to reach, and when it arrived.
    early: Option<(TokenList, u64)>,
    login_times: LoginTimes,
    /// At most [`MAX_LISTED`].
    unsaved_logins: Vec<Digest>,
}

struct Token {
    user: Arc<str>,
    /// When the token expires, in milliseconds since `begin`. Each use extends it.
    end_ms: AtomicU64,
}

impl SimpleTokens {
    pub(crate) fn new(ttl: Duration) -> Self {
        Self {
            ttl,
            begin: Instant::now(),
            table: RwLock::default(),
            is_unsaved: AtomicBool::new(false),
            gaps: TokenGaps::default(),
        }
    }

    /// Returns random letters for a new token.
    pub(crate) fn draw() -> String {
        let random = SystemRandom::new();
        let mut letters = String::with_capacity(LETTERS);
        while letters.len() < LETTERS {
            let mut bytes = [0; 32];
            random
                .fill(&mut bytes)
                .expect("the system has random numbers");
            // Larger bytes would make the first letters of the alphabet more likely.
            let even = bytes.into_iter().filter(|byte| *byte < 208);
            let letter = even.map(|byte| char::from(ALPHABET[usize::from(byte) % ALPHABET.len()]));
            letters.extend(letter.take(LETTERS - letters.len()));
        }
        letters
    }

    /// Notes that a read barrier has succeeded, which began at this time.
    pub(crate) fn passed_barrier(&self, began: Instant) {
        let began_ms = began.duration_since(self.begin).as_millis() as u64;
        self.table.write().login_times.passed_barrier(began_ms);
    }

    /// Notes that this member has become the leader.
    pub(crate) fn elected(&self, term: u64) {
        self.table.write().login_times.elected(term, self.now_ms());
    }

    /// False after a long freeze of the process, when a list may have waited in a socket while its
    /// tokens expired.
    pub(crate) fn has_recent_contact(&self) -> bool {
        self.is_recent(self.table.read().login_times.contact_ms())
    }

    /// Gives a whole TTL to a token that this member is about to return to its client.
    pub(crate) fn issued(&self, token: &str, user: &str, auth_revision: u64) {
        let mut table = self.table.write();
        if table.auth_revision == auth_revision {
            table.extend(digest(token), user, self.end_ms());
        }
    }

    /// Notes the changes of an applied entry of `term`, and the auth revision after it.
    pub(crate) fn follow(&self, term: u64, changes: &[AuthChange], auth_revision: u64) {
        if changes.is_empty() && self.table.read().auth_revision == auth_revision {
            return;
        }
        let mut table = self.table.write();
        for change in changes {
            match change {
                AuthChange::TokenAssigned { user, token } => {
                    let login_ms = table.login_times.earliest_ms(term);
                    if let Some(login_ms) = login_ms {
                        table.extend(digest(token), user, login_ms.saturating_add(self.ttl_ms()));
                    }
                    if table.unsaved_logins.len() < MAX_LISTED {
                        table.unsaved_logins.push(digest(token));
                    }
                    if !self.is_recent(login_ms) {
                        self.gaps.open();
                    }
                }
                AuthChange::TokensRevoked { user } => {
                    table.tokens.retain(|_, token| *token.user != **user)
                }
                AuthChange::Disabled => table.tokens.clear(),
                AuthChange::Enabled | AuthChange::Replaced => {}
            }
        }
        if table.auth_revision != auth_revision {
            self.is_unsaved.store(true, Ordering::Relaxed);
        }
        table.reach(auth_revision);
    }

    /// Notes that a snapshot has replaced the state. If users or roles have changed, any token may
    /// be revoked.
    pub(crate) fn restored(&self, auth_revision: u64) {
        let mut table = self.table.write();
        if table.auth_revision != auth_revision {
            table.tokens.clear();
        }
        table.reach(auth_revision);
        self.gaps.open();
    }

    /// Returns the user of a token and renews the token for a whole TTL.
    pub(crate) fn user_of(&self, token: &str) -> Option<Arc<str>> {
        let table = self.table.read();
        let found = table.tokens.get(&digest(token))?;
        if found.end_ms.load(Ordering::Relaxed) <= self.now_ms() {
            return None;
        }
        found.end_ms.store(self.end_ms(), Ordering::Relaxed);
        Some(found.user.clone())
    }

    /// Lists the valid tokens, or the most recently used if there are too many.
    pub(crate) fn list(&self) -> TokenList {
        let table = self.table.read();
        self.list_of(table.tokens.iter(), table.auth_revision)
    }

    /// Lists the valid tokens of the logins since the last call.
    pub(crate) fn take_logins(&self) -> TokenList {
        let logins = mem::take(&mut self.table.write().unsaved_logins);
        let table = self.table.read();
        let tokens = logins
            .iter()
            .filter_map(|it| table.tokens.get_key_value(it));
        self.list_of(tokens, table.auth_revision)
    }

    fn list_of<'a>(
        &self,
        tokens: impl Iterator<Item = (&'a Digest, &'a Token)>,
        auth_revision: u64,
    ) -> TokenList {
        let now_ms = self.now_ms();
        let remaining_ms =
            |token: &Token| token.end_ms.load(Ordering::Relaxed).saturating_sub(now_ms);
        let all = tokens.map(|it| (remaining_ms(it.1), it));
        let mut valid = Vec::from_iter(all.filter(|it| it.0 > 0));
        if valid.len() > MAX_LISTED {
            valid.select_nth_unstable_by_key(MAX_LISTED, |it| Reverse(it.0));
            valid.truncate(MAX_LISTED);
        }
        let tokens = valid
            .into_iter()
            .map(|(remaining_ms, (digest, token))| ListedToken {
                digest: Bytes::copy_from_slice(digest),
                user: token.user.to_string(),
                remaining_ms,
            });
        TokenList {
            auth_revision,
            tokens: tokens.collect(),
        }
    }

    /// Adds or extends the tokens of a list that was made `age` ago, once this member is at its
    /// auth revision.
    pub(crate) fn merge(&self, list: TokenList, age: Duration) {
        self.merge_all([(list, age)]);
    }

    /// [Merges](Self::merge) those lists that have the latest auth revision among them.
    pub(crate) fn merge_all(&self, lists: impl IntoIterator<Item = (TokenList, Duration)>) {
        let mut all = TokenList::default();
        for (mut list, age) in lists {
            for token in &mut list.tokens {
                let remaining = Duration::from_millis(token.remaining_ms).min(self.ttl);
                token.remaining_ms = remaining.saturating_sub(age).as_millis() as u64;
            }
            if list.auth_revision > all.auth_revision {
                all = list;
            } else if list.auth_revision == all.auth_revision {
                all.tokens.append(&mut list.tokens);
            }
        }
        self.table.write().merge(all, self.now_ms());
        self.is_unsaved.store(true, Ordering::Relaxed);
    }

    /// Whether the list has changed since the last call, other than by logins and uses.
    pub(crate) fn take_unsaved(&self) -> bool {
        self.is_unsaved.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn ttl(&self) -> Duration {
        self.ttl
    }

    /// Removes the tokens that have expired.
    pub(crate) fn sweep(&self) {
        let now_ms = self.now_ms();
        let ended = |token: &Token| token.end_ms.load(Ordering::Relaxed) <= now_ms;
        if self.table.read().tokens.values().any(ended) {
            self.table.write().tokens.retain(|_, token| !ended(token));
        }
    }

    /// Returns the log position in a token, or None if the token has another form.
    pub(crate) fn position(token: &str) -> Option<u64> {
        let (letters, position) = token.split_once('.')?;
        let digits = !letters.contains('.') && position.bytes().all(|byte| byte.is_ascii_digit());
        position.parse().ok().filter(|_| digits)
    }

    fn now_ms(&self) -> u64 {
        self.begin.elapsed().as_millis() as u64
    }

    fn end_ms(&self) -> u64 {
        self.now_ms().saturating_add(self.ttl_ms())
    }

    fn ttl_ms(&self) -> u64 {
        u64::try_from(self.ttl.as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether a TTL from this time lasts until the regular exchanges have corrected it.
    fn is_recent(&self, time_ms: Option<u64>) -> bool {
        time_ms.is_some_and(|it| self.now_ms().saturating_sub(it) < self.ttl_ms() / 2)
    }
}

impl Table {
    /// Makes a token valid until `end_ms` at least. A full table first drops its least recently
    /// used half.
    fn extend(&mut self, digest: Digest, user: &str, end_ms: u64) {
        if self.tokens.len() >= MAX_TOKENS {
            let end_ms = |token: &Token| token.end_ms.load(Ordering::Relaxed);
            let mut ends_ms = Vec::from_iter(self.tokens.values().map(end_ms));
            let median_ms = *ends_ms.select_nth_unstable(MAX_TOKENS / 2).1;
            self.tokens.retain(|_, token| end_ms(token) > median_ms);
        }
        let token = self.tokens.entry(digest).or_insert_with(|| Token {
            user: user.into(),
            end_ms: AtomicU64::new(0),
        });
        token.end_ms.fetch_max(end_ms, Ordering::Relaxed);
    }

    fn reach(&mut self, auth_revision: u64) {
        self.auth_revision = auth_revision;
        if let Some((list, arrived_ms)) = self.early.take() {
            self.merge(list, arrived_ms);
        }
    }

    fn merge(&mut self, list: TokenList, arrived_ms: u64) {
        if list.auth_revision > self.auth_revision {
            self.early = Some((list, arrived_ms));
        } else if list.auth_revision == self.auth_revision {
            for token in list.tokens {
                if let Ok(digest) = Digest::try_from(&*token.digest) {
                    self.extend(
                        digest,
                        &token.user,
                        arrived_ms.saturating_add(token.remaining_ms),
                    );
                }
            }
        }
    }
}

/// A token has 91 random bits, so a fast hash without a salt is enough.
fn digest(token: &str) -> Digest {
    Sha256::digest(token).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(60);
    const TERM: u64 = 7;

    impl SimpleTokens {
        fn assign(&self, token: &str, user: &str) {
            self.passed_barrier(Instant::now());
            self.replay(token, user);
        }

        fn replay(&self, token: &str, user: &str) {
            let (user, token) = (user.to_owned(), token.to_owned());
            self.follow(TERM, &[AuthChange::TokenAssigned { user, token }], 1);
        }

        fn revoke(&self, user: &str) {
            let user = user.to_owned();
            self.follow(TERM, &[AuthChange::TokensRevoked { user }], 2);
        }
    }

    fn with_token() -> SimpleTokens {
        let tokens = SimpleTokens::new(TTL);
        tokens.assign("a.1", "alice");
        tokens
    }

    #[test]
    fn a_login_is_saved_alone_and_counts_only_at_its_auth_revision() {
        let tokens = with_token();
        let mut saved = vec![tokens.take_logins()];
        assert!(tokens.take_unsaved());
        tokens.assign("b.2", "bob");
        assert!(!tokens.take_unsaved());
        saved.push(tokens.take_logins());
        assert_eq!(saved[1].tokens.len(), 1);

        let valid_after_restart = |saved: &[TokenList], auth_revision| {
            let restarted = SimpleTokens::new(TTL);
            restarted.merge_all(saved.iter().map(|it| (it.clone(), Duration::ZERO)));
            restarted.follow(TERM, &[], auth_revision);
            ["a.1", "b.2"].map(|token| restarted.user_of(token).is_some())
        };
        assert_eq!(valid_after_restart(&saved, 1), [true, true]);
        tokens.revoke("bob");
        assert!(tokens.take_unsaved());
        saved[0] = tokens.list();
        assert_eq!(valid_after_restart(&saved, 2), [true, false]);
    }

    #[test]
    fn a_login_counts_from_the_earliest_time_at_which_it_can_have_happened() {
        let start: fn(&SimpleTokens) = |_| {};
        let barrier: fn(&SimpleTokens) = |it| it.passed_barrier(Instant::now());
        for (case, event, age, is_valid, asks_leader) in [
            ("just started", start, Duration::ZERO, false, true),
            ("current", barrier, TTL / 5, true, false),
            ("briefly cut off", barrier, TTL / 2, true, true),
            ("cut off", barrier, TTL, false, true),
            ("own term", |it| it.elected(TERM), TTL / 5, true, false),
            ("frozen leader", |it| it.elected(TERM), TTL, false, true),
            (
                "older term",
                |it| it.elected(TERM + 1),
                TTL / 5,
                false,
                true,
            ),
        ] {
            let mut tokens = SimpleTokens::new(TTL);
            event(&tokens);
            tokens.begin -= age;
            tokens.replay("a.1", "alice");
            assert_eq!(tokens.list().tokens.len(), usize::from(is_valid), "{case}");
            assert_eq!(tokens.gaps.is_open(), asks_leader, "{case}");
            tokens.begin -= TTL - age;
            assert_eq!(tokens.user_of("a.1"), None, "{case}");
            assert!(!tokens.has_recent_contact(), "{case}");
        }
    }

    #[test]
    fn a_member_accepts_a_token_that_it_issues_unless_that_is_already_revoked() {
        let tokens = SimpleTokens::new(TTL);
        tokens.replay("a.1", "alice");
        tokens.issued("a.1", "alice", 1);
        assert!(tokens.user_of("a.1").is_some());
        tokens.revoke("alice");
        tokens.issued("a.1", "alice", 1);
        assert_eq!(tokens.user_of("a.1"), None);
    }

    #[test]
    fn a_list_does_not_bring_a_revoked_token_back() {
        let tokens = with_token();
        let list = tokens.list();
        tokens.revoke("alice");
        tokens.merge(list, Duration::ZERO);
        assert_eq!(tokens.user_of("a.1"), None);
    }

    #[test]
    fn a_list_counts_only_at_its_own_revision_and_within_the_ttl() {
        for (reached, age, is_valid) in [
            (1, Duration::ZERO, true),
            (2, Duration::ZERO, false),
            (1, TTL, false),
        ] {
            let tokens = SimpleTokens::new(TTL);
            tokens.merge(with_token().list(), age);
            assert_eq!(tokens.user_of("a.1"), None);
            tokens.follow(TERM, &[], reached);
            assert_eq!(
                tokens.user_of("a.1").is_some(),
                is_valid,
                "{reached} {age:?}"
            );
        }
    }

    #[test]
    fn an_exchange_passes_on_a_use_but_is_none_itself() {
        for is_used in [true, false] {
            let mut members = [with_token(), with_token()];
            for _ in 0..3 {
                members.iter_mut().for_each(|it| it.begin -= TTL / 2);
                if is_used {
                    members[0].user_of("a.1");
                }
                members[0].merge(members[1].list(), Duration::ZERO);
                members[1].merge(members[0].list(), Duration::ZERO);
            }
            assert_eq!(members[1].user_of("a.1").is_some(), is_used);
        }
    }

    #[test]
    fn tokens_outlive_a_snapshot_only_if_users_and_roles_are_unchanged() {
        let tokens = with_token();
        tokens.restored(1);
        assert!(tokens.user_of("a.1").is_some());
        tokens.restored(2);
        assert_eq!(tokens.user_of("a.1"), None);
    }

    #[test]
    fn tokens_use_all_letters_and_are_never_repeated() {
        let drawn: Vec<String> = (0..200).map(|_| SimpleTokens::draw()).collect();
        for token in &drawn {
            assert!(token.len() == LETTERS && token.bytes().all(|byte| ALPHABET.contains(&byte)));
        }
        let letters: std::collections::BTreeSet<u8> =
            drawn.iter().flat_map(|it| it.bytes()).collect();
        assert_eq!(letters.len(), ALPHABET.len());
        assert_eq!(
            drawn
                .iter()
                .collect::<std::collections::BTreeSet<_>>()
                .len(),
            drawn.len()
        );
    }

    #[test]
    fn a_token_belongs_to_its_user_until_it_is_revoked() {
        let tokens = SimpleTokens::new(Duration::from_secs(60));
        tokens.assign("a.1", "alice");
        tokens.assign("b.2", "bob");
        tokens.assign("c.3", "alice");
        assert_eq!(tokens.user_of("a.1").as_deref(), Some("alice"));
        assert_eq!(tokens.user_of("a.2"), None);
        tokens.revoke("alice");
        assert_eq!((tokens.user_of("a.1"), tokens.user_of("c.3")), (None, None));
        assert_eq!(tokens.user_of("b.2").as_deref(), Some("bob"));
        tokens.follow(TERM, &[AuthChange::Disabled], 3);
        assert_eq!(tokens.user_of("b.2"), None);
    }

    #[test]
    fn a_token_expires_one_ttl_after_its_last_use() {
        let mut tokens = SimpleTokens::new(Duration::from_secs(60));
        tokens.assign("kept.1", "alice");
        tokens.assign("left.2", "alice");
        let later = |tokens: &mut SimpleTokens, seconds| {
            tokens.begin = tokens
                .begin
                .checked_sub(Duration::from_secs(seconds))
                .expect("the clock has run that long");
        };
        later(&mut tokens, 40);
        assert!(tokens.user_of("kept.1").is_some());
        later(&mut tokens, 40);
        assert!(tokens.user_of("kept.1").is_some());
        assert_eq!(tokens.user_of("left.2"), None);
        tokens.sweep();
        assert_eq!(tokens.table.read().tokens.len(), 1);
        later(&mut tokens, 80);
        tokens.sweep();
        assert_eq!(tokens.table.read().tokens.len(), 0);
    }

    #[test]
    fn a_full_table_keeps_the_tokens_that_are_in_use() {
        let mut tokens = SimpleTokens::new(Duration::from_secs(300));
        for position in 0..MAX_TOKENS {
            tokens.assign(&format!("a.{position}"), "alice");
        }
        tokens.begin -= Duration::from_secs(1);
        assert!(tokens.user_of("a.0").is_some());
        let listed = tokens.list().tokens;
        assert_eq!(listed.len(), MAX_LISTED);
        assert!(listed.iter().any(|it| *it.digest == digest("a.0")));
        tokens.assign("b.0", "bob");
        assert!(tokens.table.read().tokens.len() <= MAX_TOKENS / 2);
        let known = ["a.0", "a.1", "b.0"].map(|token| tokens.user_of(token).is_some());
        assert_eq!(known, [true, false, true]);
    }

    #[test]
    fn the_longest_possible_ttl_does_not_overflow() {
        let tokens = SimpleTokens::new(Duration::MAX);
        tokens.assign("kept.1", "alice");
        assert!(tokens.user_of("kept.1").is_some());
    }

    #[test]
    fn a_token_contains_its_log_position() {
        for (token, position) in [
            ("abc.17", Some(17)),
            ("abc", None),
            ("abc.", None),
            ("abc.+1", None),
            ("abc.1.2", None),
            ("abc.99999999999999999999", None),
            (".0", Some(0)),
        ] {
            assert_eq!(SimpleTokens::position(token), position, "{token}");
        }
    }
}
