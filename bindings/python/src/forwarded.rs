//! The calls that only pass their arguments on. `bindings/generate` writes this file from `bindings/forwarded.idl`.

use std::path::PathBuf;

use keystead_facade::{Alarm, Compact, Permission};
use pyo3::{Bound, PyAny, PyResult, pymethods};

use crate::args::{
    Data, DurationArg, LeaseId, MemberId, Natural, Ttl, keys, length, most, one_key, variant,
};
use crate::call::Call;
use crate::objects::{
    Barrier, Cache, CacheSubscription, Client, Election, Guard, JobRun, LeaderObserver, Lock,
    Queue, Registration, Resolver, RwLock, Scanner, Semaphore, Session, Stm, StmRun, Update,
    Watcher,
};

#[pymethods]
impl Client {
    fn connect(&self) -> Call {
        self.0.connect().into()
    }

    fn ready(&self, timeout: DurationArg) -> Call {
        self.0.ready(timeout.0).into()
    }

    fn at(&self, endpoint: String) -> Call {
        self.0.at(endpoint).into()
    }

    fn close(&self) -> Call {
        self.0.close().into()
    }

    fn sync_endpoints(&self) -> Call {
        self.0.sync_endpoints().into()
    }

    fn get_key(&self, key: Data) -> PyResult<Call> {
        Ok(self.0.get_key(one_key(key)?).into())
    }

    fn compact(&self, revision: Natural, physical: bool) -> Call {
        self.0
            .compact(Compact {
                revision: revision.0,
                physical,
            })
            .into()
    }

    fn grant(&self, ttl: Ttl) -> Call {
        self.0.grant(ttl.0).into()
    }

    fn grant_with_id(&self, ttl: Ttl, lease: LeaseId) -> Call {
        self.0.grant_with_id(ttl.0, lease.0).into()
    }

    fn time_to_live(&self, lease: LeaseId, keys: bool) -> Call {
        self.0.time_to_live(lease.0, keys).into()
    }

    fn leases(&self) -> Call {
        self.0.leases().into()
    }

    fn keep_alive_once(&self, lease: LeaseId) -> Call {
        self.0.keep_alive_once(lease.0).into()
    }

    fn revoke(&self, lease: LeaseId) -> Call {
        self.0.revoke(lease.0).into()
    }

    fn session(&self, ttl: Ttl) -> Call {
        self.0.session(ttl.0).into()
    }

    fn locks(&self, prefix: Data) -> Call {
        self.0.locks(prefix.0).into()
    }

    fn jobs(&self, prefix: Data) -> Call {
        self.0.jobs(prefix.0).into()
    }

    fn services(&self, prefix: Data) -> Call {
        self.0.services(prefix.0).into()
    }

    fn status(&self) -> Call {
        self.0.status().into()
    }

    fn defragment(&self) -> Call {
        self.0.defragment().into()
    }

    fn hash(&self, revision: Natural) -> Call {
        self.0.hash(revision.0).into()
    }

    fn alarms(&self) -> Call {
        self.0.alarms().into()
    }

    fn disarm(&self, member_id: MemberId, kind: &str) -> PyResult<Call> {
        Ok(self
            .0
            .disarm(Alarm {
                member_id: member_id.0,
                kind: variant(kind)?,
            })
            .into())
    }

    fn move_leader(&self, target: MemberId) -> Call {
        self.0.move_leader(target.0).into()
    }

    fn save_snapshot(&self, path: PathBuf) -> Call {
        self.0.save_snapshot(path).into()
    }

    fn members(&self, linearizable: bool) -> Call {
        self.0.members(linearizable).into()
    }

    fn add_member(&self, peer_urls: Vec<String>, is_learner: bool) -> Call {
        self.0.add_member(peer_urls, is_learner).into()
    }

    fn update_member(&self, id: MemberId, peer_urls: Vec<String>) -> Call {
        self.0.update_member(id.0, peer_urls).into()
    }

    fn remove_member(&self, id: MemberId) -> Call {
        self.0.remove_member(id.0).into()
    }

    fn promote_member(&self, id: MemberId) -> Call {
        self.0.promote_member(id.0).into()
    }

    fn enable_auth(&self) -> Call {
        self.0.enable_auth().into()
    }

    fn disable_auth(&self) -> Call {
        self.0.disable_auth().into()
    }

    fn auth_status(&self) -> Call {
        self.0.auth_status().into()
    }

    fn add_user(&self, name: String, password: Option<String>) -> Call {
        self.0.add_user(name, password).into()
    }

    fn delete_user(&self, name: String) -> Call {
        self.0.delete_user(name).into()
    }

    fn user(&self, name: String) -> Call {
        self.0.user(name).into()
    }

    fn users(&self) -> Call {
        self.0.users().into()
    }

    fn change_password(&self, name: String, password: String) -> Call {
        self.0.change_password(name, password).into()
    }

    fn grant_role(&self, name: String, role: String) -> Call {
        self.0.grant_role(name, role).into()
    }

    fn revoke_role(&self, name: String, role: String) -> Call {
        self.0.revoke_role(name, role).into()
    }

    fn add_role(&self, name: String) -> Call {
        self.0.add_role(name).into()
    }

    fn delete_role(&self, name: String) -> Call {
        self.0.delete_role(name).into()
    }

    fn role(&self, name: String) -> Call {
        self.0.role(name).into()
    }

    fn roles(&self) -> Call {
        self.0.roles().into()
    }

    fn grant_permission(
        &self,
        role: String,
        access: &str,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
    ) -> PyResult<Call> {
        Ok(self
            .0
            .grant_permission(
                role,
                Permission {
                    access: variant(access)?,
                    keys: keys(key, end, prefix, from_key)?,
                },
            )
            .into())
    }

