// SPDX-License-Identifier: Apache-2.0

package inputcheck

import (
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func writeFile(t *testing.T, path, text string, modified time.Time) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644), os.Chtimes(path, modified, modified)); err != nil {
		t.Fatal(err)
	}
}

func newSpec(dir string, submitted time.Time) *volleyv1.JobSpec {
	tracking := &volleyv1.ReadTracking{LateChanges: &volleyv1.LateChanges{}}
	return &volleyv1.JobSpec{SubmitDir: dir, Provenance: &volleyv1.Provenance{WatchedAt: submitted.UnixMilli(), Tracking: tracking}}
}

func TestOriginals(t *testing.T) {
	t.Parallel()
	var unseen time.Time
	hours := func(n time.Duration) time.Time { return time.Now().Truncate(time.Minute).Add(n * time.Hour) }
	asSubmitted := hours(-4)
	edited := hours(-2)
	rewritten := hours(-1)
	for _, tt := range []struct {
		name string
		// The file has text and the time rewritten. Its ctime is now.
		text                   string
		seen, submitted, began time.Time
		want                   bool
	}{
		{"read before the edit", "v2", asSubmitted, hours(-3), hours(-3), false},
		{"read after the edit", "v2", rewritten, hours(-3), hours(-3), true},
		{"read between the edit and its undoing", "v1", edited, hours(-3), hours(-3), true},
		{"read after its undoing", "v1", rewritten, hours(-3), hours(-3), false},
		{"unseen, and edited before the start", "v2", unseen, hours(-3), hours(1), true},
		{"unseen, and undone before the start", "v1", unseen, hours(-3), hours(1), false},
		{"unseen, and written while the task ran", "v1", unseen, hours(-3), hours(-3), true},
		{"a node's own file", "v2", rewritten, hours(1), hours(1), false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			spec := newSpec(t.TempDir(), tt.submitted)
			digest := sha256.Sum256([]byte("v1"))
			spec.Inputs = []*volleyv1.Input{{Path: "m.py", Size: 2, Digest: digest[:], ModifiedMs: asSubmitted.UnixMilli()}}
			writeFile(t, spec.SubmitDir+"/m.py", tt.text, rewritten)
			if got := NewOriginals(spec, true).HasChanged("m.py", tt.seen, tt.began); got != tt.want {
				t.Errorf("changed: %v, want %v", got, tt.want)
			}
			spec.Provenance.Ignore = []string{"*.py"}
			if NewOriginals(spec, true).HasChanged("m.py", tt.seen, tt.began) {
				t.Error("an ignored file counts")
			}
		})
	}
}
