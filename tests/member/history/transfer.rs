//! `export` and `import`, on Keystead and on etcd.

use std::fs;

use super::{contents, fails, ok, on_each};

const FILE: &str = r#"{
  "prefix": "a/",
  "keys": {
    "a/binary": {"base64": "AP8="},
    "a/lines": [
      "grün\r",
      "two"
    ],
    "a/\\xff": ""
  }
}
"#;

#[tokio::test]
async fn a_file_from_windows_is_imported_and_exported_as_it_was() {
    on_each(&[], async |server| {
        let text = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
        let bytes = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        fs::write(server.directory().join("a.json"), bytes).expect("a file");
        let granted = ok(server, "lease grant 600").await;
        let lease = granted.split(' ').nth(1).expect("an id");
        ok(
            server,
            &format!("put a/leased v --lease {lease}; put a/lines old; put a/extra v; put b v"),
        )
        .await;
        let preview = ok(server, "import a.json --prune --dry-run").await;
        assert!(
            preview.ends_with("Would change 4 keys, 1 kept\n"),
            "{preview}"
        );
        ok(server, "import a.json").await;
        assert_eq!(contents(server, "a/extra").await, "a/extra v");
        let pruned = ok(server, "import a.json --prune").await;
        assert!(
            pruned.ends_with("Changed 1 key at revision 7, 1 kept, 3 already as wanted\n"),
            "{pruned}"
        );
        assert_eq!(ok(server, "export a/").await, FILE);
        assert_eq!(contents(server, "b").await, "b v");
        assert!(
            ok(server, "export a/ --rev 5")
                .await
                .contains(r#""a/lines": "old""#)
        );

        ok(server, "import a.json --prefix copy/").await;
        assert_eq!(
            ok(server, "export copy/").await,
            FILE.replace("a/", "copy/")
        );
        fs::write(server.directory().join("all.json"), r#"{"keys": {}}"#).expect("a file");
        fails(server, "import all.json", "add --format export").await;
        fails(
            server,
            "import all.json --format export --prune",
            "add --prefix",
        )
        .await;
        let whole = r#"{"prefix": "", "keys": {}}"#;
        fs::write(server.directory().join("whole.json"), whole).expect("a file");
        fails(server, "import whole.json --prune", "--raw-prefix").await;
        ok(server, "import whole.json --prune --raw-prefix --dry-run").await;
        fs::write(server.directory().join("app.toml"), "[db]\nport = 5432").expect("written");
        fails(server, "import app.toml --prune", "add --prefix").await;
        fails(
            server,
            "import app.toml --prune --prefix=",
            "an empty prefix",
        )
        .await;
        ok(server, "import app.toml --prune --prefix copy/").await;
        assert_eq!(contents(server, "copy/").await, "copy/db/port 5432");
        let dump = ok(server, "get copy/ --prefix -w json").await;
        fs::write(server.directory().join("dump"), dump).expect("written");
        ok(server, "import dump --prefix old/").await;
        assert_eq!(contents(server, "old/").await, "old/copy/db/port 5432");
        ok(server, "put copy/extra 1").await;
        ok(server, "import dump --prune --prefix copy/").await;
        fs::write(server.directory().join("reply"), "404: Not Found").expect("written");
        fails(server, "import reply --prune --prefix copy/", "--format").await;
        assert_eq!(contents(server, "copy/").await, "copy/db/port 5432");
        fails(server, "import missing.json", "missing.json").await;
    })
    .await;
}
