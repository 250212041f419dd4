// SPDX-License-Identifier: Apache-2.0

package ownfiles

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOtherInputsWithNewData: an environment is left out of both jobs if only its data has changed between them.
func TestOtherInputsWithNewData(t *testing.T) {
	t.Parallel()
	job := func(at int64, digest, code string, dataChangedAt ...int64) *volleyv1.JobSpec {
		p := &volleyv1.InstalledPackage{Environment: ".venv", Name: "ocr", Digest: []byte(digest), CodeDigest: []byte(code), DataChangedAt: dataChangedAt}
		return &volleyv1.JobSpec{
			Inputs:     []*volleyv1.Input{{Path: ".venv", Identity: []byte(digest)}},
			Provenance: &volleyv1.Provenance{WatchedAt: at, Tracking: &volleyv1.ReadTracking{Packages: []*volleyv1.InstalledPackage{p}}},
		}
	}
	was := job(100, "a", "code", 50)
	for name, tt := range map[string]struct {
		now  *volleyv1.JobSpec
		want int
	}{
		"new data":          {job(200, "b", "code", 150, 50), 0},
		"removed data":      {job(200, "b", "code", 50), 1},
		"new data and code": {job(200, "b", "edited", 150), 1},
		"nothing":           {job(200, "a", "code", 50), 1},
	} {
		ofNew := OtherInputs(tt.now, was)
		ofOld := OtherInputs(was, tt.now)
		if len(ofNew) != tt.want || len(ofOld) != tt.want {
			t.Errorf("%s: %d and %d inputs remain, want %d", name, len(ofNew), len(ofOld), tt.want)
		}
	}
}
