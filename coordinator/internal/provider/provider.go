// SPDX-License-Identifier: Apache-2.0

package provider

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/cluster/spending"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Provider starts and ends the machines of one pool. It is safe for concurrent use on different launches.
type Provider interface {
	// Offers lists the kinds of machine, the preferred ones first.
	Offers(ctx context.Context) ([]*volleyv1.Offer, error)
	// Describe returns the script, pod or request that Start would send, without the token.
	Describe(ctx context.Context, request Request) (string, error)
	// Try fails if Start would be refused for the pool's settings. It leaves nothing running.
	Try(ctx context.Context, request Request) error
	// Start asks for all machines of a launch or none, and does not wait for them. If the launch exists, it
	// returns its status. After ErrNoCapacity or ErrSettings nothing was started; after any other error
	// that is unknown, and the caller repeats the call.
	Start(ctx context.Context, request Request) (Status, error)
	// List returns all launches of this cluster and pool that exist, and may add some that have ended.
	// One that was just started may be missing. It fails rather than return a part.
	List(ctx context.Context) ([]Status, error)
	// End ends the machines of a launch and removes what Start has made. An unknown launch is no error.
	End(ctx context.Context, launchID string) error
	// Close frees what this process holds, and ends no launch.
	Close() error
}

// HostProvider is a Provider of machines that stay, and that may be out of reach for a while. These methods do not block.
type HostProvider interface {
	// AdoptLaunch makes List have a launch of an earlier leader even while its host does not answer.
	AdoptLaunch(launch *volleyv1.Launch)
	// HostErrors returns the last error of each host that cannot be used.
	HostErrors() []HostError
}

// HostError is why a host cannot be used.
type HostError struct {
	Host string
	Err  error
}

// Advisor is a Provider that can tell of settings that it accepts, but that are unlikely to work.
type Advisor interface {
	// WarnOf returns none if it cannot find out.
	WarnOf(ctx context.Context, request Request) []*volleyv1.Finding
}

// FallbackReporter is a Provider that may start machines with less than the pool's settings ask for.
type FallbackReporter interface {
	// ListFallbacks returns a warning for each kind of thing that it has done without. It does not block.
	ListFallbacks() []*volleyv1.Finding
}

// SpendingSharer is a Provider with Traits.SharesBudget.
type SpendingSharer interface {
	// ShareSpending is spending.Ledger.Share for the user of the pool. Its calls must not overlap.
	ShareSpending(ctx context.Context, own spending.Records) (spending.Records, error)
}

// GPUFinder is a Provider that knows of GPUs which the pool's settings or a broken driver keep it from offering.
type GPUFinder interface {
	// DescribeOtherGPUs says where they are and how to ask for them, as of the last Offers. It does not block.
	DescribeOtherGPUs() string
}

var (
	// ErrNoCapacity says that an offer cannot be had now. Another one may.
	ErrNoCapacity = errors.New("no capacity")
	// ErrSettings says that nothing can be started until somebody corrects a setting or a permission.
	ErrSettings = errors.New("refused")
)

// SharedError is an ErrNoCapacity that may hold for more offers than the one that was asked for, as a quota does.
type SharedError interface {
	error
	AlsoRefuses(asked, other *volleyv1.Offer) bool
}

// Config is what the New of every provider takes. New checks the settings and calls nobody.
type Config struct {
	// Cluster tells this cluster's machines from those of others: at most 16 of a-z and 0-9.
	Cluster  string
	Pool     string
	Settings *volleyv1.Provider
	// Addr is the host:port at which this coordinator is reached from its own machine. Tunnels lead there.
	Addr string
	// Dir is a private directory of the pool on this coordinator. It may not exist yet.
	Dir string
	Log *slog.Logger
	// RunOnHost, unless nil, replaces ssh and its tunnels.
	RunOnHost HostRunner
	// UsesOwnLogin is coordinator.Config.PoolsUseOwnLogin.
	UsesOwnLogin bool
}

// HostRunner is coordinator.HostRunner.
type HostRunner = func(ctx context.Context, host string, stdin io.Reader, line string) (stdout string, err error)

// Request is a launch, and what its workers need to join.
type Request struct {
	// Launch has, for a resizable offer, the whole need in Offer.Size: CPUs, memory, GPUs, and in GpuRequest the
	// model, least memory and MIG profile of each GPU. Describe and Try get what the first Start would.
	Launch *volleyv1.Launch
	// UsualMemoryBytes is what the GPUs of one machine should come with, where the tasks name no memory. It is to be
	// reserved, but must not lower what the tasks may use: they may need more. 0: reserve none.
	UsualMemoryBytes int64
	// Alternatives serve as well as Launch.Offer, in the same market, the best first. Only a launch of one machine
	// has any. A refusal is taken to be about Launch.Offer.
	Alternatives []*volleyv1.Offer
	// Token admits the workers of this launch. It must appear in no command line or pod specification.
	Token string
	// JoinAddrs are the addresses of the coordinators, host:port, this one first.
	JoinAddrs []string
	// WorkerFlags are the flags of `volley worker` that follow from pool and offer, the user's own last.
	WorkerFlags []string
}

// WorkerArgs returns the arguments of `volley` on each machine. The token file "-" is standard input.
func (r Request) WorkerArgs(tokenFile string) []string {
	args := []string{"worker", "--launch", r.Launch.GetId(), "--join", strings.Join(r.JoinAddrs, ","), "--token-file", tokenFile}
	return append(args, r.WorkerFlags...)
}

// Phase is how far a launch has come, as its provider sees it.
type Phase int

// The phases of a launch. Only a started one costs money.
const (
	Queued Phase = iota
	Started
	Ended
)

// Status is what a provider knows of a launch.
type Status struct {
	LaunchID string
	// ProviderID is the name under which a user finds it there.
	ProviderID string
	Phase      Phase
	// Reason says why it is queued or has ended, with the worker's last lines if they are known.
	Reason string
	// IsPreparing says that a started machine cannot run its worker yet, as while it pulls an image.
	IsPreparing bool
	// ExpectedAt is when a queued launch may start. Zero: unknown.
	ExpectedAt time.Time
	// Scope and WaitingHelps are as in Failure, for a launch that has ended by itself or can never start.
	// A queued launch has ScopeSize if it waits for CPUs or memory that no node may ever have.
	Scope        Scope
	WaitingHelps bool
	// InstanceType and Zone say which of Request.Alternatives was started. Empty: Launch.Offer, or unknown.
	InstanceType, Zone string
}
