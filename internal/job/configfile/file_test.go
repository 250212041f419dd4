// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func set(pairs ...any) (settings []Setting) {
	for i := 0; i < len(pairs); i += 2 {
		s := Setting{Key: fmt.Sprint(pairs[i])}
		switch v := pairs[i+1].(type) {
		case int:
			s.Value = sharding.IntValue(int64(v))
		case float64:
			s.Value = sharding.FloatValue(v)
		case bool:
			s.Value = sharding.BoolValue(v)
		case string:
			s.Value = sharding.StringValue(v)
		case sharding.Value:
			s.Value = v
		}
		settings = append(settings, s)
	}
	return settings
}

var (
	asJSON  = sharding.JSONValue
	version = sharding.ValueOf(&volleyv1.Value{Kind: &volleyv1.Value_DoubleValue{DoubleValue: 3.1}, Text: "3.10"})
)

var setCases = []struct {
	name, text string
	settings   []Setting
	want       string
}{
	{"rest stays.yaml", "# é\na:   {é: 1, b: 2}  # why\nn: 0o17\nbig: 123456789012345678901234\nc: ${a.b}\n", set("a.b", 3), "# é\na:   {é: 1, b: 3}  # why\nn: 0o17\nbig: 123456789012345678901234\nc: ${a.b}\n"},
	{"floats.yaml", "a: 1\nb: 0.5\nc: 1\nd: 0.5\ne: 1\n", set("a", 1e-5, "b", 2.0, "c", 1e5, "d", 1, "e", 1e20), "a: 1.0e-05\nb: 2.0\nc: 100000\nd: 1\ne: 1.0e+20\n"},
	{"text.yaml", "a: x\nb: x\nc: x\n", set("a", "no", "b", "007", "c", "\"'\\\n\t\u0085😀 #"), "a: \"no\"\nb: \"007\"\nc: \"\\\"'\\\\\\n\\u0009\\u0085😀 #\"\n"},
	{"old type.yaml", "a: yes\nb: true\nc: 1.0\nd: 2020-01-01\ne: [1]\nf:\ng: {0: 1}\n", set("a", "no", "b", "On", "c", "-inf", "d", "2021-06-01", "e", "[64, 64]", "f", "None", "g", asJSON(`{"0":5,"07":1}`)), "a: false\nb: true\nc: -.inf\nd: 2021-06-01\ne: [64, 64]\nf: null\ng: {0: 5, \"07\": 1}\n"},
	{"old type is text.yaml", "a: 'yes'\nb: x\nc: 1\nd: true\ne: '2020-01-01'\n", set("a", "no", "b", "inf", "c", "auto", "d", "2021-06-01", "e", "2021-06-01"), "a: \"no\"\nb: \"inf\"\nc: \"auto\"\nd: \"2021-06-01\"\ne: \"2021-06-01\"\n"},
	{"old type.toml", "a = 1.0\nb = 2020-01-01\nc = 1\n", set("a", "inf", "b", "2021-06-01", "c", "None"), "a = inf\nb = 2021-06-01\nc = \"None\"\n"},
	{"old type.json", `{"a": 1.0, "b": true, "c": [1]}`, set("a", "inf", "b", "no", "c", "none"), `{"a": Infinity, "b": false, "c": null}`},
	{"version.yaml", "a: '3.9'\nb: 1.5\n", set("a", version, "b", version), "a: \"3.10\"\nb: 3.10\n"},
	{"quoted.yaml", "a: 'it''s' # c\nb: \"\\\"\n  x\\\\\" # d\n", set("a", 1, "b", 2), "a: 1 # c\nb: 2 # d\n"},
	{"several lines.yaml", "a: |\n  x\n  # y\n\nb: >-\n  z\nc: one\n  two # c\nd: |\ne: 1\n", set("a", 1, "b", 2, "c", 3, "d", 4), "a: 1\n\nb: 2\nc: 3 # c\nd: 4\ne: 1\n"},
	{"empty.yaml", "a:\nb: # c\nc: ~\nd:\n- \n- 1\ne:", set("a", 1, "b", 2, "c", 3, "d.0", 4, "e", asJSON("null")), "a: 1\nb: 2 # c\nc: 3\nd:\n- 4 \n- 1\ne: null"},
	{"empty in braces.yaml", "m: {a: , b: }\n", set("m.a", 1, "m.b", 2), "m: {a:  1, b:  2}\n"},
	{"list item.yaml", "layers:\n- size: 1\n- size: 2\n  act: relu\n", set("layers.1.size", 8), "layers:\n- size: 1\n- size: 8\n  act: relu\n"},
	{"collections.yaml", "a:\n- 1\n- [2, ] # c\nb:\n  x: 1\n  y:\nc: [1, # d\n  2]\nz: 0\n", set("a", asJSON("[1e-7]"), "b", asJSON(`{"k":"v"}`), "c", 1), "a:\n [1.0e-7] # c\nb:\n  {\"k\": \"v\"}\nc: 1\nz: 0\n"},
	{"below a new value.yaml", "a: {b: 1}\n", set("a.b", 3, "a", asJSON(`{"b":2,"c":2}`)), "a: {\"b\": 3, \"c\": 2}\n"},
	{"dots in keys.yaml", "a.b: {c.d: 1}\n1: x\n", set("a.b.c.d", 2, "1", true), "a.b: {c.d: 2}\n1: true\n"},
	{"tags.yaml", "a: !!python/tuple [1, 2]\nb: !!float 1e-3\nc: !!str 5\nd: !!python/tuple\n- 1\ne: !!python/tuple [1, 2]\n", set("a", asJSON("[3]"), "b", 1, "c", 6, "d", asJSON("[]"), "e.1", 5), "a: !!python/tuple [3]\nb: !!float 1\nc: 6\nd: !!python/tuple []\ne: !!python/tuple [1, 5]\n"},
	{"bare tag.yaml", "a: ! 12\n", set("a", 0.5), "a: 0.5\n"},
	{"anchor.yaml", "a: &n 1\nb: *n\nc: *n\nd: &e\nf: *e\n", set("a", 2, "c", 3, "d", 4), "a: &n 2\nb: *n\nc: 3\nd: &e 4\nf: *e\n"},
	{"through an alias.yaml", "a: &m\n  x: 1\n  y: a, b\n  z:\n  w: no\nb: *m\n", set("b.x", 2, "a.z", 3), "a: &m\n  x: 1\n  y: a, b\n  z: 3\n  w: no\nb: {x: 2, y: \"a, b\", z: 3, w: no}\n"},
	{"through a merge.yaml", "a: &m {x: 1, s: {t: 1, u: 2}}\nb:\n- <<: *m\n  y: 1\nc: {<<: [*m]}\n", set("b.0.s.t", 5, "c.x", 6), "a: &m {x: 1, s: {t: 1, u: 2}}\nb:\n- <<: *m\n  s: {t: 5, u: 2}\n  y: 1\nc: {<<: [*m], x: 6}\n"},
	{"beside a merge.yaml", "a: &m {x: 1}\nb: {x: 2, <<: *m}\n", set("b.x", 3), "a: &m {x: 1}\nb: {x: 3, <<: *m}\n"},
	{"twice.yaml", "a: 1\na: 2\n", set("a", 3), "a: 1\na: 3\n"},
	{"documents.yaml", "%YAML 1.2\n---\na: 1\n---\nb: 2\n", set("b", 3), "%YAML 1.2\n---\na: 1\n---\nb: 3\n"},
	{"windows.YML", "\ufeffa: &m\r\n  x: 1\r\nb:\r\n  <<: *m\r\nc:\r\n", set("b.x", 2, "c", 3), "\ufeffa: &m\r\n  x: 1\r\nb:\r\n  <<: *m\r\n  x: 2\r\nc: 3\r\n"},
	{"utf-16.yaml", "\xff\xfea\x00:\x00 \x001\x00", set("a", 25), "\xff\xfea\x00:\x00 \x002\x005\x00"},

	{"rest stays.json", "{\n\t\"a\" : {\"b\":[1, {\"c\": null}]},\n\t\"n\": 1E400, \"\\u00e9\": 1.50\n}", set("a.b.1.c", 1e-5, "é", "<\n"), "{\n\t\"a\" : {\"b\":[1, {\"c\": 1.0e-05}]},\n\t\"n\": 1E400, \"\\u00e9\": \"<\\n\"\n}"},
	{"collections.json", `{"a": [1, [2]], "b": {}}`, set("a", false, "b", asJSON(`{"x":[123456789012345678901]}`)), `{"a": false, "b": {"x": [123456789012345678901]}}`},
	{"infinity.json", `{"a": -Infinity, "b": NaN, "c": "NaN // x"}`, set("a", 1.0, "c", 1), `{"a": 1.0, "b": NaN, "c": 1}`},
	{"comments.json", "{ // \"\n\"a\": /* 0 */ 1}", set("a", 2), "{ // \"\n\"a\": /* 0 */ 2}"},

	{"rest stays.toml", "a.b = 1_000 # c\n[t.\"x.y\"]\nlr = 0.1\nd = 1979-05-27\ns = '''\nx'''\n", set("a.b", 2, "t.x.y.lr", 1, "t.x.y.s", "é\x7f"), "a.b = 2 # c\n[t.\"x.y\"]\nlr = 1.0\nd = 1979-05-27\ns = \"é\\u007f\"\n"},
	{"inline.toml", "a = {b.c = 1, d = [ # x\n [1, 2], {e = true},\n]}\nf = []\ng = {}\n", set("a.b.c", 2, "a.d.0", 3, "a.d.1.e", false, "f", asJSON(`[{"k":1e3}]`), "g", 1), "a = {b.c = 2, d = [ # x\n 3, {e = false},\n]}\nf = [{\"k\" = 1.0e+3}]\ng = 1\n"},
	{"arrays of tables.toml", "[[l]]\r\nn = 1\r\n[[l]]\r\nn = 2\r\n[l.s]\r\nn = 3\r\n", set("l.0.n", 4, "l.1.s.n", 5), "[[l]]\r\nn = 4\r\n[[l]]\r\nn = 2\r\n[l.s]\r\nn = 5\r\n"},
}

