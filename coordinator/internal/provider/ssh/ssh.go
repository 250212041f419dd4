// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
	"github.com/volley-batch/volley/internal/job/gpuname"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// offersPatience is how long Offers waits for the size of a host.
const offersPatience = 5 * time.Second

type sshProvider struct {
	provider.Config
	hosts   []*host
	program func() (program, error)
	// firstProbes begins to ask all hosts. List waits for these answers only.
	firstProbes func() []*probe

	// Probes and tunnels outlive the calls that begin them.
	lifetime    context.Context
	endLifetime context.CancelFunc
	sessions    sync.WaitGroup
}

// New returns the provider for cfg.Settings.Ssh.
func New(cfg provider.Config) (provider.Provider, error) {
	p := &sshProvider{Config: cfg}
	for _, name := range cfg.Settings.GetSsh().GetHosts() {
		c, err := newClient(cfg, name)
		if err != nil {
			return nil, err
		}
		if p.findHost(name) != nil {
			return nil, fmt.Errorf("host %s is named twice", name)
		}
		p.hosts = append(p.hosts, &host{name: name, client: c, pool: p, launches: map[string]*launch{}})
	}
	if len(p.hosts) == 0 {
		return nil, errors.New("an SSH pool needs hosts, as in gpu1,gpu2")
	}
	p.program = sync.OnceValues(func() (program, error) { return findProgram(cfg.Settings.GetBinary()) })
	p.firstProbes = sync.OnceValue(p.beginProbes)
	p.lifetime, p.endLifetime = context.WithCancel(context.Background())
	return p, nil
}

func (p *sshProvider) findHost(name string) *host {
	if i := slices.IndexFunc(p.hosts, func(h *host) bool { return h.name == name }); i >= 0 {
		return p.hosts[i]
	}
	return nil
}

func (p *sshProvider) beginProbes() (probes []*probe) {
	for _, h := range p.hosts {
		probes = append(probes, h.beginProbe(false))
	}
	return probes
}

// Offers has hosts that do not answer at its end, without a size, so that a launch tells what is wrong.
func (p *sshProvider) Offers(ctx context.Context) ([]*volleyv1.Offer, error) {
	ctx, cancel := context.WithTimeout(ctx, offersPatience)
	defer cancel()
	var ready, silent []*volleyv1.Offer
	for i, probe := range p.beginProbes() {
		offer := &volleyv1.Offer{Name: p.hosts[i].name, MaxMachines: 1, PricePerHour: p.Settings.GetPricePerHour(), MaxRuntimeMs: p.Settings.GetMaxRuntimeMs()}
		if found, err := probe.wait(ctx); err != nil {
			p.Log.Warn("an SSH host cannot be used now", "host", offer.Name, "error", err)
			silent = append(silent, offer)
			if !probe.isDone() {
				p.hosts[i].setError(fmt.Errorf("no answer within %v", offersPatience))
			}
		} else {
			setProbedSize(offer, found)
			proto.Merge(offer.Size, p.Settings.GetSize())
			ready = append(ready, offer)
		}
	}
	return append(ready, silent...), nil
}

func setProbedSize(offer *volleyv1.Offer, found answers) {
	number := func(s string) int64 { n, _ := strconv.ParseInt(s, 10, 64); return n }
	offer.Size = &volleyv1.Resources{CpuMilli: 1000 * number(found.line("cpus")), MemoryBytes: number(found.line("memory"))}
	for _, line := range found["gpu"] {
		if mebibytes, model, ok := strings.Cut(line, ", "); ok {
			offer.Size.Gpu++
			memory := number(mebibytes) << 20
			if memory == 0 && gpuname.SharesMemoryWithHost(model) {
				memory = offer.Size.MemoryBytes
			}
			if memory >= offer.GpuMemoryBytes {
				offer.GpuModel, offer.GpuMemoryBytes = model, memory
			}
		}
	}
}

func (p *sshProvider) Describe(_ context.Context, r provider.Request) (string, error) {
	c := cmp.Or(p.findHost(r.Launch.GetOffer().GetName()), p.hosts[0]).client
	r.Token = shell.HiddenToken
	return fmt.Sprintf("# ssh %s %s\n%s", shell.Join(c.options...), c.destination, p.workerScript(c, "volley", r)), nil
}

