// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	offersInterval = 5 * time.Minute
	// sweepInterval is between two lists of a pool without launches.
	sweepInterval = 10 * time.Minute
	// maxUnanswered bounds the launches of an offer that its provider may yet refuse.
	maxUnanswered = 8
	// maxLaunchCalls bounds the calls of Start and End in a fleet: each may be a process.
	maxLaunchCalls           = 64
	defaultLaunchesPerMinute = 60
)

// fleet is the launches that a pool has made with the same settings, and their provider. It belongs to the loop.
type fleet struct {
	driver          *Driver
	clusterID, pool string
	settings        *volleyv1.Provider
	traits          provider.Traits

	opening  sync.Mutex
	provider provider.Provider // under opening; nil before the first call

	// These four are as of the round. isCurrent: the pool still has these settings.
	isCurrent   bool
	launches    []*volleyv1.Launch
	unanswered  map[string]int // by offer
	launchCalls int

	trackers map[string]*launchTracker
	health   health
	budget   *sharedBudget
	// lastMinute has the times of the launches that count for the rate, by id.
	lastMinute map[string]time.Time
	// changedAt is when a launch last did something after which the provider may have news.
	changedAt time.Time

	offersCall, listCall, sweepCall callState

	offers []*volleyv1.Offer
	// listed is the last answer of List, which was called at listedAt.
	listed   map[string]provider.Status
	listedAt time.Time
	// endedAt says when End was last called for launches that may still be listed.
	endedAt map[string]time.Time
}

func newFleet(d *Driver, clusterID, pool string, settings *volleyv1.Provider) *fleet {
	f := &fleet{
		driver: d, clusterID: clusterID, pool: pool, settings: settings, traits: providerKindOf(settings).traits, health: newHealth(),
		trackers: map[string]*launchTracker{}, lastMinute: map[string]time.Time{}, endedAt: map[string]time.Time{},
	}
	f.budget = newSharedBudget(f)
	return f
}

func (f *fleet) openProvider() (provider.Provider, error) {
	f.opening.Lock()
	defer f.opening.Unlock()
	if f.provider == nil {
		endpoint, err := f.driver.endpointFor(f.settings, false) // now, for the workers of an earlier process
		if err != nil {
			return nil, err
		}
		p, err := f.driver.openProvider(f.clusterID, f.pool, f.settings, endpoint.Addr)
		if err != nil {
			return nil, err
		}
		f.provider = p
	}
	return f.provider, nil
}

// closeProvider is called when no call runs.
func (f *fleet) closeProvider() {
	if f.provider != nil {
		f.budget.exchangeAtClose(f.provider)
		_ = f.provider.Close() // it only frees resources
	}
}

func (f *fleet) hostErrors() []provider.HostError {
	if f.offers == nil { // the provider may be opening, which blocks
		return nil
	}
	f.opening.Lock()
	defer f.opening.Unlock()
	if hosts, ok := f.provider.(provider.HostProvider); ok {
		return hosts.HostErrors()
	}
	return nil
}

func (f *fleet) listFallbacks() []*volleyv1.Finding {
	if f.offers == nil { // the provider may not be open
		return nil
	}
	if reporter, ok := f.provider.(provider.FallbackReporter); ok {
		return reporter.ListFallbacks()
	}
	return nil
}

func (f *fleet) hasCalls() bool {
	if f.budget.isCalling() {
		return true
	}
	return f.offersCall.isRunning || f.listCall.isRunning || f.sweepCall.isRunning
}

// callProvider has ask run after the round, outside the loop, and then note in it.
func (f *fleet) callProvider(r *round, name string, c *callState, ask func(context.Context, provider.Provider) error, note func(error)) {
	r.calls = append(r.calls, dueCall{c, func(ctx context.Context) func() {
		p, err := f.openProvider()
		if err == nil {
			err = ask(ctx, p)
		}
		return func() {
			c.noteEnd(err)
			if c.failures == 1 && !isRefusal(err) {
				f.driver.cfg.Log.Warn("a call of a pool's provider has failed, and is repeated", "pool", f.pool, "call", name, "error", err)
			}
			note(err)
		}
	}})
}

