// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sharing gives jobs several users, groups and queues, in half of the runs, and changes weights, quotas,
// tiers and the policy while they run. It checks that quotas are kept, and that accounts of use are the
// same wherever they are computed.
//
// Like devices, it has its own random source.
type sharing struct {
	s   *sim
	rng *rand.Rand
	on  bool
}

var (
	sharingUsers  = []string{"ann", "bob", "cat", "dan"}
	sharingGroups = []string{"vision", "speech"}
	sharingQueues = []string{"urgent", "batch"}
)

func newSharing(s *sim) *sharing {
	h := &sharing{s: s, rng: rand.New(rand.NewPCG(s.opts.Seed, 0x7368617265))}
	h.on = s.scenario == nil && s.opts.Bug == BugNone && h.rng.IntN(2) == 0 || s.opts.Bug == BugQuotaIgnored
	return h
}

func (h *sharing) drawChance(p float64) bool { return h.rng.Float64() < p }

func oneOf[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }

func (h *sharing) start() {
	if h.on {
		h.s.after(h.rng.Int64N(second), h.step)
	}
}

// addOwner gives a job a user, and perhaps a group and a queue. Some have no user, as in old journals.
func (h *sharing) addOwner(op *journalv1.Submit) {
	if !h.on || h.drawChance(0.1) {
		return
	}
	op.User = oneOf(h.rng, sharingUsers...)
	if h.drawChance(0.5) {
		op.Spec.Group = oneOf(h.rng, sharingGroups...)
	}
	if h.drawChance(0.4) {
		op.Spec.Queue = oneOf(h.rng, sharingQueues...)
	}
}

// step changes a setting and schedules the next step.
func (h *sharing) step() {
	s := h.s
	s.after(h.rng.Int64N(2*second)*s.slower, h.step)
	switch c := s.anyLeader(); {
	case c == nil:
	case s.calm:
		h.liftBounds(c)
	case s.opts.Bug == BugQuotaIgnored && h.drawChance(0.5):
		grantWaitingTasks(c)
	case h.drawChance(0.1):
		h.checkSnapshot()
	default:
		e := h.randomChange()
		s.tracef("an operator asks %v for %v", c, proto.CloneOf(e))
		c.do(e, nil)
	}
}

// grantWaitingTasks plants BugQuotaIgnored. The state refuses those of the grants that find no room.
func grantWaitingTasks(c *coord) {
	st := c.core.State()
	var grants []*journalv1.Grant
	for _, class := range st.Classes() {
		j := st.Job(class.Jobs()[0])
		runs, attempt := j.NextReady(1)
		for _, w := range st.Workers() {
			if len(runs) > 0 {
				grants = append(grants, &journalv1.Grant{NodeId: w.NodeID(), Job: j.ID, Attempt: attempt, Parallel: 1, Runs: []uint64{runs[0].First, 1}})
			}
		}
	}
	for _, g := range grants {
		c.do(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: g}}, nil)
	}
}

func (h *sharing) randomChange() *journalv1.Entry {
	switch h.rng.IntN(8) {
	case 0, 1:
		weight := oneOf[uint64](h.rng, 0, state.MinWeight, state.DefaultWeight/2, 3*state.DefaultWeight, state.MaxWeight)
		return &journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: &volleyv1.Share{Subject: h.drawSubject(2), WeightMicro: weight}}}
	case 2, 3:
		return &journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{
			Subject: h.drawSubject(3), CpuMilli: h.drawQuotaBound(0, 1000, 2500, 6000), GpuMilli: h.drawQuotaBound(0, 500, 2000), Tasks: h.drawQuotaBound(1, 2, 5), Jobs: h.drawQuotaBound(2, 5, 20),
		}}}
	case 4:
		of := h.drawSubject(3)
		if set := h.s.truth.replica.Quotas().List(); len(set) > 0 {
			of = proto.CloneOf(oneOf(h.rng, set...).GetQuota().GetSubject())
		}
		return &journalv1.Entry{Op: &journalv1.Entry_QuotaDelete{QuotaDelete: of}}
	case 5:
		return &journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: h.drawPolicy()}}
	}
	name := oneOf(h.rng, sharingQueues...)
	if h.drawChance(0.2) {
		return &journalv1.Entry{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: name}}}
	}
	queue := &volleyv1.Queue{Name: name, Tier: h.rng.Int32N(3), NoPreempt: h.drawChance(0.3)}
	return &journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: queue}}}
}

// policy has times that fit a run of a minute.
func (h *sharing) drawPolicy() *volleyv1.SharePolicy {
	p := &volleyv1.SharePolicy{
		HalfLifeMs: oneOf[int64](h.rng, 0, 1000, 60_000, 86_400_000), ComputeReservation: oneOf[uint32](h.rng, 0, 0, 50, 99),
		MinRunMs: new(oneOf[int64](h.rng, 0, 0, 100)), MaxLostMs: new(oneOf[int64](h.rng, 200, 600_000)),
		LostBudgetMilli: new(oneOf[uint32](h.rng, 0, 10, 1000)),
	}
	if h.drawChance(0.5) {
		p.ReclaimPools = []string{"*"}
	}
	return p
}

// subject is of one of the first kinds among user, group and queue.
func (h *sharing) drawSubject(kinds int) *volleyv1.Subject {
	of := []state.Subject{
		state.UserSubject(oneOf(h.rng, sharingUsers...)), state.GroupSubject(oneOf(h.rng, sharingGroups...)), state.QueueSubject(oneOf(h.rng, sharingQueues...)),
	}[h.rng.IntN(kinds)]
	if h.drawChance(0.15) {
		of.Name = state.DefaultSubject
	}
	return of.Proto()
}