func (p *sshProvider) workerScript(c *client, path string, r provider.Request) string {
	if c.tunnelTo != "" {
		r.JoinAddrs = []string{"unix:" + c.prefix + r.Launch.GetId() + "/coordinator"}
	}
	return shell.WorkerScriptInLogin(p.UsesOwnLogin, p.Settings.GetSetup(), shell.Join(path)+" "+shell.Join(r.WorkerArgs("-")...), r.Token)
}

// Try is content with one host on which volley runs.
func (p *sshProvider) Try(ctx context.Context, _ provider.Request) error {
	p.beginProbes()
	var problems []error
	for _, h := range p.hosts {
		_, err := h.prepare(ctx)
		if err == nil {
			return nil
		}
		problems = append(problems, fmt.Errorf("%s: %w", h.name, err))
	}
	return fmt.Errorf("%w: %w", provider.ErrSettings, errors.Join(problems...))
}

func (p *sshProvider) Start(ctx context.Context, r provider.Request) (provider.Status, error) {
	h := p.findHost(r.Launch.GetOffer().GetName())
	if h == nil || r.Launch.GetMachines() > 1 {
		return provider.Status{}, fmt.Errorf("%w: a launch is one host of the pool", provider.ErrNoCapacity)
	}
	path, err := h.prepare(ctx)
	if err != nil {
		return provider.Status{}, fmt.Errorf("%w: %w", provider.ErrNoCapacity, err)
	}
	program, _ := p.program() // prepare has had the errors of both
	found, _ := h.beginProbe(false).wait(ctx)
	exports := program.addProbedGPUs(&r, found)
	return h.startWorker(ctx, r.Launch.GetId(), exports+p.workerScript(h.client, path, r))
}

func (p *sshProvider) List(ctx context.Context) (all []provider.Status, err error) {
	// Side by side, so that no tunnel waits for a dead host.
	var hosts sync.WaitGroup
	launches := make([][]provider.Status, len(p.hosts))
	for i, probe := range p.firstProbes() {
		hosts.Go(func() {
			_, _ = probe.wait(ctx) // a launch on the host reports its error
			launches[i] = p.hosts[i].listLaunches()
		})
	}
	hosts.Wait()
	return slices.Concat(launches...), ctx.Err()
}

func (p *sshProvider) AdoptLaunch(launch *volleyv1.Launch) {
	if h := p.findHost(launch.GetOffer().GetName()); h != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.watchLocked(launch.GetId())
	}
}

func (p *sshProvider) HostErrors() (all []provider.HostError) {
	for _, h := range p.hosts {
		h.mu.Lock()
		if h.lastError != nil {
			all = append(all, provider.HostError{Host: h.name, Err: h.lastError})
		}
		h.mu.Unlock()
	}
	return all
}

// DescribeOtherGPUs repeats what nvidia-smi has complained of.
func (p *sshProvider) DescribeOtherGPUs() string {
	var all []string
	for _, h := range p.hosts {
		h.mu.Lock()
		if last := h.latest; last != nil && last.isDone() && last.found["gpu-error"] != nil {
			all = append(all, fmt.Sprintf("nvidia-smi on %s: %s", h.name, last.found.line("gpu-error")))
		}
		h.mu.Unlock()
	}
	return strings.Join(all, "; ")
}

// reachesOtherHost blocks until it knows whether any host but that one answers.
func (p *sshProvider) reachesOtherHost(ctx context.Context, than *host) bool {
	return slices.ContainsFunc(p.hosts, func(h *host) bool {
		if h == than {
			return false
		}
		_, err := h.beginProbe(true).wait(ctx)
		return err == nil
	})
}

func (p *sshProvider) End(ctx context.Context, launchID string) error {
	all, err := p.List(ctx)
	if i := slices.IndexFunc(all, func(s provider.Status) bool { return s.LaunchID == launchID }); i >= 0 {
		return p.findHost(all[i].ProviderID).stopWorker(ctx, launchID)
	}
	return err
}

func (p *sshProvider) Close() error {
	p.endLifetime()
	p.sessions.Wait()
	return nil
}
