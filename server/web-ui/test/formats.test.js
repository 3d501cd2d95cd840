// Checks how the web UI reads and writes keys and values.

import assert from "node:assert/strict";
import { test } from "node:test";

import { fromPrintable, fromText, printable, shellWord, toText } from "../web/formats/bytes.js";
import { diff } from "../web/formats/diff.js";
import { fromHex, toHex } from "../web/formats/hex.js";
import { revealed } from "../web/formats/hidden.js";
import { parseJson, parseObject } from "../web/formats/json.js";
import { Metrics } from "../web/formats/prometheus.js";
import { duration, hexId, size } from "../web/formats/units.js";
import { Value } from "../web/formats/value.js";

/**
 * A protobuf field with fewer than 128 bytes.
 * @param {number} number
 * @param {string[]} parts
 */
function field(number, ...parts) {
  return String.fromCharCode(number * 8 + 2, parts.join("").length) + parts.join("");
}

test("a key is written as one line from which its bytes can be read again", () => {
  for (const [key, text] of [
    [fromText("grüße/東京"), "grüße/東京"],
    ["a\n\0\xff", "a\\x0a\\x00\\xff"],
    ["C:\\dir\\x41", "C:\\dir\\x5cx41"],
    ["\\\xff", "\\\\xff"],
    [" a b/ c  d ", "\\x20a b/\\x20c\\x20\\x20d\\x20"],
    [fromText("a\u00a0\u3164"), "a\\xc2\\xa0\\xe3\\x85\\xa4"],
    [fromText("\u202etxt"), "\\xe2\\x80\\xaetxt"],
  ]) {
    assert.equal(printable(key), text);
    assert.equal(fromPrintable(text), key);
  }
});

test("a key is quoted for the shell", () => {
  const keys = ["imp/a/", "a b/$x", "it's\n\xff/"];
  assert.deepEqual(keys.map(shellWord), ["imp/a/", "'a b/$x'", "$'it\\x27s\\x0a\\xff/'"]);
});

test("what hides in a line gets a label, and the line keeps its text", () => {
  for (const [line, shown] of [
    ["a b\tc", "a b\tc"],
    ["\u2764\ufe0f\u200d\u{1f525}", "\u2764\ufe0f\u200d\u{1f525}"],
    ["\ufeffa \t\r", "[BOM]a[·→][CR]"],
    ["a\u00a0b\u202ec\u{e0041}", "a[NBSP]b[U+202E]c[U+E0041]"],
  ]) {
    assert.equal(
      revealed(line)
        .map(({ text, label }) => (label ? `[${label}]` : text))
        .join(""),
      shown,
    );
  }
  const many = "a\u200b".repeat(1000);
  assert.equal(
    revealed(many)
      .map(({ text }) => text)
      .join(""),
    many,
  );
});

test("editing keeps every byte, as text and as hex", () => {
  const marked = "\xef\xbb\xbftext";
  assert.equal(fromText(toText(marked) ?? ""), marked);
  const all = String.fromCharCode(...Array(256).keys());
  assert.equal(fromHex(toHex(all)), all);
  assert.deepEqual(["0", "0g"].map(fromHex), [undefined, undefined]);
});

test("JSON keeps its digits and the order of its fields", () => {
  const value = new Value("k", '{"b":9007199254740993,"1":[1.0,{},[]],"s":"a\\"]"}');
  assert.equal(value.bestFormat, "json");
  assert.equal(value.as("json").replace(/\s/g, ""), value.as("text"));
});

test("a field counts as an id only if it has 64 bits", () => {
  const record = parseObject('{"a":9223372036854775807,"b":9223372036854775808,"c":1.5}');
  assert.deepEqual(
    ["a", "b", "c"].map((name) => record?.int64(name)),
    [2n ** 63n - 1n, undefined, undefined],
  );
});

test("what cannot be formatted without loss is not taken for JSON", () => {
  for (const text of ["", "{", "[1 2]", '{"a":1,"a":2}', "[".repeat(5000) + "]".repeat(5000)]) {
    assert.equal(parseJson(text), undefined);
  }
});

test("a document is not formatted if its indentation would be huge", () => {
  const nested = (/** @type {string} */ inner) => new Value("k", "[".repeat(99) + inner + "]".repeat(99));
  assert.equal(nested("0").bestFormat, "json");
  for (const inner of [`${"0,".repeat(30_000)}0`, JSON.stringify({ a: "x\n".repeat(30_000) })]) {
    assert.deepEqual(nested(inner).formats, ["text", "hex"]);
  }
});

