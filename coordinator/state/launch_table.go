// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// keptLaunches is how many ended launches a pool keeps. Their nodes are forgotten with them.
const keptLaunches = 50

// LaunchEffect says that a launch has changed, or a pool with a provider.
type LaunchEffect struct {
	Pool string
	// Resumed: the pool was told to try again, or has another provider.
	Resumed bool
}

func (LaunchEffect) effect() {}

// LaunchTable has a record for each pool that has a provider, or launches that have not ended. A launch is replaced,
// never written to, so readers may keep it.
type LaunchTable struct {
	byPool map[string]*journalv1.PoolLaunches
	byID   map[string]*volleyv1.Launch

	step   *applyContext
	pools  *PoolTable
	nodes  *nodeLifecycle
	access *Access
}

func newLaunchTable(step *applyContext, pools *PoolTable, nodes *nodeLifecycle, access *Access) LaunchTable {
	return LaunchTable{map[string]*journalv1.PoolLaunches{}, map[string]*volleyv1.Launch{}, step, pools, nodes, access}
}

// InUse reports whether there is any record.
func (t *LaunchTable) InUse() bool { return len(t.byPool) > 0 }

// Pools lists the records by name. They must not be written to, nor kept.
func (t *LaunchTable) Pools() []*journalv1.PoolLaunches {
	return slices.SortedFunc(maps.Values(t.byPool), func(a, b *journalv1.PoolLaunches) int { return cmp.Compare(a.GetPool(), b.GetPool()) })
}

// OfPool lists the latest launches of a pool that have ended, and then all others.
func (t *LaunchTable) OfPool(pool string) []*volleyv1.Launch {
	list := slices.Clone(t.byPool[pool].GetEnded())
	for _, g := range t.byPool[pool].GetGroups() {
		list = append(list, g.GetLaunches()...)
	}
	return list
}

// UsedByPool is OfPool, followed by the live launches that other pools share with it on its SSH hosts.
func (t *LaunchTable) UsedByPool(pool string) []*volleyv1.Launch {
	list := t.OfPool(pool)
	hosts := t.pools.Get(pool).HostList()
	for _, other := range t.Pools() {
		if other.GetPool() == pool || !t.pools.ShareWorkers(pool, other.GetPool()) {
			continue
		}
		for _, l := range t.OfPool(other.GetPool()) {
			if !LaunchHasEnded(l) && hosts.HasHost(l.GetOffer().GetName()) {
				list = append(list, l)
			}
		}
	}
	return list
}

// Describe adds machines, cost, pause and errors of hosts to the description of a pool. now is in Unix milliseconds.
func (t *LaunchTable) Describe(info *volleyv1.PoolInfo, now int64) {
	describeLaunches(t.byPool[info.GetPool().GetName()], info, now)
	info.Warnings = t.pools.warnings[info.GetPool().GetName()]
	info.Findings = t.pools.findings[info.GetPool().GetName()]
	info.HostErrors = t.pools.hostErrors[info.GetPool().GetName()]
}

func (t *LaunchTable) providerOf(pool string) *volleyv1.Provider {
	return t.pools.Get(pool).Settings().GetProvider()
}

// poolChanged is called after the settings of a pool were set or removed. Another provider ends a pause.
func (t *LaunchTable) poolChanged(pool string, earlier *volleyv1.Provider) {
	if t.byPool[pool] == nil {
		if t.providerOf(pool) == nil {
			return
		}
		t.byPool[pool] = &journalv1.PoolLaunches{Pool: pool}
	}
	isNew := !proto.Equal(earlier, t.providerOf(pool))
	if isNew {
		t.byPool[pool].PausedReason, t.byPool[pool].Proof = "", 0
	}
	t.forgetOld(t.byPool[pool])
	t.step.emit(LaunchEffect{Pool: pool, Resumed: isNew})
}

func (t *LaunchTable) pause(op *journalv1.PoolPause) error {
	if t.providerOf(op.GetPool()) == nil {
		return fmt.Errorf("pool %q: %w among those with a provider", op.GetPool(), ErrNotFound)
	}
	t.byPool[op.GetPool()].PausedReason = op.GetReason()
	if op.GetReason() != "" {
		t.byPool[op.GetPool()].Proof = 0
	}
	t.step.emit(LaunchEffect{Pool: op.GetPool(), Resumed: op.GetReason() == ""})
	return nil
}

