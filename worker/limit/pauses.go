// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/sitename"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// minPostponement is how much of a pause must be left for postponing to be cheaper than waiting.
const minPostponement = 10 * time.Second

// Pauses is the pauses that the coordinator has announced. It never changes. nil has none.
type Pauses struct {
	byLimit       map[string]map[string]*volleyv1.Pause // then by key
	ofCredentials map[string][]*volleyv1.Pause          // by limit
	ofRates       map[ratePauseID]*volleyv1.Pause
	mayPostpone   bool
	// sentAt is the coordinator's time in Unix milliseconds at about receivedAt.
	sentAt     int64
	receivedAt clock.Moment
}

// ratePauseID names the requests that wait long for a rate.
type ratePauseID struct {
	limit, key string
	job        uint64
}

// NewPauses reads a message that has just arrived, or nil.
func NewPauses(m *volleyv1.Pauses) *Pauses {
	if len(m.GetPauses()) == 0 {
		return nil
	}
	ps := &Pauses{byLimit: map[string]map[string]*volleyv1.Pause{}, mayPostpone: m.GetMayPostpone(), sentAt: m.GetNow(), receivedAt: clock.Now()}
	ps.ofCredentials = map[string][]*volleyv1.Pause{}
	ps.ofRates = map[ratePauseID]*volleyv1.Pause{}
	for _, p := range m.GetPauses() {
		switch limit := p.GetLimit(); {
		case p.GetRate() != "":
			ps.ofRates[ratePauseID{limit, p.GetRateKey(), p.GetJob()}] = p
		case p.GetScope() != nil:
			ps.ofCredentials[limit] = append(ps.ofCredentials[limit], p)
		case ps.byLimit[limit] == nil:
			ps.byLimit[limit] = map[string]*volleyv1.Pause{p.GetKey(): p}
		default:
			ps.byLimit[limit][p.GetKey()] = p
		}
	}
	return ps
}

// Has reports whether a limit, or a key of it, is paused.
func (ps *Pauses) Has(limit string) bool { return ps != nil && ps.byLimit[limit] != nil }

// ofRequest returns a pause that holds up a request, or nil.
func (ps *Pauses) ofRequest(r *Request) (p *volleyv1.Pause) {
	for _, u := range r.Limits {
		p = cmp.Or(p, ps.byLimit[u.GetName()][""], ps.byLimit[u.GetName()][u.GetKey()])
		if r.Job != 0 { // otherwise it only sleeps before it asks
			p = cmp.Or(p, ps.ofRates[ratePauseID{u.GetName(), u.GetKey(), r.Job}])
		}
		for _, ofCredential := range ps.ofCredentials[u.GetName()] {
			if p == nil && pausescope.Covers(ofCredential.GetScope(), r.Scope) {
				p = ofCredential
			}
		}
	}
	return p
}

// minBudgetWait is the wait for an evenly spaced permit from which a task that has not started gives up its room.
// Another job may then keep that room for long.
const minBudgetWait = 10 * time.Minute

// KeepsFromStarting reports whether the tasks of a job with these limits wait so long for a rate that no room is kept
// for them.
func (ps *Pauses) KeepsFromStarting(job uint64, uses []*volleyv1.LimitUse) bool {
	return ps != nil && slices.ContainsFunc(uses, func(u *volleyv1.LimitUse) bool {
		p := ps.ofRates[ratePauseID{u.GetName(), u.GetKey(), job}]
		return p.GetSpent() || ps.lastsFor(p, minBudgetWait)
	})
}

// lastsFor reports whether so much is left of p, which is one of ps or nil.
func (ps *Pauses) lastsFor(p *volleyv1.Pause, d time.Duration) bool {
	return p.GetUntil()-ps.sentAt >= (clock.Since(ps.receivedAt) + d).Milliseconds()
}

// Postpones reports whether records are postponed for p, which is one of ps or nil.
func (ps *Pauses) Postpones(p *volleyv1.Pause) bool {
	return p.GetKey() != "" && ps.mayPostpone && ps.lastsFor(p, minPostponement)
}

// OfRecord returns the pause for which a record with these values is postponed, or nil. All its URLs must be of
// paused sites, since one may only say where the other was found. Without a URL, the name of a host will do.
func (ps *Pauses) OfRecord(limit string, values []string) *volleyv1.Pause {
	var ofURL, ofHost *volleyv1.Pause
	for _, value := range values {
		value = strings.TrimSpace(value)
		if !strings.HasPrefix(value, "http://") && !strings.HasPrefix(value, "https://") {
			ofHost = cmp.Or(ofHost, ps.ofPage(limit, "http://"+value))
			continue
		}
		ofURL = ps.ofPage(limit, value)
		if ofURL == nil {
			return nil
		}
	}
	return cmp.Or(ofURL, ofHost)
}

func (ps *Pauses) ofPage(limit, address string) *volleyv1.Pause {
	page, err := parseLenientURL(address)
	if err != nil || page.User != nil {
		return nil
	}
	return ps.ofSite(limit, sitename.Of(page))
}

// ofSite returns the pause for which the records of a site are postponed, or nil.
func (ps *Pauses) ofSite(limit, site string) *volleyv1.Pause {
	if !ps.Has(limit) {
		return nil
	}
	if p := ps.byLimit[limit][site]; ps.Postpones(p) {
		return p
	}
	return nil
}
