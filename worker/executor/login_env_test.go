// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/loginenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

func TestVariablesOfTheLogin(t *testing.T) {
	t.Parallel()
	const own = loginenv.OwnLoginVariable + "=1"
	launched := &Config{Launched: true}
	withKey := &volleyv1.JobSpec{LoginEnv: true}
	ofJob := []*volleyv1.EnvVar{{Name: "HF_HOME", Value: "job"}}
	for name, tt := range map[string]struct {
		cfg               *Config
		mark              string
		spec              *volleyv1.JobSpec
		want, wantDropped string
	}{
		"with the key":    {launched, own, withKey, "login", ""},
		"without it":      {launched, own, &volleyv1.JobSpec{Run: "ls $DATA"}, "", "DATA HF_HOME"},
		"declined":        {launched, own, &volleyv1.JobSpec{DeclinesLoginEnv: true}, "", ""},
		"the job's wins":  {launched, own, &volleyv1.JobSpec{LoginEnv: true, Env: ofJob}, "job", ""},
		"the job has one": {launched, own, &volleyv1.JobSpec{Env: ofJob}, "job", ""},
		"in an image":     {launched, own, &volleyv1.JobSpec{LoginEnv: true, Container: &volleyv1.Container{}}, "", ""},
		"a cluster's":     {launched, "A=1", withKey, "", ""},
		"nor its names":   {launched, "A=1", &volleyv1.JobSpec{}, "", ""},
		"not launched":    {&Config{}, own, withKey, "", ""},
	} {
		environ := []string{tt.mark, "HF_HOME=login", "DATA=1", "VOLLEY_TOKEN=canary", "CUDA_VISIBLE_DEVICES=canary"}
		worker := &workerEnv{login: readOwnLogin(tt.cfg, environ), assignsGPUs: true}
		var p Prepared
		if err := p.buildBaseEnv(&Job{}, tt.spec, worker); err != nil {
			t.Fatal(err)
		}
		got, _ := runner.NewEnvBuilder(p.baseEnv).Lookup("HF_HOME")
		var names []string
		for _, fact := range findDroppedVariables(tt.spec, &p, worker) {
			names = append(names, fact.GetName())
		}
		dropped := strings.Join(names, " ")
		if got != tt.want || dropped != tt.wantDropped || strings.Contains(strings.Join(p.baseEnv, " "), "canary") {
			t.Errorf("%s: tasks get %v, and lack %q", name, p.baseEnv, dropped)
		}
	}
}
