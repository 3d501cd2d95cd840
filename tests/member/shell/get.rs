//! `get --stream`, which etcdctl has since 3.7.

use super::{on_each, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streamed_get_prints_the_same_as_a_plain_one() {
    on_each(async |server| {
        for put in ["put k1 a", "put k2 b", "put k3 c", "put k1 d"] {
            assert_eq!(run(server, put).await.0, 0);
        }
        for get in [
            "get k --prefix --order ASCEND",
            "get k --prefix --limit 2 -w json",
            "get k --prefix --rev 3 --keys-only -w fields",
            "get k1 --print-value-only",
            "get missing -w json",
        ] {
            let plain = run(server, get).await;
            assert_eq!(plain.0, 0, "{plain:?}");
            assert_eq!(run(server, &format!("{get} --stream")).await, plain);
        }
        let sorted = run(server, "get k --prefix --stream --order DESCEND").await;
        assert!(sorted.2.contains("custom sort orders"), "{sorted:?}");
    })
    .await;
}
