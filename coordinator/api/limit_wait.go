// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// limitWait describes the job's limit that delays its tasks the longest, or
// returns nil if they wait for none.
func (e *explainer) limitWait(ctx context.Context, job string, uses []*volleyv1.LimitUse) *scheduler.LimitWait {
	if e.permits == nil {
		return nil
	}
	var worst *volleyv1.LimitInfo
	for _, u := range uses {
		l := e.permits.LimitInfo(ctx, u.GetName())
		if l.GetLimit() == nil || !waitsFor(l, job) {
			continue
		}
		if worst == nil || cmp.Or(cmp.Compare(waitMS(l), waitMS(worst)), cmp.Compare(usedPart(l, tightestRate(l)), usedPart(worst, tightestRate(worst)))) > 0 {
			worst = l
		}
	}
	if worst == nil {
		return nil
	}
	return describeWait(worst, time.Now())
}

// longWait is the wait for a permit from which it is reported as the reason why
// running tasks do not finish.
const longWait = 10 * time.Second

// requestWait describes the limit that blocks the requests of a job's running
// tasks the longest, or else one that slows them down. It returns nil if there
// is none.
func (e *explainer) requestWait(ctx context.Context, job string, limits []string) *scheduler.LimitWait {
	if e.permits == nil {
		return nil
	}
	var worst, slow *volleyv1.LimitInfo
	for _, name := range limits {
		l := e.permits.LimitInfo(ctx, name)
		switch {
		case l.GetLimit() == nil:
		case waitsFor(l, job):
			if worst == nil || waitMS(l) > waitMS(worst) {
				worst = l
			}
		case isSlowedDown(l) && slices.ContainsFunc(l.GetClients(), func(c *volleyv1.LimitClient) bool { return c.GetJobId() == job && c.GetGranted() > 0 }):
			slow = l
		}
	}
	switch {
	case worst != nil:
		w := describeWait(worst, time.Now())
		w.What = "its requests wait for " + w.What
		w.Long = waitMS(worst) >= longWait.Milliseconds()
		return w
	case slow != nil:
		return &scheduler.LimitWait{What: "limit " + slow.GetLimit().GetName() + " " + paceOf(slow), Remedy: paceRemedy(slow)}
	}
	return nil
}

// isSlowedDown reports whether a limit runs below its configured rates because
// requests were refused. For an adaptive limit that is normal and does not
// count.
func isSlowedDown(l *volleyv1.LimitInfo) bool {
	return l.GetPaceMilli() > 0 && l.GetPaceMilli() < 1000 && !l.GetLimit().GetAdaptive()
}

func paceOf(l *volleyv1.LimitInfo) string {
	return fmt.Sprintf("runs at %s of its rates, because the server has refused %s", render.Percent(float64(l.GetPaceMilli())/1000), render.Plural(l.GetRefusals(), "request"))
}

func paceRemedy(l *volleyv1.LimitInfo) string {
	return fmt.Sprintf("it speeds up while nothing is refused; `volley limit resume %s` returns to the full rates at once", l.GetLimit().GetName())
}

// waitsFor reports whether tasks of the job wait for permits of the limit. If
// the list of clients is truncated, a job that is not in it is assumed to wait.
func waitsFor(l *volleyv1.LimitInfo, job string) bool {
	const listed = 100
	if i := slices.IndexFunc(l.GetClients(), func(c *volleyv1.LimitClient) bool { return c.GetJobId() == job && c.GetWaiting() > 0 }); i >= 0 {
		return true
	}
	return len(l.GetClients()) >= listed && l.GetWaiting() > 0
}

func isConcurrencyFull(l *volleyv1.LimitInfo) bool {
	n := l.GetLimit().GetConcurrency()
	return n > 0 && l.GetHeld() >= n
}

// waitMS estimates the milliseconds until the next permit. A paused limit, and
// one at full concurrency, rank above any finite wait.
func waitMS(l *volleyv1.LimitInfo) int64 {
	switch {
	case l.GetLimit().GetPaused():
		return math.MaxInt64
	case isConcurrencyFull(l):
		return math.MaxInt64 - 1
	}
	return max(l.GetHoldMs(), l.GetNextMs())
}

func describeWait(l *volleyv1.LimitInfo, now time.Time) *scheduler.LimitWait {
	name := l.GetLimit().GetName()
	ms := func(n int64) string { return render.Until(time.Duration(n)*time.Millisecond, now) }
	w := &scheduler.LimitWait{What: "limit " + name, Remedy: fmt.Sprintf("see who uses it with `volley limit show %s`, or allow more with `volley limit set %s`", name, name)}
	spent := false
	waiting := render.Plural(l.GetWaiting(), "permit") + " waiting"
	switch {
	case l.GetLimit().GetPaused():
		w.What += ", which is paused"
		w.Remedy = fmt.Sprintf("resume it with `volley limit resume %s`", name)
	case isConcurrencyFull(l):
		w.What += fmt.Sprintf(": %d of %d are held, %s", l.GetHeld(), l.GetLimit().GetConcurrency(), waiting)
	case l.GetHoldMs() > 0:
		w.What += fmt.Sprintf(": the server has asked for a pause, which ends %s, %s", ms(l.GetHoldMs()), waiting)
		w.Remedy = fmt.Sprintf("if that is a mistake, end it with `volley limit resume %s`", name)
	default:
		if i := tightestRate(l); i >= 0 {
			w.What += ": " + render.Rate(l.GetLimit().GetRates()[i])
			if l.GetLimit().GetKeyed() {
				w.What += " for each key"
			}
			if spent = render.UsedUp(l, i); spent {
				w.What += " is used up"
			}
			w.What += ", " + waiting
		} else {
			w.What += ": " + waiting
		}
		if l.GetNextMs() > 0 {
			w.What += ", next " + ms(l.GetNextMs())
		}
		if isSlowedDown(l) && !spent {
			w.What += "; it " + paceOf(l)
			w.Remedy = paceRemedy(l)
		}
	}
	return w
}

// tightestRate returns the index of the most used rate, or -1 if there is none.
func tightestRate(l *volleyv1.LimitInfo) int {
	best := -1
	for i := range l.GetLimit().GetRates() {
		if best < 0 || usedPart(l, i) > usedPart(l, best) {
			best = i
		}
	}
	return best
}

// usedFraction returns the used fraction of a rate, or 0 if it is unknown.
func usedPart(l *volleyv1.LimitInfo, rate int) float64 {
	rates := l.GetLimit().GetRates()
	if rate < 0 || len(l.GetUsed()) != len(rates) {
		return 0
	}
	return float64(l.GetUsed()[rate]) / float64(max(rates[rate].GetAmount(), 1))
}
