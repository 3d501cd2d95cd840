"""docs/cluster.md, docs/standby.md and the README's cluster commands work as printed, on hosts in network namespaces."""

import json
import re
import shutil
import time

import pytest
from hosts import HOSTS, REPOSITORY, Site, sections
from network import OWN_ADDRESS
from testbed import until

PAGE = (REPOSITORY / "docs/cluster.md").read_text()
SECTIONS = sections("cluster.md")
START = "keystead_certificate_start_timestamp_seconds"
EXPIRY = "keystead_certificate_expiry_timestamp_seconds"
OF_CLIENTS = [name.replace("keystead_", "keystead_client_") for name in (START, EXPIRY)]


@pytest.fixture
def single(site: Site) -> Site:
    """A cluster of one member on the reader's machine."""
    site.run("keystead init cluster localhost")
    site.background("keystead serve --config-file cluster/m1/keystead.yaml 2> log")
    assert site.voters() == {"m1"}
    return site


def test_the_page_has_the_commands_of_the_readme() -> None:
    block = re.search(r"```sh\n(keystead init .*?)```", (REPOSITORY / "README.md").read_text(), re.DOTALL)
    assert block
    for line in block.group(1).splitlines():
        assert f"\n$ {line.partition('#')[0].strip()}\n" in re.sub(r"\n +", "\n", PAGE)


def test_a_lock_is_held_through_a_renewal_and_the_replacement_of_a_dead_member(site: Site) -> None:
    site.follow(SECTIONS["Set up a secure cluster"])
    creation, release = SECTIONS["Create a user for an application"].split("3. The application keeps its lock")
    site.follow(creation)
    hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
    until(lambda: all(site.metric(START, host) for host in hosts))
    before = {host: site.metric(START, host) for host in hosts}
    # Certificates count whole seconds.
    later = time.time() + 1
    until(lambda: time.time() > later)

    site.follow(SECTIONS["Renew the certificates"])
    for host in hosts:
        after = site.metric(START, host)
        assert len(after) == 4
        assert all(after[labels] > start for labels, start in before[host].items())

    site.network.unplug("10.0.0.3")
    site.follow(sections("disaster-recovery.md")["Replace a member"])
    until(lambda: site.voters() == {"m1", "m2", "m4"})
    # A write on a connection to the dead host would have an unknown outcome.
    until(lambda: not site.run("ss -H --tcp state established dst 10.0.0.3"))
    site.follow(release)
    assert "10.0.0.3" not in (site.home / "cluster/worker/endpoints").read_text()
    site.network.unplug("10.0.0.1")
    write = "keystead --profile cluster/worker --endpoints 10.0.0.4:2379 put app/key value"
    until(lambda: site.run(write) == "OK\n")


def test_a_standby_takes_over_and_the_former_primary_follows_it(site: Site) -> None:
    def follows(host: str) -> bool:
        status = site.run(f"keystead --profile cluster/admin --endpoints {host}:2379 standby status -w json")
        return all(part in status for part in ('"role":"standby"', '"problem":null', '"source_revision":2'))

    page = sections("standby.md")
    site.follow(SECTIONS["Set up a secure cluster"])
    site.run("keystead cert user cluster worker --prefix app/")
    create_user, agent = re.findall(r"^ +(keystead .*)", sections("backup.md")["Back up continuously"], re.MULTILINE)
    site.run(create_user)
    start, check = page["Start a standby"].split("3. Restart the primary's members")
    site.follow(start)
    for n in "123":
        site.restart(f"10.0.0.{n}", f"m{n}")
    until(lambda: site.run("keystead --profile cluster/worker status").startswith("OK"))
    until(lambda: all(map(follows, HOSTS[-3:])))
    site.follow(check)
    site.background(agent.replace("s3://backups/production", "backup") + " 2> log")
    until(lambda: "to revision 2 " in site.run("keystead backup list backup"))

    site.follow(page["Switch over"])
    until(lambda: all(map(follows, HOSTS[:3])))
    assert site.run("keystead --profile cluster/worker put app/key value") == "OK\n"
    until(lambda: "to revision 3 " in site.run("keystead backup list backup"))
    until(lambda: site.run("keystead --profile cluster/worker status").startswith("OK"))


def test_a_gateway_user_is_revoked_and_the_admin_profile_is_replaced(single: Site) -> None:
    single.follow(SECTIONS["Connect a client of the JSON gateway"])
    put = "keystead --profile cluster/patroni --command-timeout 5s put /service/leader a"
    assert single.run(put) == "OK\n"
    single.follow(SECTIONS["Revoke a certificate"])
    assert "revoked" in single.run(put)
    single.follow(SECTIONS["Replace a lost admin profile"])


