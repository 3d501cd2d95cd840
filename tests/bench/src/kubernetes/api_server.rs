//! The requests of a Kubernetes API server. Like the real one, it has a connection for each kind of
//! object, and makes every write a transaction that compares the mod revision.

use std::convert::Infallible;
use std::rc::Rc;

use anyhow::{Result, ensure};
use bytes::Bytes;
use keystead_proto::etcdserverpb::request_op::Request as Operation;
use keystead_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseGrantResponse, PutRequest,
    RangeRequest, TxnResponse,
};
use prost::Message;

use super::conditional::{if_unchanged, mod_revision};
use super::measured::Call;
use super::objects::{Kind, Objects};
use super::watch;
use crate::pages;
use crate::wire::{Connection, Rpc, Server, frame};

/// One API server. Clones share its connections.
#[derive(Clone)]
pub struct ApiServer {
    pub objects: Rc<Objects>,
    connections: Rc<[Connection]>,
    rpcs: Rc<Rpcs>,
}

struct Rpcs {
    range: Rpc,
    txn: Rpc,
    compact: Rpc,
    grant: Rpc,
    watch: Rpc,
}

impl ApiServer {
    pub async fn connect(server: Server, objects: Rc<Objects>) -> Result<ApiServer> {
        let mut connections = Vec::new();
        for _ in Kind::ALL {
            connections.push(Connection::open_with_pings(server).await?);
        }
        let rpcs = Rpcs {
            range: Rpc::new(server, "/etcdserverpb.KV/Range")?,
            txn: Rpc::new(server, "/etcdserverpb.KV/Txn")?,
            compact: Rpc::new(server, "/etcdserverpb.KV/Compact")?,
            grant: Rpc::new(server, "/etcdserverpb.Lease/LeaseGrant")?,
            watch: Rpc::new(server, "/etcdserverpb.Watch/Watch")?,
        };
        Ok(ApiServer {
            objects,
            connections: connections.into(),
            rpcs: Rc::new(rpcs),
        })
    }

    /// Writes a new version of an object. If `is_stale`, the first attempt conflicts, as after a
    /// read from a cache that was behind.
    pub async fn update(&self, kind: Kind, number: usize, is_stale: bool) -> Result<()> {
        if is_stale {
            self.objects.revision(kind, number).set(-1);
        }
        self.write(kind, number, || self.put(kind, number, 0)).await
    }

    /// Deletes an object and creates it again.
    pub async fn replace(&self, kind: Kind, number: usize) -> Result<()> {
        let delete = || {
            Operation::RequestDeleteRange(DeleteRangeRequest {
                key: kind.key(number),
                ..Default::default()
            })
        };
        self.write(kind, number, delete).await?;
        self.objects.revision(kind, number).set(0);
        self.update(kind, number, false).await
    }

    pub async fn create_event(&self) -> Result<()> {
        let number = fastrand::usize(..);
        let put = self.put(Kind::Event, number, self.objects.event_lease.get());
        let response = self.txn(Kind::Event, number, 0, put).await?;
        ensure!(response.succeeded, "a new event already exists");
        Ok(())
    }

    /// Grants the lease for the next events.
    pub async fn renew_event_lease(&self, ttl_secs: u32) -> Result<()> {
        let request = LeaseGrantRequest {
            ttl: ttl_secs.into(),
            ..Default::default()
        };
        let response = self.call(Kind::Event, &self.rpcs.grant, &request).await?;
        let granted = LeaseGrantResponse::decode(response)?;
        self.objects.event_lease.set(granted.id);
        Ok(())
    }

    pub async fn get(&self, kind: Kind, number: usize) -> Result<()> {
        let request = RangeRequest {
            key: kind.key(number),
            ..Default::default()
        };
        self.call(kind, &self.rpcs.range, &request).await?;
        Ok(())
    }

    /// Lists all objects of a kind, and notes their revisions.
    pub async fn list(&self, kind: Kind) -> Result<()> {
        let objects = &self.objects;
        objects.listing.set(Some(objects.newest.get()));
        let revision = pages::list(
            &mut self.connection(kind),
            &self.rpcs.range,
            kind.prefix().as_bytes(),
            |page, took| {
                objects.measured.record(Call::Page, took);
                for kv in &page.kvs {
                    objects.found(kind, &kv.key, kv.mod_revision);
                }
            },
        )
        .await?;
        objects.listing.set(None);
        self.note_revision(revision);
        Ok(())
    }

    pub async fn compact(&self, revision: i64) -> Result<()> {
        let request = CompactionRequest {
            revision,
            physical: false,
        };
        self.call(Kind::Lease, &self.rpcs.compact, &request).await?;
        Ok(())
    }

    /// Begins to watch a kind. Returns the work of receiving its events.
    pub async fn watch(
        &self,
        kind: Kind,
    ) -> Result<impl Future<Output = Result<Infallible>> + use<>> {
        let mut stream = self.connection(kind).stream(&self.rpcs.watch).await?;
        watch::create(&mut stream, kind).await?;
        Ok(watch::receive(stream, self.objects.clone()))
    }

    /// Repeats a write until the object is unchanged. Each conflict returns the object, and so the
    /// revision for the next attempt.
    async fn write(&self, kind: Kind, number: usize, write: impl Fn() -> Operation) -> Result<()> {
        let known = self.objects.revision(kind, number);
        loop {
            let response = self.txn(kind, number, known.get(), write()).await?;
            known.set(mod_revision(&response));
            if response.succeeded {
                return Ok(());
            }
        }
    }

    fn put(&self, kind: Kind, number: usize, lease: i64) -> Operation {
        Operation::RequestPut(PutRequest {
            key: kind.key(number),
            value: self.objects.value(kind, number),
            lease,
            ..Default::default()
        })
    }

    async fn txn(
        &self,
        kind: Kind,
        number: usize,
        revision: i64,
        write: Operation,
    ) -> Result<TxnResponse> {
        let request = if_unchanged(kind.key(number), revision, write);
        let response = TxnResponse::decode(self.call(kind, &self.rpcs.txn, &request).await?)?;
        self.note_revision(mod_revision(&response));
        Ok(response)
    }

    fn note_revision(&self, revision: i64) {
        let newest = &self.objects.newest;
        newest.set(newest.get().max(revision));
    }

    async fn call(&self, kind: Kind, rpc: &Rpc, request: &impl Message) -> Result<Bytes> {
        self.connection(kind).call(rpc, frame(request)).await
    }

    fn connection(&self, kind: Kind) -> Connection {
        self.connections[kind as usize].clone()
    }
}
