// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// After a round the loop rests for minRest, or for restFactor times as long as it has held up the engine.
	minRest    = 50 * time.Millisecond
	restFactor = 20
	// Without news there is a round at these intervals: while there are jobs or launches, and otherwise.
	busyInterval = time.Second
	idleInterval = 10 * time.Second
	// wantedInterval is how often Config.WantedPools is asked: a command waits for its machines to end.
	wantedInterval = 250 * time.Millisecond
)

// loop is the driver during one leadership.
type loop struct {
	driver *Driver
	stop   context.CancelFunc
	calls  *callRunner
	fleets []*fleet
	memory Memory
	// limitNames are those that jobs had in the last round. Their use cannot be asked for during a view.
	limitNames []string
}

func (l *loop) run(ctx context.Context) {
	defer func() {
		l.calls.running.Wait()
		for _, f := range l.fleets {
			f.closeProvider()
		}
	}()
	var tick <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		case <-l.calls.woken:
		}
		r := l.runRound(ctx)
		tick = nil
		if r.interval > 0 {
			tick = time.After(r.interval)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(minRest, restFactor*r.took)):
		}
	}
}

func (l *loop) runRound(ctx context.Context) *round {
	l.calls.runPosted()
	r := &round{limits: scheduler.LimitUsage{}}
	for _, name := range l.limitNames {
		r.limits[name] = l.driver.cfg.LimitInfo(ctx, name)
	}
	if l.driver.cfg.WantedPools != nil {
		r.isWanted = l.driver.cfg.WantedPools()
		if r.isWanted == nil {
			return &round{interval: wantedInterval}
		}
	}
	err := l.driver.engine.View(ctx, func(st *state.State) {
		r.st, r.now = st, time.Now()
		l.decide(r)
		r.st, r.took = nil, time.Since(r.now)
	})
	if err != nil { // what it has seen may not be durable
		return &round{interval: busyInterval}
	}
	for _, c := range r.calls {
		c.state.isRunning = true
		l.calls.start(ctx, c.run)
	}
	for i, outcome := range l.driver.engine.DoAll(ctx, r.commands) {
		if outcome.Err == nil {
			l.logEntry(r.commands[i].Entry)
		} else if ctx.Err() == nil && !errors.Is(outcome.Err, errPoolsChanged) {
			l.driver.cfg.Log.Warn("a change of a pool's machines was not journaled", "error", outcome.Err)
		}
	}
	return r
}

func (l *loop) logEntry(e *journalv1.Entry) {
	switch log, launch, change := l.driver.cfg.Log, e.GetLaunchRequest(), e.GetLaunchChange(); {
	case launch != nil:
		log.Info("launch requested", "launch", launch.Id, "pool", launch.Pool, "offer", launch.GetOffer().GetName(), "machines", launch.Machines)
	case change != nil:
		log.Info("launch changed", "launch", change.Id, "state", change.State, "reason", change.Reason)
	default:
		log.Warn("pool paused", "pool", e.GetPoolPause().GetPool(), "reason", e.GetPoolPause().GetReason())
	}
}

func (l *loop) decide(r *round) {
	r.keptHosts = findKeptHosts(r.st, r.isWanted)
	l.updateFleets(r)
	l.updateLimitNames(r)
	in, current := Input{State: r.st, Now: r.now, Limits: r.limits, Memory: l.memory}, map[string]*fleet{}
	for _, f := range l.fleets {
		f.followLaunches(r)
	}
	for _, p := range r.st.Launches().Pools() {
		if settings := r.wantedProvider(p.GetPool()); settings != nil {
			f := l.fleetFor(r, p.GetPool(), settings)
			current[f.pool], in.Pools = f, append(in.Pools, f.preparePlan(r, p.GetPausedReason()))
		}
	}
	publishWarnings(r, current)
	decisions := Plan(in)
	l.memory = decisions.Memory
	r.st.Pools().SetMachineWaits(decisions.Waits)
	for _, e := range decisions.End {
		r.endLaunch(e)
	}
	for _, launch := range decisions.Start {
		current[launch.GetPool()].requestLaunch(r, launch)
	}
	if r.isWanted != nil && r.st.Launches().InUse() {
		r.repeatWithin(wantedInterval)
	}
	if len(l.fleets) > 0 {
		r.repeatWithin(idleInterval)
		if r.st.LiveJobs()+len(decisions.Start) > 0 {
			r.repeatWithin(busyInterval)
		}
	}
}

