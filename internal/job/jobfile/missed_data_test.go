// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/missedreads"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestHintNamesTheWholeDataSet(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"data/.gitkeep": "", "data/pets/train/a/1.png": "", "data/pets/val/a/1.png": "",
		"text/poems/train.bin": "", "text/poems/val.bin": "", "local/set/a": "", "local/other/b": "", "local/.env": "",
	}
	for i := range project.MaxFilesBeside + 1 {
		files[fmt.Sprintf("images/%d.png", i)] = ""
	}
	spec := &volleyv1.JobSpec{SubmitDir: tree(t, files), Inputs: []*volleyv1.Input{{Path: "data/.gitkeep", Role: volleyv1.InputRole_INPUT_ROLE_EXTRA}}}
	for missed, input := range map[string]string{
		"data/pets/train": "data/pets", "data/pets/train/a/1.png": "data/pets", "images/7.png": "images",
		"text/poems/train.bin": "text/poems/train.bin", "local/set": "local/set",
	} {
		warning := findingtest.Lines(missedreads.Warnings(spec, &volleyv1.Reads{Paths: []*volleyv1.PathUse{{Path: missed, Uses: reads.Missed}}})...)
		for _, got := range []string{warning, addInputHint(spec, missed)} {
			if !strings.HasSuffix(got, "`inputs: ["+input+"]`") {
				t.Errorf("%s: got %q, want the input %s", missed, got, input)
			}
		}
	}
}

func TestWarningOfListedFolderWithUntrackedData(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"data/pets/1.png": "", "logs/old/last.ckpt": "", "plugins/__pycache__/a.pyc": ""})
	spec := loadIn(t, dir, "run: 'true'\ncheckpoint: {dir: logs}\n", Options{}).Spec
	for folder, want := range map[string]bool{"data": true, "logs": false, "plugins": false} {
		spec.Inputs = []*volleyv1.Input{{Path: folder + "/.gitkeep", Role: volleyv1.InputRole_INPUT_ROLE_EXTRA}}
		got := findingtest.Lines(missedreads.Warnings(spec, &volleyv1.Reads{Paths: []*volleyv1.PathUse{{Path: folder, Uses: reads.Listed}}})...)
		if strings.Contains(got, "`inputs: ["+folder+"]`") != want {
			t.Errorf("%s: got %q, want a warning: %t", folder, got, want)
		}
	}
}
