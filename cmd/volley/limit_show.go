// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/ratespec"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newLimitShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "show NAME",
		Short: "Show a limit, and who uses it",
		Long: `Show a limit: its settings, the usage of each rate in its last window, the time of the
next permit, who waits for or holds permits, and today's usage per user and job.

  refusals  responses in which the server reported too many requests (429, 503).
            The last one is quoted. The server can also ask for a pause.
  paused    the sites, other keys or credentials that are paused: until when, and why.
  late      permits that were used after their validity. Each window has room for
            a few.
  pace      the current fraction of the rates: lower after refusals, or what an
            adaptive limit has found. limit resume restores the full rates.`,
		Example: "  volley limit show hub-api",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := a.format()
			if err != nil {
				return err
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				l, err := findLimit(cmd.Context(), s, args[0])
				if err != nil {
					return err
				}
				switch format {
				case render.FormatJSON, render.FormatYAML:
					return render.One(a.out, format, render.Message(l))
				case render.FormatName:
					_, err := fmt.Fprintln(a.out, l.GetLimit().GetName())
					return err
				}
				return limitPage{a.outStyle(), a.width(a.out), a.ascii()}.write(a.out, l, time.Now())
			})
		},
	}
	c.ValidArgsFunction = completeLimit(a, 1)
	a.outputFlag(c, "table", "table, json, yaml or name")
	return c
}

// limitPage renders the page of `volley limit show`.
type limitPage struct {
	style render.Style
	width int
	ascii bool
}

func (p limitPage) write(w io.Writer, l *volleyv1.LimitInfo, now time.Time) error {
	t := render.Table{Header: []string{"", ""}, Style: p.style, MaxWidth: p.width}
	t.Add("limit", l.GetLimit().GetName())
	for i, r := range l.GetLimit().GetRates() {
		t.Add(r.GetDimension(), p.rateBar(l, i))
		if render.NearlyUsed(l, i) {
			t.Paint(1, p.style.Yellow)
		}
	}
	for _, price := range l.GetLimit().GetPrices() {
		t.Add("price", render.LimitPrice(price))
	}
	if n := ratespec.Burst(l.GetLimit()); n > 1 {
		t.Add("burst", fmt.Sprintf("%s at once after a pause", render.Count(n)))
	}
	if l.GetLimit().GetNonReplenishable() {
		t.Add("used up", heldText(l))
	} else if render.HasConcurrency(l.GetLimit()) {
		t.Add("held", heldText(l)+" at once")
	}
	if l.GetLimit().GetShadow() {
		t.Add("shadow", render.Count(l.GetWouldWait())+" would have waited for the rates")
	}
	if l.GetLimit().GetKeyed() {
		t.Add("keys", render.Count(uint64(l.GetKeys()))+" in use")
	}
	if l.GetLimit().GetPausePerCredential() {
		t.Add("pauses", "for each credential and resource")
	}
	switch pace := paceText(l); {
	case pace != "" && l.GetLimit().GetAdaptive():
		t.Add("pace", pace+" of the rates: adaptive, rises while no request is refused")
	case pace != "":
		t.Add("pace", pace+" of the rates: the server has refused requests")
	case l.GetLimit().GetAdaptive():
		t.Add("pace", "adaptive: slower when the server refuses requests")
	}
	if us := l.GetSpacingUs(); us > 0 {
		t.Add("answers", "response times allow a permit every "+render.Duration(time.Duration(us)*time.Microsecond)+" at most")
	}
	t.Add("next permit", nextPermit(l, now))
	t.Add("permits", fmt.Sprintf("%s given, %s waiting now", render.Count(l.GetGranted()), render.Count(l.GetWaiting())))
	refusals := render.Count(l.GetRefusals())
	if l.GetRefusals() > 0 {
		refusals += ", the last " + render.Ago(l.GetRefusedAtMs(), now)
	}
	t.Add("refusals", refusals)
	t.Add("late", render.Count(l.GetLate()))
	t.Add("jobs", render.Count(l.GetJobs()))
	var b strings.Builder
	if err := t.Write(&b); err != nil {
		return err
	}
	text := strings.TrimLeft(b.String(), "\n")
	if lines := render.SpentBudgets(l, now); len(lines) > 0 {
		text += "\n" + strings.Join(lines, "\n") + "\n"
	}
	if reason := l.GetLastRefusal().GetReason(); reason != "" { // the table would cut it
		text += "\nlast refusal: " + render.Clean(reason) + "\n"
	}
	const mostPausedKeys = 30
	if lines := render.PausedKeys(l, mostPausedKeys, now); len(lines) > 0 {
		text += "\npaused\n  " + strings.Join(lines, "\n  ") + "\n"
	}
	if len(l.GetClients()) > 0 {
		b.Reset()
		if err := p.writeClients(&b, l.GetClients()); err != nil {
			return err
		}
		text += "\n" + b.String()
	}
	if len(l.GetToday()) > 0 {
		b.Reset()
		if err := p.writeUsageToday(&b, l); err != nil {
			return err
		}
		text += "\nused today (UTC)\n" + b.String()
	}
	_, err := io.WriteString(w, text)
	return err
}

