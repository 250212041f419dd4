// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobWithGPUUse has tasks of ten seconds each.
func jobWithGPUUse(tasks uint64, p phase, use deviceUse) *Job {
	j := &Job{Size: tasks, Spec: &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}}, jobProgress: &jobProgress{}}
	j.chunks = map[uint64]*chunk{}
	for first := uint64(0); first < tasks; first += chunkLen {
		c := newChunk(0, tasks, first)
		j.chunks[first>>chunkBits] = c
		for k := range c.recs {
			c.recs[k].setPhase(p)
			c.recs[k].setTimes(0, 10e6)
			c.addDeviceUse(uint16(k), use)
		}
	}
	return j
}

func TestSummarizeGPUs(t *testing.T) {
	t.Parallel()
	for want, j := range map[string]*Job{
		"40s held, 90% busy, peak memory 1 GiB":           jobWithGPUUse(2, phaseSucceeded, deviceUse{ms: 20000, utilization: 900, peakMiB: 2048, devices: []uint32{0, 1}}),
		"5s held, 40% busy (mostly waiting for the host)": jobWithGPUUse(2, phaseFailed, deviceUse{ms: 2500, utilization: 100}),
		"10s held, 0% busy (idle)":                        jobWithGPUUse(1, phaseSucceeded, deviceUse{ms: 10000, mj: 1}),
		"10s held, load not measured":                     jobWithGPUUse(1, phaseSucceeded, deviceUse{ms: 10000}),
		"about 4d4h held, 50% busy":                       jobWithGPUUse(36000, phaseSucceeded, deviceUse{ms: 10000, utilization: 500}),
		"":                                                jobWithGPUUse(1, phaseReused, deviceUse{ms: 10000}),
	} {
		if got := render.GPUUse(summarizeGPUs(nil, j)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFindOutlier(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		loads []uint32
		want  string
	}{
		{[]uint32{100}, ""},
		{[]uint32{900, 800, 950}, ""},
		{[]uint32{900, 200}, "1 beside 900"},
		{[]uint32{900, 950, 200, 990}, "2 beside 950"},
		{[]uint32{300, 950, 310, 320}, "1 beside 310"},
	} {
		var ranks []*volleyv1.OutlierRank
		for i, load := range c.loads {
			ranks = append(ranks, &volleyv1.OutlierRank{Rank: uint64(i), BusyMilli: load})
		}
		got := ""
		if o := findOutlier(ranks); o != nil {
			got = fmt.Sprint(o.GetRank(), " beside ", o.GetOthersBusyMilli())
		}
		if got != c.want {
			t.Errorf("%v: got %q, want %q", c.loads, got, c.want)
		}
	}
}

func BenchmarkSummarizeGPUs(b *testing.B) {
	j := jobWithGPUUse(1_000_000, phaseSucceeded, deviceUse{ms: 10000, utilization: 500})
	b.ReportAllocs()
	for b.Loop() {
		summarizeGPUs(nil, j)
	}
}
