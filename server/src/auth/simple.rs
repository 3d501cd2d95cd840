//! etcd's simple tokens: sixteen random letters and the log position of the login that created
//! them.
//!
//! Every member learns a token when it applies the login. It forgets the token when it has not been
//! used for the TTL. As in etcd, each member measures that with its own clock.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use parking_lot::RwLock;

/// How many random letters a token has.
const LETTERS: usize = 16;
const ALPHABET: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
/// About 15 MB. Repeated logins are cheap, so the TTL alone would allow millions of tokens.
const MAX_TOKENS: usize = 100_000;

/// The tokens that this member knows. Any thread may use it.
pub(crate) struct SimpleTokens {
    ttl: Duration,
    begin: Instant,
    tokens: RwLock<HashMap<Box<str>, Token>>,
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
            tokens: RwLock::default(),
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

    /// Registers a token for a user. A full table first drops its least recently used half.
    pub(crate) fn assign(&self, token: &str, user: &str) {
        let token_of = Token {
            user: user.into(),
            end_ms: AtomicU64::new(self.end_ms()),
        };
        let mut tokens = self.tokens.write();
        if tokens.len() >= MAX_TOKENS {
            let end_ms = |token: &Token| token.end_ms.load(Ordering::Relaxed);
            let mut ends_ms = Vec::from_iter(tokens.values().map(end_ms));
            let median_ms = *ends_ms.select_nth_unstable(MAX_TOKENS / 2).1;
            tokens.retain(|_, token| end_ms(token) > median_ms);
        }
        tokens.insert(token.into(), token_of);
    }

    /// Returns the user of a token and renews the token for a whole TTL.
    pub(crate) fn user_of(&self, token: &str) -> Option<Arc<str>> {
        let tokens = self.tokens.read();
        let found = tokens.get(token)?;
        if found.end_ms.load(Ordering::Relaxed) <= self.now_ms() {
            return None;
        }
        found.end_ms.store(self.end_ms(), Ordering::Relaxed);
        Some(found.user.clone())
    }

    /// Removes all tokens of a user.
    pub(crate) fn revoke(&self, user: &str) {
        self.tokens.write().retain(|_, token| *token.user != *user);
    }

    /// Removes all tokens.
    pub(crate) fn clear(&self) {
        self.tokens.write().clear();
    }

    /// Removes the tokens that have expired.
    pub(crate) fn sweep(&self) {
        let now_ms = self.now_ms();
        let ended = |token: &Token| token.end_ms.load(Ordering::Relaxed) <= now_ms;
        if self.tokens.read().values().any(ended) {
            self.tokens.write().retain(|_, token| !ended(token));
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
        let ttl_ms = u64::try_from(self.ttl.as_millis()).unwrap_or(u64::MAX);
        self.now_ms().saturating_add(ttl_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        tokens.clear();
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
        assert_eq!(tokens.tokens.read().len(), 1);
        later(&mut tokens, 80);
        tokens.sweep();
        assert_eq!(tokens.tokens.read().len(), 0);
    }

    #[test]
    fn a_full_table_keeps_the_tokens_that_are_in_use() {
        let mut tokens = SimpleTokens::new(Duration::from_secs(300));
        for position in 0..MAX_TOKENS {
            tokens.assign(&format!("a.{position}"), "alice");
        }
        tokens.begin -= Duration::from_secs(1);
        assert!(tokens.user_of("a.0").is_some());
        tokens.assign("b.0", "bob");
        assert!(tokens.tokens.read().len() <= MAX_TOKENS / 2);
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
