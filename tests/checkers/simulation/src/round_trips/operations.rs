//! The operations that are counted. Each prepares what it needs, and then times what a user waits
//! for.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::try_join;
use keystead_client::relay::Relay;
use keystead_client::{Client, Compare, ConnectOptions, KeyRange, Op, Put, Session, Txn, Watch};
use keystead_proto::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, AuthenticateRequest,
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, StatusRequest,
    StatusResponse,
};
use keystead_proto::v3electionpb::{CampaignRequest, CampaignResponse, ResignRequest};
use keystead_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use prost::Message;
use tokio::time::{Instant, sleep};

use super::cluster::DELAY;

/// No lease expires during a run, on any machine.
const TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// The time in which a waiter joins a queue and begins to wait.
const JOINING: Duration = DELAY.saturating_mul(4);
const ROOT: &str = "root";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Put,
    /// A comparison and a put.
    Transaction,
    /// A linearizable read.
    Read,
    Grant,
    Keepalive,
    /// From the start of a put to its event.
    WatchEvent,
    /// A free lock of the Lock service.
    Lock,
    /// From the start of the holder's release until the waiter has the lock.
    LockHandover,
    /// A campaign without another candidate.
    Campaign,
    ElectionHandover,
    /// A free lock of Keystead's client, which has its session.
    ClientLock,
    ClientHandover,
    Login,
}

/// Makes calls to one member.
pub struct Caller {
    holder: Party,
    waiter: Party,
    names: Cell<u64>,
}

/// A client with its lease.
struct Party {
    client: Client,
    session: Session,
}

impl Caller {
    pub async fn connect(endpoint: String) -> Result<Self> {
        let (holder, waiter) = try_join!(Party::connect(&endpoint), Party::connect(&endpoint))?;
        Ok(Self {
            holder,
            waiter,
            names: Cell::default(),
        })
    }

    pub async fn is_on_leader(&self) -> Result<bool> {
        let status = self
            .holder
            .call("/etcdserverpb.Maintenance/Status", StatusRequest {});
        let status = StatusResponse::decode(status.await?)?;
        Ok(status
            .header
            .is_some_and(|it| it.member_id == status.leader))
    }

    pub async fn enable_authentication(&self) -> Result<()> {
        let user = AuthUserAddRequest {
            name: ROOT.into(),
            password: ROOT.into(),
            ..AuthUserAddRequest::default()
        };
        let grant = AuthUserGrantRoleRequest {
            user: ROOT.into(),
            role: ROOT.into(),
        };
        let party = &self.holder;
        party.call("/etcdserverpb.Auth/UserAdd", user).await?;
        party
            .call("/etcdserverpb.Auth/UserGrantRole", grant)
            .await?;
        party
            .call("/etcdserverpb.Auth/AuthEnable", AuthEnableRequest {})
            .await?;
        Ok(())
    }

    /// Returns the duration of `operation` on a new key. It begins `arrival` after its preparation.
    pub async fn measure(&self, operation: Operation, arrival: Duration) -> Result<Duration> {
        let Self { holder, waiter, .. } = self;
        let (client, number) = (&holder.client, self.names.replace(self.names.get() + 1));
        let name = &Bytes::from(format!("{:x}-{number}", holder.lease()));
        match operation {
            Operation::Put => timed(arrival, client.kv().put(name.clone(), "value")).await,
            Operation::Transaction => {
                let put = Op::Put(Put::new(name.clone(), "value"));
                let txn = Txn::when([Compare::missing(name.clone())]).then([put]);
                timed(arrival, client.txn(txn)).await
            }
            Operation::Read => timed(arrival, client.kv().get(name.clone())).await,
            Operation::Grant => timed(arrival, holder.grant()).await,
            Operation::Keepalive => timed(arrival, holder.keep_alive()).await,
            Operation::WatchEvent => {
                let watcher = waiter
                    .client
                    .watch(Watch::new(KeyRange::key(name.clone())))
                    .await?;
                let kv = client.kv();
                caused(arrival, kv.put(name.clone(), "value"), watcher.next()).await
            }
            Operation::Lock => timed(arrival, holder.lock(name)).await,
            Operation::LockHandover => {
                let key = holder.lock(name).await?.key;
                let unlock = holder.call("/v3lockpb.Lock/Unlock", UnlockRequest { key });
                caused(JOINING + arrival, unlock, waiter.lock(name)).await
            }
            Operation::Campaign => timed(arrival, holder.campaign(name)).await,
            Operation::ElectionHandover => {
                let leader = holder.campaign(name).await?.leader;
                let resign = holder.call("/v3electionpb.Election/Resign", ResignRequest { leader });
                caused(JOINING + arrival, resign, waiter.campaign(name)).await
            }
            Operation::ClientLock => timed(arrival, holder.client_lock(name).lock()).await,
            Operation::ClientHandover => {
                let guard = holder.client_lock(name).lock().await?;
                caused(
                    JOINING + arrival,
                    guard.unlock(),
                    waiter.client_lock(name).lock(),
                )
                .await
            }
            Operation::Login => timed(arrival, holder.log_in()).await,
        }
    }
}

