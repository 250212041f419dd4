// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOnlyPlainCommandsArePreparedTogether: no job waits for the files of another.
func TestOnlyPlainCommandsArePreparedTogether(t *testing.T) {
	t.Parallel()
	job := func(change func(*volleyv1.JobSpec)) *Job {
		spec := &volleyv1.JobSpec{Command: []string{"align", "1"}, SubmitDir: "/home/ada"}
		change(spec)
		return NewJob(&volleyv1.WorkerJob{Size: 1, Spec: spec})
	}
	plain := job(func(s *volleyv1.JobSpec) { s.Command[1] = "2" })
	for name, change := range map[string]func(*volleyv1.JobSpec){
		"arguments": func(*volleyv1.JobSpec) {},
		"program":   func(s *volleyv1.JobSpec) { s.Command[0] = "/nfs/align" },
		"run":       func(s *volleyv1.JobSpec) { s.Command, s.Run = nil, "align 1" },
		"inputs":    func(s *volleyv1.JobSpec) { s.Inputs = []*volleyv1.Input{{Path: "reads"}} },
		"workdir":   func(s *volleyv1.JobSpec) { s.Workdir = "/nfs" },
		"submitter": func(s *volleyv1.JobSpec) { s.SubmitDir = "/home/bob" },
		"space":     func(s *volleyv1.JobSpec) { s.Space = &volleyv1.Space{} },
	} {
		other, want := job(change), name == "arguments"
		if plain.isPreparedWith(other) != want || other.isPreparedWith(plain) != want {
			t.Errorf("jobs that differ in %s: want %v", name, want)
		}
	}
}