// drawQuotaBound returns one of the values, or more often not set.
func (h *sharing) drawQuotaBound(of ...uint64) *uint64 {
	if h.drawChance(0.6) {
		return nil
	}
	return new(oneOf(h.rng, of...))
}

// liftBounds removes quotas and the compute reservation, under which a job may never start. Weights,
// tiers and preemption stay: every job must end with them.
func (h *sharing) liftBounds(c *coord) {
	st := h.s.truth.replica
	for _, q := range st.Quotas().List() {
		if !q.GetIsDefault() {
			c.do(&journalv1.Entry{Op: &journalv1.Entry_QuotaDelete{QuotaDelete: proto.CloneOf(q.GetQuota().GetSubject())}}, nil)
		}
	}
	if p := proto.CloneOf(st.ShareSettings().Policy()); p.GetComputeReservation() > 0 {
		p.ComputeReservation = 0
		c.do(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: p}}, nil)
	}
}

// checkSnapshot checks the accounts of a state that is read from a snapshot of the replica.
func (h *sharing) checkSnapshot() {
	data, err := dump(h.s.truth.replica)
	if err != nil {
		h.s.failf("write the replica: %v", err)
		return
	}
	restored, err := state.Read(bytes.NewReader(data))
	if err != nil {
		h.s.failf("read a snapshot of the replica: %v", err)
		return
	}
	h.checkAccounts("a snapshot", restored)
}

// checkAccounts compares use and places in line with those of the replica, which has applied every
// entry. Equal snapshots do not show this, since most of it is derived.
func (h *sharing) checkAccounts(whose string, st *state.State) {
	if h.s.truth.replica.Format() < state.FormatShares {
		return // its snapshots have no use, so that older programs can read them
	}
	got, want := scheduler.ShareInfos(st), scheduler.ShareInfos(h.s.truth.replica)
	if !slices.EqualFunc(got, want, func(a, b *volleyv1.ShareInfo) bool { return proto.Equal(a, b) }) {
		h.s.failf("the accounts of %s differ from those of the replica:\n  %v\n  %v", whose, got, want)
	}
	if len(want) > 1 {
		h.s.stats.Accounts++
	}
}

// quotaUse has an amount of each state.QuotaResource.
type quotaUse [state.QuotaJobs + 1]uint64

// subjectsOf lists those whose quotas apply to a job.
func subjectsOf(j *state.Job) []state.Subject {
	list := []state.Subject{state.UserSubject(j.User), state.QueueSubject(j.Spec.GetQueue())}
	if group := j.Spec.GetGroup(); group != "" {
		list = append(list, state.GroupSubject(group))
	}
	return list
}

// useUnderQuotas counts from jobs and leases, without the counters of the state. It is nil if the entry
// cannot go beyond a quota.
func (h *sharing) useUnderQuotas(e *journalv1.Entry) map[state.Subject]quotaUse {
	st := h.s.truth.replica
	if st.Quotas().Empty() || e.GetGrant() == nil && e.GetGangGrant() == nil && e.GetSubmit() == nil && e.GetRerun() == nil {
		return nil
	}
	all := map[state.Subject]quotaUse{}
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		if j.Terminal() {
			continue
		}
		for _, of := range subjectsOf(j) {
			use := all[of]
			use[state.QuotaJobs]++
			for _, id := range j.Leases() {
				l := st.Lease(id)
				need, tasks := l.Need(), l.Slots()
				if j.MultiNode() != nil {
					tasks *= l.Parallel
				}
				if has := st.Worker(l.Worker).Capacity; need.Exclusive {
					need.CPUMilli, need.GPU, need.Share = has.CPUMilli, has.GPU, state.WholeDevice
				}
				use[state.QuotaCPUs] += l.Slots() * uint64(need.CPUMilli)
				use[state.QuotaGPUs] += l.Slots() * uint64(need.GPU) * uint64(need.Share)
				use[state.QuotaTasks] += tasks
			}
			all[of] = use
		}
	}
	return all
}

// checkQuotas checks that an entry has raised no use to more than a quota allows. Use may be above a quota
// that was lowered. before is the useUnderQuotas from before the entry.
func (h *sharing) checkQuotas(e *journalv1.Entry, before map[state.Subject]quotaUse) {
	st := h.s.truth.replica
	j := st.Job(cmp.Or(e.GetGrant().GetJob(), e.GetGangGrant().GetJob(), e.GetRerun().GetJob(), st.LastJob()))
	if before == nil || j == nil {
		return
	}
	after := h.useUnderQuotas(e)
	for _, of := range subjectsOf(j) {
		own, fallback := quotaBounds(st, of), quotaBounds(st, state.Subject{Kind: of.Kind, Name: state.DefaultSubject})
		for r, used := range after[of] {
			switch most := cmp.Or(own[r], fallback[r]); {
			case most == nil || used <= before[of][r]:
			case used > *most:
				h.s.failf("%s has %s, beyond its quota of %d, after %v", of, state.QuotaResource(r).Amount(used), *most, e)
			case used == *most:
				h.s.stats.AtQuota++
			}
		}
	}
}

// quotaBounds has the fields of a subject's own quota by state.QuotaResource; nil: not set.
func quotaBounds(st *state.State, of state.Subject) [len(quotaUse{})]*uint64 {
	q := cmp.Or(st.Quotas().Own(of), &volleyv1.Quota{})
	return [...]*uint64{state.QuotaCPUs: q.CpuMilli, state.QuotaGPUs: q.GpuMilli, state.QuotaTasks: q.Tasks, state.QuotaJobs: q.Jobs}
}
