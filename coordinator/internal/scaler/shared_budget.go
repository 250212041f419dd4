// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/spending"
	"github.com/volley-batch/volley/internal/job/builtin"
)

const (
	// shareInterval is between two exchanges without news. Running machines are counted on in between.
	shareInterval = 15 * time.Second
	// maxShareAge is how old the knowledge of other pools may be when a machine starts.
	maxShareAge = 4 * shareInterval
	// lastShareTimeout is short, because a command waits for it.
	lastShareTimeout = 5 * time.Second
)

// sharedBudget tells the user's other pools what a fleet spends, and learns what they do. It belongs to the loop.
// It is nil for a fleet whose pool has a budget of its own.
type sharedBudget struct {
	fleet *fleet
	call  callState
	// all has the records of every pool. own has those of this pool, and ending the ids of some, as of the last round.
	all, own spending.Records
	ending   []string
	// hasNews says that a launch has appeared, started or ended since the last exchange began.
	hasNews bool
}

func newSharedBudget(f *fleet) *sharedBudget {
	if !f.traits.SharesBudget || !strings.HasPrefix(f.pool, builtin.RunPoolPrefix) {
		return nil
	}
	return &sharedBudget{fleet: f, all: spending.Records{}}
}

func (b *sharedBudget) observeLaunches(r *round) {
	if b == nil {
		return
	}
	before := b.own
	b.own = spending.Records{}
	b.ending = nil
	for _, l := range r.st.Launches().OfPool(b.fleet.pool) {
		b.own[l.Id] = spending.Record{
			PerHour: l.GetOffer().GetPricePerHour() * float64(l.Machines), StartedAt: l.StartedAt,
			AsOf: cmp.Or(l.EndedAt, r.now.UnixMilli()), HasEnded: state.LaunchHasEnded(l),
		}
		if l.State == launchEnding {
			b.ending = append(b.ending, l.Id)
		}
	}
	isAsBefore := maps.EqualFunc(before, b.own, func(x, y spending.Record) bool { return x.StartedAt == y.StartedAt && x.HasEnded == y.HasEnded })
	b.hasNews = b.hasNews || !isAsBefore
	b.all.Merge(b.own, r.now)
}

// exchangeIfDue also runs for a pool without a budget, since the next command may have one.
func (b *sharedBudget) exchangeIfDue(r *round) {
	if b == nil {
		return
	}
	interval := shareInterval
	if b.hasNews {
		interval = time.Second
	} else if len(b.fleet.launches) == 0 && r.st.LiveJobs() == 0 {
		return
	}
	if !b.call.isDue(r.now, interval) {
		return
	}
	b.hasNews = false
	records := maps.Clone(b.all)
	b.fleet.callProvider(r, "spending", &b.call, func(ctx context.Context, p provider.Provider) (err error) {
		if sharer, ok := p.(provider.SpendingSharer); ok {
			records, err = sharer.ShareSpending(ctx, records)
		}
		return err
	}, func(error) { b.all.Merge(records, time.Now()) })
}

// exchangeAtClose takes launches that were ending to have ended, since a command exits without waiting for another
// round. If they have not, the next coordinator's records are newer.
func (b *sharedBudget) exchangeAtClose(p provider.Provider) {
	sharer, ok := p.(provider.SpendingSharer)
	if b == nil || !ok || len(b.own) == 0 {
		return
	}
	for _, id := range b.ending {
		record := b.own[id]
		record.HasEnded = true
		b.all[id] = record
	}
	ctx, cancel := context.WithTimeout(context.Background(), lastShareTimeout)
	defer cancel()
	if _, err := sharer.ShareSpending(ctx, b.all); err != nil {
		b.fleet.driver.cfg.Log.Warn("the last spending of a pool was not shared", "pool", b.fleet.pool, "error", err)
	}
}

func (b *sharedBudget) isCalling() bool { return b != nil && b.call.isRunning }

func (b *sharedBudget) isInForce(r *round) bool {
	if b == nil {
		return false
	}
	scaling := r.poolSettings(b.fleet.pool).GetScaling()
	return scaling != nil && scaling.BudgetPerDay != nil
}

// delaysLaunches is true until the others were asked. A failure counts as an answer; see describeHold.
func (b *sharedBudget) delaysLaunches(r *round) bool {
	return b.isInForce(r) && r.now.Sub(b.call.endedAt) > maxShareAge
}

// describeHold says why no machine may start until the next exchange succeeds, or returns "".
func (b *sharedBudget) describeHold(r *round) string {
	if !b.isInForce(r) || b.call.err == nil {
		return ""
	}
	return storedText("its budget cannot be kept while what your other runs have spent is not known: " + b.call.err.Error())
}

// addOthersTo subtracts the pool's own cost rather than its records: the state forgets old launches, and keeps their cost.
func (b *sharedBudget) addOthersTo(in *PoolInput, now time.Time) {
	if b != nil {
		in.othersCostLastDay = max(0, b.all.CostLastDay(now)-in.CostLastDay)
		in.othersPricePerHour = max(0, b.all.PricePerHour(now)-b.own.PricePerHour(now))
	}
}
