// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWhatOverNames(t *testing.T) {
	t.Parallel()
	part := parquetOf(t, []struct{ N int }{{1}})
	content := files{
		"lr=1/t[1]/y=7/a.parquet": part, "lr=1/t[1]/y=x/a.parquet": part, "lr=1/t[1]/_volley/b.parquet": part, "lr=1/t[1]/README.md": "",
		"s08.csv": "n\n8\n", "s09.csv": "n\n9\n", "s10.csv": "n\n10\n", "b{1..2}.csv": "n\nbraces\n",
		"img/_a.jpg": "", "img/labels.csv": "", "mixed/a.parquet": part, "mixed/a.jpg": "", "empty/_volley/marker": "",
		"delta/a.parquet": part, "delta/_delta_log/0.json": "", "list": "\uFEFFs10.csv\r\n\r\ns{09..10}.csv\r\n", "kinds": "s10.csv\nimg/_a.jpg",
	}
	for want, m := range map[string]*volleyv1.Map{ // a whole file of records, or a part of an error
		"{\"N\":1,\"y\":7}\n{\"N\":1,\"y\":\"x\"}\n": {Over: "lr=1/t[1]/"},
		"{\"y\":7}\n{\"y\":\"x\"}\n":                 {Over: "lr=1/t[1]", Columns: []string{"y"}},
		"s09.csv\ns10.csv\n":                         {Over: "s{09..10}.csv"},
		"n\n8\n9\n10\n":                              {Over: "s*", Typed: true},
		"n\n9\n10\n":                                 {OverList: "list", Typed: true},
		"n\nbraces\n":                                {Over: "b{1..2}.csv"},
		"img/_a.jpg\nimg/labels.csv\n":               {Over: "img", Typed: true},
		"mixed/a.jpg\n":                              {Over: "mixed/a.jpg", Typed: true},
		"{\"N\":1}\n":                                {Over: "mixed", Format: formatParquet},
		"s11.csv":                                    {Over: "s{08..99}.csv"},
		"more than 1000000 names":                    {Over: "s{0..9999}{0..9999}"},
		"this is a directory":                        {Over: "img"},
		"several kinds":                              {Over: "mixed", Typed: true},
		"another kind":                               {OverList: "kinds", Typed: true},
		"has no parts":                               {Over: "empty", Typed: true},
		"Delta Lake":                                 {Over: "delta"},
	} {
		if got := recordsFile(t, content, m); got != want && (strings.HasSuffix(want, "\n") || !strings.Contains(got, want)) {
			t.Errorf("%s: got %q, want %q", m.GetOver(), got, want)
		}
	}
}
