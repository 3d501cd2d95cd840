//! A watch: the current keys, then every change, even if the connection breaks.
//!
//! Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `cargo run -p keystead-examples --bin watch`

use keystead_client::{ClientBuilder, Delete, EventKind, KeyRange, Notice, OnGap, Result, Watch};

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    let client = client.namespace("examples/watch/");
    client.delete_with(Delete::new(KeyRange::all())).await?;
    client.put("color", "red").await?;
    client.put("size", "small").await?;

    // If history is compacted while the watch is disconnected, it reports the differences. For that it remembers up to 1000 keys.
    let watcher = client
        .watch(Watch {
            state_first: true,
            on_gap: OnGap::diff(1000),
            ..Watch::new(KeyRange::all())
        })
        .await?;

    let mut done = false;
    while !done && let Some(notice) = watcher.next().await? {
        match notice {
            Notice::Reset { kvs, last, .. } => {
                for kv in kvs {
                    println!("at first {:?} is {:?}", kv.key, kv.value);
                }
                if last {
                    client.put("color", "green").await?;
                    client.delete("size").await?;
                    client.put("done", "").await?;
                }
            }
            // The changes of one revision, or the differences after missing history.
            Notice::Events { events, .. } | Notice::Diff { events, .. } => {
                for event in events {
                    match event.kind {
                        EventKind::Put => println!("{:?} is {:?}", event.kv.key, event.kv.value),
                        EventKind::Delete => println!("{:?} was deleted", event.kv.key),
                    }
                    done |= event.kv.key == "done";
                }
            }
            Notice::Disconnected { error } => eprintln!("disconnected: {error}"),
            Notice::Resumed { .. } => eprintln!("connected again, no change was missed"),
            _ => {}
        }
    }
    // Dropping the watcher ends the watch, too.
    watcher.cancel();
    client.delete_with(Delete::new(KeyRange::all())).await?;
    Ok(())
}
