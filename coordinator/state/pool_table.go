// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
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

	// choices caches Choices as of that value of State.WorkerChanges. It is no part of the state: reads fill it.
	choices     map[choicesKey][]string
	choicesAsOf uint64
	// machineWaits is no part of the state either: only the leader has it, and no entry depends on it.
	machineWaits MachineWaits
	// These are PoolInfo.host_errors, warnings and findings by pool, and of the same kind.
	hostErrors, warnings map[string][]string
	findings             map[string][]*volleyv1.Finding

	queues  queueTable
	workers *workerTable
}

type choicesKey struct {
	queue, place string
	shape        Shape
	multiNode    bool
}

func newPoolTable(queues queueTable, workers *workerTable) PoolTable {
	return PoolTable{configured: map[string]*Pool{}, byQueue: map[string][]string{}, used: map[string]*quotaAmounts{}, queues: queues, workers: workers}
}

// InUse reports whether a pool has settings, or a queue names one.
func (t *PoolTable) InUse() bool { return len(t.configured)+len(t.byQueue) > 0 }

// Changes grows whenever the settings of a pool, or the pools of a queue, change.
func (t *PoolTable) Changes() uint64 { return t.changes }

// SetMachineWaits notes the scaler's latest findings, for explanations. It may be called where the state is read.
func (t *PoolTable) SetMachineWaits(waits MachineWaits) { t.machineWaits = waits }

// SetHostErrors is like SetMachineWaits, for PoolInfo.host_errors by pool.
func (t *PoolTable) SetHostErrors(byPool map[string][]string) { t.hostErrors = byPool }

// SetWarnings is like SetMachineWaits, for PoolInfo.warnings by pool.
func (t *PoolTable) SetWarnings(byPool map[string][]string) { t.warnings = byPool }

// SetFindings is like SetMachineWaits, for PoolInfo.findings by pool.
func (t *PoolTable) SetFindings(byPool map[string][]*volleyv1.Finding) { t.findings = byPool }

// MachineWaits returns what was last set. It must not be written to.
func (t *PoolTable) MachineWaits() MachineWaits { return t.machineWaits }

// LaunchRoutes lists the enabled pools with a provider on whose machines a job may run: in the order of its queue,
// and then by name.
func (t *PoolTable) LaunchRoutes(j *Job) (routes []LaunchRoute) {
	if j.Place.isLocal {
		return nil
	}
	var launchers []string
	for name, p := range t.configured {
		if p.settings.GetProvider() != nil && !p.Disabled() {
			launchers = append(launchers, name)
		}
	}
	slices.Sort(launchers)
	for _, name := range launchers {
		if pool, ok := t.FirstPoolOn(j, &Worker{Hello: &volleyv1.Hello{Pool: name}}); ok {
			routes = append(routes, LaunchRoute{name, pool})
		}
	}
	order := t.byQueue[j.Place.queue]
	slices.SortStableFunc(routes, func(a, b LaunchRoute) int { return slices.Index(order, a.RunsIn) - slices.Index(order, b.RunsIn) })
	return routes
}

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

// ShareWorkers reports whether two pools are the same, or have one worker on each SSH host that both name.
func (t *PoolTable) ShareWorkers(a, b string) bool {
	return a == b || t.Get(a).hostList.SharesWorkersWith(t.Get(b).hostList)
}

// PoolOf returns the name of the only pool in which the job may run; "" if it HasChoice.
func (t *PoolTable) PoolOf(j *Job) string { return t.onlyPool(&j.Place) }

func (t *PoolTable) onlyPool(p *Place) string {
	if name := p.namedOrChosenPool(); name != "" {
		return name
	}
	switch pools := t.byQueue[p.queue]; len(pools) {
	case 0:
		return BuiltInPool
	case 1:
		return pools[0]
	}
	return ""
}

// HasChoice reports whether the job may run in several pools. See Job.InPool.
func (t *PoolTable) HasChoice(j *Job) bool { return len(t.byQueue) > 0 && t.PoolOf(j) == "" }