func (t *LaunchTable) request(op *volleyv1.Launch) error {
	p, provider := t.byPool[op.GetPool()], t.providerOf(op.GetPool())
	switch price := op.GetOffer().GetPricePerHour(); {
	case op.GetId() == "" || op.GetMachines() == 0 || !(price >= 0 && price <= maxPrice):
		return fmt.Errorf("launch %q: %w: %d machines at a price of %v", op.GetId(), ErrInvalid, op.GetMachines(), price)
	case t.byID[op.GetId()] != nil:
		return fmt.Errorf("launch %s: %w", op.GetId(), ErrExists)
	case provider == nil || p.GetPausedReason() != "":
		return fmt.Errorf("launch %s: %w: pool %q is paused or has no provider", op.GetId(), ErrConflict, op.GetPool())
	}
	at := slices.IndexFunc(p.Groups, func(g *journalv1.LaunchGroup) bool { return proto.Equal(g.GetProvider(), provider) })
	if at < 0 {
		at, p.Groups = len(p.Groups), append(p.Groups, &journalv1.LaunchGroup{Provider: provider})
	}
	l := &volleyv1.Launch{
		Id: op.GetId(), Pool: op.GetPool(), Offer: proto.CloneOf(op.GetOffer()), Machines: op.GetMachines(), Image: op.GetImage(),
		State: volleyv1.LaunchState_LAUNCH_STATE_REQUESTED, RequestedAt: t.step.now,
		UsualMemoryBytes: op.GetUsualMemoryBytes(), Alternatives: op.GetAlternatives(),
	}
	t.byID[l.Id], p.Groups[at].Launches = l, append(p.Groups[at].Launches, l)
	t.step.emit(LaunchEffect{Pool: l.Pool})
	return nil
}

// writable replaces a launch that has not ended by a copy, and returns that.
func (t *LaunchTable) writable(old *volleyv1.Launch) *volleyv1.Launch {
	l := proto.CloneOf(old)
	t.byID[l.Id] = l
	for _, g := range t.byPool[l.Pool].Groups {
		if at := slices.Index(g.Launches, old); at >= 0 {
			g.Launches[at] = l
		}
	}
	t.step.emit(LaunchEffect{Pool: l.Pool})
	return l
}

// hello applies the Hello of any worker, and adds the node to its launch if it has one.
func (t *LaunchTable) hello(h *volleyv1.Hello) (Result, error) {
	l := t.byID[h.GetLaunchId()]
	if LaunchHasEnded(l) {
		return Result{}, fmt.Errorf("hello of %q: %w: its launch has ended", h.GetName(), ErrConflict)
	}
	r, err := t.nodes.hello(h, l)
	if err == nil && h.GetLogin() != nil {
		completeLogin(t.nodes.workers.byNodeID(h.GetNodeId()).Hello, l, t.providerOf(l.GetPool()))
	}
	if err == nil && h.OnDemandPricePerHour != nil {
		t.nodes.workers.byNodeID(h.GetNodeId()).Hello.OnDemandPricePerHour = new(findOnDemandPrice(h.GetMachine(), l.GetOffer()))
	}
	if err != nil || l == nil || slices.Contains(l.NodeIds, h.GetNodeId()) {
		return r, err
	}
	l = t.writable(l)
	l.NodeIds, l.StartedAt = append(l.NodeIds, h.GetNodeId()), cmp.Or(l.StartedAt, t.step.now)
	switch {
	case l.State == volleyv1.LaunchState_LAUNCH_STATE_ENDING:
		t.drainNodes(l, false)
	case len(l.NodeIds) < int(l.Machines):
		l.State, l.Reason = volleyv1.LaunchState_LAUNCH_STATE_BOOTING, ""
	default:
		l.State, l.Reason, l.JoinedAt = volleyv1.LaunchState_LAUNCH_STATE_RUNNING, "", cmp.Or(l.JoinedAt, t.step.now)
	}
	return r, nil
}

func (t *LaunchTable) change(op *journalv1.LaunchChange) error {
	l := t.byID[op.GetId()]
	if l == nil || LaunchHasEnded(l) {
		return fmt.Errorf("launch %q: %w, or it has ended", op.GetId(), ErrNotFound)
	}
	l = t.writable(l)
	l.ProviderId = cmp.Or(op.GetProviderId(), l.ProviderId)
	takeAlternative(l, op.GetAlternative())
	t.noteProof(l, op.GetProof())
	if op.GetState() == volleyv1.LaunchState_LAUNCH_STATE_BOOTING {
		l.StartedAt = cmp.Or(l.StartedAt, t.step.now)
	}
	if op.GetState() < l.State {
		return nil
	}
	if l.State < volleyv1.LaunchState_LAUNCH_STATE_ENDING || op.GetFailed() {
		l.Reason, l.Failed = op.GetReason(), op.GetFailed()
	}
	l.State, l.ExpectedAt = op.GetState(), op.GetExpectedAt()
	if op.GetMachinesGone() || LaunchHasEnded(l) {
		t.loseNodes(l)
	}
	if l.State == volleyv1.LaunchState_LAUNCH_STATE_ENDING {
		t.drainNodes(l, op.GetStopTasks())
	} else if LaunchHasEnded(l) {
		t.finish(l)
	}
	return nil
}