func setIn(name, text string, settings []Setting) (string, error) {
	f, err := Parse(name, []byte(text))
	if err != nil {
		return "", err
	}
	content, err := f.Set(settings)
	return string(content), err
}

func TestSet(t *testing.T) {
	t.Parallel()
	for _, c := range setCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got, err := setIn(c.name, c.text, c.settings); err != nil || got != c.want {
				t.Errorf("got  %q, %v\nwant %q", got, err, c.want)
			}
		})
	}
}

func TestSetRefuses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, text string
		settings   []Setting
		want       string
	}{
		{"ending.ini", "a = 1", nil, "must end in .yaml"},
		{"large.json", strings.Repeat(" ", MaxBytes+1), nil, "larger than 4 MiB"},
		{"latin-1.json", "{\"a\": \"\xe9\"}", nil, "neither UTF-8"},
		{"utf-16 without a mark.yaml", "a\x00:\x00", nil, "neither UTF-8"},
		{"syntax.yaml", "a: 1\n b: 2\n", nil, "line 2"},
		{"syntax.json", "{\n\"a\": 1,}", nil, "line 2"},
		{"empty.json", "", nil, "it is empty"},
		{"syntax.toml", "a = 1\nb = \n", nil, "line 2"},
		{"missing.yaml", "a: [1]", set("a.1", 1), "a.1: no such key"},
		{"empty.yaml", "", set("a", 1), "no such key"},
		{"two meanings.json", `{"a.b": 1, "a": {"b": 2}}`, set("a.b", 1), "can mean two keys"},
		{"two documents.yaml", "a: 1\n---\na: 2\n", set("a", 1), "more than one document"},
		{"anchor is lost.yaml", "a: {b: &x 1}\nc: *x\n", set("a", 1), "refers to no anchor"},
		{"null.toml", "a = 1", set("a", asJSON("[null]")), "TOML has no null"},
		{"table.toml", "[a]\nb = 1", set("a", asJSON("{}")), "set its keys"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got, err := setIn(c.name, c.text, c.settings); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %q, %v; want an error with %q", got, err, c.want)
			}
		})
	}
}

