// SPDX-License-Identifier: Apache-2.0

package executor

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/records"
)

// postponer keeps the records of paused sites out of one attempt of a crawl's task, and decides how that attempt
// is reported. It goes by the URLs in a record, and by what Task.StopForPause has noted of earlier attempts.
type postponer struct {
	m *mapTask
	// pause is the first to end of those for which records are held back.
	pause *volleyv1.Pause
}

// findPaused returns those of some offsets whose records name paused sites, and the pause that ends first.
func (p *postponer) findPaused(offsets []sharding.Run) (paused sharding.Set, first *volleyv1.Pause) {
	pauses, limit := p.m.slot.p.Pauses.Load(), p.m.task.job.crawlLimit
	if !pauses.Has(limit) {
		return paused, nil
	}
	for offset := range records.All(offsets) {
		columns, values := p.readRecord(offset)
		if pause := p.m.task.job.blockedPages.PauseOfRecord(pauses, limit, columns, values); pause != nil {
			paused.Add(offset)
			if first == nil || pause.GetUntil() < first.GetUntil() {
				first = pause
			}
		}
	}
	return paused, first
}

func (p *postponer) readRecord(offset uint64) (columns, values []string) {
	point, err := p.m.slot.namingReader().Point(p.m.tracker.Record(offset))
	if err != nil {
		return nil, nil // the attempt reports it
	}
	for column, v := range point.All() {
		columns, values = append(columns, column), append(values, v.String())
	}
	return columns, values
}

// learnFetchedColumn goes by the first unanswered record with a blocked page. Later ones may only have been found on it.
func (p *postponer) learnFetchedColumn() {
	job, pauses := p.m.task.job, p.m.slot.p.Pauses.Load()
	for offset := range records.All(p.m.tracker.Pending()) {
		columns, values := p.readRecord(offset)
		learned := job.blockedPages.LearnColumn(pauses, job.crawlLimit, columns, values)
		if learned {
			return
		}
	}
}

// holdBack is called before the first process. If it returns true, none is to run, and r is the task's result.
func (p *postponer) holdBack(r *Result) (isOver bool) {
	m, prep := p.m, p.m.slot.prep
	if m.task.job.crawlLimit == "" {
		return false
	}
	pending := m.tracker.Pending()
	paused, pause := p.findPaused(pending)
	m.task.heldBack.Store(paused.Len())
	switch {
	case pause == nil:
		return false
	case paused.Len() == records.Count(pending), m.task.Count == 1 && (!prep.tracksRecords || m.task.job.shardIsOneResult.Load()):
		r.setPostponed(pause)
		r.unstarted = true
		return true
	case m.task.Count > 1:
		r.setPostponed(nil) // later attempts are not fused, so each is judged alone
		return true
	}
	p.pause = pause
	// Until the program has shown that it has a result for each record, nothing of a part may count.
	m.tracker.HoldBack(&paused, m.isPlainShard() && !m.spec.GetServe() && !prep.reportsRows.Load())
	return false
}

// settle changes the result of an attempt that has left records for later. It precedes the tracker's last report.
func (p *postponer) settle(r *Result) {
	m := p.m
	task, stoppedFor := m.tracker.Task(), m.task.stoppedFor.Load()
	switch {
	case r.Lost || r.Abandoned:
	case stoppedFor != nil && !r.succeeded():
		p.learnFetchedColumn()
		if _, named := p.findPaused(m.tracker.Pending()); m.tracker.Len() > 1 && (named != nil || task.Fused) {
			stoppedFor = nil // the next attempt does its other records
		}
		r.setPostponed(stoppedFor)
	case len(task.HeldBack) > 0:
		if task.Whole && r.succeeded() {
			if m.slot.prep.reportsRows.Load() || !r.hasOwnResult() && !m.printsItsResult() {
				m.tracker.ReportAll()
			} else {
				m.task.job.shardIsOneResult.Store(true)
			}
		}
		r.setPostponed(p.pause)
	}
	if m.spec.GetOnError() == volleyv1.OnError_ON_ERROR_SKIP && m.task.job != nil && m.task.job.crawlLimit != "" {
		m.task.job.postponedAttempts.noteResult(m.task, r)
	}
}