func (f *fleet) followLaunches(r *round) {
	f.launchCalls, f.unanswered = 0, map[string]int{}
	for id, t := range f.trackers {
		if !isLiveLaunch(r.st, id) {
			delete(f.trackers, id)
		} else if t.startCall.isRunning || t.endCall.isRunning {
			f.launchCalls++
		}
	}
	for _, launch := range f.launches {
		if f.trackers[launch.Id] == nil {
			f.trackers[launch.Id] = &launchTracker{fleet: f, isInherited: true, askedAt: time.UnixMilli(cmp.Or(launch.StartedAt, r.now.UnixMilli()))}
			f.changedAt = r.now
		}
		if launch.State == launchRequested {
			f.unanswered[launch.GetOffer().GetName()]++
		}
		f.trackers[launch.Id].follow(r, launch)
		if r.poolSettings(f.pool).GetProvider() == nil {
			r.endLaunch(Ending{LaunchID: launch.Id, Reason: "its pool or provider was removed", StopTasks: true})
		} else if !r.wantsOffer(f.pool, launch.GetOffer()) {
			r.endLaunch(Ending{LaunchID: launch.Id, Reason: "the command that used it has ended", StopTasks: true})
		} else if !f.isCurrent {
			r.endLaunch(Ending{LaunchID: launch.Id, Reason: "the settings of its pool have changed"})
		}
		r.repeatWithin(busyInterval)
	}
	if (len(f.launches) > 0 || f.isCurrent && f.driver.hasAuthority()) && f.listCall.isDue(r.now, f.listInterval(r.now)) {
		f.listLaunches(r)
	}
	if f.sweepCall.isDue(r.now, 0) {
		f.sweepOneLaunch(r)
	}
	f.budget.exchangeIfDue(r)
}

func isLiveLaunch(st *state.State, id string) bool {
	return st.Launch(id) != nil && !state.LaunchHasEnded(st.Launch(id))
}

// listInterval grows with the time since the last change.
func (f *fleet) listInterval(now time.Time) time.Duration {
	least, most := cmp.Or(f.traits.LeastListInterval, 2*time.Second), cmp.Or(f.traits.MostListInterval, 15*time.Second)
	if len(f.launches) == 0 {
		least, most = listDelay, sweepInterval
	}
	return min(max(now.Sub(f.changedAt)/2, least), most)
}

func (f *fleet) listLaunches(r *round) {
	var list []provider.Status
	launches := f.launches
	f.callProvider(r, "list", &f.listCall, func(ctx context.Context, p provider.Provider) (err error) {
		if hosts, ok := p.(provider.HostProvider); ok {
			for _, launch := range launches {
				if launch.State == launchRunning {
					hosts.AdoptLaunch(launch)
				}
			}
		}
		list, err = p.List(ctx)
		return err
	}, func(err error) {
		if err != nil {
			return
		}
		f.listed, f.listedAt = map[string]provider.Status{}, r.now
		for _, status := range list {
			f.listed[status.LaunchID] = status
		}
		maps.DeleteFunc(f.endedAt, func(id string, _ time.Time) bool { return f.listed[id].LaunchID == "" })
	})
}

// sweepOneLaunch ends a launch that the provider has and the state has not. The state is newer than the list, and
// has every launch before its Start, so this cannot hit one that is wanted.
func (f *fleet) sweepOneLaunch(r *round) {
	for id, status := range f.listed {
		endedAt, wasEnded := f.endedAt[id]
		wasLiveWhenListed := r.st.Launch(id).GetEndedAt() >= f.listedAt.UnixMilli()
		if isLiveLaunch(r.st, id) || wasLiveWhenListed || wasEnded && (status.Phase == provider.Ended || f.listedAt.Sub(endedAt) < listDelay) {
			continue
		}
		f.callProvider(r, "end", &f.sweepCall, func(ctx context.Context, p provider.Provider) error { return p.End(ctx, id) }, func(err error) {
			f.endedAt[id] = time.Now()
			if err == nil && status.Phase != provider.Ended {
				f.driver.cfg.Log.Info("ended a launch that was left behind", "pool", f.pool, "launch", id, "provider_id", status.ProviderID)
			}
		})
		return
	}
}

func fetchOffers(ctx context.Context, p provider.Provider) ([]*volleyv1.Offer, error) {
	offers, err := p.Offers(ctx)
	if err == nil && len(offers) == 0 {
		err = errors.New("the provider offers no machine with these settings")
	}
	return offers, err
}

func describeOtherGPUs(p provider.Provider) string {
	if finder, ok := p.(provider.GPUFinder); ok {
		return storedText(finder.DescribeOtherGPUs())
	}
	return ""
}

