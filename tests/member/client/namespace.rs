//! A client with a namespace reads and changes only the keys below its prefix, with every method.

use keystead_client::{
    Change, Compare, Delete, Expected, KeyRange, Op, OpResult, Put, Range, Scan, Swap, Txn,
};

use super::{client, on_each};

#[tokio::test]
async fn every_method_is_limited_to_the_namespace() {
    on_each(async |server| {
        let all = client(server);
        for key in ["a", "app", "app/", "app0", "z"] {
            all.put(key, "outside").await.expect("a put");
        }
        all.delete("app/").await.expect("a delete");
        let app = all.namespace("app/");
        app.put("k", "1").await.expect("a put");
        assert_eq!(
            all.get("app/k")
                .await
                .expect("a get")
                .expect("it exists")
                .value,
            "1"
        );
        assert_eq!(
            app.get("k").await.expect("a get").expect("it exists").key,
            "k"
        );
        assert_eq!(app.get("a").await, Ok(None));
        let range = app
            .range(Range::new(KeyRange::all()))
            .await
            .expect("a range");
        assert_eq!((range.kvs.len(), &range.kvs[0].key[..]), (1, &b"k"[..]));
        let mut scan = app.scan(Scan::new(KeyRange::from_key("")));
        assert_eq!(
            scan.next().await.expect("a key").expect("it exists").key,
            "k"
        );
        assert_eq!(scan.next().await, Ok(None));
        let swap = Swap {
            key: "k".into(),
            expected: Expected::Value("1".into()),
            change: Change::Put("2".into()),
        };
        assert!(
            app.compare_and_swap(swap)
                .await
                .expect("a response")
                .succeeded
        );
        let txn = Txn::when([Compare::present("k"), Compare::missing("a")]).then([
            Op::Put(Put {
                prev_kv: true,
                ..Put::new("k", "3")
            }),
            Op::Range(Range::new(KeyRange::prefix("k"))),
        ]);
        let response = app.txn(txn).await.expect("a txn");
        let [OpResult::Put(put), OpResult::Range(read)] = &response.results[..] else {
            panic!("{response:?}");
        };
        assert_eq!(put.prev_kv.as_ref().map(|kv| &kv.key[..]), Some(&b"k"[..]));
        assert_eq!(read.kvs[0].key, "k");
        let inner = app.namespace("k");
        assert_eq!(
            inner.get("").await.expect("a get").expect("it exists").key,
            ""
        );
        let all_keys = Delete {
            prev_kv: true,
            ..Delete::new(KeyRange::all())
        };
        let removed = app.delete_with(all_keys).await.expect("a delete");
        assert_eq!(
            (removed.deleted, &removed.prev_kvs[0].key[..]),
            (1, &b"k"[..])
        );
        let remaining = all
            .range(Range::new(KeyRange::all()))
            .await
            .expect("a range");
        assert_eq!(remaining.count, 4, "keys outside the namespace must remain");
    })
    .await;
}