func (l *loop) updateLimitNames(r *round) {
	l.limitNames = nil
	for _, limit := range r.st.Limits().All() {
		if limit.Jobs > 0 && l.driver.cfg.LimitInfo != nil {
			l.limitNames = append(l.limitNames, limit.Limit.GetName())
		}
	}
}

// updateFleets keeps a fleet for the settings of each pool, and for earlier ones that still have launches.
func (l *loop) updateFleets(r *round) {
	for _, f := range l.fleets {
		f.launches, f.isCurrent = nil, false
	}
	for _, p := range r.st.Launches().Pools() {
		for _, g := range p.GetGroups() {
			l.fleetFor(r, p.GetPool(), g.GetProvider()).launches = slices.Clone(g.GetLaunches())
		}
		if settings := r.wantedProvider(p.GetPool()); settings != nil {
			l.fleetFor(r, p.GetPool(), settings).isCurrent = true
		}
	}
	for _, f := range l.fleets {
		f.budget.observeLaunches(r)
	}
	l.fleets = slices.DeleteFunc(l.fleets, func(f *fleet) bool {
		isUnused := !f.isCurrent && len(f.launches) == 0 && !f.hasCalls()
		if isUnused {
			l.calls.running.Go(f.closeProvider)
		}
		return isUnused
	})
}

func (l *loop) fleetFor(r *round, pool string, settings *volleyv1.Provider) *fleet {
	at := slices.IndexFunc(l.fleets, func(f *fleet) bool { return f.pool == pool && proto.Equal(f.settings, settings) })
	if at < 0 {
		at, l.fleets = len(l.fleets), append(l.fleets, newFleet(l.driver, r.st.ClusterID(), pool, settings))
	}
	return l.fleets[at]
}

func (l *loop) forgetFailures(pool string) {
	l.memory.forgetSamples(pool)
	for _, f := range l.fleets {
		if f.pool == pool {
			f.health.forgetFailures()
		}
	}
}

// round collects what is due in one view of the state. It may come to nothing, and is then decided again.
type round struct {
	st       *state.State
	now      time.Time
	limits   scheduler.LimitUsage
	commands []engine.Command
	calls    []dueCall
	isWanted func(pool string) bool // nil: all are
	// keptHosts is from findKeptHosts.
	keptHosts map[string][]string
	// interval is the time until the next round; 0: until the loop is woken.
	interval, took time.Duration
}

type dueCall struct {
	state *callState
	run   providerCall
}

func (r *round) poolSettings(pool string) *volleyv1.Pool { return r.st.Pools().Get(pool).Settings() }

func (r *round) wantedProvider(pool string) *volleyv1.Provider {
	if r.isWanted != nil && !r.isWanted(pool) && len(r.keptHosts[pool]) == 0 {
		return nil
	}
	return r.poolSettings(pool).GetProvider()
}

// wantsOffer reports whether a pool may have a machine of the offer.
func (r *round) wantsOffer(pool string, offer *volleyv1.Offer) bool {
	return r.isWanted == nil || r.isWanted(pool) || slices.Contains(r.keptHosts[pool], offer.GetName())
}

func (r *round) repeatWithin(interval time.Duration) {
	if r.interval == 0 || interval < r.interval {
		r.interval = interval
	}
}

func (r *round) changeLaunch(change *journalv1.LaunchChange) {
	change.Reason, change.ProviderId = storedText(change.Reason), storedText(change.ProviderId)
	r.commands = append(r.commands, engine.Command{Entry: &journalv1.Entry{Op: &journalv1.Entry_LaunchChange{LaunchChange: change}}})
}

// endLaunch does nothing if the launch is ending in that way already.
func (r *round) endLaunch(e Ending) {
	launch := r.st.Launch(e.LaunchID)
	if launch.GetState() < launchEnding || e.StopTasks && slices.ContainsFunc(r.st.Launches().PresentWorkers(launch), runsTasksToTheirEnd) {
		r.changeLaunch(&journalv1.LaunchChange{Id: e.LaunchID, State: launchEnding, Reason: e.Reason, StopTasks: e.StopTasks})
	}
}

var errPoolsChanged = errors.New("the settings of pools have changed")

// journalUnlessPoolsChange is for an entry that holds only under the settings that the round has seen.
func (r *round) journalUnlessPoolsChange(e *journalv1.Entry) {
	changes := r.st.Pools().Changes()
	r.commands = append(r.commands, engine.Command{Entry: e, Views: engine.Views{Before: func(st *state.State) error {
		if st.Pools().Changes() != changes {
			return errPoolsChanged
		}
		return nil
	}}})
}
