//! Every method of `bindings/api.toml`: how to call it, or why it has no deadline.

use std::num::NonZeroU32;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;

use crate::{
    Access, Alarm, AlarmKind, Change, ClaimedItem, Client, Compact, Endpoint, Isolation, KeyRange,
    Leadership, LockGuard, Op, Permission, Put, Range, Register, Registration, Result, Scan, Txn,
    Watch,
};

/// Longer than the deadline, so that the loss of a session ends no call.
pub(super) const TTL: Duration = Duration::from_secs(60);
/// The timeout of the methods that take one.
pub(super) const WAIT: Duration = Duration::from_secs(2);
const PERMITS: NonZeroU32 = NonZeroU32::new(2).expect("it is not zero");

/// What a method does, which decides when and how it must fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// It reads, or does so first.
    Read,
    /// One write, which a member without a leader refuses.
    Write,
    /// Any other requests.
    Steps,
    /// It asks once whether something is free.
    Try,
    /// It waits for [`WAIT`].
    Wait,
    /// It continues in the background.
    Release,
}

type Call = LocalBoxFuture<'static, Result<()>>;

pub(super) struct Method {
    /// The methods of the bindings that make this call.
    pub names: &'static str,
    pub class: Class,
    /// Creates what the call needs, with a key that no other caller uses.
    pub prepare: fn(Client, String) -> LocalBoxFuture<'static, Result<Call>>,
}

/// A row is `names: class [the object "it"] => call;`.
macro_rules! methods {
    (|$client:ident, $key:ident, $it:ident| $($names:literal: $class:ident $([$object:expr])? => $call:expr;)+) => {
        &[$(Method {
            names: $names,
            class: Class::$class,
            prepare: |$client, $key| Box::pin(async move {
                let _ = &$key;
                $(let $it = $object.await?;)?
                Ok(async move { $call.await.map(drop) }.boxed_local())
            }),
        }),+]
    };
}

pub(super) const METHODS: &[Method] = methods! { |c, k, it|
    "Client.get": Read => c.get(k);
    "Client.range": Read => c.range(Range::new(KeyRange::key(k)));
    "Client.scan Scan.pages": Read => c.scan(Scan::new(KeyRange::prefix(k))).next_batch();
    "Client.put": Write => c.put(k, "");
    "Client.delete": Write => c.delete(k);
    "Client.txn": Write => c.txn(write(k));
    "Client.txn": Steps => c.once(write(k)).run();
    "Client.update": Read => c.update(k, |_| Change::Delete);
    "Client.update_and_get": Read => c.update_and_get(k, |_| Change::Delete);
    "Client.stm Stm.get": Read => c.stm(Isolation::default(), async |it| it.get("k").await);
    "Stm.range": Read => c.stm(Isolation::default(), async |it| it.range(keys()).await);
    "Client.compact": Write => c.compact(Compact { revision: 1, physical: false });
    "Client.watch": Read => c.watch(Watch::new(keys()));
    "Client.session": Steps => c.session(TTL);
    "Client.lease": Write => c.grant(TTL);
    "Client.keep_alive Lease.keep_alive": Steps => c.keep_alive_once(1);
    "Client.time_to_live Lease.time_to_live": Read => c.time_to_live(1);
    "Client.revoke Lease.revoke": Write => c.revoke(1);
    "Client.lock Lock.lock Lock.acquire": Wait => c.lock(k).with_ttl(TTL).lock_within(WAIT);
    "Client.try_lock Lock.try_lock": Try => c.lock(k).with_ttl(TTL).try_lock();
    "Client.register": Steps => c.register(k, Endpoint::new("a:1"));
    "Client.resolve": Read => c.resolve(k);
    "Client.services": Read => c.services(k);
    "Client.cache": Read => c.cache(keys());
    "Client.config": Read => c.config(k, |it| String::from_utf8(it.into())).with_default(String::new());
    "Client.leases": Read => c.leases();
    "Client.locks Lock.locked": Read => c.locks(k);
    "Client.jobs": Read => c.jobs(k);
    "Client.ready": Read => c.ready_within(WAIT);
    "Client.sync_endpoints": Read => c.sync_endpoints();
    "Watch.request_progress": Read [c.watch(Watch::new(keys()))] => it.request_progress();
    "Session.put": Write [c.session(TTL)] => it.put_ephemeral(k, "");
    "Session.close": Release [c.session(TTL)] => it.close();
    "Guard.put Leadership.put ClaimedItem.put": Write [lock(&c, k)] => it.put("k", "");
    "Guard.txn Leadership.txn ClaimedItem.txn": Write [lock(&c, k)] => it.txn(write("k".into()));
    "Guard.unlock Lock.release": Release [lock(&c, k)] => it.unlock();
    "Election.campaign": Wait => c.election(k).try_campaign_for("", WAIT);
    "Election.leader": Read => c.election(k).leader();
    "Leadership.proclaim": Write [lead(&c, k)] => it.proclaim("");
    "Leadership.resign": Release [lead(&c, k)] => it.resign();
    "RwLock.read": Wait => c.rwlock(k).try_read_for(WAIT);
    "RwLock.write": Wait => c.rwlock(k).try_write_for(WAIT);
    "RwLock.try_read": Try => c.rwlock(k).try_read();
    "RwLock.try_write": Try => c.rwlock(k).try_write();
    "Semaphore.acquire": Wait => c.semaphore(k, PERMITS).try_acquire_for(WAIT);
    "Semaphore.try_acquire": Try => c.semaphore(k, PERMITS).try_acquire();
    "Barrier.hold": Write => c.barrier(k).hold();
    "Barrier.release": Write => c.barrier(k).release();
    "Barrier.wait": Wait => c.barrier(k).wait_within(WAIT);
    "Queue.enqueue": Write => c.queue("q").enqueue(k);
    "Queue.dequeue": Wait => c.queue("q").dequeue_within(WAIT);
    "Queue.claim": Wait => c.queue("q").claim_within(WAIT);
    "Queue.claim": Try => c.queue("q").claim_within(Duration::ZERO);
    "Queue.length": Read => c.queue("q").length();
    "ClaimedItem.ack": Release [claim(&c, k)] => it.ack();
    "ClaimedItem.retry": Release [claim(&c, k)] => it.retry(WAIT);
    "ClaimedItem.unlock": Release [claim(&c, k)] => it.unlock();
    "Registration.withdraw": Release [register(&c, k)] => it.withdraw();
    "Registration.drain": Release [register(&c, k)] => it.drain(WAIT);
    "Cache.sync Cache.get_linearizable Resolver.sync": Read [c.cache(keys())] => it.sync();
    "Cache.reach": Read [c.cache(keys())] => it.reach(i64::MAX);
    "Maintenance.disarm": Steps => c.disarm(Alarm { member_id: 1, kind: AlarmKind::NoSpace });
    "Maintenance.save_snapshot": Read => async { c.snapshot().await?.next().await };
    "Maintenance.status": Read => c.status();
    "Maintenance.defragment": Steps => c.defragment();
    "Maintenance.hash": Read => c.hash(0);
    "Maintenance.alarms": Read => c.alarms();
    "Maintenance.move_leader": Write => c.move_leader(1);
    "Cluster.members": Read => c.members();
    "Cluster.add_member": Write => c.add_member(vec![k], false);
    "Cluster.update_member": Write => c.update_member(1, vec![k]);
    "Cluster.remove_member": Write => c.remove_member(1);
    "Cluster.promote_member": Steps => c.promote_member(1);
    "Auth.add_user": Write => c.add_user(k, "p");
    "Auth.grant_permission": Write => c.grant_permission(k, Permission { access: Access::Read, keys: keys() });
    "Auth.revoke_permission": Write => c.revoke_permission(k, keys());
    "Auth.enable": Write => c.enable_auth();
    "Auth.disable": Write => c.disable_auth();
    "Auth.status": Read => c.auth_status();
    "Auth.delete_user": Write => c.delete_user(k);
    "Auth.user": Read => c.user(k);
    "Auth.users": Read => c.users();
    "Auth.change_password": Write => c.change_password(k, "p");
    "Auth.grant_role": Write => c.grant_role(k, "r");
    "Auth.revoke_role": Write => c.revoke_role(k, "r");
    "Auth.add_role": Write => c.add_role(k);
    "Auth.delete_role": Write => c.delete_role(k);
    "Auth.role": Read => c.role(k);
    "Auth.roles": Read => c.roles();
};

