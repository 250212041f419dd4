// SPDX-License-Identifier: Apache-2.0

package providertest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Backend is a provider and a view of what lies behind it, which must have room for two machines.
type Backend struct {
	New      func(provider.Config) (provider.Provider, error)
	Settings *volleyv1.Provider
	// Addr is that of Config.
	Addr string
	// Refused are settings that New accepts and for which Offers or Try returns ErrSettings.
	Refused *volleyv1.Provider
	// Machines counts the running machines of a launch. They must come to run by themselves.
	Machines func(launchID string) int
	// Crash ends the machines of a launch without the provider.
	Crash func(launchID string)
	// Public returns what must not hold a token: command lines, pod specifications, tags.
	Public func() string
}

// Run runs the tests, one after the other.
func Run(t *testing.T, b Backend) {
	t.Run("life of a launch", b.testLifeOfLaunch)
	t.Run("two launches and a crash", b.testCrash)
	t.Run("two machines", b.testTwoMachines)
	t.Run("refused", b.testRefused)
}

// Open returns a provider with a directory of its own, as on a new leader. The process id in its cluster
// keeps it from the machines of other runs of the tests.
func (b Backend) Open(t *testing.T, cluster, pool string) provider.Provider {
	t.Helper()
	p, err := b.New(provider.Config{
		Cluster: fmt.Sprint(cluster, os.Getpid()), Pool: pool, Addr: b.Addr, Settings: b.Settings, Dir: filepath.Join(t.TempDir(), "pool"), Log: slog.New(slog.DiscardHandler),
	})
	must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// NewRequest returns a new launch of one machine of the offer with this index, or of the last.
func NewRequest(t *testing.T, p provider.Provider, index int) provider.Request {
	t.Helper()
	offers, err := p.Offers(t.Context())
	if err != nil || len(offers) == 0 {
		t.Fatalf("Offers: %v, %v", offers, err)
	}
	offer := offers[min(index, len(offers)-1)]
	if offer.GetResizable() {
		offer.Size = &volleyv1.Resources{CpuMilli: 1000, MemoryBytes: 256 << 20}
	}
	return provider.Request{
		Launch: &volleyv1.Launch{Id: "l-" + strings.ToLower(rand.Text()[:12]), Pool: "pool", Offer: offer, Machines: 1},
		Token:  rand.Text(), JoinAddrs: []string{"127.0.0.1:1"}, WorkerFlags: []string{"--notices", "none", "--label", `a=it's "$b" !`},
	}
}

// Find returns what List says of a launch. One that it leaves out has ended.
func Find(t *testing.T, p provider.Provider, launchID string) provider.Status {
	t.Helper()
	all, err := p.List(t.Context())
	must(t, err)
	if i := slices.IndexFunc(all, func(s provider.Status) bool { return s.LaunchID == launchID }); i >= 0 {
		return all[i]
	}
	return provider.Status{Phase: provider.Ended}
}

// Start starts a launch and waits for its machines, which must outlive the context of the call.
func (b Backend) Start(t *testing.T, p provider.Provider, r provider.Request) provider.Status {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	status, err := p.Start(ctx, r)
	cancel()
	if err != nil || status.LaunchID != r.Launch.GetId() || status.ProviderID == "" || status.Phase == provider.Ended {
		t.Fatalf("Start: %+v, %v", status, err)
	}
	b.await(t, p, status.LaunchID, provider.Started, int(r.Launch.GetMachines()))
	return status
}

// End ends a launch and waits until its machines are gone.
func (b Backend) End(t *testing.T, p provider.Provider, launchID string) {
	t.Helper()
	must(t, p.End(t.Context(), launchID))
	b.await(t, p, launchID, provider.Ended, 0)
}

func (b Backend) await(t *testing.T, p provider.Provider, launchID string, phase provider.Phase, machines int) {
	t.Helper()
	waittest.Until(t, "the machines of "+launchID, func() bool { return b.Machines(launchID) == machines })
	waittest.Until(t, "the phase of "+launchID, func() bool { return Find(t, p, launchID).Phase == phase })
}

func (b Backend) testLifeOfLaunch(t *testing.T) {
	p := b.Open(t, "one", "pool")
	trial, r := NewRequest(t, p, 0), NewRequest(t, p, 0)
	id := r.Launch.GetId()
	must(t, p.Try(t.Context(), trial))
	if text, err := p.Describe(t.Context(), r); err != nil || !strings.Contains(text, id) || strings.Contains(text, r.Token) {
		t.Errorf("Describe must have the launch and not the token: %s, %v", text, err)
	}
	first := b.Start(t, p, r)
	if public := b.Public(); public == "" || strings.Contains(public, r.Token) {
		t.Error("nothing is public, or the token is")
	}
	if b.Machines(trial.Launch.GetId()) > 0 {
		t.Error("Try has left a machine")
	}
	for _, other := range [][2]string{{"two", "pool"}, {"one", "poo"}} {
		if Find(t, b.Open(t, other[0], other[1]), id).LaunchID != "" {
			t.Errorf("cluster and pool %v list the launch of another", other)
		}
	}
	must(t, p.Close())

	successor := b.Open(t, "one", "pool")
	b.await(t, successor, id, provider.Started, 1)
	if again := b.Start(t, successor, r); again.ProviderID != first.ProviderID {
		t.Errorf("a repeated Start made %s beside %s", again.ProviderID, first.ProviderID)
	}
	b.End(t, b.Open(t, "one", "pool"), id)
	must(t, successor.End(t.Context(), id))
	must(t, successor.End(t.Context(), "l-unknown"))
}

func (b Backend) testCrash(t *testing.T) {
	p := b.Open(t, "one", "pool")
	requests := []provider.Request{NewRequest(t, p, 0), NewRequest(t, p, 1)}
	var starts errgroup.Group
	for _, r := range requests {
		starts.Go(func() error { _, err := p.Start(t.Context(), r); return err })
	}
	must(t, starts.Wait())
	crashed, other := requests[0].Launch.GetId(), requests[1].Launch.GetId()
	b.await(t, p, crashed, provider.Started, 1)
	b.Crash(crashed)
	b.await(t, p, crashed, provider.Ended, 0)
	b.End(t, p, crashed)
	b.await(t, p, other, provider.Started, 1)
	b.End(t, p, other)
}

func (b Backend) testTwoMachines(t *testing.T) {
	p := b.Open(t, "one", "pool")
	r := NewRequest(t, p, 0)
	r.Launch.Machines = 2
	if r.Launch.GetOffer().GetMaxMachines() != 1 {
		b.Start(t, p, r)
	} else if _, err := p.Start(t.Context(), r); !errors.Is(err, provider.ErrNoCapacity) {
		t.Errorf("two machines of an offer that has one: %v", err)
	}
	b.End(t, p, r.Launch.GetId())
}

func (b Backend) testRefused(t *testing.T) {
	b.Settings = b.Refused
	p := b.Open(t, "one", "pool")
	_, err := p.Offers(t.Context())
	if err == nil {
		err = p.Try(t.Context(), NewRequest(t, p, 0))
	}
	if !errors.Is(err, provider.ErrSettings) {
		t.Errorf("got %v, want ErrSettings", err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
