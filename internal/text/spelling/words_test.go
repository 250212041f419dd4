// SPDX-License-Identifier: Apache-2.0

package spelling

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWordsOfEachCaller(t *testing.T) {
	t.Parallel()
	for caller, want := range map[volleyv1.JobCaller]string{
		volleyv1.JobCaller_JOB_CALLER_UNSPECIFIED:     "--fresh, `--keep-done`, the command, env PYTHONPATH, env SEED",
		volleyv1.JobCaller_JOB_CALLER_COMMAND:         "--fresh, `--keep-done`, the command, env PYTHONPATH, env SEED",
		volleyv1.JobCaller_JOB_CALLER_PYTHON:          "fresh=True, keep_done=True, the command, env PYTHONPATH, env SEED",
		volleyv1.JobCaller_JOB_CALLER_PYTHON_FUNCTION: "fresh=True, keep_done=True, the path of Python, sys.path or PYTHONPATH, env SEED",
	} {
		w := For(&volleyv1.JobSpec{Provenance: &volleyv1.Provenance{Caller: caller}})
		got := strings.Join([]string{w.Option(Fresh), w.QuotedOption(KeepDone), w.Command(), w.Variable("PYTHONPATH"), w.Variable("SEED")}, ", ")
		if got != want {
			t.Errorf("%s: got %q, want %q", caller, got, want)
		}
	}
}
