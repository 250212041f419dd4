// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrQuota refuses a submit or rerun of a job beyond a quota of jobs.
var ErrQuota = errors.New("quota exceeded")

// quotaAmounts has an amount of each QuotaResource.
type quotaAmounts [quotaResources]uint64

// QuotaTable has the quotas, and counts what each user, group and queue has in use, with or without a
// quota. The counters are derived from jobs and leases, and not part of a snapshot.
//
// Only the quota of jobs makes Apply refuse an entry. The others are kept by the scheduler. Jobs at a
// quota stay in their classes, so reaching or leaving one costs nothing, however many jobs wait.
type QuotaTable struct {
	// quotas are replaced, never written to.
	quotas map[Subject]*volleyv1.Quota
	// used has the subjects with a job that has not ended.
	used map[Subject]*quotaAmounts
	// changes counts the changes of quotas since the state was made or read.
	changes uint64
}

func newQuotaTable() QuotaTable {
	return QuotaTable{quotas: map[Subject]*volleyv1.Quota{}, used: map[Subject]*quotaAmounts{}}
}

// subjectsOf yields the job's user, its group if it has one, and its queue.
func subjectsOf(user string, spec *volleyv1.JobSpec) iter.Seq[Subject] {
	return func(yield func(Subject) bool) {
		_ = yield(UserSubject(user)) && (spec.GetGroup() == "" || yield(GroupSubject(spec.GetGroup()))) && yield(QueueSubject(spec.GetQueue()))
	}
}

// taskAmounts is what n tasks of a shape count under a quota.
func taskAmounts(t *Shape, n uint64) quotaAmounts {
	return quotaAmounts{QuotaCPUs: n * uint64(t.CPUMilli), QuotaGPUs: n * uint64(max(t.GPU, 0)) * uint64(t.Share), QuotaTasks: n}
}

// Empty reports whether there is no quota.
func (t *QuotaTable) Empty() bool { return len(t.quotas) == 0 }

// Changes grows whenever a quota is set or removed.
func (t *QuotaTable) Changes() uint64 { return t.changes }

// Own returns the quota that was set for the subject, which must not be written to; nil: none.
func (t *QuotaTable) Own(of Subject) *volleyv1.Quota { return t.quotas[of] }

// add adds n times the amounts to the counters of the job's subjects.
func (t *QuotaTable) add(j *Job, amounts quotaAmounts, n int64) {
	for of := range subjectsOf(j.User, j.Spec) {
		used := t.used[of]
		if used == nil {
			used = new(quotaAmounts)
			t.used[of] = used
		}
		for r, amount := range amounts {
			used[r] += uint64(n) * amount // wraps around to a subtraction if n is negative
		}
		if *used == (quotaAmounts{}) {
			delete(t.used, of)
		}
	}
}

// countJob adds n to the number of jobs that have not ended, of which the job is one.
func (t *QuotaTable) countJob(j *Job, n int) { t.add(j, quotaAmounts{QuotaJobs: 1}, int64(n)) }

// countSlots counts n more slots of a lease. A slot whose task waits for a permit counts too: it
// starts without another grant.
func (t *QuotaTable) countSlots(j *Job, l *Lease, n int64) {
	if n == 0 {
		return
	}
	amounts := taskAmounts(&l.need, 1)
	if len(l.Numbers) > 0 {
		amounts[QuotaTasks] = l.Parallel // its one slot has all its ranks
	}
	t.add(j, amounts, n)
}

// bounds yields the bounds on the user, group and queue of a job, for the resources of which it needs
// some.
func (t *QuotaTable) bounds(user string, spec *volleyv1.JobSpec, need quotaAmounts) iter.Seq[QuotaBound] {
	return func(yield func(QuotaBound) bool) {
		for of := range subjectsOf(user, spec) {
			own, fallback := t.quotas[of], t.quotas[Subject{of.Kind, DefaultSubject}]
			if own == nil && fallback == nil {
				continue
			}
			used := t.usedBy(of)
			for r := range quotaResources {
				q := own
				if q == nil || *r.Field(q) == nil {
					q = fallback
				}
				if need[r] == 0 || q == nil || *r.Field(q) == nil || **r.Field(q) == Unlimited {
					continue
				}
				if !yield(QuotaBound{Subject: of, Resource: r, Used: used[r], Max: **r.Field(q), Need: need[r], Quota: q}) {
					return
				}
			}
		}
	}
}

func (t *QuotaTable) usedBy(of Subject) (used quotaAmounts) {
	if p := t.used[of]; p != nil {
		used = *p
	}
	return used
}

// left implements State.QuotaLeft.
func (t *QuotaTable) left(j *Job) (tasks uint64, binding QuotaBound) {
	if t.Empty() {
		return math.MaxUint32, QuotaBound{}
	}
	if j.multiNode == nil {
		return t.timesFitting(j, taskAmounts(&j.Shape, 1))
	}
	// An elastic job starts with as many of its first nodes as it gets.
	least, most := j.multiNode.LeastNodes(), j.multiNode.spec.GetNodes()
	times, binding := t.timesFitting(j, nodeAmounts(j, least))
	if times == 0 {
		return 0, binding
	}
	more := sort.Search(int(most-least), func(n int) bool {
		times, _ := t.timesFitting(j, nodeAmounts(j, least+uint32(n)+1))
		return times == 0
	})
	return (uint64(least) + uint64(more)) * j.multiNode.RanksPerNode(), binding
}

// nodeAmounts is what the ranks of the first n nodes of a multi-node job count under a quota.
func nodeAmounts(j *Job, n uint32) (sum quotaAmounts) {
	per := j.multiNode.RanksPerNode()
	if len(j.multiNode.spec.GetGroups()) == 0 {
		return taskAmounts(&j.Shape, uint64(n)*per)
	}
	for node := range n {
		shape := j.NodeShape(node)
		for r, amount := range taskAmounts(&shape, per) {
			sum[r] += amount
		}
	}
	return sum
}

