//! A list in an imported file replaces the stored list whole. On Keystead and on etcd.

use keystead_history::{Error, Import, read_file};
use keystead_tests::Deployment;

use super::{connect, contents, ok, on_each, save_as};

#[tokio::test]
async fn an_item_inherits_nothing_from_a_removed_one() {
    on_each(&[], async |server| {
        save_as(server, "old.yml", "u: [{name: operator, admin: true}, {name: guest}]");
        save_as(server, "new.yml", "u: [{name: guest}]");
        assert_eq!(
            ok(server, "import old.yml; import new.yml").await,
            "delete  u[0]/admin\nupdate  u[0]/name\ndelete  u[1]/name\nChanged 3 keys at revision 3\n"
        );
        assert_eq!(contents(server, "u").await, "u[0]/name guest");
    })
    .await;
}

#[tokio::test]
async fn only_the_lists_of_the_file_are_replaced() {
    let long = format!("u: [{}]", "a,".repeat(250));
    #[rustfmt::skip]
    let table = [
        ("f.yml", "u: [a, b]", "u: []", "u"),
        ("f.yml", "u: [a, b]", "u:", "u"),
        ("f.yml", "u: []", "u: [a]", "u[0] a"),
        ("f.yml", "u: [[a, b], c]", "u: [[a]]", "u[0][0] a"),
        ("f.yml", "u: [a, b, c]", "u: [{}, b]", "u[1] b"),
        ("f.yml", "u: [a, b]", "u[0]: b", "u[0] b"),
        ("f.yml", &long, "u: [b]", "u[0] b"),
        ("f.yml", "u2: [a]\nu[1x]: b\nv: [c]", "u: [d]", "u2[0] a u[0] d u[1x] b v[0] c"),
        ("f.toml", "[[t.u]]\na = 1\n[[t.u]]\nb = 2", "[[t.u]]\nb = 2", "t/u[0]/b 2"),
        ("f.properties", "u[0].a=1\nu[1].b=2", "u[0].b=2", "u[0].b 2"),
        ("f.properties", "p[404]=a", "p[500]=b", "p[404] a p[500] b"),
        ("export", "prefix: ''\nkeys: {'u[1]': a}", "prefix: ''\nkeys: {'u[0]': b}", "u[0] b u[1] a"),
    ];
    on_each(&[], async |server| {
        for (number, (name, old, new, expected)) in table.iter().enumerate() {
            let prefix = format!("case{number}/");
            for text in [old, new] {
                save_as(server, name, text);
                ok(server, &format!("import {name} --prefix {prefix}")).await;
            }
            let stored = contents(server, &prefix).await;
            assert_eq!(stored.replace(&prefix, ""), *expected, "{old} to {new}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_concurrent_addition_to_a_list_stops_the_import() {
    on_each(&[], async |server| {
        let client = &connect(server);
        let (file, _) = read_file("f.yml", b"u: [{name: guest}]", None).expect("valid");
        let plan = Import::default().plan(client, file).await.expect("a plan");
        ok(server, "put u[0]/admin true").await;
        let outcome = plan.apply(client, false).await;
        assert!(
            matches!(outcome, Err(Error::Conflict { written: 0 })),
            "{outcome:?}"
        );
    })
    .await;
}

#[tokio::test]
async fn a_list_may_span_the_revisions_of_a_split_import() {
    on_each(&["--max-txn-ops=10"], async |server| {
        for item in ["a,", "b,"] {
            save_as(server, "f.yml", format!("u: [{}]", item.repeat(30)));
            let report = ok(server, "import f.yml --split").await;
            assert!(report.contains("Changed 30 keys between"), "{report}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_user_with_permission_for_single_keys_imports_no_list() {
    let site = Deployment::reference(1).await;
    for key in ["u[0]", "v"] {
        site.run(&format!("role grant-permission user-app readwrite {key}"));
    }
    let import = |text: &str| {
        std::fs::write(site.path("f.yml"), text).expect("written");
        site.try_run("--profile cluster/app import cluster/f.yml")
    };
    let refused = import("u: [a]").expect_err("other items may exist");
    assert!(refused.contains("grant it on the prefix"), "{refused}");
    import("v: a").expect("it has no list");
}
