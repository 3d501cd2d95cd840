//! A set from which keys are drawn at random, in proportion to their weights. Each operation takes
//! logarithmic time.

use std::collections::HashMap;

use bytes::Bytes;

/// Weights are multiplied by this, so that the sum of the largest ones is finite.
const SCALE: f64 = 1.0 / u32::MAX as f64;

/// A binary tree in an array: the children of node `n` are `2n + 1` and `2n + 2`.
#[derive(Default)]
pub(super) struct WeightedSet {
    nodes: Vec<Node>,
    indexes: HashMap<Bytes, usize>,
}

struct Node {
    key: Bytes,
    weight: f64,
    /// The weight of this node and of all below it.
    sum: f64,
}

impl WeightedSet {
    /// Adds a key that is not in the set. If all weights are 0, they count as equal.
    pub(super) fn insert(&mut self, key: Bytes, weight: f64) {
        let (index, weight) = (self.nodes.len(), (weight * SCALE).max(f64::MIN_POSITIVE));
        self.indexes.insert(key.clone(), index);
        self.nodes.push(Node {
            key,
            weight,
            sum: weight,
        });
        self.update_sums(index);
    }

    pub(super) fn remove(&mut self, key: &Bytes) {
        let Some(index) = self.indexes.remove(key) else {
            return;
        };
        self.nodes.swap_remove(index);
        self.update_sums(self.nodes.len());
        if let Some(moved) = self.nodes.get(index) {
            self.indexes.insert(moved.key.clone(), index);
            self.update_sums(index);
        }
    }

    /// `None` if the set is empty.
    pub(super) fn draw(&self) -> Option<&Bytes> {
        let (mut index, mut point) = (0, fastrand::f64() * self.nodes.first()?.sum);
        loop {
            let (left, right) = (self.sum(2 * index + 1), self.sum(2 * index + 2));
            if point < left {
                index = 2 * index + 1;
            } else if point - left < right {
                (index, point) = (2 * index + 2, point - left);
            } else {
                return Some(&self.nodes[index].key);
            }
        }
    }

    /// Computes the sums from `index` up to the root anew, so that rounding errors do not
    /// accumulate.
    fn update_sums(&mut self, index: usize) {
        for index in std::iter::successors(Some(index), |it| Some(it.checked_sub(1)? / 2)) {
            let below = self.sum(2 * index + 1) + self.sum(2 * index + 2);
            if let Some(node) = self.nodes.get_mut(index) {
                node.sum = node.weight + below;
            }
        }
    }

    fn sum(&self, index: usize) -> f64 {
        self.nodes.get(index).map_or(0.0, |node| node.sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_follow_the_weights_after_removals() {
        fastrand::seed(1);
        let mut set = WeightedSet::default();
        for key in 0..40_u8 {
            set.insert(
                vec![key].into(),
                if key % 4 == 0 { key.into() } else { f64::MAX },
            );
        }
        for key in (0..40).filter(|key| key % 4 != 0) {
            set.remove(&vec![key].into());
        }
        let mut draws = [0_usize; 40];
        for _ in 0..18_000 {
            draws[usize::from(set.draw().expect("it has keys")[0])] += 1;
        }
        for (key, count) in draws.into_iter().enumerate() {
            let expected = if key % 4 == 0 { key * 100 } else { 0 };
            assert!(count.abs_diff(expected) <= expected / 5, "{draws:?}");
        }
    }
}
