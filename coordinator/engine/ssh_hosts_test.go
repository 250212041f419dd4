// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sshRig has the hosts n1 and n2, and a task that has run on n1 for some time.
func sshRig(t *testing.T, age time.Duration) *rig {
	r := newRig(t, Options{ReturnGrace: 2 * time.Minute})
	hosts := []string{"n1", "n2"}
	r.do(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{
		Name: "lab", Provider: &volleyv1.Provider{Kind: &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{Hosts: hosts}}},
	}}})
	for _, host := range hosts {
		r.do(&journalv1.Entry{Op: &journalv1.Entry_LaunchRequest{LaunchRequest: &volleyv1.Launch{Id: host, Pool: "lab", Machines: 1}}})
		r.do(helloOfHost(host))
	}
	job := submit("train")
	job.GetSubmit().Spec.Placement = &volleyv1.Placement{Pool: "lab"}
	r.do(job)
	r.commit()
	r.tell("n1", started)
	for range age / time.Second {
		r.run(time.Second)
		r.beat(hosts...)
	}
	return r
}

func helloOfHost(host string) *journalv1.Entry {
	e := hello(host)
	e.GetWorkerHello().Hello.LaunchId, e.GetWorkerHello().Hello.Pool = host, "lab"
	return e
}

func TestSSHHostIsAwaitedAsLongAsItsTaskHasRun(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]time.Duration{time.Second: 15 * time.Second, time.Minute: time.Minute, 5 * time.Minute: 2 * time.Minute} {
		r := sshRig(t, age)
		r.disconnect("n1")
		between(t, "lost", r.lostAfter("n1", time.Hour, "n2"), want, want+time.Second)
	}
}

func TestSSHHostIsAwaitedWhileNoneIsInContact(t *testing.T) {
	t.Parallel()
	for _, isSilent := range []bool{false, true} {
		r := sshRig(t, time.Second)
		if !isSilent {
			r.disconnect("n1")
			r.disconnect("n2")
		}
		r.run(10 * time.Minute)
		if r.status("n1") != state.NodeReady || r.status("n2") != state.NodeLost {
			t.Fatalf("the busy host is %v, the idle one %v", r.status("n1"), r.status("n2"))
		}
		r.do(helloOfHost("n2"))
		between(t, "lost once the other is back", r.lostAfter("n1", time.Hour, "n2"), 2*time.Minute, 2*time.Minute+time.Second)
	}
}

func TestSSHHostIsNotAwaitedForCancelledJob(t *testing.T) {
	t.Parallel()
	r := sshRig(t, time.Minute)
	r.disconnect("n1")
	r.do(cancel(1))
	between(t, "lost", r.lostAfter("n1", time.Hour), DefaultReconnectGrace, DefaultReconnectGrace+time.Second)
}

func TestCoordinatorAmongHostsGivesUpTheLastOne(t *testing.T) {
	t.Parallel()
	r := sshRig(t, time.Minute)
	r.core.opts.AmongHosts = true
	r.disconnect("n1")
	between(t, "lost", r.lostAfter("n1", time.Hour), time.Minute, time.Minute+time.Second)
}