// rateBar renders the usage of rate i as a bar followed by the numbers.
func (p limitPage) rateBar(l *volleyv1.LimitInfo, i int) string {
	r := l.GetLimit().GetRates()[i]
	of := fmt.Sprintf("%s in %s", render.RateAmount(r, r.GetAmount()), windowText(r, cmp.Or(l.GetLimit().GetZone(), "UTC")))
	if l.GetLimit().GetKeyed() {
		of += " for each key"
	}
	share, ok := render.UsedFraction(l, i)
	if !ok {
		return of
	}
	const cells = 20
	full, none := "━", "╌"
	if p.ascii {
		full, none = "#", "."
	}
	n := min(int(share*cells), cells)
	if n == 0 && share > 0 {
		n = 1 // any usage must be visible
	}
	text := fmt.Sprintf("%s%s %s of %s", strings.Repeat(full, n), strings.Repeat(none, cells-n), render.RateAmount(r, l.GetUsed()[i]), of)
	switch {
	case render.UsedUp(l, i):
		text += "  USED UP"
	case render.NearlyUsed(l, i):
		text += "  NEARLY USED"
	}
	return text
}

// windowText describes the window of a rate.
func windowText(r *volleyv1.Rate, zone string) string {
	switch r.GetCalendar() {
	case volleyv1.Calendar_CALENDAR_DAY:
		return "this day (" + zone + ")"
	case volleyv1.Calendar_CALENDAR_MONTH:
		return "this month (" + zone + ")"
	}
	return render.Window(r)
}

func nextPermit(l *volleyv1.LimitInfo, now time.Time) string {
	ms := func(n int64) string { return render.Until(time.Duration(n)*time.Millisecond, now) }
	switch {
	case l.GetLimit().GetPaused():
		return "none: it is paused until `volley limit resume " + l.GetLimit().GetName() + "`"
	case l.GetHoldMs() > 0:
		return ms(max(l.GetHoldMs(), l.GetNextMs())) + ": " + render.PauseCause(l)
	case l.GetLimit().GetShadow():
		return "now"
	case l.GetLimit().GetKeyed():
		return "now, for a key that was not just used"
	case l.GetNextMs() > 0:
		return ms(l.GetNextMs())
	}
	return "now"
}

func (p limitPage) writeClients(w io.Writer, clients []*volleyv1.LimitClient) error {
	t := render.Table{Header: []string{"USER", "NODE", "JOB", "GIVEN", "WAITING", "HELD"}, Right: []bool{false, false, false, true, true, true}, Style: p.style, MaxWidth: p.width}
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	for _, c := range clients {
		t.Add(cmp.Or(c.GetUser(), "-"), cmp.Or(c.GetNode(), "-"), cmp.Or(c.GetJobId(), "-"), number(c.GetGranted()), number(c.GetWaiting()), number(uint64(c.GetHeld())))
	}
	return t.Write(w)
}

// writeUsageToday writes today's usage by user and job, at most 30 rows.
func (p limitPage) writeUsageToday(w io.Writer, l *volleyv1.LimitInfo) error {
	const most = 30
	var counts []string
	isMoney := map[string]bool{}
	for _, r := range l.GetLimit().GetRates() {
		if d := r.GetDimension(); d != ratespec.Requests && !slices.Contains(counts, d) {
			counts = append(counts, d)
			isMoney[d] = r.GetMoney()
		}
	}
	t := render.Table{Header: []string{"USER", "JOB", "PERMITS"}, Right: []bool{false, false, true}, Style: p.style, MaxWidth: p.width}
	for _, d := range counts {
		t.Header, t.Right = append(t.Header, strings.ToUpper(d)), append(t.Right, true)
	}
	list := l.GetToday()
	for _, u := range list[:min(len(list), most)] {
		job := "-"
		if u.GetJob() != 0 {
			job = strconv.FormatUint(u.GetJob(), 10)
		}
		cells := []string{cmp.Or(u.GetUser(), "-"), job, strconv.FormatUint(u.GetPermits(), 10)}
		for _, d := range counts {
			var n uint64
			for _, c := range u.GetCosts() {
				if c.GetDimension() == d {
					n = c.GetAmount()
				}
			}
			cell := strconv.FormatUint(n, 10)
			if isMoney[d] {
				cell = render.Millionths(n)
			}
			cells = append(cells, cell)
		}
		t.Add(cells...)
	}
	if err := t.Write(w); err != nil || len(list) <= most {
		return err
	}
	_, err := fmt.Fprintf(w, "%d more: -o json lists all\n", len(list)-most)
	return err
}

// paceText is the current fraction of the rates, or empty at full pace.
func paceText(l *volleyv1.LimitInfo) string {
	const full = 1000
	if p := l.GetPaceMilli(); p > 0 && p < full {
		return render.Percent(float64(p) / full)
	}
	return ""
}
