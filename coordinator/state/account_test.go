// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sharedCluster is a state with one large node, and a time that tests move.
type sharedCluster struct {
	t interface {
		Helper()
		Fatal(...any)
	}
	*State
	now int64
	log []*journalv1.Entry
	// format6 leaves out of submits what makes them of a newer format.
	format6 bool
}

const sharedMemory = 1 << 40

func (c *sharedCluster) start(cpus int64) *sharedCluster {
	c.State, c.now = New(), 1_798_000_123_456
	c.hello(cpus)
	return c
}

func (c *sharedCluster) hello(cpus int64) {
	h := &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: cpus * 1000, MemoryBytes: sharedMemory, Gpu: 8}}
	if w := c.WorkerByNode("n"); w != nil {
		for _, id := range w.Leases() {
			h.Held = append(h.Held, &volleyv1.HeldLease{LeaseId: id, Unfinished: c.Lease(id).remaining.AppendPacked(nil)})
		}
	}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
}

func (c *sharedCluster) try(e *journalv1.Entry) (Result, error) {
	c.t.Helper()
	e.TimeMs = c.now
	r, _, err := c.Apply(e)
	if err == nil && !r.Existed {
		c.log = append(c.log, proto.CloneOf(e))
	}
	if err := c.CheckInvariants(); err != nil {
		c.t.Fatal(err)
	}
	return r, err
}

func (c *sharedCluster) must(e *journalv1.Entry) Result {
	c.t.Helper()
	r, err := c.try(e)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

// pass lets time pass, and applies an entry that changes nothing else.
func (c *sharedCluster) pass(ms int64) {
	c.now += ms
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{}}})
}

func (c *sharedCluster) submit(owner Owner, size uint64, spec *volleyv1.JobSpec) uint64 {
	if spec == nil {
		spec = &volleyv1.JobSpec{}
	}
	spec.Name, spec.Group = "j", owner.Group
	return c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: true, User: owner.User, Spec: spec, Origins: !c.format6}}}).Job
}

func (c *sharedCluster) grant(job, first, n uint64) (Result, error) {
	return c.try(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: job, Attempt: 1, Parallel: uint32(n), Runs: []uint64{first, n}}}})
}

// run submits n tasks and grants them, and returns the lease.
func (c *sharedCluster) run(owner Owner, n uint64, spec *volleyv1.JobSpec) uint64 {
	c.t.Helper()
	r, err := c.grant(c.submit(owner, n, spec), 0, n)
	if err != nil {
		c.t.Fatal(err)
	}
	return r.Lease
}

func (c *sharedCluster) finish(lease, first, n uint64) {
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "n", Epoch: 1, Session: c.WorkerByNode("n").Session,
		Report: &volleyv1.Report{Seq: uint64(len(c.log)), Leases: []*volleyv1.LeaseReport{{LeaseId: lease, Finished: []uint64{first, n}}}},
	}}})
}

func (c *sharedCluster) setHalfLife(ms int64) {
	c.must(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: &volleyv1.SharePolicy{HalfLifeMs: ms}}})
}

// compete makes two other users wait for CPUs, so that use counts in full.
func (c *sharedCluster) compete() {
	c.submit(Owner{User: "x"}, 1, nil)
	c.submit(Owner{User: "y"}, 1, nil)
}

func (c *sharedCluster) wantUse(owner Owner, kind UseKind, seconds float64) {
	c.t.Helper()
	if got := c.Account(owner).UsedSeconds(kind); math.Abs(got-seconds) > seconds/1000 {
		c.t.Fatal(fmt.Sprintf("%+v has used %g s, want %g", owner, got, seconds))
	}
}

// decayedSeconds is the use of one CPU that was held for so many milliseconds until now.
func decayedSeconds(ms, halfLife int64) float64 {
	return float64(halfLife) / 1000 / math.Ln2 * (1 - math.Exp2(-float64(ms)/float64(halfLife)))
}

func lineOrder(s *State) (order []string) {
	for _, l := range s.Lines() {
		for _, g := range l.Groups() {
			for _, c := range g.Contenders() {
				order = append(order, fmt.Sprintf("%d %d %s/%s", l.Tier, l.Kind, c.Account().Owner().Group, c.Account().Owner().User))
			}
		}
	}
	return order
}

var ann, bob = Owner{User: "ann"}, Owner{User: "bob"}

func TestGrowth(t *testing.T) {
	t.Parallel()
	for _, halfLife := range []int64{MinHalfLife, DefaultHalfLife, MaxHalfLife} {
		before := uint64(0)
		for ms := int64(0); ms <= halfLife; ms += halfLife / 6000 {
			got, want := useGrowth(ms, halfLife), math.Exp2(float64(ms)/float64(halfLife))*growthOne
			if got < before || math.Abs(float64(got)/want-1) > 1e-7 {
				t.Fatalf("useGrowth(%d, %d) = %d after %d, want %f", ms, halfLife, got, before, want)
			}
			before = got
		}
		if useGrowth(0, halfLife) != growthOne || before != 2*growthOne {
			t.Errorf("half-life %d: growth goes from %d to %d", halfLife, useGrowth(0, halfLife), before)
		}
	}
}

