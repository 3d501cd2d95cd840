//! The watch with which an API server fills its cache of one kind.

use std::convert::Infallible;
use std::rc::Rc;

use anyhow::{Context, Result, ensure};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use prost::Message;

use super::measured::Call;
use super::objects::{Kind, Objects, age};
use crate::pages::prefix_end;
use crate::wire::{Stream, frame};

/// Creates the watcher on a new stream, and waits until the server confirms it.
pub async fn create(stream: &mut Stream, kind: Kind) -> Result<()> {
    let create = WatchCreateRequest {
        key: kind.prefix().into(),
        range_end: prefix_end(kind.prefix().as_bytes()),
        prev_kv: true,
        progress_notify: true,
        ..Default::default()
    };
    stream.send(frame(&WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    }))?;
    ensure!(
        next(stream).await?.created,
        "the server did not confirm a watcher"
    );
    Ok(())
}

/// Records the delay of each event. Returns only if the watch fails.
pub async fn receive(mut stream: Stream, objects: Rc<Objects>) -> Result<Infallible> {
    loop {
        for event in next(&mut stream).await?.events {
            let kv = event.kv.context("an event has no key")?;
            ensure!(
                kv.version == 1 || event.prev_kv.is_some(),
                "an event lacks the previous value"
            );
            if let Some(delay) = age(&kv.value) {
                objects.measured.record(Call::Watch, delay);
            }
        }
    }
}

async fn next(stream: &mut Stream) -> Result<WatchResponse> {
    let response = WatchResponse::decode(stream.next().await?.context("a watch ended")?)?;
    ensure!(
        !response.canceled,
        "the server cancelled a watcher; is the rate too high for it?"
    );
    Ok(response)
}
