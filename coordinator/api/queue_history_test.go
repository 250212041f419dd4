// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
)

const historyDayMS = 24 * 3600 * 1000

func TestQueueHistoryKeepsPeaksAndFillsQuietTimes(t *testing.T) {
	t.Parallel()
	var h queueHistory
	for _, s := range [][2]int64{{0, 1}, {1000, 9}, {2000, 3}, {-60_000, 3}, {16_000, 0}, {26_000, 0}} {
		h.recordSample(historyDayMS+s[0], map[string]state.QueueCounts{"q": {Jobs: 1, Starting: uint64(50 * s[1]), Running: uint64(s[1])}})
	}
	check := func(spanMS int64, want ...uint64) {
		t.Helper()
		var got []uint64
		for _, s := range h.listSamples(spanMS)["q"] {
			got = append(got, s.GetRunning())
		}
		if !slices.Equal(got, want) {
			t.Errorf("the last %d ms: %v, want %v", spanMS, got, want)
		}
	}
	check(math.MaxInt64, 9, 3, 3, 3, 0, 0, 0)
	check(10_000, 3, 0, 0, 0)
	h.recordSample(historyDayMS+3600_000, nil)
	check(60_000)
	check(historyDayMS, append([]uint64{9}, make([]uint64, 61)...)...)
	h.Reset()
	check(historyDayMS)
}

func TestQueueHistoryIsBounded(t *testing.T) {
	t.Parallel()
	var h queueHistory
	counts := map[string]state.QueueCounts{}
	for i := range 2 * maxHistoryQueues {
		counts[strconv.Itoa(i)] = state.QueueCounts{Jobs: 1, Runnable: 1}
	}
	h.recordSample(historyDayMS, counts)
	h.recordSample(1000*historyDayMS, nil)
	total := 0
	for _, samples := range h.listSamples(math.MaxInt64) {
		total += len(samples)
	}
	if total != maxHistoryQueues*(historySteps+1) {
		t.Errorf("%d samples", total)
	}
	h.recordSample(1002*historyDayMS, nil)
	if len(h.queues) != 0 {
		t.Errorf("%d queues are kept after two days without jobs", len(h.queues))
	}
}
