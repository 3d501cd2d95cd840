//! The content of values. A store that compresses must not be measured with one repeated byte, so
//! values are slices of a pool that resembles real objects, or of random bytes.

use std::fmt::Write as _;

use bytes::Bytes;
use clap::ValueEnum;
use fastrand::Rng;

/// The number of positions at which a value can begin. It exceeds the window of common compressors.
const OFFSETS: usize = 8 << 20;
/// The number of phrases from which the objects draw, and the number that follow each other in a
/// block.
const PHRASES: usize = 160;
const BLOCK_PHRASES: usize = 8;
/// The words of a pod.
const WORDS: &str = "metadata name namespace uid labels annotations app.kubernetes.io ownerReferences managedFields \
    spec containers image args env value valueFrom secretKeyRef ports protocol resources limits requests cpu memory \
    volumeMounts mountPath livenessProbe httpGet path periodSeconds securityContext tolerations operator effect status \
    conditions type lastTransitionTime containerStatuses ready restartCount containerID imageID state running startedAt";

/// What values contain.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Content {
    /// Recurring fields with unique ids between them, like the objects of Kubernetes.
    Objects,
    /// Random bytes, like encrypted objects.
    Random,
}

/// A source of values. Clones share the pool.
#[derive(Clone)]
pub struct Values(Bytes);

impl Values {
    /// Creates the pool for values of up to `longest_bytes`. It is the same in every run.
    pub fn new(content: Content, longest_bytes: usize) -> Values {
        let size_bytes = OFFSETS + longest_bytes;
        let mut random = Rng::with_seed(1);
        let pool = match content {
            Content::Objects => objects(&mut random, size_bytes),
            Content::Random => {
                let mut pool = vec![0; size_bytes];
                random.fill(&mut pool);
                pool
            }
        };
        Values(pool.into())
    }

    /// A value of `size_bytes`, chosen by any number.
    pub fn get(&self, number: u64, size_bytes: usize) -> Bytes {
        let start = number as usize % OFFSETS;
        self.0.slice(start..start + size_bytes)
    }
}

/// Blocks of phrases recur within an object, as the fields of a pod's containers and its managed
/// fields do.
fn objects(random: &mut Rng, size_bytes: usize) -> Vec<u8> {
    let words: Vec<_> = WORDS.split_whitespace().collect();
    let mut word = || words[random.usize(..words.len())];
    let phrases: Vec<_> = (0..PHRASES)
        .map(|_| format!("\"f:{}\":{{\"{}\":\"{}\"}},", word(), word(), word()))
        .collect();
    let mut text = String::with_capacity(size_bytes);
    while text.len() < size_bytes {
        let first = random.usize(..=PHRASES - BLOCK_PHRASES);
        for phrase in &phrases[first..first + random.usize(1..=BLOCK_PHRASES)] {
            text.push_str(phrase);
        }
        write!(text, "\"{:016x}\",", random.u64(..)).expect("a string takes any text");
    }
    text.into_bytes()
}
