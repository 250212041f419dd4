// SPDX-License-Identifier: Apache-2.0

package results_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/volley-batch/volley/internal/data/results"
)

// wide is text as Windows PowerShell redirects it.
func wide(s string, mark bool) string {
	var b []byte
	if mark {
		b = []byte{0xff, 0xfe}
	}
	for _, u := range utf16.Encode([]rune(s)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

func TestParse(t *testing.T) {
	t.Parallel()
	digits := strings.Repeat("7", 400)
	for _, tc := range []struct {
		name, in, want string
		remark         string
		fails          string
	}{
		{name: "plain", in: ` {"a": 1.50, "b": [1, {"c": "x y"}], "d": {}} `, want: `{"a":1.50,"b":[1,{"c":"x y"}],"d":{}}`},
		{name: "same name", in: `{"a": 1, "b": {"c": 1, "c": 2}, "a": 2}`, want: `{"a":2,"b":{"c":2}}`},
		{name: "nested lines", in: `{"eval":{"loss":1,"f":{"a":1}},"b":{"c":1}}{"eval":{"acc":2,"f":{"a":3}},"b":4}`, want: `{"eval":{"loss":1,"f":{"a":3},"acc":2},"b":4}`},
		{name: "lines", in: "{\"loss\": 3}\n{\"loss\": 2, \"metrics\": {\"a\": 1}}\n{\"metrics\": {\"b\": 2}}\n", want: `{"loss":2,"metrics":{"a":1,"b":2}}`},
		{name: "rows", in: `[{"epoch": 1, "loss": 3}, {"epoch": 2, "loss": 2}]`, want: `{"epoch":2,"loss":2}`},
		{name: "NaN", in: `{"loss": 0.25, "norm": NaN, "low": -Infinity, "l": [1, NaN]}`, want: `{"loss":0.25,"norm":null,"low":null,"l":[1,null]}`, remark: `"norm" is NaN; "low" is infinite; "l" is NaN`},
		{name: "numpy", in: `{"a": inf, "b": -inf, "c": nan}`, want: `{"a":null,"b":null,"c":null}`, remark: `"a" is infinite; "b" is infinite; "c" is NaN`},
		{name: "C", in: `{"a": -nan(ind), "loss": 1}`, want: `{"a":null,"loss":1}`, remark: `"a" is not a JSON value: -nan(ind)`},
		{name: "Python", in: `{"a": True, "b": None, "c": .5, "d": +3, "e": 5.}`, want: `{"a":true,"b":null,"c":0.5,"d":3,"e":5}`},
		{name: "many digits", in: `{"n": ` + digits + `}`, want: `{"n":` + digits + `}`},
		{name: "too large", in: `{"n": 1e999, "loss": 1}`, want: `{"n":null,"loss":1}`, remark: `"n" is too large for a 64-bit number`},
		{name: "Latin-1", in: "{\"name\": \"M\xfcller\", \"loss\": 1}", want: `{"name":"M` + "\uFFFD" + `ller","loss":1}`, remark: `"name" is not valid UTF-8`},
		{name: "Latin-1 name", in: "{\"gr\xf6\xdfe\": 1}", want: `{"gr` + "\uFFFD" + `e":1}`, remark: "a name is not valid UTF-8"},
		{name: "UTF-16", in: wide(`{"loss": 0.5, "name": "é"}`, true), want: `{"loss":0.5,"name":"é"}`},
		{name: "UTF-16 without a mark", in: wide(`{"loss": 0.5}`, false), fails: "not byte 0x00"},
		{name: "byte order mark", in: "\uFEFF{\"loss\": 0.5}", want: `{"loss":0.5}`},
		{name: "Windows path", in: `{"file": "C:\data\new", "u": "\u00e4\u12"}`, want: `{"file":"C:\\data\new","u":"\u00e4\\u12"}`, remark: "no JSON escape"},
		{name: "text of several lines", in: "{\"log\": \"a\n\tb\", \"loss\": 1}", want: `{"log":"a\u000a\u0009b","loss":1}`},
		{name: "large value", in: `{"p": "` + strings.Repeat("x", 100<<10) + `", "q": [` + strings.Repeat("1,", 50<<10) + `1], "loss": 1}`, want: `{"p":null,"q":null,"loss":1}`, remark: "is larger than 64 KiB"},
		{name: "comma at the end", in: "{\n  \"a\": 1,\n}", fails: "line 3, column 1: a comma before }"},
		{name: "comma in a list", in: `{"a": [1,]}`, fails: "line 1, column 10: a comma before ]"},
		{name: "no comma", in: "{\"a\": 1\n \"b\": 2}", fails: `line 2, column 2: want a comma or }, not "`},
		{name: "single quotes", in: `{'a': 1}`, fails: "json.dump"},
		{name: "no value", in: `{"loss": }`, fails: `column 10: want the value of "loss", not }`},
		{name: "list", in: `["日本語日本語日本語"]`, fails: "not a JSON object but a list"},
		{name: "number", in: `0.25`, fails: "single value"},
		{name: "text", in: `loss=0.25`, fails: "column 1: want an object ({), not l"},
		{name: "more", in: `{"a": 1} x`, fails: "column 10: want another object, or the end, not x"},
		{name: "cut", in: `{"a": 1, "b": [2, `, fails: "unexpected end: want a value"},
		{name: "cut in a text", in: `{"a": "xy`, fails: "column 7: unexpected end of the string"},
		{name: "empty", in: " \n", fails: "it is empty"},
		{name: "deep", in: strings.Repeat(`{"a":`, 2000), fails: "deep"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for kind, read := range map[string]func() (*results.Object, results.Remarks, error){
				"at once": func() (*results.Object, results.Remarks, error) { return results.Parse([]byte(tc.in)) },
				"by bytes": func() (*results.Object, results.Remarks, error) {
					return results.Read(io.MultiReader(strings.NewReader(tc.in[:min(4, len(tc.in))]), iotest.OneByteReader(strings.NewReader(tc.in[min(4, len(tc.in)):]))))
				},
			} {
				o, remarks, err := read()
				if tc.fails != "" {
					if err == nil || !strings.Contains(err.Error(), tc.fails) {
						t.Errorf("%s: error %v, want %q", kind, err, tc.fails)
					}
					continue
				}
				if err != nil {
					t.Errorf("%s: %v", kind, err)
					continue
				}
				if got := string(o.Append(nil)); got != tc.want {
					t.Errorf("%s: %s, want %s", kind, got, tc.want)
				}
				if said := remarks.Text; !strings.Contains(said, tc.remark) || (tc.remark == "" && said != "") {
					t.Errorf("%s: remarks %q, want %q", kind, said, tc.remark)
				}
			}
		})
	}
}

// TestRows: of a log with an object for each epoch, the last values count, and of one that
// was cut off those of the rows before.
func TestRows(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, in, want string
		remarks        string
		cut            bool
	}{
		{name: "NaN at first", in: `{"loss": NaN, "e": {"a": NaN}, "n": NaN} {"loss": 2, "e": {"a": 1}}`, want: `{"loss":2,"e":{"a":1},"n":null}`, remarks: `"n" is NaN`},
		{name: "cut line", in: "{\"epoch\": 1, \"loss\": 3}\n{\"epoch\": 2, \"lo", want: `{"epoch":1,"loss":3}`, cut: true},
		{name: "cut list", in: `[{"epoch": 1}, {"epoch": 2},`, want: `{"epoch":2}`, cut: true},
		{name: "long", in: strings.Repeat(`{"epoch": 1, "log": "`+strings.Repeat("x", 40<<10)+`", "metrics": {"accuracy": 0.5}}`+"\n", 450) + `{"log": ""}`, want: `{"epoch":1,"log":"","metrics":{"accuracy":0.5}}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			o, remarks, err := results.Parse([]byte(tc.in))
			if errors.Is(err, results.ErrTruncated) != tc.cut || err != nil && !tc.cut {
				t.Fatal(err)
			}
			if got := string(o.Append(nil)); got != tc.want || remarks.Text != tc.remarks {
				t.Errorf("%s, remarks %q; want %s, %q", got, remarks.Text, tc.want, tc.remarks)
			}
		})
	}
}

func TestMetric(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		in, name string
		want     float64
		ok       bool
		fails    string
	}{
		{`{"loss": 1e-3}`, "loss", 1e-3, true, ""},
		{`{"metrics": {"loss": 2}}`, "loss", 2, true, ""},
		{`{"metrics": {"loss": 2}}`, "metrics.loss", 2, true, ""},
		{`{"loss": 1, "metrics": {"loss": 2}}`, "loss", 1, true, ""},
		{`{"eval": {"loss": 0.3}}`, "eval.loss", 0.3, true, ""},
		{`{"metrics": {"eval": {"loss": 0.3}}}`, "eval.loss", 0.3, true, ""},
		{`{"eval.loss": 0.2, "eval": {"loss": 0.3}}`, "eval.loss", 0.3, true, ""}, // as the column has it
		{`{"eval": {"loss": 0.3}, "eval.loss": 0.2}`, "eval.loss", 0.2, true, ""},
		{`{"a.b": {"c": 1}}`, "a.b.c", 1, true, ""},
		{`{"loss": " 0.25 "}`, "loss", 0.25, true, ""},
		{`{"solved": true}`, "solved", 1, true, ""},
		{`{"loss": NaN}`, "loss", 0, false, ""}, // it has diverged
		{`{"loss": tensor(1)}`, "loss", 0, false, `metric "loss" is no JSON value, or too large`},
		{`{"loss": null}`, "loss", 0, false, "is null"},
		{`{"loss": "low"}`, "loss", 0, false, "is text, not a number"},
		{`{"loss": "inf"}`, "loss", 0, false, "is text, not a number"},
		{`{"loss": "0,25"}`, "loss", 0, false, "decimal comma"},
		{`{"loss": [3, 2]}`, "loss", 0, false, "is a list"},
		{`{"loss": ` + strings.Repeat("7", 400) + `}`, "loss", 0, false, "is too large"},
		{`{"eval": {"loss": 0.3}}`, "eval", 0, false, `"eval.loss"`},
		{`{"los": 0.3}`, "loss", 0, false, ""},
	} {
		o, _, err := results.Parse([]byte(tc.in))
		if err != nil {
			t.Fatal(err)
		}
		got, ok, err := o.Metric(tc.name)
		if got != tc.want || ok != tc.ok || (err == nil) != (tc.fails == "") || err != nil && !strings.Contains(err.Error(), tc.fails) {
			t.Errorf("%s of %s: %v %v %v", tc.name, tc.in, got, ok, err)
		}
	}
}

func TestNumbers(t *testing.T) {
	t.Parallel()
	o, _, err := results.Parse([]byte(`{"loss": 1, "name": "x", "eval": {"acc": 0.5}, "metrics": {"f1": 2, "n": 3}}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(o.Numbers(3), " "); got != "loss eval.acc f1" {
		t.Errorf("names %s", got)
	}
}

func TestShrink(t *testing.T) {
	t.Parallel()
	long := func(n int) string { return `"` + strings.Repeat("x", n) + `"` }
	var many, top bytes.Buffer
	for i := range 5000 {
		key, _ := json.Marshal("p" + strings.Repeat("0", i%7) + string(rune('a'+i%26)) + string(rune(0x4e00+i)))
		many.Write(append(key, `:0.123,`...))
	}
	top.Write(many.Bytes())
	for _, tc := range []struct{ name, in, left string }{
		{"the largest", `{"a": ` + long(4000) + `, "loss": 1, "metrics": {"b": ` + long(3000) + `, "acc": 2, "c": ` + long(2000) + `}}`, "a,metrics.b"},
		{"many small", `{"loss": 1, "points": {` + many.String() + `"z": 1}, "acc": 2}`, "points"},
		{"many small ones of no object", `{"loss": 1, ` + top.String() + `"acc": 2}`, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			o, _, err := results.Parse([]byte(tc.in))
			if err != nil {
				t.Fatal(err)
			}
			left := strings.Join(o.Shrink(3000), ",")
			b := o.Append(nil)
			if len(b) > 3000 || !json.Valid(b) || !strings.Contains(string(b), `"loss":1`) || left == "" || tc.left != "" && left != tc.left {
				t.Errorf("%d bytes, left out %.80s: %.200s", len(b), left, b)
			}
		})
	}
}

// FuzzParse: what is read is valid JSON, and of valid JSON no value changes.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"a": [1, {"b": "\u00e4"}], "a": NaN, "c": {"d": -1.5e3}}`))
	f.Add([]byte("\xff\xfe{\x00}\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		o, remarks, err := results.Parse(b)
		if again, _, rerr := results.Read(iotest.HalfReader(bytes.NewReader(b))); (err == nil) != (rerr == nil) || err == nil && string(o.Append(nil)) != string(again.Append(nil)) {
			t.Fatalf("%q: read otherwise in parts: %v, %v", b, err, rerr)
		}
		if err != nil {
			if o != nil && !errors.Is(err, results.ErrTruncated) {
				t.Fatal("an object with an error")
			}
			return
		}
		out := o.Append(nil)
		var got, want any
		if err := json.Unmarshal(out, &got); err != nil {
			t.Fatalf("%q became %q: %v", b, out, err)
		}
		if len(out) > o.Size() {
			t.Fatalf("%d bytes, said to have at most %d", len(out), o.Size())
		}
		isPlain := remarks.Text == "" && !bytes.Contains(b, []byte(`\`)) && len(b) < 1<<10
		if json.Unmarshal(b, &want) == nil && isPlain {
			x, _ := json.Marshal(want)
			y, _ := json.Marshal(got)
			if !bytes.Equal(x, y) {
				t.Fatalf("%q became %s, want %s", b, y, x)
			}
		}
	})
}

func TestReadError(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for _, part := range []string{"", `{"a": 1`, `{"a": 1}`, `{"a": "x`} {
		if _, _, err := results.Read(io.MultiReader(strings.NewReader(part), iotest.ErrReader(broken))); !errors.Is(err, broken) {
			t.Errorf("after %q: %v", part, err)
		}
	}
}
