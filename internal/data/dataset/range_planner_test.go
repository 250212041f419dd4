// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// serveKeys lists them in the given order, ten on a page.
func serveKeys(t *testing.T, all []string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		keys := slices.DeleteFunc(slices.Clone(all), func(key string) bool {
			rest, isInside := strings.CutPrefix(key, query.Get("prefix"))
			return !isInside || (query.Has("delimiter") && strings.Contains(rest, "/"))
		})
		if r.Method == http.MethodHead {
			w.Header().Set("ETag", `"1"`)
			if !slices.Contains(all, strings.TrimPrefix(r.URL.Path, "/photos/")) {
				w.WriteHeader(http.StatusNotFound)
			}
			return
		}
		first, err := strconv.Atoi(query.Get("continuation-token"))
		if err != nil {
			first = slices.IndexFunc(keys, func(key string) bool { return key > query.Get("start-after") })
		}
		if first < 0 {
			first = len(keys)
		}
		end := min(first+10, len(keys))
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", end < len(keys), end)
		for _, key := range keys[first:end] {
			fmt.Fprintf(w, `<Contents><Key>%s</Key><ETag>"1"</ETag><Size>1</Size></Contents>`, key)
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}))
	t.Cleanup(server.Close)
	for name, value := range map[string]string{"ENDPOINT_URL": server.URL, "REGION": "us-east-1", "ACCESS_KEY_ID": "made-up", "SECRET_ACCESS_KEY": "made-up"} {
		t.Setenv("AWS_"+name, value)
	}
}

func numberedKeys() (keys []string) {
	for n := range 900 {
		keys = append(keys, fmt.Sprintf("%03d.jpg", n))
	}
	return keys
}

// listByUnit returns the plan's data set, and how many objects the job has in the end. Lines in over are a list.
func listByUnit(t *testing.T, over string, adds bool, notes TableNotes) (planned *volleyv1.DataSet, total uint64) {
	t.Helper()
	m := &volleyv1.Map{Over: over, Typed: true, Serve: true}
	if strings.Contains(over, "\n") {
		m.OverList = filepath.Join(t.TempDir(), "list")
		must(t, os.WriteFile(m.GetOverList(), []byte(over), 0o600))
	}
	built, err := Build(t.Context(), t.TempDir(), m, BuildOptions{Keys: true, StreamObjects: 15, RangeObjects: 8, MayPlanUnits: func(bool) bool { return true }})
	must(t, err)
	defer built.Close()
	if !built.NeedsUnitPlan() {
		return m.GetData(), m.GetData().GetRecords()
	}
	spec := &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}, Results: &volleyv1.ResultTable{Adds: adds}}
	_, _, err = built.PlanUnits(t.Context(), spec, UnitOptions{Table: notes, OnProgress: func(string, ...uint64) {}})
	must(t, err)
	total = m.GetData().GetRecords()
	for m.GetData().GetUnits().GetIsOpen() {
		u, err := built.NextRange(t.Context())
		if errors.Is(err, io.EOF) {
			break
		}
		must(t, err)
		total += u.GetRecords()
		u.Close()
	}
	return m.GetData(), total
}

