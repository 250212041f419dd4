// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/coordinator/state"
)

// maxUsageSeries is larger than maxSeries, since each user has several combinations of labels.
const maxUsageSeries = 10 * maxSeries

var usageDescs = [...]*prometheus.Desc{
	desc("usage_gpu_held_seconds_total", "GPUs that tasks have held, times how long.", "user", "group", "queue", "gpu_model"),
	desc("usage_gpu_busy_seconds_total", "The part of that in which kernels ran. It is added when an attempt ends.", "user", "group", "queue", "gpu_model"),
	desc("usage_waited_seconds_total", "The sum over tasks of the time in which they were ready and had no slot.", "user", "group", "queue", "gpu_model"),
}

// usageSeconds has a value for each of usageDescs.
type usageSeconds [len(usageDescs)]float64

// usageSum is a part of the totals of a key.
type usageSum struct {
	key     state.UsageKey
	seconds usageSeconds
}

// sumUsage adds up all days. It runs in the engine's goroutine.
func sumUsage(st *state.State) (sums []usageSum) {
	for key, days := range st.Usage().Days(time.Now().UnixMilli()) {
		var held, busy, waited float64
		for n := range days {
			held += float64(days[n].Amounts[state.GPUHeldUS])
			busy += float64(days[n].Amounts[state.GPUBusyUS])
			waited += float64(days[n].Amounts[state.WaitedMS])
		}
		sums = append(sums, usageSum{key, usageSeconds{held / 1e6, busy / 1e6, waited / 1e3}})
	}
	return sums
}

// usageCounters makes counters of the daily totals. A total falls a little when a running task turns out to have ended
// earlier, which Prometheus would take for a restart from zero. So a counter stays until its total has caught up.
type usageCounters struct {
	mu       sync.Mutex
	exported map[state.UsageKey]*usageSeconds
}

func (c *usageCounters) exportCounters(sums []usageSum, counter gaugeFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	totals := map[state.UsageKey]usageSeconds{}
	for _, sum := range sums {
		key := c.chooseSeries(sum.key)
		for n, seconds := range totals[key] {
			sum.seconds[n] += seconds
		}
		totals[key] = sum.seconds
	}
	for key, exported := range c.exported {
		for n, d := range usageDescs {
			exported[n] = max(exported[n], totals[key][n])
			counter(d, exported[n], key.User, key.Group, key.Queue, key.GPUModel)
		}
	}
}

// chooseSeries returns the key of the series to which a key adds, always the same.
func (c *usageCounters) chooseSeries(key state.UsageKey) state.UsageKey {
	if c.exported == nil {
		c.exported = map[state.UsageKey]*usageSeconds{}
	}
	hasRoom := c.exported[key] != nil || len(c.exported) < maxUsageSeries-1
	if !hasRoom || slices.ContainsFunc([]string{key.User, key.Group, key.Queue, key.GPUModel}, func(name string) bool { return !isLabel(name) }) {
		key = state.UsageKey{User: otherSeries, Group: otherSeries, Queue: otherSeries, GPUModel: otherSeries}
	}
	if c.exported[key] == nil {
		c.exported[key] = new(usageSeconds)
	}
	return key
}