def test_mistakes_change_nothing_and_an_unstarted_learner_can_be_replaced(single: Site) -> None:
    for words, expected in [
        ("auth disable", "this member runs with --require-auth"),
        ("cert user cluster m1", "cluster/m1 already exists"),
        ("cert user cluster ../up", "cannot be a name"),
        ("cert user cluster app --role none", "there is no role none"),
        ("cert user cluster/admin app", "is not a directory created by `keystead init`"),
        ("cert member cluster localhost", "if it is dead, add `--replace m1`"),
        ("cert member cluster localhost:3379 --replace m9", "there is no member m9"),
        ("cert member cluster localhost:3379 --replace m1", "not enough started members"),
        ("role get root", "Role root"),
        # An interrupted `cert member` has added the learner, and has written no directory.
        ("member add m2 --learner --peer-urls https://localhost:3380", "added as learner"),
        ("cert member cluster localhost:3379", "Added the learner m2."),
        ("cert member cluster localhost:4379", "the learner m2 is still joining"),
        ("cert member cluster m2=localhost:4379 --replace m2", "Added the learner m2 in place of m2."),
    ]:
        assert expected in single.run(f"keystead --profile cluster/admin {words}"), words
    assert single.run("keystead --profile cluster/admin user list") == "root\n"
    single.background("keystead serve --config-file cluster/m2/keystead.yaml 2> log2")
    until(lambda: single.voters() == {"m1", "m2"})
    assert "Snapshot saved" in single.run("keystead --profile cluster/admin snapshot save copy.db")


def test_a_profile_ranks_between_options_and_variables(single: Site) -> None:
    single.run("keystead cert user cluster reader --read-prefix '' --raw-prefix")
    cli = "keystead put k v"
    python = """python -c 'import keystead; keystead.Client(from_env=True).put("k", "v"); print("OK")'"""
    reader = "ETCDCTL_CERT=cluster/reader/client.crt ETCDCTL_KEY=cluster/reader/client.key"
    elsewhere = f"{reader} ETCDCTL_ENDPOINTS=localhost:1 ETCDCTL_USER=a:b KEYSTEAD_PROFILE=none"
    for program, with_option in [
        (cli, f"{cli} --profile cluster/admin"),
        (python, python.replace("True", 'True, profile="cluster/admin"')),
    ]:
        assert single.run(f"KEYSTEAD_PROFILE=cluster/admin {program}") == "OK\n"
        assert "permission denied" in single.run(f"KEYSTEAD_PROFILE=cluster/admin {reader} {program}")
        assert single.run(f"{elsewhere} {with_option}") == "OK\n"
        assert "cannot use the profile cluster:" in single.run(f"KEYSTEAD_PROFILE=cluster {program}")
    assert single.run("keystead --profile cluster/reader get k") == "k\nv\n"
    assert "Wrote cluster/other" in single.run(f"{elsewhere} keystead cert user cluster other")


def test_keystead_ui_serves_the_page_with_a_profile(single: Site) -> None:
    link = single.home / "link"
    single.background("keystead ui --profile cluster/admin > link")
    until(lambda: link.exists() and link.read_text().endswith("\n"))
    base = link.read_text().strip().removesuffix("/ui/")
    assert '"root"' in single.get(f"{base}/ui/context.json")
    member = json.loads(single.get(f"{base}/v3/cluster/member/list", body=b"{}"))["members"][0]
    assert EXPIRY in single.get(f"{base}/members/{member['ID']}/metrics")


def test_the_end_of_a_certificate_causes_a_warning_and_alerts(site: Site) -> None:
    # Certificates begin five minutes in the past, so these are in the last third of their life.
    site.run("keystead init cluster localhost && keystead cert renew cluster m1 admin --validity 2m && touch log")
    site.background("keystead serve --config-file cluster/m1/keystead.yaml 2> log")
    until(lambda: (site.home / "log").read_text().count('"a certificate ') >= 2)
    assert site.run("keystead cert list cluster").count(", expire") == 3
    assert site.voters() == {"m1"}
    until(lambda: site.metric(EXPIRY, OWN_ADDRESS))
    if not shutil.which("promtool"):
        pytest.skip("promtool is not installed")
    # promtool's clock begins at 0.
    now = int(time.time())
    series = [
        {"series": f"{name}{labels}", "values": f"{value - now}+0x9"}
        for name in (START, EXPIRY, *OF_CLIENTS)
        for labels, value in site.metric(name, OWN_ADDRESS).items()
    ]
    alerts = [
        {"labels": f'{{alertname="Keystead{kind}{when}"}}', "value": count}
        for kind, count in (("Certificate", 2), ("ClientCertificate", 1))
        for when in ("EndsSoon", "Ends")
    ]
    firing = {"expr": "count by (alertname) (ALERTS)", "eval_time": "3m", "exp_samples": alerts}
    test = {
        "rule_files": [str(REPOSITORY / "packaging/certificate-alerts.yml")],
        "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [firing]}],
    }
    (site.home / "rules.json").write_text(json.dumps(test))
    assert "SUCCESS" in (output := site.run("promtool test rules rules.json")), output