func TestWhenAJobOverObjectsBegins(t *testing.T) {
	const all = "s3://photos/all/*.jpg"
	runOver := func(over string) NotedRun {
		return NotedRun{Map: &volleyv1.Map{Over: over, Data: &volleyv1.DataSet{Units: new(volleyv1.UnitPlan)}}, Units: []*volleyv1.Unit{{}}}
	}
	exactRun := func(records uint64) NotedRun {
		return NotedRun{Map: &volleyv1.Map{Over: all, Data: &volleyv1.DataSet{Records: records}}}
	}
	for name, c := range map[string]struct {
		runs                                            []NotedRun
		adds, hasUnknownRows, isIrregular, needsRecords bool
		want                                            jobStart
	}{
		"an empty table":               {needsRecords: true, want: startAtOnce},
		"rows without a run":           {hasUnknownRows: true, want: startAfterListing},
		"a second run":                 {runs: []NotedRun{runOver(all)}, want: startSoon},
		"a trial":                      {runs: []NotedRun{exactRun(100)}, want: startSoon},
		"a table of 0.5.0":             {runs: []NotedRun{exactRun(1e6)}, want: startAfterListing},
		"another prefix is added":      {runs: []NotedRun{runOver("s3://photos/x/*")}, adds: true, isIrregular: true, want: startAtOnce},
		"it is replaced":               {runs: []NotedRun{runOver("s3://photos/x/*")}, want: startAfterListing},
		"it is replaced after a trial": {runs: []NotedRun{{Map: exactRun(10).Map, Adds: true}, runOver("s3://photos/x/*")}, want: startAfterListing},
		"it was replaced":              {runs: []NotedRun{runOver(all), runOver("s3://photos/x/*")}, want: startSoon},
		"a part of it is added":        {runs: []NotedRun{runOver("s3://photos/")}, adds: true, want: startSoon},
		"a part was edited":            {runs: []NotedRun{runOver(all)}, isIrregular: true, want: startAfterListing},
		"dropping a row is an error":   {runs: []NotedRun{runOver(all)}, needsRecords: true, want: startAfterListing},
	} {
		now := runOver(all).Map
		now.Format = formatFiles
		notes := TableNotes{Runs: c.runs, HasUnknownRows: c.hasUnknownRows, HasIrregularRows: func() bool { return c.isIrregular }}
		if got := chooseStart(newStartCase(now, c.adds, UnitOptions{Table: notes, NeedsAllRecords: c.needsRecords})); got != c.want {
			t.Errorf("%s: got the start %d, want %d", name, got, c.want)
		}
	}
}

func TestOnlyAShortListingEndsBeforeASecondRun(t *testing.T) {
	serveKeys(t, numberedKeys())
	for over, objects := range map[string]uint64{"s3://photos/*.jpg": 900, "s3://photos/0[0-4]*.jpg": 50} {
		notes := TableNotes{Runs: []NotedRun{{Map: &volleyv1.Map{Over: over}}}, HasIrregularRows: func() bool { return false }}
		planned, total := listByUnit(t, over, false, notes)
		if units := planned.GetUnits(); total != objects || units.GetIsOpen() != (objects == 900) || units.GetHoldsBackRows() != units.GetIsOpen() {
			t.Errorf("%s has %d objects, and begins with %v", over, total, units)
		}
	}
}

func TestSeveralFoldersHaveEachObjectOnce(t *testing.T) {
	var keys []string
	for _, folder := range []string{"a/", "a/b/", "c/", "d1/", "d2/"} {
		for _, key := range numberedKeys()[:100] {
			keys = append(keys, folder+key)
		}
	}
	serveKeys(t, append(keys, "few/1.jpg", "few/Thumbs.db"))
	for over, want := range map[string]struct {
		objects    uint64
		isStreamed bool
	}{
		"{c,a}/*.jpg":                           {200, true},
		"{a/**,a/b/*,a/0*}":                     {200, true},
		"{a/*,none/*,a/0*}":                     {100, true},
		"d{1..2}/*.jpg":                         {200, true},
		"a/\nc/*.jpg\nfew/":                     {301, true},
		"a/*.jpg\nc/001.jpg\na/*.jpg":           {101, true},
		"{a,none,a/b}/*.jpg":                    {200, false},
		"few/Thumbs.db\nfew/\nf*/Thumbs.db\nc/": {102, false},
		"a/*.jpg\na/0*":                         {100, false},
		"c/001.jpg\nc/*\nd1/001.jpg":            {101, false},
		"few/1.jpg\na/b/*\n{a,c}/**":            {301, false},
	} {
		planned, total := listByUnit(t, "s3://photos/"+strings.ReplaceAll(over, "\n", "\ns3://photos/"), false, TableNotes{})
		if total != want.objects || planned.GetUnits().GetIsOpen() != want.isStreamed {
			t.Errorf("%q begins with %d of %d objects, want %+v", over, planned.GetRecords(), total, want)
		}
	}
}

func TestLateDisorderOfAListingLosesNoObject(t *testing.T) {
	keys := numberedKeys()
	keys[894], keys[895] = keys[895], keys[894]
	serveKeys(t, keys)
	for _, hasRows := range []bool{false, true} {
		if _, total := listByUnit(t, "s3://photos/*.jpg", false, TableNotes{HasUnknownRows: hasRows}); total != 900 {
			t.Errorf("with rows in the table (%t), the job has %d of 900 objects", hasRows, total)
		}
	}
}