// PresentWorkers lists the workers of a launch that are not lost and have not left.
func (t *LaunchTable) PresentWorkers(l *volleyv1.Launch) (workers []*Worker) {
	for _, node := range l.GetNodeIds() {
		if w := t.nodes.workers.byNodeID(node); w != nil && !w.isAway() {
			workers = append(workers, w)
		}
	}
	return workers
}

// IsOnSSHHost reports whether an SSH pool has started the worker.
func (t *LaunchTable) IsOnSSHHost(w *Worker) bool {
	return w.IsLaunched() && t.providerOf(t.byID[w.Hello.GetLaunchId()].GetPool()).GetSsh() != nil
}

// HostOf names the machine of a worker, which may be nil. All workers that an SSH host has had share its name.
func (t *LaunchTable) HostOf(w *Worker) string {
	switch {
	case w == nil:
		return ""
	case t.IsOnSSHHost(w):
		return t.byID[w.Hello.GetLaunchId()].GetOffer().GetName()
	}
	return w.Name()
}

func (t *LaunchTable) drainNodes(l *volleyv1.Launch, stopTasks bool) {
	for _, node := range l.NodeIds {
		op := &journalv1.NodeDrain{NodeId: node, Reason: "its launch ends"}
		if stopTasks {
			op.DeadlineMs = new(int64)
		}
		_, _ = t.nodes.nodeDrain(op) // fails for a forgotten node
	}
}

func (t *LaunchTable) loseNodes(l *volleyv1.Launch) {
	for _, w := range t.PresentWorkers(l) {
		_, _ = t.nodes.workerGone(w.NodeID(), w.Epoch, t.step.now, NodeLost, 0) // cannot fail for these
	}
}

// finish moves a launch to the history, and its cost to the totals.
func (t *LaunchTable) finish(l *volleyv1.Launch) {
	l.EndedAt = t.step.now
	if l.Failed {
		l.State = volleyv1.LaunchState_LAUNCH_STATE_FAILED
	}
	t.access.revokeLaunch(l.Id, t.step.now, t.step.emit)
	p := t.byPool[l.Pool]
	for _, g := range p.Groups {
		g.Launches = slices.DeleteFunc(g.Launches, func(other *volleyv1.Launch) bool { return other == l })
	}
	p.Groups = slices.DeleteFunc(p.Groups, func(g *journalv1.LaunchGroup) bool { return len(g.Launches) == 0 })
	p.Ended = append(p.Ended, l)
	addEndedCost(p, l)
	t.forgetOld(p)
}

// forgetOld bounds the history, and drops the record of a pool that needs none any more.
func (t *LaunchTable) forgetOld(p *journalv1.PoolLaunches) {
	old := max(len(p.Ended)-keptLaunches, 0)
	if len(p.Groups) == 0 && t.providerOf(p.Pool) == nil {
		old = len(p.Ended)
		delete(t.byPool, p.Pool)
	}
	for _, l := range p.Ended[:old] {
		delete(t.byID, l.Id)
		for _, node := range l.NodeIds {
			_, _ = t.nodes.nodeForget(&journalv1.NodeForget{NodeIds: []string{node}}) // fails if it is forgotten
		}
	}
	p.Ended = slices.Delete(p.Ended, 0, old)
}

func (t *LaunchTable) snapshot() (list []*journalv1.PoolLaunches) {
	for _, p := range t.Pools() {
		list = append(list, proto.CloneOf(p))
	}
	return list
}

func (t *LaunchTable) restore(p *journalv1.PoolLaunches) {
	t.byPool[p.GetPool()] = p
	for _, l := range t.OfPool(p.GetPool()) {
		t.byID[l.GetId()] = l
	}
}

// check is the part of CheckInvariants about launches.
func (t *LaunchTable) check() error {
	listed := 0
	for pool, p := range t.byPool {
		for i, l := range t.OfPool(pool) {
			listed++
			if t.byID[l.GetId()] != l || l.GetPool() != pool || LaunchHasEnded(l) != (i < len(p.GetEnded())) {
				return fmt.Errorf("launch %s is %v, and wrongly listed in pool %s", l.GetId(), l.GetState(), pool)
			}
		}
	}
	if listed != len(t.byID) {
		return fmt.Errorf("%d of %d launches are listed in their pools", listed, len(t.byID))
	}
	return nil
}

// LaunchHasEnded reports whether a launch is ENDED, REFUSED or FAILED.
func LaunchHasEnded(l *volleyv1.Launch) bool {
	return l.GetState() >= volleyv1.LaunchState_LAUNCH_STATE_ENDED
}
