//! Templates and what they give, on a fixed set of keys.

use super::*;

#[rustfmt::skip]
const KEYS: &[(&str, &[u8])] = &[
    ("app/db", b"mine"),
    ("app2/db", b"other"),
    ("binary/bad", b"\xff"),
    ("binary/good", b"text"),
    ("config/color", b"red"),
    ("config/json", b"\xef\xbb\xbf{\"on\": true, \"none\": null}"),
    ("huge/json", br#"{"id": 123456789012345678901234567890, "fits": 18446744073709551615}"#),
    ("list/a[0]/b[10]", b"2"),
    ("list/a[0]/b[9]", b"1"),
    ("list/a[10]", b"4"),
    ("list/a[2]", b"3"),
    ("list/b", b"5"),
    ("odd/dollar", b"$HOME"),
    ("odd/lines", b"a\nb"),
    ("odd/text", "a \"b\" 'c' \\ {{{ d }};\n\u{85}é".as_bytes()),
    ("services/api/b:80", br#"{"Addr":"b:80","Metadata":{"weight":3,"zone":"z","tags":["v2"]}}"#),
    ("services/api/a", br#"{"Addr":"http://[fd00::1]/a","Metadata":{"color":"old"}}"#),
    ("services/api/b", br#"{"Addr":"http://[fd00::1]/a","Metadata":{"color":"new"}}"#),
    ("services/api/c", br#"{"Addr":"x; evil:80"}"#),
    ("services/api/junk", b"junk"),
    ("services/api/admin/c:1", br#"{"Addr":"c:1","Metadata":{"weight":0.5}}"#),
    ("services/api/admin/d:1", br#"{"Addr":"d:1"}"#),
    ("services/api/admin/e:1", br#"{"Addr":"e:1","Metadata":{"weight":0}}"#),
    ("services/api/admin/f:1", br#"{"Addr":"f:1","Metadata":{"weight":1e-9}}"#),
    ("services/sick#failing/a:1#1", br#"{"Op":"failing","Address":"a:1","Reason":"","Since":1}"#),
];

fn render(text: &str) -> Result<String, Error> {
    let source: RangeReader = Arc::new(|range: KeyRange| {
        let kvs = (1..).zip(KEYS).map(|(revision, (key, value))| KeyValue {
            key: key.as_bytes().into(),
            value: (*value).into(),
            mod_revision: revision,
            ..KeyValue::default()
        });
        Some(kvs.filter(|kv| range.contains(&kv.key)).collect())
    });
    Template::new("t", text)?.render(&source)
}

#[test]
fn templates_see_services_and_keys() {
    #[rustfmt::skip]
    let table = [
        ("{% for e in service('services/api') if e.port %}{{ e.host_port }}*{{ e.weight }} {% endfor %}", "b:80*3 [fd00::1]:80*1 "),
        ("{{ service('services/api') | map(attribute='host', default='-') | join(' ') }}", "b fd00::1 -"),
        ("{{ service('services/api') | map(attribute='metadata.color', default='-') | join }}", "-new-"),
        ("{% for e in service('services/api', tag='v2') %}{{ e.address }} {{ e.zone }} {{ e.tags[0] }}{% endfor %}", "b:80 z v2"),
        ("{{ service('services/api/admin') | map(attribute='weight') | join(' ') }}", "128 256 0 1"),
        ("{{ service('services/api') | map(attribute='ip', default='-') | join(' ') }}", "- fd00::1 -"),
        ("{{ service('services/api') | map(attribute='secure', default='-') | join(' ') }}", "false false -"),
        ("{% for e in service('services/api') if e.zone is quotable('nginx') %}{{ e.zone | nginx }}{% endfor %}", "\"z\""),
        ("{{ key('odd/dollar') is quotable('nginx') }} {{ key('odd/dollar') is quotable('shell') }}", "false true"),
        ("{{ service('services/none') | length }}", "0"),
        ("{% for s in services('services') %}{{ s.name }}={{ s.endpoints | length }} {% endfor %}", "api=3 api/admin=4 sick=0 "),
        ("{{ key('config/color', default='blue') }} {{ key('none', default='blue') }}", "red blue"),
        ("{{ key('none', default=none) is none }} {{ (key('config/json') | fromjson).on }}", "true true"),
        ("{{ keys('config/') | list | join(' ') }} {{ keys('binary/').good }}", "color json text"),
        ("{% set a, b = 1, [2] %}{{ a + 2 }} {{ (b + b) | join }}", "3 22"),
        ("{{ ['false', 'False\n', 'no', 'OFF', '0', '', 0, none, []] | map('bool') | unique | join }}", "false"),
        ("{{ ['true', 'yes', 'on', '1', 2, [0]] | map('bool') | unique | join }}", "true"),
        ("{{ '12\n' | int }} {{ ' 1.5\n' | float }}", "12 1.5"),
        ("{{ '5' | int > 10 }}", "false"),
        ("{{ key('config/color') | b64encode }} {{ 'w6\nk=\n' | b64decode }}", "cmVk é"),
        ("{{ ' a,b '.strip().split(',')[1].upper() }} {{ key('config/color').startswith('r') }}", "B true"),
        ("{% for k, v in keys('app/').items() %}{{ k }}={{ v }}{% endfor %} {{ keys('config/').get('none', 1) }}", "db=mine 1"),
        ("{% for k, v in keys('list/') | items %}{{ v }}{% endfor %} {{ keys('list/')['a[10]'] }}", "12345 4"),
        ("{{ keys('list/a').values() | join }} {{ keys('list/a[').values() | join }} {{ keys('list/') | length }}", "1234 1234 5"),
        ("{{ keys('app/') }} {{ keys('app/') | yaml }} {{ keys('app/') == {'db': 'mine'} }}", "{'db': 'mine'} {\"db\":\"mine\"} true"),
        ("{{ '3.0' | int }} {{ '3.7' | float | int }} {{ none | int(5) }} {{ none | float(default=1.5) }}", "3 3 5 1.5"),
        ("{% if key('config/color') and not typo %}{{ key('none', default='0') or 'other' }}{% endif %}", "0"),
        ("{% set debug = false %}{% if debug %}on{% else %}off{% endif %}", "off"),
        ("{{ env('KEYSTEAD_NO_SUCH_VARIABLE', default=1) }}", "1"),
    ];
    for (text, expected) in table {
        let rendered = render(text).map_err(|it| it.to_string());
        assert_eq!(rendered.as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn values_are_quoted_for_their_target() {
    #[rustfmt::skip]
    let table = [
        ("key('odd/text') | nginx", "\"a \\\"b\\\" 'c' \\\\ {{{ d }};\\n\u{85}é\""),
        ("key('odd/text') | yaml", r#""a \"b\" 'c' \\ {\u007b{ d }};\n\u0085é""#),
        ("key('odd/dollar') | haproxy", r#""\$HOME""#),
        ("\"it's $1\" | shell", r"'it'\''s $1'"),
        ("{'a': [1, true, none]} | yaml", r#"{"a":[1,true,null]}"#),
        ("true | nginx", r#""true""#),
    ];
    for (expression, expected) in table {
        let rendered = render(&format!("{{{{ {expression} }}}}")).map_err(|it| it.to_string());
        assert_eq!(rendered.as_deref(), Ok(expected), "{expression}");
    }
}

#[test]
fn an_error_names_its_line_and_says_whether_to_wait() {
    #[rustfmt::skip]
    let table = [
        ("{{ key('none') }}", true, "the key \"none\" does not exist"),
        ("{% macro m() %}{{ fail('too few') }}{% endmacro %}{{ m() }}", true, "too few"),
        ("{% for %}", false, "syntax error"),
        ("{{ servce('a') }}", false, "servce"),
        ("{{ service('services/api/') }}", false, "not the name of a service"),
        ("{{ service('services/api', tags='a') }}", false, "tags"),
        ("{{ service('services/api', tag=typo) }}", false, "the tag has no value"),
        ("{{ service('services/api')[0].adress }}", false, "adress"),
        ("{{ service('services/api')[0].adress | yaml }}", false, "undefined"),
        ("{{ service('services/api')[0].adress | shell }}", false, "undefined"),
        ("{{ (key('config/json') | fromjson).none }}", false, "null"),
        ("{{ key('config/color') | fromjson }}", false, "not JSON"),
        ("{{ key('binary/bad') }}", false, "\"binary/bad\" is not UTF-8"),
        ("{% for k, v in keys('binary/') | items %}{{ v | shell }}{% endfor %}", false, "not UTF-8"),
        ("{{ {'a': [typo]} | yaml }}", false, "undefined"),
        ("{{ {'a': typo} | tojson }}", false, "undefined"),
        ("{% set a = 1 %}{{ a + 'b' }}", false, "+ operator"),
        ("{{ typo | b64encode }}", false, "undefined"),
        ("{{ '?' | b64decode }}", false, "not base64"),
        ("{{ '/w==' | b64decode }}", false, "not UTF-8"),
        ("{{ keys('binary/').get('bad') }}", false, "not UTF-8"),
        ("{{ '{}'.format(none) }}", false, "use the filter"),
        ("{{ typo | join }}", false, "undefined"),
        ("{{ service('services/api') | map(attribute='adress') | join }}", false, "undefined"),
        ("{{ keys('binary/') | yaml }}", false, "not UTF-8"),
        ("{{ key('none') | default('a') }}", true, "default=VALUE"),
        ("{{ key('odd/dollar') | nginx }}", false, "'$', which cannot be quoted for nginx"),
        ("{{ 1 is quotable('ngnix') }}", false, "no filter quotes for \"ngnix\""),
        ("{{ env('KEYSTEAD_NO_SUCH_VARIABLE') }}", false, "is not set"),
        ("{{ keys('app') }}", false, "also matches \"app2/db\"; write keys(\"app/\")"),
        ("{{ 'disabled' | bool }}", false, "not a boolean"),
        ("{{ ['nope'] | map('bool') | first }}", false, "not a boolean"),
        ("{{ '3.7' | int }}", false, "not a whole number"),
        ("{{ 'nan' | int(default=1) }}", false, "not a whole number"),
        ("{{ none | int }}", false, "`default=`"),
        ("{{ key('none', default=none) | float }}", false, "`default=`"),
        ("{% if debug %}on{% endif %}", false, "is a function"),
        ("{{ debug | bool }}", false, "is a function"),
        ("{{ key }}", false, "is a function"),
        ("{% if key('none', default='false') %}on{% endif %}", false, "`| bool`"),
        ("{{ 'on' if not key('none', default='0') }}", false, "`| bool`"),
        ("{{ key('none', default='Off') and true }}", false, "`| bool`"),
        ("{% for it in ['no'] if typo or it %}{% endfor %}", false, "`| bool`"),
    ];
    for (text, waits, cause) in table {
        let error = render(&format!("{{% set first = 1 %}}\n{text}\n{{{{ 3 }}}}")).expect_err(text);
        let message = error.to_string();
        assert_eq!(matches!(error, Error::NotReady { .. }), waits, "{message}");
        let is_clear = message.starts_with("t:2: ") && message.contains(cause);
        assert!(is_clear, "{text}: {message}");
    }
}

#[test]
fn a_value_has_the_same_text_alone_and_in_every_operator_and_filter() {
    #[rustfmt::skip]
    let uses = [
        "V", "'' ~ V", "V ~ ''", "same(V)", "[V] | join", "['', ''] | join(V ~ '')", "[{'a': V}] | join(attribute='a')",
        "[V] | map('string') | first", "V | string", "V | lower", "V | trim", "V | e", "V | safe", "V | indent(2, false)",
        "V | replace('x', 'y')", "'x' | replace('x', V)", "'%s' | format(V)", "'%(a)s' | format(a=V)",
        "'%(a)s' | format({'a': V, 'unused': none})", "(V | shell)[1:-1]", "''.join([V])", "V | b64encode | b64decode",
    ];
    let start = "{% set json = key('config/json') | fromjson %}{% macro same(it) %}{{ it ~ '' }}{% endmacro %}";
    #[rustfmt::skip]
    let values = [
        ("true", Ok("true")), ("(1 > 2)", Ok("false")), ("json.on", Ok("true")), ("7", Ok("7")), ("'a~b'", Ok("a~b")),
        ("none", Err("null")), ("json.none", Err("null")), ("json.typo", Err("undefined")), ("[true]", Err("`yaml`")),
        ("[json.typo]", Err("undefined")), ("keys('binary/')", Err("not UTF-8")),
        ("(key('huge/json') | fromjson).id", Err("64 bits")), ("(key('huge/json') | fromjson).fits", Ok("18446744073709551615")),
    ];
    for expression in uses {
        for (value, expected) in values {
            let expression = expression.replace('V', value);
            match (render(&format!("{start}{{{{ {expression} }}}}")), expected) {
                (Ok(text), Ok(expected)) if text == expected => {}
                (Err(error), Err(cause)) if error.to_string().contains(cause) => {}
                (other, _) => panic!("{expression}: {other:?}"),
            }
        }
    }
}

#[test]
fn concatenation_keeps_its_precedence_and_leaves_other_tildes_alone() {
    let text = "~{{ 'é' ~ 2 * 3~'~' | upper ~ ('x' if false) }}{# ~ #}{% raw %}{{ ~ }}{% endraw %}";
    assert_eq!(render(text).expect("valid"), "~é6~{{ ~ }}");
}

#[test]
fn a_runaway_template_fails_at_its_limit() {
    let doubled = |start: &str, step: &str, end: &str| {
        let repeat = format!("{{% for i in range(60) %}}{{% set n.it = {step} %}}{{% endfor %}}");
        format!("{{% set n = namespace(it={start}) %}}{repeat}{{{{ {end} }}}}")
    };
    let large = "'x' * 1000000";
    let nested = "{% for i in range(9999) %}{% for j in range(9999) %}{% set n.it = [n.it] %}{% endfor %}{% endfor %}";
    for text in [
        format!("{{% set n = namespace(it=[]) %}}{nested}"),
        format!("{{% set it = {large} %}}{{% for i in range(10000) %}}{{{{ it }}}}{{% endfor %}}"),
        doubled("'x'", "n.it ~ n.it", "n.it"),
        doubled("[1]", "n.it + n.it", "1"),
        doubled("'x'", "n.it + n.it", "1"),
        doubled("'x'", "[n.it, n.it] | join", "n.it"),
        doubled("'x' * 100000", "n.it | replace('x', n.it)", "n.it"),
        doubled("'x' * 100000", "n.it.replace('x', n.it)", "n.it"),
        doubled(large, "[n.it, n.it]", "n.it"),
        doubled(large, "[n.it, n.it]", "n.it | yaml"),
        doubled(large, "[n.it, n.it]", "n.it | pprint"),
        doubled(large, "[n.it, n.it]", "debug()"),
        "{{ [1] | tojson(indent=10**15) }}".to_owned(),
        "{{ range(9999) | list | tojson(10**7) }}".to_owned(),
        "{{ 'a' | indent(10**15) }}".to_owned(),
        doubled("\"'\"", "n.it | shell", "n.it"),
    ] {
        let error = render(&text).expect_err(&text).to_string();
        assert!(
            error.starts_with("t:1: ") && error.contains("256 MiB"),
            "{text}: {error}"
        );
    }
}

#[test]
fn deep_syntax_is_rendered_or_refused() {
    for (start, step, end, allowed) in [
        ("{{ ", "not ", "1 }}", 1990),
        ("{{ ", "-", "1 }}", 1990),
        ("{{ 1", " ~ 1", " }}", 990),
        ("{{ 1", " | abs", " }}", 990),
        ("{{ 'a'", "[0]", " }}", 660),
        ("{{ 'a'", " | replace('a', 'b')", " }}", 330),
        ("{{ ", "1 if 0 else ", "1 }}", 490),
        ("{% for ", "(", "a in [] %}{% endfor %}", 0),
        ("{% if 0 %}", "{% elif 0 %}", "{% endif %}", 10_000),
    ] {
        let repeated = |count| render(&format!("\n{start}{}{end}", step.repeat(count)));
        repeated(allowed).expect(step);
        let error = repeated(200_000).expect_err(step).to_string();
        assert!(
            error.starts_with("t:2: ") && error.contains("has more than"),
            "{step}: {error}"
        );
    }
    let wide = format!("{{{{ [{}] | length }}}}", "[1, 2], ".repeat(5000));
    assert_eq!(render(&wide).expect("it is not deep"), "5000");
}

#[test]
fn only_a_line_with_nothing_but_tags_disappears() {
    #[rustfmt::skip]
    let table = [
        ("tls = {% if false %}on{% else %}off{% endif %}\nlimit = 5\n", "tls = off\nlimit = 5\n"),
        ("{% for n in [1, 2] %}\ndb{{ n }}{% if loop.first %} primary{% endif %}\n{% endfor %}\n", "db1 primary\ndb2\n"),
        ("{% for n in [] %}\n{{ n }}\n{% else %}# none{% endfor %}\n}\n", "# none\n}\n"),
        ("a = 1 {# note #}\nb = 2 {# two\nlines #}\nc\n", "a = 1 \nb = 2 \nc\n"),
        ("  {% if true %}a{% endif %}\n", "  a\n"),
        ("a\n \t{% if true %} {# é #} {% if true %}  \nb\n  {% endif %}{% endif %} ", "a\nb\n"),
        ("a\n\n  {% set x = [\n  1,\n  ] %}\n  {# two\nlines #}\n  \nb", "a\n\n  \nb"),
        ("{{ '' }}\n{% if true %}{{ '{% a %}' }}{% endif %}\n", "\n{% a %}\n"),
        ("  {% raw %}\n{% a %}\n{# b #}\n  {% endraw %}\nc {% raw %}{{{% endraw %}\n", "{% a %}\n{# b #}\nc {{\n"),
        ("a\n  {%- if true -%}\n\n  b {#- c -#} d\n{% endif %}\n{{- 'e' }}", "abd\ne"),
        ("  {%+ if true %}\na\n  {% endif +%}\nb", "  a\n\nb"),
    ];
    for (text, expected) in table {
        for end in ["\n", "\r\n"] {
            let rendered = render(&text.replace('\n', end)).map_err(|it| it.to_string());
            assert_eq!(rendered, Ok(expected.replace('\n', end)), "{text:?}");
        }
    }
}

#[test]
fn a_line_break_is_written_only_if_the_template_asks_for_it() {
    #[rustfmt::skip]
    let uses = [
        "{{ V }}", "{{ '' ~ V }}", "{{ V + '' }}", "{{ [V] | join }}", "{{ ''.join([V]) }}", "{{ V | trim }}", "{{ V | e }}",
        "{{ V.strip() }}", "{{ 'x'.replace('x', V) }}", "{{ 'x' | replace('x', V) }}", "{{ '%s' | format(V) }}",
        "{{ '%(a)s' | format(a=V) }}", "{{ typo | default(V) }}", "{{ (V ~ '\\n') | trim }}", "{{ ('%s\\n' | format(V)).strip() }}",
        "{{ [V, ''] | join('\\n') | trim }}", "{% set it %}{{ V }}{% endset %}{{ it }}", "{% filter lower %}{{ V }}{% endfilter %}",
        "{% macro m(it) %}{{ it }}{% endmacro %}{{ m(V) | lower }}",
        "{% macro m() %}{{ caller() }}{% endmacro %}{% call m() %}{{ V }}{% endcall %}",
        "{% for it in [[V]] recursive %}{{ it if it is string else loop(it) | lower }}{% endfor %}",
    ];
    #[rustfmt::skip]
    let values = [
        ("key('odd/lines')", false), ("keys('odd/').lines", false), ("('YQpi' | b64decode)", false),
        ("('\"a\\\\rb\"' | fromjson)", false), ("('\"a\\\\u2028b\"' | fromjson)", false),
        ("(key('odd/lines') | safe)", true), ("(key('odd/lines') | indent(0))", true), ("'a\\nb'", true),
        ("(key('odd/lines').split('\\n') | join('\\n'))", true),
    ];
    for usage in uses {
        for (value, is_asked) in values {
            let text = usage.replace('V', value);
            match render(&text) {
                Ok(lines) if is_asked && lines == "a\nb" => {}
                Err(error) if !is_asked && error.to_string().contains("has a line break") => {}
                other => panic!("{text}: {other:?}"),
            }
        }
    }
    for (text, expected) in [
        ("{{ key('odd/lines') | shell }}", "'a\nb'"),
        ("{{ key('odd/lines') | replace('\\n', ' ') }}", "a b"),
        ("{{ [key('odd/lines')] }}", "['a\\nb']"),
        ("{{ [1] | tojson(indent=1) }}", "[\n 1\n]"),
        ("{{ '%s\\n' | format('<') }}{{ '<\\n' | e }}", "<\n&lt;\n"),
    ] {
        assert_eq!(render(text).expect(text), expected);
    }
}

#[test]
fn only_a_go_template_is_referred_to_the_guide() {
    for (text, is_go) in [
        ("a\n{{- range service \"web\" }}{{ end }}", true),
        ("{{key \"a\"}}", true),
        ("{{ .Port }}", true),
        ("{{ $a := 1 }}", true),
        ("{{ key(\"a\" }}", false),
    ] {
        let error = render(text).expect_err(text).to_string();
        assert_eq!(error.contains("Coming from Consul"), is_go, "{error}");
    }
}
