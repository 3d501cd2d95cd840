"""The objects and the kinds of arguments that forwarded.idl may name, and how each language's Rust takes them."""

from typing import NamedTuple


class Taken(NamedTuple):
    """How one layer takes a value. `$` stands for the name that forwarded.idl gives it; a value in parts has fixed names."""

    parameters: str
    value: str


class Kind(NamedTuple):
    """An object or an argument in each layer."""

    rust: str
    """Its type in the facade."""
    python: Taken
    kotlin: str
    """Reads it from a request."""
    c: Taken | None
    """None if the functions of C are written by hand."""
    misused: str
    """Random arguments for c/tests/misuse.c."""


_BYTES = Taken("$: Data", "$.0")
_KEYS = Taken(
    "key: Option<Data>, end: Option<Data>, prefix: Option<Data>, from_key: Option<Data>",
    "keys(key, end, prefix, from_key)?",
)
_NATURAL = Taken("$: i64", "natural($)?")
_C_TEXT = "$: *const c_char"
_TEXT = Kind("String", Taken("$: String", "$"), "args.text()?", Taken(_C_TEXT, 'text($, "the $")?'), "text()")

# `alarm_kind` and `access_of` are private to the file of their subject in c/src.
KINDS = {
    "Alarm": Kind(
        "Alarm",
        Taken("member_id: MemberId, kind: &str", "Alarm { member_id: member_id.0, kind: variant(kind)? }"),
        "Alarm { member_id: args.member_id()?, kind: args.variant()? }",
        Taken("member_id: u64, kind: c_int", "Alarm { member_id, kind: alarm_kind(kind)? }"),
        "(uint64_t)integer(), small()",
    ),
    "BatchSize": Kind(
        "usize",
        Taken("$: &Bound<'_, PyAny>", "most($)?"),
        "args.batch_size()?",
        Taken("$: usize", "batch_size($)?"),
        "(size_t)integer()",
    ),
    "Bytes": Kind("Bytes", _BYTES, "args.bytes()?", Taken("$: ks_bytes", "$.read()?"), "bytes()"),
    "Compact": Kind(
        "Compact",
        Taken("revision: Natural, physical: bool", "Compact { revision: revision.0, physical }"),
        "Compact { revision: args.natural()?, physical: args.flag()? }",
        Taken("revision: i64, physical: flag", "Compact { revision: natural(revision)?, physical: physical.is_set() }"),
        "integer(), chance(2)",
    ),
    "Delay": Kind(
        "Duration",
        Taken("$: DurationArg", "$.0"),
        "args.duration()?",
        Taken("$_ms: i64", "duration($_ms)?"),
        "integer()",
    ),
    # In C it cannot be called `wait_ms`, which every function of wait.h has.
    "Drain": Kind(
        "Duration",
        Taken("$: DurationArg", "$.0"),
        "args.duration()?",
        Taken("drain_ms: i64", "duration(drain_ms)?"),
        "integer()",
    ),
    # Random calls delete keys and users, so they must reach no server.
    "Endpoint": _TEXT._replace(misused="no_server()"),
    "Flag": Kind("bool", Taken("$: bool", "$"), "args.flag()?", Taken("$: flag", "$.is_set()"), "chance(2)"),
    "Int": Kind("i32", Taken("$: i32", "$"), "args.int()?", Taken("$: i32", "$"), "small()"),
    "Key": Kind(
        "Bytes", Taken("$: Data", "one_key($)?"), "args.one_key()?", Taken("$: ks_bytes", "$.one_key()?"), "bytes()"
    ),
    # In C, a NULL prefix stands for every key. A call that deletes or grants needs `read_explicit`, as `Permission` has it.
    "Keys": Kind("KeyRange", _KEYS, "args.keys()?", Taken("$: ks_keys", "$.read()?"), "keys()"),
    "LeaseId": Kind("i64", Taken("$: LeaseId", "$.0"), "args.natural()?", _NATURAL, "integer()"),
    # In C, `ks_wait` has the limit.
    "Limit": Kind(
        "Option<Duration>", Taken("$: Option<DurationArg>", "length($)"), "args.limit()?", Taken("", "None"), ""
    ),
    "MemberId": Kind(
        "u64", Taken("$: MemberId", "$.0"), "args.member_id()?", Taken("$: u64", "$"), "(uint64_t)integer()"
    ),
    "Natural": Kind("i64", Taken("$: Natural", "$.0"), "args.natural()?", _NATURAL, "integer()"),
    "OptionalText": Kind(
        "Option<String>",
        Taken("$: Option<String>", "$"),
        "args.optional(Arguments::text)?",
        Taken(_C_TEXT, "optional_text($)?"),
        "text()",
    ),
    "Path": Kind(
        "PathBuf",
        Taken("$: PathBuf", "$"),
        "args.text()?.into()",
        Taken(_C_TEXT, "required_path($)?"),
        'chance(2) ? "/" : NULL',
    ),
    "Permission": Kind(
        "Permission",
        Taken(f"access: &str, {_KEYS.parameters}", f"Permission {{ access: variant(access)?, keys: {_KEYS.value} }}"),
        "Permission { access: args.variant()?, keys: args.keys()? }",
        Taken("access: c_int, keys: ks_keys", "Permission { access: access_of(access)?, keys: keys.read_explicit()? }"),
        "small(), keys()",
    ),
    "Text": _TEXT,
    "Texts": Kind(
        "Vec<String>",
        Taken("$: Vec<String>", "$"),
        "args.list(Arguments::text)?",
        Taken("$: *const *const c_char, len: usize", "texts($, len)?"),
        "chance(2) ? texts() : NULL, chance(2) ? chance(5) : SIZE_MAX",
    ),
    "Timeout": Kind(
        "Duration",
        Taken("$: DurationArg", "$.0"),
        "args.duration()?",
        Taken("$_ms: i64", "duration($_ms)?"),
        "integer()",
    ),
    "Ttl": Kind("Duration", Taken("$: Ttl", "$.0"), "args.ttl()?", Taken("$_ms: i64", "ttl($_ms)?"), "integer()"),
}


