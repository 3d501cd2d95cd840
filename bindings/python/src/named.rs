//! The objects that a name stands for: locks, semaphores, elections, barriers and queues. Creating
//! one sends nothing.

use std::time::Duration;

use keystead_facade::{self as facade, arguments};
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::args::{self, Data, DurationArg, Permits, Ttl, Whole, length, refused};
use crate::call::Call;
use crate::objects::{Barrier, Client, Election, Lock, Queue, RwLock, Semaphore, Session};

type GivenSession<'py> = Option<PyRef<'py, Session>>;

/// The owner of a lock: a session or a TTL.
fn owner(
    session: GivenSession,
    ttl: Option<Ttl>,
) -> PyResult<(Option<facade::Session>, Option<Duration>)> {
    let session = session.map(|session| session.0.clone());
    arguments::owner(session, ttl.map(|ttl| ttl.0)).map_err(refused)
}

#[pymethods]
impl Client {
    fn lock(&self, name: Data, session: GivenSession, ttl: Option<Ttl>) -> PyResult<Lock> {
        let (session, ttl) = owner(session, ttl)?;
        Ok(Lock(self.0.lock(args::name(name)?, session, ttl)))
    }

    fn rwlock(&self, name: Data, session: GivenSession, ttl: Option<Ttl>) -> PyResult<RwLock> {
        let (session, ttl) = owner(session, ttl)?;
        Ok(RwLock(self.0.rwlock(args::name(name)?, session, ttl)))
    }

    fn semaphore(
        &self,
        name: Data,
        permits: Permits,
        session: GivenSession,
        ttl: Option<Ttl>,
    ) -> PyResult<Semaphore> {
        let (session, ttl) = owner(session, ttl)?;
        let name = args::name(name)?;
        Ok(Semaphore(self.0.semaphore(name, permits.0, session, ttl)))
    }

    fn election(&self, name: Data, session: GivenSession, ttl: Option<Ttl>) -> PyResult<Election> {
        let (session, ttl) = owner(session, ttl)?;
        Ok(Election(self.0.election(args::name(name)?, session, ttl)))
    }

    fn barrier(&self, name: Data) -> PyResult<Barrier> {
        Ok(Barrier(self.0.barrier(args::name(name)?)))
    }

    fn queue(&self, name: Data) -> PyResult<Queue> {
        Ok(Queue(self.0.queue(args::name(name)?)))
    }
}

#[pymethods]
impl Queue {
    fn claim(
        &self,
        session: GivenSession,
        ttl: Option<Ttl>,
        max_attempts: Option<Whole>,
        dead_letter: Option<Data>,
        timeout: Option<DurationArg>,
    ) -> PyResult<Call> {
        let (session, ttl) = owner(session, ttl)?;
        let attempts = max_attempts.map(|it| arguments::attempts(it.0).map_err(refused));
        let dead_letter = dead_letter.map(args::name).transpose()?;
        let queue = self
            .0
            .clone()
            .with_attempts(attempts.transpose()?, dead_letter);
        Ok(queue.claim(session, ttl, length(timeout)).into())
    }
}

macro_rules! have_names {
    ($($object:ident)+) => {$(
        #[pymethods]
        impl $object {
            #[getter]
            fn name<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
                PyBytes::new(py, self.0.name())
            }
        }
    )+};
}

have_names!(Lock RwLock Semaphore Election Barrier Queue);