pub(super) const WITHOUT_DEADLINE: [&str; 3] = [
    // They have limits of their own: a job's period, and a second for closing.
    "Client.job Client.close Candidate.close",
    // They wait for events or for the application.
    "Watch.next Watch.next_batch Watch.events Watch.on_event Session.lost Session.on_lost
     Lock.run_in_thread Guard.lost Guard.on_lost Guard.run_in_thread Election.lead
     Leadership.lost Leadership.on_lost Leadership.run_in_thread LeaderObserver.next
     ClaimedItem.lost ClaimedItem.on_lost ClaimedItem.run_in_thread Registration.changed
     Resolver.changed CacheSubscription.next Job.run_in_thread",
    // They wait for no response.
    "Client.rwlock Client.semaphore Client.barrier Client.queue Client.election
     Client.maintenance Client.cluster Client.auth Client.endpoints Client.at Client.namespace
     Client.with_options Client.closed Client.aio Client.sync Client.connection_status Watch.lag
     Watch.cancel Stm.put Stm.delete Session.lease Session.ttl Session.state Session.remaining
     Lease.id Lock.owned Lock.guard Guard.fencing_token Guard.key Guard.lease Guard.state
     Guard.held Guard.check Election.observe Leadership.term Leadership.fencing_token
     Leadership.key Leadership.lease Leadership.state Leadership.held Leadership.check
     LeaderObserver.close ClaimedItem.value ClaimedItem.id ClaimedItem.deliveries
     ClaimedItem.fencing_token ClaimedItem.key ClaimedItem.lease ClaimedItem.state
     ClaimedItem.held ClaimedItem.check Registration.key Registration.state Registration.failure
     Resolver.endpoints Resolver.pick Resolver.report_failure Resolver.close Resolver.error
     Cache.get Cache.range Cache.lag Cache.subscribe Cache.close Cache.error Cache.snapshot
     Cache.keys Cache.values Cache.items CacheSubscription.cancel Candidate.active Candidate.error Candidate.leads
     Candidate.stop LiveConfig.current LiveConfig.error LiveConfig.close",
];

fn keys() -> KeyRange {
    KeyRange::prefix("keys/")
}

fn write(key: String) -> Txn {
    Txn::when([]).then([Op::Put(Put::new(key, ""))])
}

pub(super) async fn lock(client: &Client, name: String) -> Result<LockGuard> {
    client.lock(name).with_ttl(TTL).lock().await
}

async fn lead(client: &Client, name: String) -> Result<Leadership> {
    client.election(name).with_ttl(TTL).campaign("").await
}

async fn claim(client: &Client, name: String) -> Result<ClaimedItem> {
    let queue = client.queue(name).with_ttl(TTL);
    queue.enqueue("").await?;
    queue.claim().await
}

async fn register(client: &Client, name: String) -> Result<Registration> {
    client
        .register_with(Register {
            service: name.into(),
            endpoint: Endpoint::new("a:1"),
            ttl: TTL,
        })
        .await
}
