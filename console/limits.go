// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	limitsPerPage  = 20
	limitUsageRows = 5
)

type limitCard struct {
	*volleyv1.LimitInfo
	State  string
	Modes  []string
	Gauges []limitGauge
	Paused []string
	Spent  []string
	// TodayCount includes the rows that are cut from Today.
	TodayCount int
	// Bills has what the jobs of Today have paid under this limit, on all days.
	Bills map[uint64]*volleyv1.Bill
}

// limitGauge is a rate or the concurrency of a limit.
type limitGauge struct {
	Label      string
	Used, Most uint64
	IsMeasured bool
	rate       *volleyv1.Rate // nil for the concurrency
}

// Amount formats Used or Most.
func (g limitGauge) Amount(n uint64) string { return render.RateAmount(g.rate, n) }

func readLimits(r *request) (*page, error) {
	limits, err := r.client.Limits(r.Context())
	cards := make([]limitCard, len(limits))
	for i, l := range limits {
		cards[i] = limitCard{l, render.LimitState(l), render.LimitModes(l.GetLimit()), listGauges(r, l), render.PausedKeys(l, limitUsageRows, time.Now()), render.SpentBudgets(l, time.Now()), len(l.Today), map[uint64]*volleyv1.Bill{}}
		l.Today = firstRows(l.Today, limitUsageRows)
	}
	list := newListPage(r, cards, limitsPerPage)
	return &page{Template: "limits.html", Title: r.T("Limits"), Data: list}, cmp.Or(err, readBills(r, list.Rows))
}

// readBills fills in limitCard.Bills, with one call. Deleted and private jobs have none.
func readBills(r *request, cards []limitCard) error {
	var ids []string
	for _, card := range cards {
		for _, usage := range card.Today {
			if usage.GetJob() != 0 {
				ids = append(ids, strconv.FormatUint(usage.GetJob(), 10))
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	details, err := r.client.Describe(r.Context(), false, ids...)
	for _, d := range details {
		id, _ := strconv.ParseUint(d.GetJob().GetId(), 10, 64) // it is one of ids
		for _, card := range cards {
			if b := bill.Under(d.GetJob().GetBill().GetLimits(), card.GetLimit().GetName()); bill.IsPaid(b) {
				card.Bills[id] = b
			}
		}
	}
	return err
}

func listGauges(r *request, l *volleyv1.LimitInfo) (gauges []limitGauge) {
	for i, rate := range l.GetLimit().GetRates() {
		g := limitGauge{Label: cmp.Or(rate.GetDimension(), "requests") + " / " + render.Window(rate), Most: rate.GetAmount(), rate: rate}
		if _, ok := render.UsedFraction(l, i); ok {
			g.Used, g.IsMeasured = l.GetUsed()[i], true
		}
		gauges = append(gauges, g)
	}
	if render.HasConcurrency(l.GetLimit()) {
		gauges = append(gauges, limitGauge{r.T("slots"), render.TakenSlots(l), uint64(l.GetLimit().GetConcurrency()), true, nil})
	}
	return gauges
}