test("YAML quotes the strings that would mean something else", () => {
  const value = new Value("k", JSON.stringify({ a: ["no", "12", "x: y", "a b"], b: [{ c: 1, d: [] }], e: "1\n2\n" }));
  const lines = ["a:", '- "no"', '- "12"', '- "x: y"', "- a b", "b:", "- c: 1", "  d: []", "e: |", "  1", "  2"];
  assert.equal(value.as("yaml"), lines.join("\n"));
});

test("the kind of a Kubernetes object is found in protobuf and in JSON", () => {
  const body = field(
    2,
    field(1, field(1, "dns"), field(2), field(3, "system")),
    field(2, field(1, "a"), field(2, "b")),
  );
  const stored = `k8s\0${field(1, field(1, "v1"), field(2, "ConfigMap"))}${body}`;
  const value = new Value("k", stored);
  assert.equal(value.kind, "ConfigMap (v1)");
  assert.match(value.as("yaml"), /metadata:\n {2}name: dns\n {2}namespace: system\ndata:\n {2}a: b$/);
  assert.equal(new Value("k", '{"apiVersion":"x.io/v1","kind":"Widget"}').kind, "Widget (x.io/v1)");
  assert.equal(new Value("k", "k8s:enc:aescbc:v1:key:\xff").kind, "Encrypted object (aescbc)");
  assert.equal(new Value("k", stored.slice(0, -1)).bestFormat, "hex");
});

test("a difference has the changed lines and three lines around them", () => {
  const marks = { same: "", added: "+", removed: "-", skipped: "…" };
  for (const [before, after, expected] of [
    ["abcdefghijkl", "abcdeFghijkl", "… c d e -f +F g h i …"],
    ["abc", "bcd", "-a b c +d"],
    ["aa", "aaa", "a a +a"],
    ["", "a", "+a"],
  ]) {
    const { lines } = diff([...before].join("\n"), [...after].join("\n"));
    assert.equal(lines.map(({ change, text }) => marks[change] + text).join(" "), expected);
  }
});

test("a difference shows each change of a long line, and what hides in a line", () => {
  const long = "x".repeat(3000);
  for (const [before, after, expected] of [
    [`a${long}b`, `c${long}d`, /^ax{40}…x{40}b\|cx{40}…x{40}d$/],
    [`${long}a`, `${long}b${"y".repeat(3000)}`, /^…x{40}a\|…x{40}by{3000}$/],
    [`1\n${long}a`, `2\n${long}b`, /^1\|…x+a\|2\|…x+b$/],
    ["a\r\nb", "a\nb ", /^a\\x0d\|b\|a\|b\\x20$/],
  ]) {
    const { lines } = diff(`${before}`, `${after}`, Infinity);
    assert.match(lines.map(({ text }) => text).join("|"), new RegExp(expected));
  }
});

test("a difference of large texts has every change and no other line, or says that it has", () => {
  const old = Array.from({ length: 30_000 }, (_, index) => `field ${index}`);
  const fresh = old.map((line, index) => (index % 2900 === 0 ? `${line}!` : line));
  const { lines, isMinimal } = diff(old.join("\n"), fresh.join("\n"), Infinity);
  const texts = (/** @type {string} */ wanted) =>
    lines.filter(({ change }) => change === wanted).map(({ text }) => text);
  const added = fresh.filter((line) => line.endsWith("!"));
  assert.deepEqual([texts("removed"), texts("added"), isMinimal], [added.map((it) => it.slice(0, -1)), added, true]);

  const late = diff("a\nb\nc", "c\nb\na", -1000);
  assert.deepEqual([late.lines.map(({ text }) => text).join(""), late.isMinimal], ["abccba", false]);
});

test("a quantile counts only what was observed between two samples", () => {
  const sample = (/** @type {number[]} */ ...counts) =>
    new Metrics(["1", "2", "+Inf"].map((bound, index) => `t_bucket{le="${bound}"} ${counts[index]}`).join("\n"));
  assert.equal(sample(100, 110, 110).quantileSince("t", 0.5, sample(100, 100, 100)), 1.5);
  assert.equal(sample(0, 0, 1).quantileSince("t", 0.5, sample(0, 0, 0)), 2);
  assert.equal(sample(1, 1, 1).quantileSince("t", 0.5, sample(1, 1, 1)), undefined);
});

test("sizes, durations and ids are short and exact enough", () => {
  assert.deepEqual([0, 999, 1000, 1536, 2 ** 31].map(size), ["0 B", "999 B", "1.0 kB", "1.5 kB", "2.1 GB"]);
  assert.deepEqual([9960, 20_480, 21_500, 999_999].map(size), ["10 kB", "20 kB", "22 kB", "1000 kB"]);
  assert.deepEqual([-1, 59, 3600, 90061].map(duration), ["0 s", "59 s", "1 h", "1 d 1 h"]);
  assert.equal(hexId(-2n), "fffffffffffffffe");
});