// Bounds yields the bounds on running tasks of the job: of its user, then of its group, then of its queue.
func (t *QuotaTable) Bounds(j *Job) iter.Seq[QuotaBound] {
	need := taskAmounts(&j.Shape, 1)
	if j.multiNode != nil && !t.Empty() {
		need = nodeAmounts(j, j.multiNode.LeastNodes())
	}
	return t.bounds(j.User, j.Spec, need)
}

// timesFitting returns how many times the need fits under all quotas of the job, and the bound that
// allows the fewest. A bound under which it never fits comes first.
func (t *QuotaTable) timesFitting(j *Job, need quotaAmounts) (times uint64, binding QuotaBound) {
	times = math.MaxUint32
	for b := range t.bounds(j.User, j.Spec, need) {
		if b.NeverFits() {
			return 0, b
		}
		if n := b.Left() / b.Need; n < times {
			times, binding = n, b
		}
	}
	return times, binding
}

// Exceeded reports whether the lease counts under a quota of which more is in use than it allows,
// because it was lowered.
func (t *QuotaTable) Exceeded(j *Job, l *Lease) bool {
	for b := range t.bounds(j.User, j.Spec, taskAmounts(&l.need, 1)) {
		if b.Used > b.Max {
			return true
		}
	}
	return false
}

// checkJobs returns an ErrQuota unless the user may have one more such job that has not ended.
func (t *QuotaTable) checkJobs(user string, spec *volleyv1.JobSpec) error {
	if t.Empty() {
		return nil
	}
	for b := range t.bounds(user, spec, quotaAmounts{QuotaJobs: 1}) {
		if b.Left() > 0 {
			continue
		}
		remedy := "wait until one ends, or ask"
		if b.Max == 0 {
			remedy = "ask"
		}
		return fmt.Errorf("%w: %s has %s unfinished and may have %d (%s): %s an operator for `%s`",
			ErrQuota, b.Subject, QuotaJobs.Amount(b.Used), b.Max, b.Origin(), remedy, b.RaiseCommand())
	}
	return nil
}

// put creates or replaces a quota. One with the same bounds stays, with who set it.
func (t *QuotaTable) put(m *volleyv1.Quota) (Result, error) {
	of, err := ParseSubject(m.GetSubject())
	if err != nil {
		return Result{}, fmt.Errorf("quota: %w", err)
	}
	if old := t.quotas[of]; old != nil && proto.Equal(quotaBounds(old), quotaBounds(m)) {
		return Result{Existed: true}, nil
	}
	t.quotas[of] = proto.CloneOf(m)
	t.changes++
	return Result{}, nil
}

func quotaBounds(q *volleyv1.Quota) *volleyv1.Quota {
	return &volleyv1.Quota{CpuMilli: q.CpuMilli, GpuMilli: q.GpuMilli, Tasks: q.Tasks, Jobs: q.Jobs}
}

func (t *QuotaTable) delete(m *volleyv1.Subject) error {
	of, err := ParseSubject(m)
	if err != nil {
		return fmt.Errorf("quota: %w", err)
	}
	if t.quotas[of] == nil {
		return fmt.Errorf("quota of %s: %w: none was set", of, ErrNotFound)
	}
	delete(t.quotas, of)
	t.changes++
	return nil
}

// List returns the quotas that were set, and the subjects with jobs that have a default, by kind and
// name.
func (t *QuotaTable) List() (list []*volleyv1.QuotaInfo) {
	subjects := slices.Collect(maps.Keys(t.quotas))
	for of := range t.used {
		if t.quotas[of] == nil && t.quotas[Subject{of.Kind, DefaultSubject}] != nil {
			subjects = append(subjects, of)
		}
	}
	slices.SortFunc(subjects, Subject.Compare)
	for _, of := range subjects {
		own, used := t.quotas[of], t.usedBy(of)
		q := &volleyv1.Quota{}
		proto.Merge(q, t.quotas[Subject{of.Kind, DefaultSubject}])
		proto.Merge(q, own)
		if q.Subject = of.Proto(); own != nil {
			q.SetBy, q.SetAt = own.GetSetBy(), own.GetSetAt()
		}
		list = append(list, &volleyv1.QuotaInfo{
			Quota: q, Own: own, IsDefault: own == nil,
			UsedCpuMilli: used[QuotaCPUs], UsedGpuMilli: used[QuotaGPUs], UsedTasks: used[QuotaTasks], UsedJobs: used[QuotaJobs],
		})
	}
	return list
}

// snapshot lists the quotas by kind and name.
func (t *QuotaTable) snapshot() (list []*volleyv1.Quota) {
	for _, of := range slices.SortedFunc(maps.Keys(t.quotas), Subject.Compare) {
		list = append(list, t.quotas[of])
	}
	return list
}

// check is the part of CheckInvariants about the counters.
func (t *QuotaTable) check(jobs map[uint64]*Job, leases map[uint64]*Lease) error {
	want := newQuotaTable()
	for _, j := range jobs {
		if !j.terminal {
			want.countJob(j, 1)
		}
	}
	for _, l := range leases {
		want.countSlots(jobs[l.Job], l, int64(l.slots))
	}
	for of, used := range t.used {
		if *used != want.usedBy(of) {
			return fmt.Errorf("%s: CPUs, GPUs, tasks and jobs in use are counted as %v, should be %v", of, *used, want.usedBy(of))
		}
	}
	if len(t.used) != len(want.used) {
		return fmt.Errorf("use is counted for %d users, groups and queues, should be %d", len(t.used), len(want.used))
	}
	return nil
}
