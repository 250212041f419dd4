// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"slices"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFactsOfLoginSayWhatProgramsName(t *testing.T) {
	t.Parallel()
	worker := &workerEnv{login: []string{"DATA=/d", "HF_HOME=/h", "OTHER=1"}}
	for isAuto, want := range map[bool]string{false: "[DATA: HF_HOME:library]", true: "[DATA:chosen]"} {
		spec := &volleyv1.JobSpec{Run: "ls $DATA", AutoLoginEnv: isAuto}
		var p Prepared
		if err := p.buildBaseEnv(&Job{Spec: spec}, spec, worker); err != nil {
			t.Fatal(err)
		}
		var facts []string
		for _, f := range findDroppedVariables(spec, &p, worker) {
			facts = append(facts, f.GetName()+":"+f.GetValue())
		}
		if fmt.Sprint(facts) != want || isAuto != slices.Contains(p.baseEnv, "OTHER=1") {
			t.Errorf("auto %t: facts %q, variables %q", isAuto, facts, p.baseEnv)
		}
	}
}