impl Party {
    async fn connect(endpoint: &str) -> Result<Self> {
        let client = Client::connect(ConnectOptions::new([endpoint])).await?;
        let session = client.session(TTL).await?;
        Ok(Self { client, session })
    }

    fn lease(&self) -> i64 {
        self.session.lease()
    }

    fn client_lock(&self, name: &Bytes) -> keystead_client::Lock {
        self.client.lock(name.clone()).with_session(&self.session)
    }

    async fn grant(&self) -> Result<Bytes> {
        let request = LeaseGrantRequest {
            id: 0,
            ttl: TTL.as_secs() as i64,
        };
        self.call("/etcdserverpb.Lease/LeaseGrant", request).await
    }

    async fn keep_alive(&self) -> Result<()> {
        let request = LeaseKeepAliveRequest { id: self.lease() };
        let response = self.call("/etcdserverpb.Lease/LeaseKeepAlive", request);
        let response = LeaseKeepAliveResponse::decode(response.await?)?;
        ensure!(response.ttl > 0, "the lease is gone");
        Ok(())
    }

    async fn lock(&self, name: &Bytes) -> Result<LockResponse> {
        let request = LockRequest {
            name: name.clone(),
            lease: self.lease(),
        };
        let response = self.call("/v3lockpb.Lock/Lock", request);
        Ok(LockResponse::decode(response.await?)?)
    }

    async fn campaign(&self, name: &Bytes) -> Result<CampaignResponse> {
        let request = CampaignRequest {
            name: name.clone(),
            lease: self.lease(),
            value: Bytes::new(),
        };
        let response = self.call("/v3electionpb.Election/Campaign", request);
        Ok(CampaignResponse::decode(response.await?)?)
    }

    async fn log_in(&self) -> Result<Bytes> {
        let request = AuthenticateRequest {
            name: ROOT.into(),
            password: ROOT.into(),
        };
        self.call("/etcdserverpb.Auth/Authenticate", request).await
    }

    async fn call(&self, method: &'static str, request: impl Message) -> Result<Bytes> {
        let relay = Relay::new(&self.client, None);
        Ok(relay.write(method, &request.encode_to_vec()).await?)
    }
}

/// The duration of `call`, which begins after `arrival`.
async fn timed<T>(
    arrival: Duration,
    call: impl Future<Output = Result<T, impl Into<anyhow::Error>>>,
) -> Result<Duration> {
    sleep(arrival).await;
    let began = Instant::now();
    call.await.map_err(Into::into)?;
    Ok(began.elapsed())
}

/// The time from the start of `cause`, which begins after `arrival`, to the end of `effect`.
async fn caused<T, U>(
    arrival: Duration,
    cause: impl Future<Output = Result<T, impl Into<anyhow::Error>>>,
    effect: impl Future<Output = Result<U, impl Into<anyhow::Error>>>,
) -> Result<Duration> {
    let (_, waited) = try_join!(timed(arrival, cause), timed(Duration::ZERO, effect))?;
    Ok(waited.saturating_sub(arrival))
}
