// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
)

const (
	// probeLife is how long the answer to a probe counts, and how long it may take.
	probeLife = 30 * time.Second
	// deadAfter is how long a host may be out of reach before its launch is given up for another host that answers.
	deadAfter = 10 * time.Minute
	// exitOfSSH is the status of ssh itself when it cannot connect or log in.
	exitOfSSH = 255
)

// host is what this coordinator knows of one host.
type host struct {
	name   string
	client *client
	pool   *sshProvider

	mu       sync.Mutex
	latest   *probe // nil: the host has to be asked
	launches map[string]*launch
	// lastError is that of the last probe.
	lastError error
}

// probe is one question to a host. found and err are set when done is closed.
type probe struct {
	began time.Time
	done  chan struct{}
	found answers
	err   error
	// adopted says that its launches have been taken over. Under host.mu.
	adopted bool
}

func (p *probe) wait(ctx context.Context) (answers, error) {
	select {
	case <-p.done:
	case <-ctx.Done():
		if !p.isDone() {
			return nil, ctx.Err()
		}
	}
	return p.found, p.err
}

func (p *probe) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

type launch struct {
	status      provider.Status
	closeTunnel context.CancelFunc
}

// beginProbe returns the latest probe. An old one is repeated if it has failed or a fresh one is wanted.
func (h *host) beginProbe(fresh bool) *probe {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.latest; p == nil || p.isDone() && time.Since(p.began) > probeLife && (fresh || p.err != nil) {
		next := &probe{began: time.Now(), done: make(chan struct{})}
		h.latest = next
		h.pool.sessions.Go(func() {
			next.found, next.err = h.runProbe()
			h.setError(next.err)
			close(next.done)
		})
	}
	return h.latest
}

func (h *host) runProbe() (answers, error) {
	ctx, cancel := context.WithTimeout(h.pool.lifetime, probeLife+h.client.userConnectTimeout())
	defer cancel()
	program, err := h.pool.program()
	if err != nil {
		return nil, err
	}
	found, err := h.client.runWithTunnel(ctx, "", "probe "+program.remote)
	switch {
	case shell.ExitCode(err) == exitOfSSH:
		err = fmt.Errorf("%w: ssh must reach it without a question or a password", err)
	case err != nil:
	case found["platform"] == nil:
		err = errors.New("its login shell does not run commands, or an rc file reads their input")
	case found["tunnel"] == nil && h.client.tunnelTo != "":
		err = errors.New("its sshd forwards no Unix sockets (AllowStreamLocalForwarding, AllowTcpForwarding): give --join an address at which it reaches the coordinator")
	}
	return found, err
}

// prepare returns the path of a volley that runs on the host.
func (h *host) prepare(ctx context.Context) (string, error) {
	found, err := h.beginProbe(true).wait(ctx)
	if err != nil {
		return "", err
	}
	program, _ := h.pool.program() // the probe has had its error
	return program.install(ctx, h.client, found)
}

// listLaunches also takes over those that a probe has found.
func (h *host) listLaunches() (all []provider.Status) {
	p := h.beginProbe(false)
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.isDone() && !p.adopted {
		p.adopted = true
		for _, id := range p.found["launch"] {
			h.watchLocked(id)
		}
	}
	for _, l := range h.launches {
		all = append(all, l.status)
	}
	return all
}

func (h *host) startWorker(ctx context.Context, id, script string) (provider.Status, error) {
	_, err := h.client.runFunction(ctx, id, "start "+shell.Join(script))
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.latest = nil // the worker may run
		return provider.Status{}, fmt.Errorf("%s: %w", h.name, err)
	}
	return h.watchLocked(id), nil
}

func (h *host) watchLocked(id string) provider.Status {
	if h.launches[id] == nil {
		ctx, cancel := context.WithCancel(h.pool.lifetime)
		l := &launch{provider.Status{LaunchID: id, ProviderID: h.name, Phase: provider.Started}, cancel}
		h.launches[id] = l
		h.pool.sessions.Go(func() { h.keepTunnel(ctx, l) })
	}
	return h.launches[id].status
}

// keepTunnel connects again and again until the worker has ended, or its host counts as dead.
func (h *host) keepTunnel(ctx context.Context, l *launch) {
	// The pause grows with the outage, so that the end of a short one is noticed soon.
	const leastPause, mostPause = 250 * time.Millisecond, 10 * time.Second
	answeredAt := time.Now()
	for doubtedAt := answeredAt; ; {
		retry := time.After(min(leastPause+time.Since(answeredAt)/4, mostPause))
		began := time.Now()
		found, err := h.client.runWithTunnel(ctx, l.status.LaunchID, "watch")
		switch {
		case found["ended"] != nil:
			h.noteEnd(l, found.line("log"))
			return
		case found["watching"] != nil && time.Since(began) > time.Second:
			answeredAt, doubtedAt, retry = time.Now(), time.Now(), time.After(0)
		case time.Since(doubtedAt) < deadAfter, h.client.tunnelTo == "": // without a tunnel, the worker may be in contact
		case h.pool.reachesOtherHost(ctx, h) && !h.answersNow():
			h.noteEnd(l, fmt.Sprintf("its host has not answered for %v, although others do: %v", deadAfter, err))
			return
		default:
			doubtedAt = time.Now()
		}
		select {
		case <-retry:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		h.pool.Log.Warn("connecting again to an SSH host", "host", h.name, "error", err)
	}
}

// answersNow asks anew: this machine's network may have come back a moment ago.
func (h *host) answersNow() bool {
	_, err := h.runProbe()
	return err == nil
}

func (h *host) noteEnd(l *launch, reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l.status.Phase, l.status.Reason = provider.Ended, reason
	if h.lastError != nil {
		h.latest = nil // the error may be from an outage that is over, and would refuse the next launch
	}
}

func (h *host) setError(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastError = err
}

// stopWorker keeps the tunnel until the worker has sent its last reports.
func (h *host) stopWorker(ctx context.Context, id string) error {
	_, err := h.client.runFunction(ctx, id, "stop")
	h.mu.Lock()
	defer h.mu.Unlock()
	if shell.ExitCode(err) == exitOfSSH {
		h.pool.Log.Warn("an SSH host does not answer; its worker will end by itself", "host", h.name, "error", err)
		h.latest = nil
	} else if err != nil {
		return fmt.Errorf("%s: %w", h.name, err)
	}
	if l := h.launches[id]; l != nil {
		l.closeTunnel()
		delete(h.launches, id)
	}
	return nil
}
