// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestProbedJobKeepsFoldersAndVariables(t *testing.T) {
	t.Parallel()
	old := &volleyv1.JobSpec{
		Deferred: &volleyv1.Deferred{Probe: &volleyv1.NodeProbe{}}, Results: &volleyv1.ResultTable{To: "/p/out"},
		BaseEnv: []string{"PATH=/bin"}, Env: []*volleyv1.EnvVar{{Name: "A", Value: "x/{first name}"}},
	}
	for name, change := range map[string]func(*volleyv1.JobSpec){
		"placeholder": func(s *volleyv1.JobSpec) { s.Env[0].Value = "x/{first_name}" },
		"variable":    func(s *volleyv1.JobSpec) { s.Env[0].Name = "B" },
		"base":        func(s *volleyv1.JobSpec) { s.BaseEnv = nil },
		"table":       func(s *volleyv1.JobSpec) { s.Results.To = "/p/other" },
	} {
		spec := proto.CloneOf(old)
		change(spec)
		if err := checkProbedCompletion(spec, old); (err == nil) != (name == "placeholder") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