// TestUseDecays: use follows the formula at the shortest and the longest half-life, for one CPU and for
// 100,000, and when no entry comes for a thousand half-lives.
func TestUseDecays(t *testing.T) {
	t.Parallel()
	for _, halfLife := range []int64{MinHalfLife, DefaultHalfLife, MaxHalfLife} {
		for _, cpus := range []int64{1, 100_000} {
			for _, ms := range []int64{halfLife / 3, 5 * halfLife, 1000 * halfLife} {
				c := (&sharedCluster{t: t}).start(cpus)
				c.setHalfLife(halfLife)
				c.compete()
				lease := c.run(ann, 1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: cpus * 1000}})
				c.pass(ms)
				if key := c.Account(ann).Standing(CPUUse).user; key.use == math.MaxUint64 {
					t.Errorf("the key of %d CPUs saturates at a half-life of %d ms", cpus, halfLife)
				}
				c.finish(lease, 0, 1)
				used := float64(cpus) * decayedSeconds(ms, halfLife)
				c.wantUse(ann, CPUUse, used)
				c.pass(3 * halfLife)
				c.wantUse(ann, CPUUse, used/8)
				if c.pass(70 * halfLife); c.Account(ann) != nil || len(c.Accounts()) != 2 {
					t.Errorf("%d accounts are left, want those of the two that wait", len(c.Accounts()))
				}
			}
		}
	}
}

// TestUseSaturates: a node that claims absurd resources puts its user last, not first.
func TestUseSaturates(t *testing.T) {
	t.Parallel()
	c := (&sharedCluster{t: t}).start(1 << 50)
	c.run(ann, 1<<20, &volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: 1 << 36}})
	c.run(bob, 1, nil)
	c.submit(ann, 1, nil)
	c.submit(bob, 1, nil)
	for range 5 {
		c.pass(DefaultHalfLife * 7 / 10)
		if got := lineOrder(c.State); !slices.Equal(got, []string{"0 0 /bob", "0 0 /ann"}) {
			t.Fatal(got)
		}
	}
}

func TestUseThatNobodyCompetesFor(t *testing.T) {
	t.Parallel()
	const ms = 60_000
	c := (&sharedCluster{t: t}).start(8)
	c.run(ann, 4, nil)
	c.run(ann, 2, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}})
	c.submit(bob, 1, nil)
	c.pass(ms)
	one, fade := decayedSeconds(ms, DefaultHalfLife), math.Exp2(-float64(ms)/DefaultHalfLife)
	c.wantUse(ann, CPUUse, 4*one/4)
	c.submit(ann, 1, nil) // now two wait for CPUs, and still nobody for GPUs
	c.pass(ms)
	c.wantUse(ann, CPUUse, 4*one/4*fade+4*one)
	c.wantUse(ann, GPUUse, 2*decayedSeconds(2*ms, DefaultHalfLife)/4)
}

func TestHalfLifeChanges(t *testing.T) {
	t.Parallel()
	c := (&sharedCluster{t: t}).start(8)
	c.compete()
	lease := c.run(ann, 8, nil)
	c.pass(hourMS)
	c.finish(lease, 0, 8)
	used := 8 * decayedSeconds(hourMS, DefaultHalfLife)
	for _, halfLife := range []int64{MaxHalfLife, MinHalfLife, 90_001} {
		c.setHalfLife(halfLife)
		c.wantUse(ann, CPUUse, used)
		c.pass(halfLife)
		used /= 2
		c.wantUse(ann, CPUUse, used)
	}
}

func TestTaskAmount(t *testing.T) {
	t.Parallel()
	w := (&sharedCluster{t: t}).start(32).WorkerByNode("n")
	for _, tt := range []struct {
		shape Shape
		want  uint64
	}{
		{Shape{CPUMilli: 2000, Memory: sharedMemory / 32}, 2000},
		{Shape{CPUMilli: 2000, Memory: sharedMemory / 2}, 16_000},
		{Shape{CPUMilli: 1000, Exclusive: true}, 32_000},
		{Shape{CPUMilli: 8000, GPU: 2, Share: WholeDevice}, 2000},
		{Shape{CPUMilli: 1000, GPU: 1, Share: 250}, 250},
		{Shape{CPUMilli: 1000, GPU: 1, Share: WholeDevice, Exclusive: true}, 8000},
		{Shape{CPUMilli: math.MaxInt64}, maxTaskAmount},
	} {
		if got := TaskAmount(tt.shape, w); got != tt.want {
			t.Errorf("%+v holds %d, want %d", tt.shape, got, tt.want)
		}
	}
}