    fn revoke_permission(
        &self,
        role: String,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
    ) -> PyResult<Call> {
        Ok(self
            .0
            .revoke_permission(role, keys(key, end, prefix, from_key)?)
            .into())
    }
}

#[pymethods]
impl Scanner {
    fn next_batch(&self) -> Call {
        self.0.next_batch().into()
    }
}

#[pymethods]
impl Update {
    fn read(&self) -> Call {
        self.0.read().into()
    }
}

#[pymethods]
impl Stm {
    fn begin(&self) -> Call {
        self.0.begin().into()
    }
}

#[pymethods]
impl StmRun {
    fn get(&self, key: Data) -> PyResult<Call> {
        Ok(self.0.get(one_key(key)?).into())
    }

    fn range(
        &self,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
    ) -> PyResult<Call> {
        Ok(self.0.range(keys(key, end, prefix, from_key)?).into())
    }

    fn commit(&self) -> Call {
        self.0.commit().into()
    }
}

#[pymethods]
impl Watcher {
    fn next_batch(&self, max: &Bound<'_, PyAny>, timeout: Option<DurationArg>) -> PyResult<Call> {
        Ok(self.0.next_batch(most(max)?, length(timeout)).into())
    }

    fn request_progress(&self) -> Call {
        self.0.request_progress().into()
    }
}

#[pymethods]
impl Cache {
    fn get_linearizable(&self, key: Data) -> PyResult<Call> {
        Ok(self.0.get_linearizable(one_key(key)?).into())
    }

    fn sync(&self) -> Call {
        self.0.sync().into()
    }

    fn reach(&self, revision: Natural) -> Call {
        self.0.reach(revision.0).into()
    }
}

#[pymethods]
impl CacheSubscription {
    fn next_batch(&self, max: &Bound<'_, PyAny>, timeout: Option<DurationArg>) -> PyResult<Call> {
        Ok(self.0.next_batch(most(max)?, length(timeout)).into())
    }
}

#[pymethods]
impl Session {
    fn lost(&self, timeout: Option<DurationArg>) -> Call {
        self.0.lost(length(timeout)).into()
    }

    fn put(&self, key: Data, value: Data) -> PyResult<Call> {
        Ok(self.0.put(one_key(key)?, value.0).into())
    }

    fn close(&self) -> Call {
        self.0.close().into()
    }
}

#[pymethods]
impl Lock {
    fn lock(&self, timeout: Option<DurationArg>) -> Call {
        self.0.lock(length(timeout)).into()
    }

    fn try_lock(&self) -> Call {
        self.0.try_lock().into()
    }
}

#[pymethods]
impl RwLock {
    fn read(&self, timeout: Option<DurationArg>) -> Call {
        self.0.read(length(timeout)).into()
    }

    fn try_read(&self) -> Call {
        self.0.try_read().into()
    }

    fn write(&self, timeout: Option<DurationArg>) -> Call {
        self.0.write(length(timeout)).into()
    }

    fn try_write(&self) -> Call {
        self.0.try_write().into()
    }
}

#[pymethods]
impl Semaphore {
    fn acquire(&self, timeout: Option<DurationArg>) -> Call {
        self.0.acquire(length(timeout)).into()
    }

    fn try_acquire(&self) -> Call {
        self.0.try_acquire().into()
    }
}

#[pymethods]
impl Guard {
    fn release(&self) -> Call {
        self.0.release().into()
    }

    fn lost(&self, timeout: Option<DurationArg>) -> Call {
        self.0.lost(length(timeout)).into()
    }

    fn proclaim(&self, value: Data) -> Call {
        self.0.proclaim(value.0).into()
    }

    fn ack(&self) -> Call {
        self.0.ack().into()
    }

    fn retry(&self, delay: DurationArg) -> Call {
        self.0.retry(delay.0).into()
    }
}

#[pymethods]
impl Election {
    fn campaign(&self, value: Data, timeout: Option<DurationArg>) -> Call {
        self.0.campaign(value.0, length(timeout)).into()
    }

    fn leader(&self) -> Call {
        self.0.leader().into()
    }
}

#[pymethods]
impl LeaderObserver {
    fn next(&self, timeout: Option<DurationArg>) -> Call {
        self.0.next(length(timeout)).into()
    }
}

#[pymethods]
impl JobRun {
    fn finish(&self, exit_code: i32, output: Data) -> Call {
        self.0.finish(exit_code, output.0).into()
    }

    fn lost(&self, timeout: Option<DurationArg>) -> Call {
        self.0.lost(length(timeout)).into()
    }
}

#[pymethods]
impl Queue {
    fn dequeue(&self, timeout: Option<DurationArg>) -> Call {
        self.0.dequeue(length(timeout)).into()
    }

    fn length(&self) -> Call {
        self.0.length().into()
    }

    fn enqueue(&self, item: Data) -> Call {
        self.0.enqueue(item.0).into()
    }
}

#[pymethods]
impl Barrier {
    fn hold(&self) -> Call {
        self.0.hold().into()
    }

    fn release(&self) -> Call {
        self.0.release().into()
    }

    fn wait(&self, timeout: Option<DurationArg>) -> Call {
        self.0.wait(length(timeout)).into()
    }
}

#[pymethods]
impl Registration {
    fn withdraw(&self) -> Call {
        self.0.withdraw().into()
    }

    fn drain(&self, wait: DurationArg) -> Call {
        self.0.drain(wait.0).into()
    }
}

#[pymethods]
impl Resolver {
    fn sync(&self) -> Call {
        self.0.sync().into()
    }
}
