// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/cluster/spending"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fakeLedger answers later than the offers come.
type fakeLedger struct {
	mu      sync.Mutex
	records spending.Records
	err     error
}

func (l *fakeLedger) ShareSpending(_ context.Context, own spending.Records) (spending.Records, error) {
	<-time.After(2 * time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records.Merge(own, time.Now())
	return maps.Clone(l.records), l.err
}

// startSpender is a coordinator that wants one machine for 1 a minute, with a budget of 30.
func startSpender(t *testing.T, ledger *fakeLedger, pool string) (_ *rig, describe func() *volleyv1.PoolInfo) {
	t.Helper()
	p := struct {
		*fakeProvider
		*fakeLedger
	}{&fakeProvider{launches: map[string]provider.Status{}, offers: []*volleyv1.Offer{{Name: "good", PricePerHour: 60, Size: &volleyv1.Resources{CpuMilli: 1000}}}}, ledger}
	g := newRig(t, Config{CA: newAuthority(t), NewProvider: func(provider.Config) (provider.Provider, error) { return p, nil }})
	settings := &volleyv1.Pool{
		Name: pool, Provider: &volleyv1.Provider{Kind: &volleyv1.Provider_Ec2{Ec2: &volleyv1.Ec2Provider{}}},
		Scaling: &volleyv1.Scaling{BudgetPerDay: new(30.0), BootTimeoutMs: time.Hour.Milliseconds(), MaxMachines: new(uint32(1))},
	}
	g.mustApply(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: settings}})
	g.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "j", Placement: &volleyv1.Placement{Pool: pool}}}}})
	g.wait(10 * time.Second)
	return g, func() *volleyv1.PoolInfo {
		info := &volleyv1.PoolInfo{Pool: settings}
		g.withState(func() { g.state.Launches().Describe(info, time.Now().UnixMilli()) })
		return info
	}
}

func TestPoolsOfCommandsShareABudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ledger := &fakeLedger{records: spending.Records{}}
		g, first := startSpender(t, ledger, "on.ec2-1")
		_, second := startSpender(t, ledger, "on.remote-ec2-2")
		g.wait(20 * time.Minute)
		if min(first().Cost, second().Cost) < 12 || first().Cost+second().Cost > 30 {
			t.Errorf("side by side they have spent %v and %v of 30", first().Cost, second().Cost)
		}
		g, later := startSpender(t, ledger, "on.ec2-1")
		g.withState(func() {
			if waits := fmt.Sprint(g.state.Pools().MachineWaits()); !strings.Contains(waits, "your other runs have spent") {
				t.Errorf("the job waits for %s", waits)
			}
		})
		if _, named := startSpender(t, ledger, "cloud"); later().Cost > 0 || named().Machines != 1 {
			t.Errorf("a later run has %v, and a named pool %v", later(), named())
		}
	})
}

func TestNoMachineStartsWhileSpendingIsUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ledger := &fakeLedger{records: spending.Records{}, err: errors.New("access denied")}
		g, describe := startSpender(t, ledger, "on.ec2-1")
		var waits string
		g.withState(func() { waits = fmt.Sprint(g.state.Pools().MachineWaits()) })
		if info := describe(); info.Machines != 0 || !strings.Contains(waits, "access denied") {
			t.Errorf("got %v, and the job waits for %s", info, waits)
		}
		ledger.mu.Lock()
		ledger.err = nil
		ledger.mu.Unlock()
		g.wait(time.Minute)
		if info := describe(); info.Machines != 1 {
			t.Errorf("with the ledger back: %v", info)
		}
	})
}
