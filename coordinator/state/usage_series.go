// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"errors"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	// DayMS is the length of a day of UTC in milliseconds.
	DayMS = 24 * hourMS
	// maxUsageSpan, in milliseconds, bounds the days that one attempt or wait adds to, whatever clocks say.
	maxUsageSpan = 1000 * DayMS
)

// UsageKey has the names by which daily totals are kept. GPUModel is as in volleyv1.UsageRow.
type UsageKey struct{ User, Group, Queue, GPUModel string }

func usageKeyOf(j *Job, model string) UsageKey {
	return UsageKey{j.User, j.Spec.GetGroup(), j.Spec.GetQueue(), model}
}

func (k UsageKey) compare(o UsageKey) int {
	return cmp.Or(cmp.Compare(k.User, o.User), cmp.Compare(k.Group, o.Group), cmp.Compare(k.Queue, o.Queue), cmp.Compare(k.GPUModel, o.GPUModel))
}

// The positions in UsageDay.Amounts, which snapshots have too. They mean what the fields of volleyv1.UsageRow mean.
// Waits are in milliseconds, since 10^8 tasks may wait at once, and other times in microseconds.
const (
	GPUHeldUS = iota
	GPUMeasuredUS
	GPUBusyUS
	CPUHeldUS
	CPUBusyUS
	WaitedMS
	AttemptsStarted
	usageAmounts
)

// UsageDay has the totals of one UsageKey on one day.
type UsageDay struct {
	// Day counts from 1970, in UTC.
	Day     int64
	Amounts [usageAmounts]uint64
	Cost    float64
}

// usageSeries has the totals of one UsageKey.
type usageSeries struct {
	key UsageKey
	// days are ascending, without those on which nothing happened.
	days []UsageDay
	// waiting is derived from jobs and leases. days has these tasks' waits up to waitsCountedUntil, in Unix milliseconds.
	waiting           uint64
	waitsCountedUntil int64
}

// addToDay adds to the totals of more.Day.
func (s *usageSeries) addToDay(more *UsageDay) {
	at := len(s.days)
	for at > 0 && s.days[at-1].Day >= more.Day {
		at--
	}
	if at == len(s.days) || s.days[at].Day != more.Day {
		s.days = slices.Insert(s.days, at, *more)
		return
	}
	day := &s.days[at]
	for n, amount := range &more.Amounts {
		day.Amounts[n] = mulAdd(day.Amounts[n], amount, 1)
	}
	day.Cost += more.Cost
}

// spreadOverDays divides rest evenly over the time from start to end, in Unix milliseconds. Attempts go to the first day.
func (s *usageSeries) spreadOverDays(rest UsageDay, start, end int64) {
	start = max(start, end-maxUsageSpan)
	for {
		rest.Day = start / DayMS
		untilMidnight := DayMS - start%DayMS
		if end-start <= untilMidnight {
			s.addToDay(&rest)
			return
		}
		part := rest
		part.Cost = rest.Cost * float64(untilMidnight) / float64(end-start)
		rest.Cost = max(rest.Cost-part.Cost, 0)
		for n := range AttemptsStarted {
			part.Amounts[n] = mulDiv(rest.Amounts[n], uint64(untilMidnight), uint64(end-start))
			rest.Amounts[n] -= part.Amounts[n]
		}
		rest.Amounts[AttemptsStarted] = 0
		s.addToDay(&part)
		start += untilMidnight
	}
}

// countWaitsUntil brings the waits up to a time in Unix milliseconds.
func (s *usageSeries) countWaitsUntil(now int64) {
	if s.waiting > 0 && now > s.waitsCountedUntil {
		var waits UsageDay
		waits.Amounts[WaitedMS] = mulAdd(0, s.waiting, uint64(now-s.waitsCountedUntil))
		s.spreadOverDays(waits, s.waitsCountedUntil, now)
	}
	s.waitsCountedUntil = now
}

func (s *usageSeries) snapshot() *journalv1.SnapshotUsageSeries {
	m := &journalv1.SnapshotUsageSeries{
		User: s.key.User, Group: s.key.Group, Queue: s.key.Queue, GpuModel: s.key.GPUModel,
		Days: make([]int64, len(s.days)), Costs: make([]float64, len(s.days)), Amounts: make([]uint64, usageAmounts*len(s.days)),
	}
	if s.waiting > 0 {
		m.WaitsCountedUntil = s.waitsCountedUntil
	}
	for n := range s.days {
		m.Days[n] = s.days[n].Day
		m.Costs[n] = s.days[n].Cost
		copy(m.Amounts[n*usageAmounts:], s.days[n].Amounts[:])
	}
	return m
}

func (s *usageSeries) restore(m *journalv1.SnapshotUsageSeries) error {
	if len(m.GetCosts()) != len(m.GetDays()) || len(m.GetAmounts()) != usageAmounts*len(m.GetDays()) {
		return errors.New("the columns of daily totals differ in length")
	}
	if !slices.IsSorted(m.GetDays()) || m.GetWaitsCountedUntil() < 0 {
		return errors.New("the times of daily totals are out of order")
	}
	s.waitsCountedUntil = m.GetWaitsCountedUntil()
	s.days = make([]UsageDay, len(m.GetDays()))
	for n, day := range m.GetDays() {
		s.days[n] = UsageDay{day, [usageAmounts]uint64(m.GetAmounts()[n*usageAmounts:]), m.GetCosts()[n]}
	}
	return nil
}
