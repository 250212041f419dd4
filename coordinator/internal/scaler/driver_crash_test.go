// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/ec2/ec2test"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/longtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// crashRun is a coordinator that crashes at entries and calls, with two accounts of EC2 that misbehave. Machines do
// not end by themselves, which would hide a leak. The seed decides the faults, but not the order of goroutines.
type crashRun struct {
	*rig

	clouds map[string]*ec2test.Cloud // by Provider.setup
	// asked has the number of machines of each launch that Start was called for; ended, those of End.
	asked, ended sync.Map
	// victim is the driver, until it has crashed.
	victim  atomic.Pointer[Driver]
	isCalm  atomic.Bool
	crashes int

	randomMu sync.Mutex
	random   *rand.Rand
}

func (c *crashRun) draw(n int) int {
	c.randomMu.Lock()
	defer c.randomMu.Unlock()
	return c.random.IntN(n)
}

func (c *crashRun) isUnlucky(percent int) bool { return !c.isCalm.Load() && c.draw(100) < percent }

func (c *crashRun) mayCrash(percent int) {
	if c.isUnlucky(percent) {
		if d := c.victim.Swap(nil); d != nil {
			d.Reset()
		}
	}
}

func (c *crashRun) newCloud(name string) *ec2test.Cloud {
	cloud := ec2test.New()
	cloud.VisibleAfter, cloud.CPUQuota = time.Duration(c.draw(45))*time.Second, 8*c.draw(3)
	cloud.BootTime = func() time.Duration {
		if c.isUnlucky(10) {
			return 3 * time.Minute
		}
		return time.Duration(1+c.draw(40)) * time.Second
	}
	cloud.Refuse = func(string, string, bool) string {
		if c.isUnlucky(25) {
			return "InsufficientInstanceCapacity"
		}
		return ""
	}
	cloud.Fault = func(action string) ec2test.Fault {
		c.mayCrash(1 + map[string]int{"CreateFleet": 10, "TerminateInstances": 10}[action])
		if c.isUnlucky(15) {
			return []ec2test.Fault{ec2test.Throttle, ec2test.LoseRequest, ec2test.LoseAnswer}[c.draw(3)]
		}
		if c.isUnlucky(1) {
			return ec2test.Deny
		}
		return ec2test.NoFault
	}
	cloud.OnBoot = func(i ec2test.Instance) { c.join(i.LaunchID, name+i.ID) }
	cloud.OnNotice = func(i ec2test.Instance) { c.giveNotice(name + i.ID) }
	return cloud
}

func (c *crashRun) moveToAccount(name string) {
	settings := ec2test.Settings()
	settings.Setup = name
	c.putPool(settings, &volleyv1.Scaling{MaxMachines: new(uint32(6)), BootTimeoutMs: 90_000})
}

func (c *crashRun) resumePool() {
	c.mustApply(&journalv1.Entry{Op: &journalv1.Entry_PoolPause{PoolPause: &journalv1.PoolPause{Pool: "p"}}})
}

func (c *crashRun) playEvent() {
	account := []string{"a", "b"}[c.draw(2)]
	switch event, running := c.draw(20), c.clouds[account].Running(""); {
	case event < 4:
		c.submit(uint64(1 + c.draw(12)))
	case event < 5:
		spec := multiNodeSpec(2)
		spec.Name, spec.Run = "j", "true"
		c.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 2, Spec: spec}}})
	case event < 8:
		c.finishTasks()
	case event < 9:
		c.moveToAccount(account)
	case event < 11:
		c.resumePool()
	case event < 14 && len(running) > 0:
		c.clouds[account].Reclaim(running[c.draw(len(running))].ID, 20*time.Second)
	case event < 15 && len(running) > 0:
		c.clouds[account].ShutDown(running[0].ID, "panic")
	}
}

func (c *crashRun) passTime() {
	c.wait(time.Duration(c.draw(10_000)) * time.Millisecond)
	c.mayCrash(3)
	if c.victim.Load() == nil {
		c.crashes++
		c.restart()
		c.victim.Store(c.driver)
	}
}

func (c *crashRun) play(t *testing.T, ca *pki.CA) {
	t.Helper()
	c.clouds = map[string]*ec2test.Cloud{"a": c.newCloud("a"), "b": c.newCloud("b")}
	c.rig = newRig(t, Config{CA: ca, NewProvider: func(cfg provider.Config) (provider.Provider, error) {
		p, err := c.clouds[cfg.Settings.Setup].NewProvider(cfg)
		return orderChecker{p, c}, err
	}})
	c.victim.Store(c.driver)
	c.crashPoint = func() { c.mayCrash(2) }
	c.moveToAccount("a")
	c.submit(8)
	for range 40 {
		c.playEvent()
		c.passTime()
	}
	c.cancelJobs()
	if c.draw(2) == 0 {
		c.deletePool()
	}
	for step := 0; c.poolInfo().Machines > 0; step++ {
		if step == 200 {
			t.Fatalf("launches do not end: %v", c.launches())
		}
		c.isCalm.Store(step > 30)
		c.finishTasks()
		c.passTime()
	}
}

// checkInstances returns their number.
func (c *crashRun) checkInstances() (instances int) {
	counts := map[string]uint32{}
	for _, cloud := range c.clouds {
		for _, i := range cloud.Instances() {
			instances++
			counts[i.LaunchID]++
			if i.EndedAt.IsZero() {
				c.t.Errorf("instance %s of launch %s has leaked: %v", i.ID, i.LaunchID, c.state.Launch(i.LaunchID))
			}
		}
	}
	for id, count := range counts {
		if asked, _ := c.asked.Load(id); asked != count {
			c.t.Errorf("launch %s of %v machines has had %d", id, asked, count)
		}
	}
	return instances
}

// orderChecker checks that the journal comes before the provider, and no Start after End.
type orderChecker struct {
	provider.Provider

	run *crashRun
}

func (o orderChecker) Start(ctx context.Context, r provider.Request) (provider.Status, error) {
	o.run.asked.Store(r.Launch.Id, r.Launch.Machines)
	o.run.withState(func() {
		if _, wasEnded := o.run.ended.Load(r.Launch.Id); wasEnded || !isLiveLaunch(o.run.state, r.Launch.Id) {
			o.run.t.Errorf("Start of %v, which has ended or is not journaled", r.Launch)
		}
	})
	return o.Provider.Start(ctx, r)
}

func (o orderChecker) End(ctx context.Context, id string) error {
	o.run.ended.Store(id, true)
	o.run.withState(func() {
		if l := o.run.state.Launch(id); l != nil && l.State < launchEnding {
			o.run.t.Errorf("End of %v", l)
		}
	})
	return o.Provider.End(ctx, id)
}

func TestCrashesLeakAndRepeatNoMachine(t *testing.T) {
	t.Parallel()
	ca, crashes, instances := newAuthority(t), 0, 0
	for seed := range longtest.Size[uint64](4, 1000) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &crashRun{random: rand.New(rand.NewPCG(seed, 0))}
				c.play(t, ca)
				c.driver.Close()
				crashes, instances = crashes+c.crashes, instances+c.checkInstances()
			})
		})
	}
	t.Logf("%d crashes, %d instances", crashes, instances)
	if crashes == 0 || instances == 0 {
		t.Error("the runs have shown nothing")
	}
}
