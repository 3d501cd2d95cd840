// Reads, writes and transactions.
#include "scenarios.hpp"

namespace {

std::vector<std::string> values(const std::vector<KeyValue>& kvs) {
    std::vector<std::string> all;
    for (const KeyValue& kv : kvs) all.push_back(kv.value);
    return all;
}

using Texts = std::vector<std::string>;

}  // namespace

SCENARIO(a_key_is_read_as_it_was_written) {
    expect(!client.get("greeting"));
    const PutResult written = client.put("greeting", "hello");
    const std::optional<KeyValue> kv = client.get("greeting");
    expect(kv && kv->key == "greeting" && kv->value == "hello" && kv->version == 1 && kv->lease == 0);
    expect(kv->mod_revision == written.header.revision && kv->create_revision == kv->mod_revision);
    PutOptions options;
    options.prev_kv = true;
    const std::string binary("\0\xff", 2);
    expect(client.put("greeting", binary, options).prev_kv->value == "hello");
    expect(client.get("greeting")->value == binary);
}

SCENARIO(a_range_has_every_option) {
    client.put("k/0", "c");
    client.put("k/1", "a");
    client.put("k/2", "b");
    const RangeResult found = client.range(prefix("k/"));
    expect(values(found.kvs) == Texts({"c", "a", "b"}) && found.count == 3 && !found.more);
    RangeOptions highest;
    highest.sort_by = Sort::Value;
    highest.descending = true;
    highest.limit = 2;
    const RangeResult sorted = client.range(prefix("k/"), highest);
    expect(values(sorted.kvs) == Texts({"c", "b"}) && sorted.count == 3 && sorted.more);

    const auto length = [&](auto set) {
        RangeOptions options;
        set(options);
        return client.range(prefix("k/"), options).kvs.size();
    };
    const std::int64_t last = found.kvs[2].mod_revision;
    expect(length([](auto& options) { options.count_only = true; }) == 0);
    expect(length([&](auto& options) { options.min_mod_revision = last; }) == 1);
    expect(length([&](auto& options) { options.max_mod_revision = last - 1; }) == 2);
    expect(length([&](auto& options) { options.min_create_revision = last; }) == 1);
    expect(length([&](auto& options) { options.max_create_revision = last - 1; }) == 2);
    expect(length([&](auto& options) { options.revision = last - 1, options.serializable = true; }) == 2);
    RangeOptions keys;
    keys.keys_only = true;
    expect(values(client.range(between("k/1", "k/2"), keys).kvs) == Texts({""}));
    expect(client.range(from_key("k/1")).count == 2);
    keys.descending = true;
    expect(client.range(prefix("k/"), keys).kvs[0].key == "k/2");
}

SCENARIO(a_scan_reads_all_pages_at_one_revision) {
    const auto name = [](int number) { return "k/" + std::to_string(100 + number); };
    for (int number = 0; number < 25; ++number) client.put(name(number), "");
    ScanOptions options;
    options.page = 10;
    Scan scan = client.scan(prefix("k/"), options);
    expect(take(scan, 3)[2].key == name(2));
    client.put("k/999", "later");
    int next = 3;
    for (const KeyValue& kv : scan) expect(kv.key == name(next++));
    expect(next == 25);
    Scan pages = client.scan(prefix("k/"), options);
    std::size_t keys = 0;
    while (const auto page = pages.next_batch()) {
        expect(page->size() <= 10);
        keys += page->size();
    }
    expect(keys == 26);
}

SCENARIO(a_delete_tells_what_is_gone) {
    for (const char* key : {"a", "b", "c"}) client.put(key, key);
    RemoveOptions options;
    options.prev_kv = true;
    const RemoveResult gone = client.remove("a", options);
    expect(gone.deleted == 1 && values(gone.prev_kvs) == Texts({"a"}));
    expect(client.remove("a").deleted == 0 && client.remove(prefix("")).deleted == 2);
}

SCENARIO(a_write_under_a_condition_happens_only_when_it_holds) {
    PutOptions missing;
    missing.if_missing = true;
    const std::int64_t first = client.put("k", "1", missing).header.revision;
    const Error failed = failure([&] { client.put("k", "2", missing); });
    expect(failed.kind() == ErrorKind::CompareFailed && failed.current()->value == "1");
    expect(failed.outcome() == Outcome::NotApplied && !failed.retryable());
    PutOptions unchanged;
    unchanged.if_mod_revision = first;
    client.put("k", "2", unchanged);
    fails(ErrorKind::CompareFailed, client.put("k", "3", unchanged));
    PutOptions two;
    two.if_value = "2";
    client.put("k", "3", two);
    PutOptions present;
    present.if_present = true;
    client.put("k", "4", present);
    RemoveOptions three;
    three.if_value = "3";
    fails(ErrorKind::CompareFailed, client.remove("k", three));
    expect(client.remove("k").deleted == 1);
    expect(!failure([&] { client.put("k", "5", present); }).current());
}

