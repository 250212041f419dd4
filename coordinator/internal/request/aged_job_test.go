// SPDX-License-Identifier: Apache-2.0

package request

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

func (n namesakes) ageJob(job uint64, bound journalv1.AgeingBound) {
	n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job}}})
	n.mustApply(&journalv1.Entry{TimeMs: 86_400_000, Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{job}, Bound: bound}}})
}

func TestNotFoundTellsOfAgeing(t *testing.T) {
	t.Parallel()
	n := namesakes{state.New(), t}
	n.ageJob(n.addJob("ann", "/p"), journalv1.AgeingBound_AGEING_BOUND_AGE)
	n.ageJob(n.addJob("bob", "/p"), journalv1.AgeingBound_AGEING_BOUND_COUNT)
	n.deleteJob(n.addJob("ann", "/p"))
	const (
		first  = "job 1 (train) has aged and was deleted on 1970-01-02 00:00 UTC, because it had ended too long ago: `volley pin JOB` keeps the next one, or a larger --keep-age"
		second = "job 2 (train) of bob has aged and was deleted on 1970-01-02 00:00 UTC, because too many jobs had ended: `volley pin JOB` keeps the next one, or a larger --keep-jobs"
	)
	cleo := Caller{User: "cleo", Role: pki.Submitter, Certified: true}
	for _, tt := range []struct {
		who             Caller
		reference, want string
	}{
		{ann, "1", first},
		{ann, "1:7", first},
		{ann, "train", first},
		{ann, "train#0", first},
		{ann, "2", second},
		{cleo, "train", second},
		{ann, "3", `there is no job "3"`},
		{ann, "4", `there is no job "4"`},
		{ann, "other", `there is no job "other"`},
		{ann, "", `there is no job ""`},
	} {
		if got := status.Convert(NotFound(n.State, tt.who, tt.reference)); got.Code() != codes.NotFound || got.Message() != tt.want {
			t.Errorf("%s asks for %q: %v, want %s", tt.who.User, tt.reference, got, tt.want)
		}
	}
}

func TestNotFoundBeyondTheMemoryOfAgedJobs(t *testing.T) {
	t.Parallel()
	n := namesakes{state.New(), t}
	for range 10_001 {
		n.ageJob(n.addJob("ann", "/p"), journalv1.AgeingBound_AGEING_BOUND_COUNT)
	}
	for id, want := range map[string]string{"1": "job 1 has aged or was deleted", "2": "job 2 (train) has aged", "20000": "there is no job"} {
		if got := status.Convert(NotFound(n.State, ann, id)).Message(); !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
