// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// limitEntry reads
//
//	limit NAME [rate=600/60000 rate=tokens:90000/60000 rate=1000/day] [burst=10] [concurrency=3] [paused] [keyed] [create|change]
//	nolimit NAME [force]
//	use NODE LEASE slots=1
//	reserve NAME [clock=boot-1] [until=NS] [held=2] [token=3] [used=1@100,2@200]; a second name: its ledger as well
func (a args) limitEntry(s *script, cmd string) *journalv1.Entry {
	switch cmd {
	case "limit":
		l := &volleyv1.Limit{Name: a.pos[0], Concurrency: uint32(a.numOf("concurrency", 0)), Paused: a.flag("paused"), Keyed: a.flag("keyed")}
		for _, w := range a.pos {
			v, ok := strings.CutPrefix(w, "rate=")
			if !ok {
				continue
			}
			of, rate, named := strings.Cut(v, ":")
			if !named {
				of, rate = Requests, v
			}
			amount, window, _ := strings.Cut(rate, "/")
			r := &volleyv1.Rate{Dimension: of, Amount: a.parse(amount), Burst: a.numOf("burst", 0)}
			if r.Calendar = map[string]volleyv1.Calendar{"day": volleyv1.Calendar_CALENDAR_DAY, "month": volleyv1.Calendar_CALENDAR_MONTH}[window]; r.GetCalendar() == 0 {
				r.WindowMs = int64(a.parse(window))
			}
			l.Rates = append(l.Rates, r)
		}
		return &journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: l, Create: a.flag("create"), Change: a.flag("change")}}}
	case "use":
		w := s.st.WorkerByNode(a.pos[0])
		return &journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
			NodeId: a.pos[0], Epoch: a.epoch(s), Session: a.numOf("session", w.Session), Leases: []*volleyv1.LeaseUse{{LeaseId: a.num(1), Slots: uint32(a.numOf("slots", 0))}},
		}}}
	case "nolimit":
		return &journalv1.Entry{Op: &journalv1.Entry_LimitDelete{LimitDelete: &journalv1.LimitDelete{Name: a.pos[0], Force: a.flag("force")}}}
	case "reserve":
		clock, _ := a.get("clock")
		r := &journalv1.RateLedger{Dimension: Requests, WindowMs: 60_000}
		if v, ok := a.get("used"); ok {
			for p := range strings.SplitSeq(v, ",") {
				amount, at, timed := strings.Cut(p, "@")
				r.Amount = append(r.Amount, a.parse(amount))
				if timed {
					r.At = append(r.At, int64(a.parse(at)))
				}
			}
		}
		op := &journalv1.LimitReserve{}
		for _, name := range a.pos {
			if !strings.Contains(name, "=") {
				op.Ledgers = append(op.Ledgers, &journalv1.LimitLedger{
					Limit: name, Clock: clock, Until: int64(a.numOf("until", 0)), Held: uint32(a.numOf("held", 0)), NextToken: a.numOf("token", 0), Rates: []*journalv1.RateLedger{r},
				})
			}
		}
		return &journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: op}}
	}
	a.fail("unknown command")
	return nil
}

// limits reads limits=hub,llm:tokens:1800,web@example.com.
func (a args) limits() []*volleyv1.LimitUse {
	v, ok := a.get("limits")
	if !ok {
		return nil
	}
	var uses []*volleyv1.LimitUse
	for p := range strings.SplitSeq(v, ",") {
		words := strings.Split(p, ":")
		u := &volleyv1.LimitUse{}
		u.Name, u.Key, _ = strings.Cut(words[0], "@")
		if len(words) == 3 {
			u.Costs = []*volleyv1.Cost{{Dimension: words[1], Amount: a.parse(words[2])}}
		}
		uses = append(uses, u)
	}
	return uses
}

// startRate reads starts=5, which is per second.
func (a args) startRate() *volleyv1.StartRate {
	v, ok := a.get("starts")
	if !ok {
		return nil
	}
	return &volleyv1.StartRate{Starts: a.parse(v), WindowMs: 1000}
}

func (s *script) limits() {
	for _, l := range s.st.Limits().ListEnforced() {
		fmt.Fprintf(&s.out, "limit %s: %s; jobs %d; %s\n", l.Limit.GetName(), limitWords(l.Limit), l.Jobs, ledgerWords(l.Ledger))
	}
}

func limitWords(l *volleyv1.Limit) string {
	if l == nil {
		return "none"
	}
	var words []string
	for _, r := range l.GetRates() {
		window := fmt.Sprintf("%d ms", r.GetWindowMs())
		if r.GetCalendar() != 0 {
			window = r.GetCalendar().String()
		}
		words = append(words, fmt.Sprintf("%d %s in %s, burst %d", r.GetAmount(), r.GetDimension(), window, r.GetBurst()))
	}
	if l.GetConcurrency() > 0 {
		words = append(words, fmt.Sprint(l.GetConcurrency(), " at once"))
	}
	if l.GetPaused() {
		words = append(words, "paused")
	}
	if l.GetKeyed() {
		words = append(words, "keyed")
	}
	return strings.Join(words, ", ")
}

func ledgerWords(l *journalv1.LimitLedger) string {
	if l == nil {
		return "unused"
	}
	text := fmt.Sprintf("until %d of %s, %d held, next token %d", l.GetUntil(), l.GetClock(), l.GetHeld(), l.GetNextToken())
	for _, r := range l.GetRates() {
		text += fmt.Sprintf(", %s %v at %v", r.GetDimension(), r.GetAmount(), r.GetAt())
	}
	return text
}
