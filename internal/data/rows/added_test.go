// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"strings"
	"testing"
)

func TestAddedRecords(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ columns, row, want, err string }{
		{"url", `{"page": {"add": ["/a"]}}`, "", ""},
		{"url", `{"add": null}`, "", ""},
		{"url", `{"add": [ ]}`, "", ""},
		{"url", `{"add": [ "/a,]", 7, {"url": "/b"} ]}`, `{"url":"/a,]"} {"url":7} {"url": "/b"}`, ""},
		{"url kind", `{"add": [{"url": "/b"}]}`, `{"url": "/b"}`, ""},
		{"url kind", `{"add": ["/b"]}`, "", "not an object with fields of map.over (url, kind)"},
		{"url", `{"add": [{"url": "/a", "reuse": false}]}`, "", `belongs beside "add"`},
		{"url reuse", `{"add": [{"reuse": false}]}`, `{"reuse": false}`, ""},
		{"url", `{"add": "/a"}`, "", "not a list"},
		{"url", `{"add": [["/a"]]}`, "", "not an object"},
		{"line", `{"add": [{"url": "/a"}]}`, "", `the field "url", but map.over has only: line`},
		{"url", `{"add": [{"url": 1, "url": 2}]}`, "", "twice"},
		{"url", `{"add": ["/a", null]}`, "", "no value"},
		{"url", `{"add": ["` + strings.Repeat("x", MaxAddedRecord) + `"]}`, "", "larger than 8 KiB"},
	} {
		records, err := AddedRecords([]byte(tt.row), strings.Fields(tt.columns))
		if strings.Join(records, " ") != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%.80s: %q, %v; want %s%s", tt.row, records, err, tt.want, tt.err)
		}
	}
}

func TestIdentityOf(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		a, b string
		same bool
	}{
		{`{"a":"/é","b":"7"}`, `{ "b": 7, "a": "\/\u00e9" }`, true},
		{`{"a":1,"b":""}`, `{"a":1,"c":null}`, true},
		{`{"a":{"x":1,"y":[2]}}`, `{"a": {"y": [ 2 ], "x": 1}}`, true},
		{`{"a":"bc"}`, `{"ab":"c"}`, false},
		{`{"a":"007"}`, `{"a":7}`, false},
		{`{"a":[9007199254740993]}`, `{"a":[9007199254740992]}`, false},
	} {
		if same := IdentityOf(tt.a) == IdentityOf(tt.b); same != tt.same {
			t.Errorf("%s and %s: same is %t", tt.a, tt.b, same)
		}
	}
}

func FuzzAddedRecords(f *testing.F) {
	f.Add([]byte(`{"add": ["/a", {"url": {"b": [1]}}]}`))
	f.Fuzz(func(t *testing.T, row []byte) {
		records, _ := AddedRecords(row, []string{"url"})
		for _, r := range records {
			if IdentityOf(r) == IdentityOf("{}") {
				t.Errorf("%s is empty", r)
			}
		}
	})
}

func TestDropLongRecords(t *testing.T) {
	t.Parallel()
	for row, want := range map[string]string{
		`{"n": 1, "add": ["a", "LONG", {"url": "LONG"}, {"url": "b"}]}`: `{"n":1,"add":["a",{"url": "b"}]}`,
		`{"text": "LONG", "add": ["a"]}`:                                "",
		`{"add": "LONG"}`:                                               "",
	} {
		long := strings.ReplaceAll(row, "LONG", strings.Repeat("x", MaxAddedRecord-len(`{"url":""}`)+1))
		if got := DropLongRecords([]byte(long), []string{"url"}); string(got) != want {
			t.Errorf("%s: %.100s, want %s", row, got, want)
		}
	}
}
