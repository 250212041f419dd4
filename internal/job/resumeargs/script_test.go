// SPDX-License-Identifier: Apache-2.0

package resumeargs

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestInsertIntoScript(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"train --lr 1 # fast\n":                       "train --lr 1 'a b' # fast\n",
		"cd src && X=1 train $(nproc) 2>&1 | tee log": "cd src && X=1 train $(nproc) 'a b' 2>&1 | tee log",
		"export A=1\ntrain \\\n -v > log\necho done":  "export A=1\ntrain \\\n -v 'a b' > log\necho done",
		`prepare; train "$@"; test`:                   `set -- 'a b'; prepare; train "$@"; test`,
		"train; evaluate":                             "",
		`say() { echo "$@"; }; say hi; train`:         "",
	} {
		if got, err := InsertIntoScript(script, []string{"a b"}); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v; want %q", script, got, err, want)
		}
	}
	if got, _ := InsertIntoScript("f", []string{"';rm"}); got != `f ''\'';rm'` {
		t.Errorf("a quote: %s", got)
	}
	if Check(&volleyv1.JobSpec{Command: []string{"bash", "-ec", "train"}, Checkpoint: &volleyv1.Checkpoint{ResumeArgs: []string{"-r"}}}) == nil {
		t.Error("a word after the line of a shell is accepted")
	}
}