// refreshOffers keeps the old ones if that fails.
func (f *fleet) refreshOffers(r *round) {
	if !f.driver.hasAuthority() {
		f.offersCall.err = errNoAuthority
		return
	}
	if !f.offersCall.isDue(r.now, offersInterval) || f.offers != nil && r.st.LiveJobs() == 0 {
		return
	}
	var offers []*volleyv1.Offer
	f.callProvider(r, "offers", &f.offersCall, func(ctx context.Context, p provider.Provider) (err error) {
		offers, err = fetchOffers(ctx, p)
		return err
	}, func(err error) {
		if err == nil {
			f.offers = offers
		}
	})
}

// preparePlan does what is due for the pool as a whole, and returns what Plan needs to know of it.
func (f *fleet) preparePlan(r *round, pausedReason string) PoolInput {
	f.refreshOffers(r)
	if pausedReason != "" {
		f.health.forgetFailures()
		f.health.proof = proofNone
	} else if f.health.pauseReason != "" {
		pausedReason = f.health.pauseReason
		r.journalUnlessPoolsChange(&journalv1.Entry{Op: &journalv1.Entry_PoolPause{PoolPause: &journalv1.PoolPause{Pool: f.pool, Reason: pausedReason}}})
	}
	info := &volleyv1.PoolInfo{Pool: r.poolSettings(f.pool)}
	r.st.Launches().Describe(info, r.now.UnixMilli())
	in := PoolInput{
		Settings: info.Pool, Offers: f.offers, Launches: r.st.Launches().OfPool(f.pool),
		PausedReason: cmp.Or(pausedReason, f.budget.describeHold(r)), CostLastDay: info.CostLastDay, Proof: f.proofOfSettings(r),
	}
	if len(r.keptHosts[f.pool]) > 0 {
		in.Offers = slices.DeleteFunc(slices.Clone(f.offers), func(offer *volleyv1.Offer) bool { return !r.wantsOffer(f.pool, offer) })
	}
	f.health.describeTo(&in, r.now)
	f.budget.addOthersTo(&in, r.now)
	if f.offers != nil { // so the provider is open
		in.otherGPUs = describeOtherGPUs(f.provider)
	}
	if f.offers == nil && f.offersCall.err != nil {
		in.OffersError = storedText(f.offersCall.err.Error())
	}
	stopDrainsAtBudget(r, in)
	for _, launch := range in.Launches {
		f.lastMinute[launch.Id] = time.UnixMilli(launch.RequestedAt)
	}
	maps.DeleteFunc(f.lastMinute, func(id string, at time.Time) bool {
		return r.now.Sub(at).Abs() >= time.Minute || r.st.Launch(id).GetState() == launchRefused
	})
	return in
}

func (f *fleet) proofOfSettings(r *round) journalv1.SettingsProof {
	return max(f.health.proof, r.st.Launches().ProofOf(f.pool, f.settings))
}

// stopDrainsAtBudget does for the launches that are ending what Plan does for the others.
func stopDrainsAtBudget(r *round, pool PoolInput) {
	scaling, soon := pool.Settings.GetScaling(), &volleyv1.PoolInfo{Pool: pool.Settings}
	if scaling == nil || scaling.BudgetPerDay == nil {
		return
	}
	r.st.Launches().Describe(soon, r.now.Add(stoppingTime).UnixMilli())
	for _, launch := range pool.Launches {
		if launch.State == launchEnding && soon.CostLastDay+pool.othersCostAfter(stoppingTime) > scaling.GetBudgetPerDay() {
			r.endLaunch(Ending{LaunchID: launch.Id, StopTasks: true})
		}
	}
}

// requestLaunch journals a launch if the rate allows it.
func (f *fleet) requestLaunch(r *round, wanted Starting) {
	offer := wanted.GetOffer().GetName()
	perMinute := cmp.Or(int(r.poolSettings(f.pool).GetScaling().GetLaunchesPerMinute()), max(defaultLaunchesPerMinute, f.traits.Hosts))
	if len(f.lastMinute) >= perMinute || f.unanswered[offer] >= maxUnanswered || f.budget.delaysLaunches(r) {
		return
	}
	launch := wanted.Launch
	launch.Id = newLaunchID()
	f.unanswered[offer]++
	f.lastMinute[launch.Id], f.trackers[launch.Id] = r.now, &launchTracker{fleet: f, size: wanted.size}
	r.journalUnlessPoolsChange(&journalv1.Entry{Op: &journalv1.Entry_LaunchRequest{LaunchRequest: launch}})
}
