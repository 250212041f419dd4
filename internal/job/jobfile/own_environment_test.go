// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOwnEnvironment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for line, isOwn := range map[string]bool{
		"module load CUDA/12.1 gcc # for nvcc":      false,
		"export PATH=/usr/local/cuda-12/bin:$PATH":  false,
		`export PATH="${PATH}:${CUDA_HOME}/bin"`:    false,
		"module load cuda python/3.12":              true,
		"module load cuda && . ~/venv/bin/activate": true,
		"PATH=/opt/lab/bin:/opt/cuda/bin:$PATH":     true,
		"conda activate lab":                        true,
	} {
		spec := &volleyv1.JobSpec{SubmitDir: dir, Run: line + "\npython train.py"}
		for _, output := range []string{"sh: 2: python: not found", "No module named 'scorer'"} {
			if hint := missingInputHint(spec, output); strings.Contains(hint, line) != isOwn {
				t.Errorf("%s, %s: got the hint %q", line, output, hint)
			}
		}
	}
}
