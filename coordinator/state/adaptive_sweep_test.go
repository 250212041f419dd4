// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func adaptiveSpace(points uint64) *volleyv1.Space {
	return &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_TPE, Points: points, StartupPoints: 2}}}
}

func adaptiveSubmit(points uint64) *journalv1.Submit {
	return &journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "search", Space: adaptiveSpace(points)}, Size: points, Array: true}
}

// adaptiveSeed is a batch for the fuzzer, with a sweep that gets the id job.
func adaptiveSeed(f *testing.F, job uint64) []byte {
	f.Helper()
	data, err := proto.Marshal(&journalv1.Batch{Version: newestFormat, Entries: []*journalv1.Entry{
		{Op: &journalv1.Entry_Submit{Submit: adaptiveSubmit(3)}},
		{Op: &journalv1.Entry_DrawPoints{DrawPoints: &journalv1.DrawPoints{Job: job, Points: []string{"{}"}}}},
	}})
	if err != nil {
		f.Fatal(err)
	}
	return data
}

func TestAdaptiveSweepNeedsItsFormat(t *testing.T) {
	t.Parallel()
	got := FormatOf(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: adaptiveSubmit(3)}})
	if got != FormatAdaptiveSweeps {
		t.Errorf("its submit has format %d", got)
	}
}

func TestPointsWanted(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ concurrency, drawn, ready, leased, want uint64 }{
		"the random ones at once": {want: 2},
		"one waits for room":      {drawn: 3, ready: 1, leased: 2},
		"all have room":           {drawn: 9, leased: 9, want: 1},
		"a quarter runs":          {drawn: 10, leased: 10},
		"up to the concurrency":   {concurrency: 20, drawn: 11, ready: 1, leased: 10, want: 9},
		"the last ones":           {concurrency: 20, drawn: 37, want: 3},
		"all are drawn":           {drawn: 40},
	} {
		op := adaptiveSubmit(40)
		op.Spec.Concurrency, op.DrawnPoints = tt.concurrency, make([]string, tt.drawn)
		j := newJob(op, 1, 0, 0, newJobProgress(true))
		j.ready.AddRange(0, tt.ready)
		j.leased = tt.leased
		if PointsWanted(j) != tt.want {
			t.Errorf("%s: %d points are wanted, not %d", name, PointsWanted(j), tt.want)
		}
	}
}
