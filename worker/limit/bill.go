// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/startrate"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// biller is a Taker that keeps the bills of jobs.
type biller interface {
	AddToBill(job uint64, limit string, delta *volleyv1.Bill)
}

// billDelay is how long charges wait for a report of results, before they are worth one of their own.
const billDelay = time.Second

// alarmDelay replaces it for charges that may stop their job.
const alarmDelay = 50 * time.Millisecond

// Bills collects what jobs use until the worker reports it. Its zero value is ready, and safe for concurrent use.
type Bills struct {
	// Wake is called when DueAt has changed. It is set before the first use, may be nil, and must not block.
	Wake func()

	mu             sync.Mutex
	byJob          map[uint64]map[string]*volleyv1.Bill
	dueAt          time.Time
	source, serial uint64
}

func (b *Bills) add(job uint64, limit string, delta *volleyv1.Bill) {
	if job == 0 || startrate.IsLimitName(limit) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byJob == nil {
		b.byJob = map[uint64]map[string]*volleyv1.Bill{}
		b.dueAt = time.Now().Add(billDelay)
		if b.Wake != nil {
			b.Wake()
		}
	}
	if bill.HasAlarm(delta) && time.Until(b.dueAt) > alarmDelay {
		b.dueAt = time.Now().Add(alarmDelay)
		if b.Wake != nil {
			b.Wake()
		}
	}
	if b.byJob[job] == nil {
		b.byJob[job] = map[string]*volleyv1.Bill{}
	}
	if b.byJob[job][limit] == nil {
		b.byJob[job][limit] = &volleyv1.Bill{}
	}
	bill.Add(b.byJob[job][limit], delta)
}

// DueAt returns when TakeReport should be called at the latest, if there is anything to report.
func (b *Bills) DueAt() (_ time.Time, hasCharges bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dueAt, b.byJob != nil
}

// TakeReport returns what was added since the last call, or nil. Reports must be delivered in their order.
func (b *Bills) TakeReport() *volleyv1.BillReport {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byJob == nil {
		return nil
	}
	if b.serial == 0 {
		b.source = rand.Uint64()
	}
	b.serial++
	report := &volleyv1.BillReport{Source: b.source, Serial: b.serial}
	for _, job := range slices.Sorted(maps.Keys(b.byJob)) {
		charges := &volleyv1.JobCharges{Job: job}
		for _, limit := range slices.Sorted(maps.Keys(b.byJob[job])) {
			charges.Limits = append(charges.Limits, &volleyv1.LimitBill{Limit: limit, Bill: b.byJob[job][limit]})
		}
		report.Jobs = append(report.Jobs, charges)
	}
	b.byJob = nil
	return report
}
