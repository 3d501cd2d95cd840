//! The rules of `import`. tests/ecosystem/docs/test_import_formats.py compares with the reference
//! readers.

use super::*;

/// The keys and then the warnings, or the error.
fn read(name: &str, bytes: impl AsRef<[u8]>, format: Option<Format>) -> Result<String, String> {
    let (file, warnings) = read_file(name, bytes.as_ref(), format).map_err(|it| it.to_string())?;
    let text = String::from_utf8_lossy;
    let keys = file
        .keys
        .iter()
        .map(|(key, value)| format!("{}={}", text(key), text(value)));
    Ok(Vec::from_iter(keys.chain(warnings)).join(" "))
}

#[rustfmt::skip]
const FILES: &[(&str, &str, &str)] = &[
    ("a.yml", "a:\n  b: [1.10, 007, {c: no}]\n  d: ${HOME}é\n", "a/b[0]=1.10 a/b[1]=007 a/b[2]/c=no a/d=${HOME}é"),
    ("a.YAML", "---\na: ~\nb: []\nc: {}\nd: {'[x.y]': 'null'}\n---\n", "a= b= d[x.y]=null"),
    ("-", "a: &a {b: 1, c: 2}\nd: {<<: *a, b: 3}", "a/b=1 a/c=2 d/b=3 d/c=2"),
    ("a.json", "// Note\n{\"a\": {\"b\": [1.10, null, true,]}}", "a/b[0]=1.10 a/b[1]= a/b[2]=true"),
    ("a.toml", "[a]\nb = 1.10\n[[c]]\nd = '''\nx\ny'''", "a/b=1.10 c[0]/d=x\ny"),
    (".env.local", "A=1\nexport A=$HOME # Note\nB=\"x\ny\"\nC=", "A=$HOME B=x\ny C="),
    ("a.properties", "a.b=1\na.b : é\\\n  \\ud83d\\ude00", "a.b=é😀"),
    ("export.env", "prefix: ''\nkeys: {a: [b, c]}", "a=b\nc"),
    ("application.yml", "a: {'[/b]': c}", "a[/b]=c line 1: the Spring starter reads a slash in a name as a dot"),
    ("-", r#"[{"key": "a/", "flags": 0, "value": ""}, {"key": "a/b", "flags": 7, "value": "eA=="}]"#,
     "a/b=x Consul's flags are dropped from 1 of the keys"),
    ("a.json", r#"{"header": {}, "kvs": [{"key": "YQ==", "value": "eA=="}, {"key": "Yg=="}, {"key": "Yw==", "lease": 5}]}"#,
     "a=x b= keys with a lease are skipped: 1"),
];

#[test]
fn a_file_gives_the_same_keys_however_it_was_saved() {
    for (name, text, expected) in FILES {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf_16 =
            |unit: fn(u16) -> [u8; 2]| Vec::from_iter(windows.encode_utf16().flat_map(unit));
        let [little, big] = [utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)];
        for bytes in [text.as_bytes(), windows.as_bytes(), &little, &big] {
            assert_eq!(read(name, bytes, None).as_deref(), Ok(*expected));
        }
    }
}

#[test]
fn only_properties_may_be_latin_1() {
    let [properties, env] = ["a.properties", "a.env"].map(|it| read(it, b"\na=\xe9", None));
    assert!(
        properties
            .expect("valid")
            .starts_with("a=é the file is not UTF-8")
    );
    assert!(
        env.expect_err("invalid")
            .starts_with("line 2: the file is neither")
    );
}

#[test]
fn an_explicit_format_overrides_the_name_and_the_shape() {
    for (format, expected) in [
        ("yaml", "keys/a=b"),
        ("export", "a=b"),
        ("properties", "keys={a: b}"),
    ] {
        assert_eq!(
            read("a.toml", "keys: {a: b}", format.parse().ok()).as_deref(),
            Ok(expected)
        );
    }
}

