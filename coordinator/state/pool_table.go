// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// PoolTable has the settings of pools, knows in which pools a job may run, and counts what the leases of each
// hold. The counters are derived from the leases, and not part of a snapshot. Limits are kept by the scheduler,
// to which they are bounds like those of quotas, see QuotaTable.
type PoolTable struct {
	// configured has the pools with settings.
	configured map[string]*Pool
	// byQueue has Queue.pools of the queues that name any.
	byQueue map[string][]string
	// changes counts the changes of configured and byQueue since the state was made or read.
	changes uint64

	// used has the pools with leases, except the built-in one: that has nearly all, and needs no lookup.
	used        map[string]*quotaAmounts
	usedBuiltIn quotaAmounts

	queues  queueTable
	workers *workerTable
}

func newPoolTable(queues queueTable, workers *workerTable) PoolTable {
	return PoolTable{configured: map[string]*Pool{}, byQueue: map[string][]string{}, used: map[string]*quotaAmounts{}, queues: queues, workers: workers}
}

// InUse reports whether a pool has settings, or a queue names one.
func (t *PoolTable) InUse() bool { return len(t.configured)+len(t.byQueue) > 0 }

// Changes grows whenever the settings of a pool, or the pools of a queue, change.
func (t *PoolTable) Changes() uint64 { return t.changes }

// Get returns the pool of a name. There is one for every name.
func (t *PoolTable) Get(name string) *Pool {
	if p := t.configured[name]; p != nil {
		return p
	}
	if name == BuiltInPool {
		return newPool(&volleyv1.Pool{Name: name, Nodes: []string{"*"}}, false)
	}
	return newPool(&volleyv1.Pool{Name: name}, false)
}

// QueuesOf lists the queues that name a pool, sorted.
func (t *PoolTable) QueuesOf(pool string) (queues []string) {
	for queue, pools := range t.byQueue {
		if slices.Contains(pools, pool) {
			queues = append(queues, queue)
		}
	}
	slices.Sort(queues)
	return queues
}

// List describes the built-in pool and those with settings, nodes, queues or leases, by name.
func (t *PoolTable) List() (list []*volleyv1.PoolInfo) {
	names := map[string]bool{BuiltInPool: true}
	for name := range t.configured {
		names[name] = true
	}
	for name := range t.used {
		names[name] = true
	}
	for _, pools := range t.byQueue {
		for _, name := range pools {
			names[name] = true
		}
	}
	var connected []*Worker
	startedIn := map[string][]*Worker{}
	for _, w := range t.workers.listed {
		if w.isAway() {
			continue
		}
		if connected = append(connected, w); w.Pool() != "" {
			names[w.Pool()], startedIn[w.Pool()] = true, append(startedIn[w.Pool()], w)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		p, workers := t.Get(name), connected
		if len(p.settings.GetNodes())+len(p.settings.GetNodeLabels()) == 0 {
			workers = startedIn[name] // there may be as many such pools as workers
		}
		list = append(list, t.describe(p, workers))
	}
	return list
}

// describe sums up those of the workers that belong to the pool.
func (t *PoolTable) describe(p *Pool, workers []*Worker) *volleyv1.PoolInfo {
	info := &volleyv1.PoolInfo{Pool: p.settings, Configured: p.configured, Queues: t.QueuesOf(p.Name())}
	if used := t.usedIn(p.Name()); used != nil {
		info.UsedCpuMilli, info.UsedGpuMilli = used[QuotaCPUs], used[QuotaGPUs]
	}
	for _, w := range workers {
		if p.Has(w) {
			info.Nodes++
			info.CpuMilli += uint64(max(w.Capacity.CPUMilli, 0))
			info.GpuMilli += uint64(max(w.Capacity.GPU, 0)) * WholeDevice
		}
	}
	return info
}

// usedIn returns the counters of a pool; nil: it has no leases.
func (t *PoolTable) usedIn(pool string) *quotaAmounts {
	if pool == BuiltInPool {
		return &t.usedBuiltIn
	}
	return t.used[pool]
}

// checkAccepts refuses a submit or rerun of a job that its queue does not take.
func (t *PoolTable) checkAccepts(spec *volleyv1.JobSpec) error {
	q, pool := t.queues[spec.GetQueue()], spec.GetPlacement().GetPool()
	switch {
	case q.GetDisabled():
		return fmt.Errorf("%w: queue %s is disabled and accepts no jobs: use another queue, or ask an operator for `volley queue set %[2]s --enable`",
			ErrConflict, q.GetName())
	case pool != "" && len(q.GetPools()) > 0 && !slices.Contains(q.GetPools(), pool):
		return fmt.Errorf("%w: placement.pool %q is not a pool of queue %s, which has %s: name one of those, or none",
			ErrInvalid, pool, q.GetName(), strings.Join(q.GetPools(), ", "))
	}
	return nil
}

// put creates or replaces the settings of a pool.
func (t *PoolTable) put(m *volleyv1.Pool) (changed bool, err error) {
	name := m.GetName()
	if n := len(name); n == 0 || n > maxQueueName {
		return false, fmt.Errorf("pool: %w: a name of %d characters, it must have 1 to %d", ErrInvalid, n, maxQueueName)
	}
	m = proto.CloneOf(m)
	if name == BuiltInPool {
		if len(m.GetNodeLabels()) > 0 || len(m.GetNodes()) > 0 && !slices.Contains(m.GetNodes(), "*") {
			return false, fmt.Errorf("%w: pool.nodes: the built-in pool %s has all nodes: set another pool for some of them", ErrInvalid, name)
		}
		m.Nodes = []string{"*"}
	}
	if old := t.configured[name]; old != nil && proto.Equal(old.settings, m) {
		return false, nil
	}
	t.configured[name] = newPool(m, true)
	t.changes++
	return true, nil
}

// delete removes the settings of a pool. Its leases stay charged to its name.
func (t *PoolTable) delete(name string) error {
	switch queues := t.QueuesOf(name); {
	case name == BuiltInPool:
		return fmt.Errorf("%w: pool %s is built in and cannot be removed: lift its limits with `volley pool set`", ErrConflict, name)
	case t.configured[name] == nil:
		return fmt.Errorf("pool %q: %w: nothing was set for it", name, ErrNotFound)
	case len(queues) > 0:
		return fmt.Errorf("%w: pool %s is used by queue %s: take it out with `volley queue set %s --pools`", ErrConflict, name, strings.Join(queues, ", "), queues[0])
	}
	delete(t.configured, name)
	t.changes++
	return nil
}

// queueChanged is called after the settings of a queue were set or removed.
func (t *PoolTable) queueChanged(queue string) {
	pools := t.queues[queue].GetPools()
	if slices.Equal(t.byQueue[queue], pools) {
		return
	}
	t.changes++
	if t.byQueue[queue] = pools; len(pools) == 0 {
		delete(t.byQueue, queue)
	}
}

// snapshot lists the settings by name.
func (t *PoolTable) snapshot() (list []*volleyv1.Pool) {
	for _, name := range slices.Sorted(maps.Keys(t.configured)) {
		list = append(list, t.configured[name].settings)
	}
	return list
}
