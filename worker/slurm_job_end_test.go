// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestScriptSharesTheFateOfItsSlurmJob(t *testing.T) {
	t.Parallel()
	for shown, want := range map[string]volleyv1.Outcome{
		"JobState=RUNNING Reason=None Dependency=(null)\n   Requeue=1 Restarts=0\n   Comment=JobState=TIMEOUT": volleyv1.Outcome_OUTCOME_UNSPECIFIED,
		"JobState=COMPLETING Reason=BeginTime Dependency=(null)\n   Requeue=1 Restarts=1":                      volleyv1.Outcome_OUTCOME_REQUEUED,
		"JobState=COMPLETING Reason=TimeLimit Dependency=(null)\n   Requeue=1 Restarts=0":                      volleyv1.Outcome_OUTCOME_TIMED_OUT,
		"JobState=TIMEOUT Reason=TimeLimit Dependency=(null)\n   Requeue=0 Restarts=0":                         volleyv1.Outcome_OUTCOME_TIMED_OUT,
		"JobState=COMPLETING Reason=None Dependency=(null)\n   Requeue=1 Restarts=0":                           volleyv1.Outcome_OUTCOME_FAILED,
	} {
		var r Result // the script has exited with 0
		readSlurmJobEnd([]byte("JobId=7 JobName=volley-a\n   " + shown)).applyTo(&r)
		if r.Outcome != want {
			t.Errorf("%s: %v, want %v", shown, r.Outcome, want)
		}
	}
}
