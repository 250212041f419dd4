// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func TestRecordFilesCountOnlyForTheirRecords(t *testing.T) {
	t.Parallel()
	for name, maxFiles := range map[string]int{"copied": 100, "linked": 6} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top := tree(t, map[string]string{
				"p/main.py": "open('images/reference.jpg')", "p/items.jsonl": `{"n": 1}`, "p/base.yaml": "weights: w.bin", "p/w.bin": "w",
				"p/images/reference.jpg": "r", "p/images/a.jpg": "a", "p/images/b.jpg": "b", "p/images/c.jpg": "c", "scans/1/x.png": "x", "scans/2.png": "y",
			})
			dir := filepath.Join(top, "p")
			o := Options{SnapshotFiles: maxFiles, RecordFiles: []string{"images/a.jpg", "images/b.jpg", "images/reference.jpg", "base.yaml", "../scans/1", "../scans/2.png"}}
			identify := func() sharding.ID {
				l := loadIn(t, dir, "command: [python3, main.py]\nmap: {over: items.jsonl, serve: true}\n", o)
				if err := l.TrackReads(t.Context(), TrackingOptions{}); err != nil {
					t.Fatal(err)
				}
				for _, file := range []string{"images/a.jpg", "../scans/1/x.png", "../scans/2.png", "w.bin"} {
					if !slices.ContainsFunc(l.Inputs, func(in InputFile) bool { return dirContains(in.Path, filepath.Join(dir, file)) }) {
						t.Errorf("tasks lack %s: %v", file, names(l))
					}
				}
				return sharding.JobIdentity(l.Spec)
			}
			before := identify()
			o.RecordFiles[1] = "images/c.jpg"
			for _, edit := range []struct {
				file         string
				countsForAll bool
			}{{"images/a.jpg", false}, {"../scans/1/x.png", false}, {"images/reference.jpg", true}, {"w.bin", true}, {"base.yaml", true}} {
				writeFile(t, filepath.Join(dir, edit.file), "weights: w.bin # edited")
				after := identify()
				if (after != before) != edit.countsForAll {
					t.Errorf("%s counts for all records: %t", edit.file, after != before)
				}
				before = after
			}
		})
	}
}
