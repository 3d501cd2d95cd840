"""Each procedure of docs/disaster-recovery.md works as it is printed, on the cluster of docs/cluster.md."""

import re

import pytest
from hosts import HOSTS, Site, sections
from testbed import until

SECTIONS = sections("disaster-recovery.md")
ADMIN = "keystead --profile cluster/admin"
APPLICATION = "keystead --profile cluster/worker"


@pytest.fixture
def cluster(site: Site) -> Site:
    site.follow(sections("cluster.md")["Set up a secure cluster"])
    site.run("keystead cert user cluster worker --prefix app/")
    assert site.run(f"{APPLICATION} put app/key before") == "OK\n"
    site.follow(SECTIONS["Prerequisites"])
    wait_for_success(site, f"{ADMIN} status")
    return site


def steps(section: str) -> list[str]:
    """The numbered steps. Index 0 has the introduction."""
    return re.split(r"^\d\. ", SECTIONS[section], flags=re.MULTILINE)


def wait_for_success(site: Site, command: str) -> None:
    until(lambda: site.run(f"{command} &> /dev/null && echo done") == "done\n")


def wait_for_voter(site: Site, member: str) -> None:
    until(lambda: member in site.voters())


def start_standby(site: Site, hosts: list[str]) -> None:
    site.run(f"keystead cert standby cluster dr {' '.join(hosts)}")
    for number, host in enumerate(hosts, start=1):
        site.run(f"scp -r cluster/dr-{number} {host}:")
        site.background(f"keystead serve --config-file dr-{number}/keystead.yaml 2> log", host)
    until(lambda: "before" in site.run("keystead --profile cluster/dr get app/key --consistency s"))


def check_the_result(site: Site, members: set[str]) -> None:
    until(lambda: site.voters() == members)
    wait_for_success(site, f"{ADMIN} status")
    site.follow(SECTIONS["Check the result"])
    assert site.run(f"{APPLICATION} get app/key") == "app/key\nbefore\n"


def test_a_lost_member_is_replaced(cluster: Site) -> None:
    cluster.lose("10.0.0.3")
    cluster.follow(SECTIONS["Replace a member"])
    check_the_result(cluster, {"m1", "m2", "m4"})


def test_a_cluster_without_a_quorum_is_recovered_from_its_last_member(cluster: Site) -> None:
    # A linearizable read, so that the survivor has the writes.
    wait_for_success(cluster, f"{ADMIN} --endpoints 10.0.0.1:2379 get greeting")
    cluster.lose("10.0.0.2", "10.0.0.3")
    cluster.follow(SECTIONS["Quorum is lost"])
    for old, new in ((2, 4), (3, 5)):
        host = f"10.0.0.{old}"
        cluster.run(f"keystead cert member cluster {host} --replace m{old} && scp -r cluster/m{new} {host}:")
        cluster.background(f"keystead serve --config-file m{new}/keystead.yaml 2> log", host)
        wait_for_voter(cluster, f"m{new}")
    check_the_result(cluster, {"m1", "m4", "m5"})


def test_a_lost_cluster_is_restored_at_new_addresses(cluster: Site) -> None:
    cluster.background(f"{ADMIN} backup run backup 2> log")
    wait_for_success(cluster, "keystead backup verify backup")
    cluster.lose(*HOSTS[:3])
    cluster.follow(SECTIONS["New addresses"])
    cluster.follow(SECTIONS["All members are lost"].replace("10.0.0.", "10.0.0.1"))
    check_the_result(cluster, {"m1", "m2", "m3"})


def test_a_lost_site_fails_over_to_its_standby_and_back(cluster: Site) -> None:
    start_standby(cluster, HOSTS[-3:])
    cluster.lose(*HOSTS[:3])
    procedure = steps("The site is lost")
    cluster.follow("".join(procedure[:3]))
    assert cluster.run(f"{APPLICATION} put app/during failover") == "OK\n"
    cluster.follow("".join(procedure[3:5]))
    has_loaded = f"{ADMIN} --endpoints $url standby status | grep 'Role: standby'"
    wait_for_success(cluster, f"(for url in $(cat cluster/admin/endpoints); do {has_loaded} || exit; done)")
    wait_for_success(cluster, f"{ADMIN} standby status")
    cluster.follow("".join(procedure[5:]))
    check_the_result(cluster, {"m4", "m5", "m6"})
    assert cluster.run(f"{ADMIN} get app/during") == "app/during\nfailover\n"
    until(lambda: "Role: standby" in cluster.run("keystead --profile cluster/dr standby status"))


def test_a_split_brain_is_resolved_for_the_promoted_site(cluster: Site) -> None:
    start_standby(cluster, ["10.0.0.11"])
    wait_for_success(cluster, "keystead --profile cluster/dr standby promote --force")
    wait_for_success(cluster, f"{ADMIN} put app/key refused 2>&1 | grep superseded")
    cluster.follow(SECTIONS["Resolve a split brain"])
    cluster.lose(*HOSTS[:3])
    cluster.follow("".join(steps("The site is lost")[3:5]))
    wait_for_success(cluster, "keystead --profile cluster/dr status")
    check_the_result(cluster, {"m4", "m5", "m6"})


def test_a_lost_cluster_is_restored_from_its_backup(cluster: Site) -> None:
    cluster.background(f"{ADMIN} backup run backup 2> log")
    wait_for_success(cluster, "keystead backup verify backup")
    cluster.lose(*HOSTS[:3])
    cluster.follow(SECTIONS["All members are lost"])
    check_the_result(cluster, {"m1", "m2", "m3"})
