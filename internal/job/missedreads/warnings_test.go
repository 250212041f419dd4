// SPDX-License-Identifier: Apache-2.0

package missedreads

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRemediesNameThePath(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"data/pets", "2024", "a, b"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	spec := &volleyv1.JobSpec{
		SubmitDir: dir, Provenance: &volleyv1.Provenance{WatchedAt: 1},
		Inputs: []*volleyv1.Input{{Path: "data/.gitkeep", Role: volleyv1.InputRole_INPUT_ROLE_EXTRA}},
	}
	for _, tt := range []struct {
		use              *volleyv1.PathUse
		kind             *finding.Kind
		inYAML, inPython string
	}{
		{&volleyv1.PathUse{Path: "2024", Uses: reads.Missed}, finding.InputMissed, `inputs: ["2024"]`, `inputs=["2024"]`},
		{&volleyv1.PathUse{Path: "a, b", Uses: reads.Missed}, finding.InputMissed, `inputs: ["a, b"]`, `inputs=["a, b"]`},
		{&volleyv1.PathUse{Path: "data", Uses: reads.Listed}, finding.ListedFolderIncomplete, `inputs: [data]`, `inputs=["data"]`},
		{&volleyv1.PathUse{Path: "/sets/a", Uses: reads.Crowded, Stamp: 1}, finding.TooManyReads, `{watch: [/sets/a]}`, `{"watch": ["/sets/a"]}`},
	} {
		list := Warnings(spec, &volleyv1.Reads{Paths: []*volleyv1.PathUse{tt.use}})
		for language, want := range map[finding.Language]string{finding.JobFile: tt.inYAML, finding.PythonFunction: tt.inPython} {
			got := findingtest.WantKind(t, tt.kind, finding.InLanguage(language, list)...).GetRemedy()
			if !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}
