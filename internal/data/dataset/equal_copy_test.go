// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"os"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestAdoptEqualCopy(t *testing.T) {
	t.Parallel()
	for content, isAdopted := range map[string]bool{"2": true, "3": false} {
		dir, m := write(t, t.TempDir(), files{"a.wav": "1", "b.wav": "2"}), &volleyv1.Map{Over: "*.wav"}
		s := load(t, dir, m, BuildOptions{})
		must(t, os.WriteFile(dir+"/b.wav", []byte(content), 0o600))
		listedByNode := &volleyv1.Provenance{NodeCheck: &volleyv1.NodeCheck{SubmittedWork: []byte{1}}}
		AdoptEqualCopy(t.Context(), &volleyv1.JobSpec{SubmitDir: dir, Provenance: listedByNode, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}, s.Set)
		if err := s.at.check(s.index.files.at(1)); (err == nil) != isAdopted {
			t.Errorf("a copy with %s: %v", content, err)
		}
	}
}
