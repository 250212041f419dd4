// SPDX-License-Identifier: Apache-2.0

package legacy

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

var recordLists = map[string]RecordList{
	"failed: d.csv:4 (exit code 1: line 1 (char 0)); " + restarted + "exit code 1": {Name: "d.csv:4", Error: "exit code 1: line 1 (char 0)", Count: 1},

	"4 of 5 records failed: a (x), b (y) and 2 more; a remark": {Name: "a", Error: "x", Count: 4, Rest: "a remark"},
	"before; 1 of 2 records failed: a (x); after":              {Name: "a", Error: "x", Count: 1, Rest: "before; after"},
	"skipped: cat (1).jpg (in f(x); giving up)":                {Name: "cat (1).jpg", Error: "in f(x); giving up", Count: 1, IsSkipped: true},
	"failed: a (bad shape (3, …); a remark":                    {Name: "a", Error: "bad shape (3, …", Count: 1, Rest: "a remark"},
	"failed: a (unmatched ')')":                                {Name: "a", Error: "unmatched ')'", Count: 1},
	"failed: a (cut sh":                                        {Name: "a", Error: "cut sh", Count: 1},
	"the hook failed: a (x)":                                   {},
	"some records failed: a (x)":                               {},
	"failed: no bracket":                                       {},
	"":                                                         {},
}

func TestParseRecordList(t *testing.T) {
	t.Parallel()
	for detail, want := range recordLists {
		got, ok := ParseRecordList(detail)
		if diff := cmp.Diff(want, got); diff != "" || ok != (want.Count > 0) {
			t.Errorf("%q: %t\n%s", detail, ok, diff)
		}
	}
}

func FuzzParseRecordList(f *testing.F) {
	for detail := range recordLists {
		f.Add(detail)
	}
	f.Fuzz(func(t *testing.T, detail string) {
		if list, _ := ParseRecordList(detail); len(list.Name)+len(list.Error) > len(detail) {
			t.Errorf("%+v has more than %q", list, detail)
		}
	})
}