// Choices lists, for a job that HasChoice, those of its pools that have a node for it, in the order of its queue.
// The list must not be written to.
func (t *PoolTable) Choices(j *Job) []string {
	if t.choices == nil || t.choicesAsOf != t.workers.free.changes || len(t.choices) >= maxNodeSizeKeys {
		t.choices, t.choicesAsOf = map[choicesKey][]string{}, t.workers.free.changes
	}
	key := choicesKey{j.Place.queue, j.Place.key, j.Shape, j.multiNode != nil}
	pools, known := t.choices[key]
	if !known {
		// See State.KeepsOffDevices.
		if j.Shape.GPU == 0 && j.multiNode == nil && !t.queues[key.queue].GetCpuOnGpuNodes() && t.workers.keepsOffDevices(j.Shape, &j.Place) {
			pools = t.poolsWithNodeFor(j, true)
		}
		if len(pools) == 0 {
			pools = t.poolsWithNodeFor(j, false)
		}
		t.choices[key] = pools
	}
	return pools
}

// poolsWithNodeFor lists the pools of the job's queue in which a ready worker could hold a task. For a multi-node
// job, whose nodes may differ, any size will do.
func (t *PoolTable) poolsWithNodeFor(j *Job, withoutDevices bool) []string {
	return slices.DeleteFunc(slices.Clone(t.byQueue[j.Place.queue]), func(pool string) bool {
		place := j.Place
		place.choosePool(pool)
		return !slices.ContainsFunc(t.workers.listed, func(w *Worker) bool {
			room := w.EmptyRoom()
			return w.Status == NodeReady && (!withoutDevices || !w.HasDevices()) && place.Matches(w) && (j.multiNode != nil || room.Fits(j.Shape) > 0)
		})
	})
}

// hasWorkerFor reports whether tasks of the place may start on the worker in one of their pools.
func (t *PoolTable) hasWorkerFor(p *Place, w *Worker) bool {
	if pool := t.onlyPool(p); pool != "" {
		return t.admitsTasks(p, pool, w)
	}
	return slices.ContainsFunc(t.byQueue[p.queue], func(pool string) bool { return t.StartsTasksOn(pool, w) })
}

// admitsTasks reports whether tasks of the place may start on the worker in the pool, limits aside.
func (t *PoolTable) admitsTasks(p *Place, pool string, w *Worker) bool {
	named, ofQueue := p.nodes.GetPool(), t.byQueue[p.queue]
	switch {
	case named != "" && pool != named, len(ofQueue) > 0 && !slices.Contains(ofQueue, pool):
		return false
	case named == "" && len(ofQueue) == 0 && pool != BuiltInPool:
		return false
	case named == BuiltInPool && len(ofQueue) == 0 && w.Pool() != BuiltInPool:
		return false // job files of the first release mean the workers with `--pool volley`
	}
	return t.StartsTasksOn(pool, w)
}

// StartsTasksOn reports whether the pool is enabled and has the worker.
func (t *PoolTable) StartsTasksOn(pool string, w *Worker) bool {
	if p := t.configured[pool]; p != nil {
		return !p.Disabled() && p.Has(w)
	}
	return pool == BuiltInPool || pool == w.Pool()
}

// AdmitsLease reports whether a lease of the job could still be granted in its pool, limits aside.
func (t *PoolTable) AdmitsLease(j *Job, l *Lease) bool {
	return !t.InUse() && l.pool == BuiltInPool || t.admitsTasks(&j.Place, l.pool, t.workers.byNum[l.Worker])
}

// PoolOfEntry returns the pool that the field `pool` of a grant or a kept room of the job stands for.
func PoolOfEntry(j *Job, field string) string {
	return cmp.Or(field, j.Place.nodes.GetPool(), BuiltInPool)
}

// PoolField is the reverse of PoolOfEntry. It is empty wherever no queue names pools, so that such entries keep the
// format of the first release.
func PoolField(j *Job, pool string) string {
	if pool == PoolOfEntry(j, "") {
		return ""
	}
	return pool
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
		if len(p.settings.GetNodes())+len(p.settings.GetNodeLabels())+len(p.hostList.Hosts()) == 0 {
			workers = startedIn[name] // there may be as many such pools as workers
		}
		list = append(list, t.describePool(p, workers))
	}
	return list
}