// TestUseInFormat6: a state of format 6 has use, and snapshots without it. A coordinator that has started
// from one agrees with the others from the first entry of a newer format on.
func TestUseInFormat6(t *testing.T) {
	t.Parallel()
	c := (&sharedCluster{t: t, format6: true}).start(8)
	c.run(ann, 4, nil)
	c.pass(hourMS)
	frozen := c.Freeze()
	if c.Account(ann).UsedSeconds(CPUUse) == 0 || frozen.header.GetVersion() != BaseFormat || len(frozen.accounts) > 0 {
		t.Fatalf("used %g s; the snapshot is of format %d with %v", c.Account(ann).UsedSeconds(CPUUse), frozen.header.GetVersion(), frozen.accounts)
	}
	restarted, err := Read(bytes.NewReader(write(t, frozen)))
	if err != nil || restarted.Account(ann).Held(CPUUse) != 4000 {
		t.Fatal(err)
	}
	c.log, c.format6 = nil, false
	c.pass(1000)
	c.submit(bob, 1, nil)
	c.pass(1000)
	for _, e := range c.log {
		if err := restarted.Replay(e, FormatShares); err != nil {
			t.Fatal(err)
		}
	}
	if frozen = c.Freeze(); len(frozen.accounts) != 1 || !bytes.Equal(write(t, frozen), write(t, restarted.Freeze())) {
		t.Errorf("accounts %v, after the restart %v", frozen.accounts, restarted.Freeze().accounts)
	}
}

// TestAccountsReplay: use and order are the same to the last bit after a replay with snapshots at any points,
// without the refused entries, and whether or not other entries came in between.
func TestAccountsReplay(t *testing.T) {
	t.Parallel()
	owners := []Owner{{}, ann, bob, {"ann", "g"}, {"cy", "g"}, {"", "g"}, {"bob", "h"}}
	rapid.Check(t, func(t *rapid.T) {
		c := (&sharedCluster{t: t}).start(64)
		t.Repeat(map[string]func(*rapid.T){
			"submit": func(t *rapid.T) {
				c.submit(rapid.SampledFrom(owners).Draw(t, "owner"), rapid.Uint64Range(1, 9).Draw(t, "size"), &volleyv1.JobSpec{
					Queue: rapid.SampledFrom([]string{"", "q"}).Draw(t, "queue"), Priority: rapid.Int32Range(0, 1).Draw(t, "priority"),
					Resources: &volleyv1.Resources{Gpu: rapid.Int64Range(0, 1).Draw(t, "gpu"), MemoryBytes: rapid.Int64Range(0, 2).Draw(t, "memory") * sharedMemory / 37},
				})
			},
			"grant": func(t *rapid.T) {
				if classes := c.Classes(); len(classes) > 0 {
					j := c.Job(rapid.SampledFrom(classes[rapid.IntRange(0, len(classes)-1).Draw(t, "class")].Jobs()).Draw(t, "job"))
					first, _ := j.ready.Min()
					_, _ = c.grant(j.ID, first, rapid.Uint64Range(1, 4).Draw(t, "tasks")) // some are refused
				}
			},
			"finish": func(t *rapid.T) {
				if leases := c.WorkerByNode("n").Leases(); len(leases) > 0 {
					l := c.Lease(rapid.SampledFrom(leases).Draw(t, "lease"))
					first, _ := l.First()
					c.finish(l.ID, first, 1)
				}
			},
			"pass": func(t *rapid.T) {
				c.pass(rapid.SampledFrom([]int64{1, 9999, 70_001, hourMS, 100 * hourMS}).Draw(t, "ms"))
			},
			"refused later": func(t *rapid.T) {
				if _, _, err := c.Apply(&journalv1.Entry{TimeMs: c.now + 5*hourMS, Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{}}}); err == nil {
					t.Fatal("an empty grant was applied")
				}
			},
			"settings": func(t *rapid.T) {
				switch rapid.IntRange(0, 3).Draw(t, "which") {
				case 0:
					c.setHalfLife(rapid.SampledFrom([]int64{-1, 0, 61_111, math.MaxInt64}).Draw(t, "half-life"))
				case 1:
					of := rapid.SampledFrom([]Subject{UserSubject("ann"), UserSubject(DefaultSubject), GroupSubject("g")}).Draw(t, "subject")
					c.must(&journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: &volleyv1.Share{Subject: of.Proto(), WeightMicro: rapid.Uint64Range(MinWeight, MaxWeight).Draw(t, "weight")}}})
				case 2:
					c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "q", Tier: rapid.Int32Range(0, 1).Draw(t, "tier")}}}})
				default:
					c.hello(rapid.Int64Range(60, 70).Draw(t, "cpus"))
				}
			},
		})
		twin := New()
		for n, e := range c.log {
			if e.GetPurge() != nil && n < len(c.log)-1 && rapid.Bool().Draw(t, "leave out") {
				continue
			}
			err := twin.Replay(e, FormatOf(e))
			if err == nil && rapid.IntRange(0, 5).Draw(t, "snapshot") == 5 {
				twin, err = Read(bytes.NewReader(write(t, twin.Freeze())))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if a, b := c.Freeze(), twin.Freeze(); !bytes.Equal(write(t, a), write(t, b)) || !slices.Equal(lineOrder(c.State), lineOrder(twin)) {
			t.Fatalf("accounts %v in the order %q, replayed %v in the order %q", a.accounts, lineOrder(c.State), b.accounts, lineOrder(twin))
		}
	})
}