func TestRelatedKeys(t *testing.T) {
	t.Parallel()
	f, err := Parse("c.yaml", []byte("epochs: &e 3\noptimizer: &o {lr: 1, decay: 0}\nschedule: {length: *e, <<: *o}\nloop: &l [*l]\n"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name      string
		got, want []string
	}{
		{"typo", f.NearKeys("optimiser.decay"), []string{"optimizer.decay", "schedule.decay"}},
		{"last part", f.NearKeys("lr"), []string{"optimizer.lr", "schedule.lr"}},
		{"nothing near", f.NearKeys("optimizer.momentum"), nil},
		{"neighbors", f.NeighborKeys("optimizer.momentum"), []string{"optimizer.lr", "optimizer.decay"}},
		{"alias", f.Followers("epochs"), []string{"schedule.length"}},
		{"merge", f.Followers("optimizer.lr"), []string{"schedule.lr"}},
		{"copy", f.Followers("schedule.lr"), nil},
	} {
		if diff := cmp.Diff(c.want, c.got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

// FuzzSet checks that a value which is set can be found again.
func FuzzSet(f *testing.F) {
	for _, c := range setCases {
		f.Add(c.name, c.text, c.settings[0].Key)
	}
	f.Fuzz(func(t *testing.T, name, text, key string) {
		once, err := setIn(name, text, set(key, "new"))
		if err != nil {
			return
		}
		if twice, err := setIn(name, once, set(key, "new")); err != nil || twice != once {
			t.Errorf("%q became %q, and then %q, %v", text, once, twice, err)
		}
	})
}