// describePool sums up those of the workers that belong to the pool.
func (t *PoolTable) describePool(p *Pool, workers []*Worker) *volleyv1.PoolInfo {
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

// UseOfMachines returns what tasks hold on the nodes of a pool, also those that count for another pool.
func (s *State) UseOfMachines(pool string) (cpuMilli, gpuMilli uint64) {
	for _, w := range s.workers.listed {
		if w.Pool() != pool {
			continue
		}
		for _, id := range w.leases {
			l := s.Lease(id)
			each := slotAmounts(l)
			cpuMilli, gpuMilli = cpuMilli+each[QuotaCPUs]*l.slots, gpuMilli+each[QuotaGPUs]*l.slots
		}
	}
	return cpuMilli, gpuMilli
}

// usedIn returns the counters of a pool; nil: it has no leases.
func (t *PoolTable) usedIn(pool string) *quotaAmounts {
	if pool == BuiltInPool {
		return &t.usedBuiltIn
	}
	return t.used[pool]
}

// countSlots counts n more slots of a lease; n may be negative.
func (t *PoolTable) countSlots(l *Lease, each quotaAmounts, n int64) {
	used := t.usedIn(l.pool)
	if used == nil {
		used = new(quotaAmounts)
		t.used[l.pool] = used
	}
	if used.add(each, uint64(n)); l.pool != BuiltInPool && *used == (quotaAmounts{}) {
		delete(t.used, l.pool)
	}
}

// yieldBounds yields the limits of a pool on the resources of which some are needed.
func (t *PoolTable) yieldBounds(pool string, need quotaAmounts, yield func(QuotaBound) bool) {
	p := t.configured[pool]
	if p == nil {
		return
	}
	for _, r := range [...]QuotaResource{QuotaCPUs, QuotaGPUs} {
		most, limited := p.limitOn(r)
		if !limited || need[r] == 0 {
			continue
		}
		b := QuotaBound{Subject: PoolSubject(pool), Resource: r, Max: most, Need: need[r]}
		if used := t.usedIn(pool); used != nil {
			b.Used = used[r]
		}
		if !yield(b) {
			return
		}
	}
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

// check is the part of CheckInvariants about pools.
func (t *PoolTable) check(leases map[uint64]*Lease) error {
	want := newPoolTable(t.queues, t.workers)
	for queue := range t.queues {
		want.queueChanged(queue)
	}
	if !maps.EqualFunc(t.byQueue, want.byQueue, slices.Equal) {
		return fmt.Errorf("the pools of queues are listed as %v, should be %v", t.byQueue, want.byQueue)
	}
	for _, l := range leases {
		if l.pool == "" || l.slotQueue != nil && l.slotQueue.Holder().pool != l.pool {
			return fmt.Errorf("lease %d is in pool %q, which is none, or not that of its slot", l.ID, l.pool)
		}
		want.countSlots(l, slotAmounts(l), int64(l.slots))
	}
	if t.usedBuiltIn != want.usedBuiltIn {
		return fmt.Errorf("pool %s: CPUs, GPUs and tasks in use are counted as %v, should be %v", BuiltInPool, t.usedBuiltIn, want.usedBuiltIn)
	}
	if !maps.EqualFunc(t.used, want.used, func(a, b *quotaAmounts) bool { return *a == *b }) {
		return fmt.Errorf("what is in use in the pools %v is counted wrongly; leases are in %v", slices.Sorted(maps.Keys(t.used)), slices.Sorted(maps.Keys(want.used)))
	}
	return nil
}

// FirstPoolOn returns the first pool in which tasks of a job may start on a worker, whatever its limits.
func (t *PoolTable) FirstPoolOn(j *Job, w *Worker) (pool string, ok bool) {
	for _, pool := range append([]string{PoolOfEntry(j, "")}, t.byQueue[j.Place.queue]...) {
		if t.admitsTasks(&j.Place, pool, w) {
			return pool, true
		}
	}
	return "", false
}