def _held(name: str, handle: str, found: str = "handles::get({})?") -> tuple[str, Kind]:
    """An object that Kotlin and C hold by a handle."""
    parameter = handle.rpartition("_")[2]
    c = Taken(f"{parameter}: *mut {handle}", found.format(parameter))
    return name, Kind(name, Taken("&self", "self.0"), f"args.object::<{name}>()?", c, "any()")


def _named(name: str, in_c: str | None = None) -> tuple[str, Kind]:
    """An object that Kotlin and C describe anew in each call. `in_c` is the call of the client's method that makes it."""
    c = Taken("client: *mut ks_client, name: ks_bytes", f"handles::get(client)?.{in_c}") if in_c else None
    return name, Kind(name, Taken("&self", "self.0"), f"named::{name.lower()}(args)?", c, "any(), bytes()")


OBJECTS = dict(
    [
        _held("Cache", "ks_cache"),
        _held("CacheSubscription", "ks_subscription"),
        _held("Client", "ks_client"),
        _held("Guard", "ks_guard"),
        _held("JobRun", "ks_job_run"),
        _held("LeaderObserver", "ks_observer"),
        _held("Registration", "ks_registration", "get({})?"),
        _held("Resolver", "ks_resolver"),
        _held("Scanner", "ks_scanner"),
        _held("Session", "ks_session"),
        _held("Stm", "ks_stm"),
        _held("StmRun", "ks_stm_run"),
        _held("Update", "ks_update"),
        _held("Watcher", "ks_watcher"),
        _named("Barrier", "barrier(name.name()?)"),
        _named("Election", "election(name.name()?, None, None)"),
        _named("Lock"),
        _named("Queue", "queue(name.name()?)"),
        _named("RwLock"),
        _named("Semaphore"),
    ]
)