#[test]
fn exports_and_dumps_are_not_flattened_as_json() {
    for text in [
        r#"{"prefix": "", "keys": {"a": "x"}}"#,
        r#"{"header": {}, "kvs": [{"key": "YQ==", "value": "eA=="}]}"#,
        r#"[{"key": "a", "flags": 0, "value": "eA=="}]"#,
    ] {
        assert_eq!(read("-", text, Some(Format::Json)).as_deref(), Ok("a=x"));
    }
}

#[test]
fn a_refusal_has_its_cause_and_line_but_no_value() {
    let deep = "[".repeat(100_000);
    let repeated = format!("{{\"{}\": [{}0]}}", "a".repeat(1 << 20), "0,".repeat(64));
    #[rustfmt::skip]
    let table = [
        ("a.yml", "a: 1\na: secret", "line 2: the key `a` occurs twice, first at line 1"),
        ("a.yml", "a/b: 1\na:\n  b: secret", "line 3: the key \"a/b\" occurs twice, first at line 1"),
        ("a.json", "{\"a\": {},\n\"a\": {}}", "line 2: the key \"a\" occurs twice, first at line 1"),
        ("a.toml", "[a]\n[b]\na = 1\n[a]", "line 4: the key \"a\" occurs twice, first at line 1"),
        ("a.toml", "[[a]]\nb = 1\n[[a]]\nb = 1\n'b' = 'secret'", "line 5: the key \"b\" occurs twice, first at line 4"),
        ("a.yml", "a: 1\n---\nb: 2", "line 3: a second document"),
        ("a.properties", "a=1\n#---\na=2", "line 2: a second document"),
        ("a.yml", "a: 1\n---\nb: 2", "--key KEY"),
        ("a.properties", "a=1\n#---\na=2", "--key KEY"),
        ("a.yml", "[db]\nport = 1", "line 2: did not find expected"),
        ("a.yml", "- a", "line 1: expected a map of keys, but found a list"),
        ("a.toml", "\na = secret", "line 2: "),
        ("a.json", "{\n\"a\": \"C:\\secret\"}", "line 2: "),
        ("a.env", "\nA='secret\n", "line 2: the quote is not closed"),
        ("a.env", "A='a'secret", "line 1: text follows"),
        ("a.env", "A=1\nsecret\nB=2", "line 2: no `=`"),
        ("a.env", "A: secret", "line 1: expected NAME=VALUE"),
        ("a.env", "A=1\n\u{feff}B=2", "line 2: the key has the invisible character U+FEFF"),
        ("a.env", "A\0=\0", "line 1: the file has a NUL byte"),
        ("a.env", "# Nothing", "no keys"),
        ("a.properties", "\na=C:\\users\\secret", "line 2: a `\\u` escape"),
        ("a.properties", "=secret", "line 1: the key is empty"),
        ("-", "A=secret", "--format"),
        ("-", "A=secret: b", "--format"),
        ("-", "", "no keys"),
        ("a.yml", "prefix: a/\nkeys: {a/b: 1}", "if the file is not an export"),
        ("a.yml", "keys:\na/b: c\na/d: e", "if the file is not an export"),
        ("a.yml", "keys: {maps: secret, signing: [old, new]}", "add --format export; if the file is not an export, add"),
        ("a.json", r#"{"keys": {"a": "secret"}}"#, "add --format export"),
        ("-", r#"[{"key": "a", "value": "secret"}]"#, "--format consul"),
        ("a.yml", "prefx: a/\nkeys: {a/b: c}", "unknown field `prefx`"),
        ("-", "[{\"key\": \"a\", \"flags\": 0,\n\"value\": \"secret!\"}]", "line 2: the value is not base64"),
        ("-", r#"{"header": {}, "kvs": [], "more": true}"#, "--limit"),
        ("-", r#"{"header": {}, "kvs": [{"key": "YQ=="}]}"#, "--keys-only"),
        ("a.json", &deep, "nesting"),
        ("a.yml", &deep, "128 levels"),
        ("a.toml", &format!("a = {deep}"), "recurs"),
        ("a.toml", &format!("{0}b = {{{0}b = 1}}", "a.".repeat(50)), "80 levels"),
        ("a.yml", "a:\n\tb: 1", "not tabs"),
        ("a.toml", "a\u{a0}= 1", "no-break space"),
        ("a.conf", "server {\n    listen 80;\n}", "--key KEY"),
        ("a.json", "```json\n{}\n```", "Markdown"),
        ("a.json", &repeated, "exceed 64 MiB"),
    ];
    for (name, text, expected) in table {
        let error = read(name, text, None).expect_err(expected);
        assert!(
            error.contains(expected) && !error.contains("secret"),
            "{expected}: {error}"
        );
    }
}

#[test]
fn a_whole_file_is_validated_by_the_rules_of_its_format() {
    #[rustfmt::skip]
    let table = [
        ("a.yml", "k", "---\n---\na: !Ref b\n---\n- c\n---\na/b: 1\na: {b: 2}", Ok(0)),
        ("-", "k.yaml", "prefix: a\nkeys: {a: b}", Ok(0)),
        ("application.properties", "k", "a/b=1\n#---\na/b=2", Ok(0)),
        ("a.json", "k.jsonc", "// Note\n[1,]", Ok(0)),
        ("a.json", "k", "\u{feff}{}", Ok(1)),
        ("a.yml", "k", "a: 1\n---\n---\nb: secret: c", Err("line 4: ")),
        ("a.yml", "k", "a: 1\n---\nb: 1\nb: secret", Err("line 4: the key `b` occurs twice")),
        ("a.yml", "k", "a: &a 1\n---\nb: *a", Err("line 3: unknown anchor")),
        ("a.yml", "k", "secret", Err("found a single value")),
        ("a.json", "k", "{\n\"a\": \"secret\",}", Err("line 2: not standard JSON")),
        ("a.toml", "k", "a = secret", Err("line 1: ")),
        ("a.env", "k", "HOME", Ok(1)),
        ("a.env", "k", "A='secret", Err("line 1: ")),
        ("a.properties", "k", "a=1\n#---\na=\\usecret", Err("line 3: ")),
        ("a.yml", "k", "\n", Err("empty")),
        ("a.yml", "k/", "a: 1", Err("a whole key")),
        ("a.yml", "k.properties", "a: 1", Err("different extensions")),
        ("a.conf", "k.json", "a: 1", Err("line 1: ")),
        ("a.yml.tmpl", "k.yml.tmpl", "a: b: c", Err("`import - --key KEY < FILE`")),
        ("-", "k.yml.tmpl", "a: b: c", Ok(0)),
        ("a.xml", "k.xml", "\u{feff}<a>", Ok(0)),
        ("a.ini", "k", "", Err("empty")),
    ];
    for (name, key, text, expected) in table {
        let read = whole::read_whole_file(name, text.into(), None, key.into());
        match (read.map_err(|it| it.to_string()), expected) {
            (Ok((file, warnings)), Ok(warning_count)) => {
                assert_eq!(file.keys, [(key.into(), text.into())].into());
                assert_eq!(warnings.len(), warning_count, "{text}");
            }
            (Err(error), Err(cause)) if error.contains(cause) && !error.contains("secret") => {}
            (read, _) => panic!("{text}: {read:?}"),
        }
    }
}

#[test]
fn the_keys_of_consuls_locks_and_semaphores_are_skipped() {
    let skipped = r#"skipped "l/.lock", which belongs to a Consul lock or semaphore"#;
    for flags in [
        "3304740253564472344",
        "16210313421097356768",
        "3304740253564472300",
    ] {
        let lock = format!(r#"{{"key": "l/.lock", "flags": {flags}, "value": ""}}"#);
        let both = format!(r#"[{lock}, {{"key": "data/.lock", "flags": 0, "value": "eA=="}}]"#);
        assert_eq!(read("-", both, None), Ok(format!("data/.lock=x {skipped}")));
        let alone = read("-", format!("[{lock}]"), None);
        assert!(alone.expect_err("no keys").ends_with(skipped));
    }
}