SCENARIO(a_transaction_runs_one_of_its_branches) {
    Txn first;
    first.when = {key("a").missing(), key("b").version() == 0};
    first.then = {Op::put("a", "1"), Op::put("b", "2")};
    first.otherwise = {Op::get("a")};
    const TxnResult written = client.txn(first);
    expect(written.succeeded && written.results.size() == 2 && written.results[0].put->header.revision > 0);

    RangeOptions highest;
    highest.sort_by = Sort::Value;
    highest.descending = true;
    Txn inner;
    inner.then = {Op::put("c", "3")};
    Txn second;
    second.when = {key("a").value() == "other"};
    second.then = {Op::remove("a")};
    second.otherwise = {Op::get(prefix(""), highest), Op::nested(inner)};
    const TxnResult read = client.txn(second);
    expect(!read.succeeded && values(read.results[0].range->kvs) == Texts({"2", "1"}));
    expect(read.results[1].txn->succeeded && read.results[1].txn->results[0].put);

    Txn last;
    last.when = {key("a").exists(),       key("a").create_revision() > 0, key("a").mod_revision() < INT64_MAX,
                 key("a").value() != "2", key("a").lease() == 0,          prefix("").version() == 1};
    last.then = {Op::remove(prefix(""), true)};
    const TxnResult removed = client.txn(last);
    expect(removed.succeeded && removed.results[0].removal->prev_kvs.size() == 3);

    inner.once = true;
    expect(client.txn(inner).succeeded && client.get("c")->version == 1);
}

SCENARIO(an_update_decides_again_when_somebody_was_faster) {
    client.put("visits", "1");
    Texts seen;
    const Header header = client.update("visits", [&](const std::optional<KeyValue>& now) {
        seen.push_back(now->value);
        if (seen.size() == 1) other.put("visits", "10");
        return std::to_string(std::stoi(now->value) + 1);
    });
    const std::optional<KeyValue> kv = client.get("visits");
    expect(seen == Texts({"1", "10"}) && kv->value == "11" && kv->mod_revision == header.revision);
    expect(client.update_and_get("visits", [](const auto& now) { return now->value + "0"; }) == "110");
    client.update("visits", [](auto&) { return std::nullopt; });
    expect(!client.get("visits"));
    const auto refuse = [](auto&) -> std::string { throw std::out_of_range("no"); };
    try {
        client.update("visits", refuse);
        expect(false);
    } catch (const std::out_of_range&) {
    }
}

SCENARIO(a_function_runs_as_if_nobody_else_were_there) {
    client.put("left", "1");
    client.put("right", "2");
    client.put("old", "3");
    int runs = 0;
    const std::size_t keys = client.stm([&](Stm& stm) {
        const std::string left = *stm.get("left"), right = *stm.get("right");
        if (++runs == 1) other.put("right", "20");
        stm.put("left", right);
        stm.put("right", left);
        stm.remove("old");
        expect(stm.get("right") == left && !stm.get("old"));
        return stm.range(prefix("")).size();
    });
    expect(runs == 2 && keys == 2 && client.get("left")->value == "20" && client.get("right")->value == "1");

    runs = 0;
    const auto read = [&](Stm& stm) {
        stm.get("left");
        if (++runs == 1) other.put("left", "21");
        stm.put("written", "here");
    };
    client.stm(read, Isolation::ReadCommitted);
    expect(runs == 1);
}

SCENARIO(history_before_a_compaction_is_gone) {
    RangeOptions before;
    before.revision = client.put("k", "1").header.revision;
    const std::int64_t last = client.put("k", "2").header.revision;
    client.compact(last, true);
    fails(ErrorKind::Compacted, client.range("k", before));
    before.revision = last + 1000;
    fails(ErrorKind::FutureRevision, client.range("k", before));
}

SCENARIO(a_namespace_sees_nothing_else) {
    const Client inner = client.with_namespace("inner/");
    client.put("outside", "v");
    inner.put("k", "v");
    expect(client.get("inner/k") && inner.range(prefix("")).kvs[0].key == "k" && inner.range(prefix("")).count == 1);
}

SCENARIO(wrong_types_and_ranges_are_refused_before_anything_is_sent) {
    // No server listens on this port, so a call that sends anything fails with another error.
    ConnectOptions lazy;
    lazy.lazy = true;
    const Client nowhere("http://127.0.0.1:1", lazy);
    const auto refused = ErrorKind::InvalidArgument;
    fails(refused, nowhere.get(""));
    fails(refused, nowhere.range(between("b", "a")));
    PutOptions both;
    both.if_missing = both.if_present = true;
    fails(refused, nowhere.put("k", "v", both));
    WatchOptions diff;
    diff.on_gap = OnGap::Diff;
    fails(refused, nowhere.watch("k", diff));
    fails(refused, nowhere.session(500ms));
    fails(refused, nowhere.lock(""));
    fails(refused, nowhere.semaphore("k", 0).acquire());
    fails(refused, nowhere.register_endpoint("k", {"10.0.0.1:80", "not JSON"}));
    fails(refused, Client("gopher://127.0.0.1:1"));
    fails(refused, Client(""));
    lazy.user = "u";
    fails(refused, Client("http://127.0.0.1:1", lazy));
}
