//! The state that a client's tasks share while they wait for the same semaphore or work queue.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::types::mutex::Mutex;

/// Unused states hold only hints for the next call. They are dropped before the map grows beyond
/// this.
const MAX_UNUSED: usize = 10_000;

type State = Arc<dyn Any + Send + Sync>;

/// The states by their type and a key, which includes the namespace.
#[derive(Default)]
pub(crate) struct SharedStates(Mutex<HashMap<(TypeId, Bytes), State>>);

impl SharedStates {
    pub(crate) fn get<T: Any + Default + Send + Sync>(&self, key: Bytes) -> Arc<T> {
        let mut states = self.0.lock();
        if states.len() >= states.capacity().max(MAX_UNUSED) {
            states.retain(|_, state| Arc::strong_count(state) > 1);
        }

        let state = states.entry((TypeId::of::<T>(), key));
        let state = state.or_insert_with(|| Arc::<T>::default()).clone();
        state.downcast().expect("the key includes the type")
    }
}
