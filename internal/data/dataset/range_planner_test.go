// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// serveKeys lists them in the given order, ten on a page.
func serveKeys(t *testing.T, keys []string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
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

// listByUnit returns the plan's data set, and how many objects the job has in the end.
func listByUnit(t *testing.T, over string, adds bool, notes TableNotes) (planned *volleyv1.DataSet, total uint64) {
	t.Helper()
	m := &volleyv1.Map{Over: over, Typed: true, Serve: true}
	built, err := Build(t.Context(), t.TempDir(), m, BuildOptions{Keys: true, StreamObjects: 15, RangeObjects: 8, MayPlanUnits: func(bool) bool { return true }})
	must(t, err)
	defer built.Close()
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

// noteObjects returns a table that has rows for some objects.
func noteObjects(t *testing.T, over string, keys ...string) TableNotes {
	t.Helper()
	var files []listedFile
	for _, key := range keys {
		files = append(files, listedFile{name: key})
	}
	m := &volleyv1.Map{Over: over, Format: formatFiles}
	u, err := unitSource{m: m, at: location{bucketURL: "s3://photos/"}}.buildRange(t.Context(), files)
	must(t, err)
	t.Cleanup(u.Close)
	m.Data = &volleyv1.DataSet{Keys: u.GetKeys(), Units: new(volleyv1.UnitPlan)}
	return TableNotes{
		Runs:      []NotedRun{{Map: m}},
		ReadPiece: func(_ context.Context, p *volleyv1.IdentityPiece) ([]byte, error) { return u.ReadBlob(p.GetDigest()) },
	}
}

func TestJobBeginsWhenNoFurtherObjectCanHaveARow(t *testing.T) {
	serveKeys(t, numberedKeys())
	const all = "s3://photos/*.jpg"
	for name, c := range map[string]struct {
		over         string
		table        TableNotes
		adds, isOpen bool
	}{
		"an empty table":          {isOpen: true},
		"a trial":                 {table: noteObjects(t, all, "000.jpg", "001.jpg"), isOpen: true},
		"an object is gone":       {table: noteObjects(t, all, "000.jpg", "gone.jpg")},
		"rows without a run":      {table: TableNotes{HasUnknownRows: true}},
		"another prefix is added": {over: "s3://photos/1*.jpg", table: noteObjects(t, "s3://photos/x*", "x.jpg"), adds: true, isOpen: true},
		"it replaces that":        {over: "s3://photos/1*.jpg", table: noteObjects(t, "s3://photos/x*", "x.jpg")},
	} {
		planned, total := listByUnit(t, cmp.Or(c.over, all), c.adds, c.table)
		if planned.GetUnits().GetIsOpen() != c.isOpen || (c.over == "" && total != 900) {
			t.Errorf("%s: the job begins with %d of %d objects", name, planned.GetRecords(), total)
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
