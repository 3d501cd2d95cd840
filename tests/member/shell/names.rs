//! The names by which the program is called, and the Debian packages that offer them.

use std::path::Path;

use keystead_tests::{keystead, skip};
use tokio::process::Command;

use super::finish;

async fn run(program: &Path, line: &str) -> (i32, String, String) {
    finish(Command::new(program).args(line.split(' '))).await
}

#[tokio::test]
async fn the_arguments_of_the_image_may_begin_with_a_program_of_etcd() {
    for (line, expected) in [
        ("serve /usr/local/bin/etcd --version", "etcd Version: 3."),
        ("serve etcdctl version", "etcdctl version: 3."),
        ("serve etcdutl version", "etcdutl version: 3."),
        (
            "serve --data-dir=/var/lib/etcd --version",
            "etcd Version: 3.",
        ),
    ] {
        let (_, output, errors) = run(&keystead(), line).await;
        assert!(output.starts_with(expected), "{line}: {output}{errors}");
    }
}

#[tokio::test]
async fn the_error_for_a_proxy_recommends_that_of_etcd() {
    for line in ["grpc-proxy start", "serve etcd gateway start"] {
        let (code, _, errors) = run(&keystead(), line).await;
        let advises = errors.contains("etcd's own works in front of Keystead");
        assert!(code == 1 && advises, "{line}: {errors}");
    }
}

#[tokio::test]
async fn abbreviations_keep_their_meaning_beside_newer_commands() {
    for (short, long) in [
        ("h", "help"),
        ("h get", "help get"),
        ("def -h", "defrag -h"),
        ("r -h", "role -h"),
        ("--user u u list -h", "user list -h"),
        ("se -h", "--hex serve -h"),
        ("sta -h", "standby -h"),
        ("ma -h", "make-mirror -h"),
        ("serv -h", "--hex serve -h"),
    ] {
        let expected = run(&keystead(), long).await;
        assert_eq!(run(&keystead(), short).await, expected);
    }
}

#[tokio::test]
async fn bash_completes_the_values_of_options() {
    let script = r#"source <("$0" completion bash); COMP_WORDS=(keystead "$@"); COMP_CWORD=$#
                    _keystead keystead "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[*]}""#;
    for (line, expected) in [
        ("member list -w t", "table"),
        ("get --sort-by V", "VALUE VERSION"),
        ("get --prefix --li", "--limit"),
        ("serve --log-level w", "warn"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-c", script]).arg(keystead());
        let (_, offered, errors) = finish(bash.args(line.split(' '))).await;
        assert_eq!(offered.trim(), expected, "{line}: {errors}");
    }
}

#[tokio::test]
async fn values_that_etcd_refuses_are_refused_in_its_words() {
    const FREE: &str = "http://127.0.0.1:0";
    for (flag, status, words) in [
        ("--v2-deprecation=not-yet", 2, r#"invalid value "not-yet""#),
        ("--discovery-fallback=stay", 2, r#"invalid value "stay""#),
        (
            "--listen-metrics-urls=https://127.0.0.1:0",
            1,
            "must be provided for metrics secure url",
        ),
    ] {
        let line = format!(
            "{flag} serve --listen-client-urls={FREE} --advertise-client-urls={FREE} --listen-peer-urls={FREE}"
        );
        let (code, _, errors) = run(&keystead(), &line).await;
        assert!(code == status && errors.contains(words), "{code}: {errors}");
    }
}

#[tokio::test]
#[ignore = "needs dpkg-deb"]
async fn only_the_second_debian_package_takes_the_place_of_etcd() {
    if Command::new("dpkg-deb").output().await.is_err() {
        return skip("dpkg-deb is missing, so no Debian package can be built");
    }
    let dir = tempfile::tempdir().expect("a directory");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/debian/build");
    let mut build = Command::new(script);
    build.arg(keystead()).env("CARGO_TARGET_DIR", dir.path());
    build.env("DPKG_DEB_COMPRESSOR_TYPE", "none");
    let (code, packages, errors) = finish(&mut build).await;
    assert_eq!(code, 0, "{errors}");
    let root = dir.path().join("root");
    let packages = Vec::from_iter(packages.lines());
    let [own, in_place] = packages[..] else {
        panic!("two packages: {packages:?}");
    };
    for (package, names, conflicts) in [
        (own, "usr/lib/keystead/bin", ""),
        (in_place, "usr/bin", "etcd-server, etcd-client"),
    ] {
        assert!(root.join("usr/bin/etcd").symlink_metadata().is_err());
        let (code, _, errors) =
            finish(Command::new("dpkg-deb").args(["-x", package]).arg(&root)).await;
        assert_eq!(code, 0, "{errors}");
        let (_, field, _) =
            finish(Command::new("dpkg-deb").args(["-f", package, "Conflicts"])).await;
        assert_eq!(field.trim(), conflicts);
        for (name, line) in [
            ("etcd", "--version"),
            ("etcdctl", "version"),
            ("etcdutl", "version"),
        ] {
            let (_, output, _) = run(&root.join(names).join(name), line).await;
            assert!(output.starts_with(&format!("{name} ")), "{output}");
        }
    }
    for file in [
        "man/man1/keystead.1.gz",
        "man/man1/keystead-serve.1.gz",
        "man/man1/keystead-member-remove.1.gz",
        "bash-completion/completions/keystead",
        "zsh/vendor-completions/_keystead",
        "fish/vendor_completions.d/keystead.fish",
    ] {
        assert!(root.join("usr/share").join(file).is_file(), "{file}");
    }
    // Each unit has its user and its settings, and stops when the package is removed.
    let read = |file: &str| std::fs::read_to_string(root.join(file)).expect(file);
    let (_, prerm, _) = finish(Command::new("dpkg-deb").args(["-I", own, "prerm"])).await;
    for name in ["backup", "dns", "register", "xds"].map(|it| format!("keystead-{it}")) {
        let unit = read(&format!("lib/systemd/system/{name}.service"));
        let value = |key| unit.lines().find_map(|it| it.strip_prefix(key)).expect(key);
        let user = format!("u {} ", value("User="));
        assert!(
            read("usr/lib/sysusers.d/keystead.conf").contains(&user),
            "{name}"
        );
        assert!(root.join(value("EnvironmentFile=-/")).is_file(), "{name}");
        assert!(prerm.contains(&name), "{name}");
    }
    // The service that registers finds a valid file where it looks for one.
    let unit = std::fs::read_to_string(root.join("lib/systemd/system/keystead-register.service"));
    let unit = unit.expect("the package has the service");
    let validate = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecReload=/usr/bin/keystead "));
    let validate = validate
        .expect("a reload looks for mistakes")
        .replace(" /", &format!(" {}/", root.display()));
    let (code, _, errors) = run(&root.join("usr/bin/keystead"), &validate).await;
    assert_eq!(code, 0, "{errors}");
}
