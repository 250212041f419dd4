// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// exitOfTimeout is the exit code of the command `timeout` when the time is over.
	exitOfTimeout = 124
	// maxNamedAnswers is how many answers a failure names. A program may have asked for several at once.
	maxNamedAnswers = 4
	// blameTimeout bounds how long the result of a task waits for the coordinator to note its blame.
	blameTimeout = 10 * time.Second
)

// answerBlamer tells on which kept answers the records and tasks of a slot have failed. It is safe for concurrent use.
type answerBlamer struct {
	slot *Slot

	mu     sync.Mutex
	reader *dataset.Reader             // its own, since records fail on any goroutine; nil: none was needed yet
	first  map[*Task]*volleyv1.Finding // about each open task
}

// excuseIfKilled is called after each process. No answer is at fault if the program has not ended by itself.
func (b *answerBlamer) excuseIfKilled(r *Result) {
	if !hasEndedByItself(r) {
		b.slot.answers.ExcuseProcess()
	}
}

func hasEndedByItself(r *Result) bool {
	hasOwnExitCode := !r.signalled && r.ExitCode < exitSignalBase && r.ExitCode != exitOfTimeout
	hasFailedByItself := r.Outcome == volleyv1.Outcome_OUTCOME_FAILED && hasOwnExitCode && findDiskExcess(r.Reason) == ""
	return !r.requeueRequested && (hasFailedByItself || r.succeeded())
}

// blameRecord returns a note for the error of a record, or "".
func (b *answerBlamer) blameRecord(m *mapTask, offset uint64) string {
	failed := m.handoutsOf([]sharding.Run{{First: offset, Count: 1}}, 0)
	if found := b.blame(m.task, failed, func() []byte { return b.readRecord(m.tracker.Record(offset)) }); found != nil {
		return finding.Sentence(found)
	}
	return ""
}

// blameShard is for a task of a map that has failed although none of its records has.
func (b *answerBlamer) blameShard(m *mapTask, r *Result) {
	if _, failed := m.tracker.Counts(); failed == 0 && r.Outcome == volleyv1.Outcome_OUTCOME_FAILED {
		b.blame(m.task, m.handoutsOf([]sharding.Run{{Count: m.tracker.Len()}}, 0), nil)
	}
}

// blameTask is for a task without records.
func (b *answerBlamer) blameTask(t *Task, r *Result) {
	parts := r.parts
	if len(parts) == 0 {
		parts = []partResult{{t.Index, t.Count, Result{Outcome: r.Outcome}}}
	}
	for i := range parts {
		if p := &parts[i]; p.result.Outcome == volleyv1.Outcome_OUTCOME_FAILED {
			b.blame(t, []*volleyv1.Handout{{First: p.first, Count: p.count}}, nil)
		}
	}
}

// blame returns nil if it has no answer to name.
func (b *answerBlamer) blame(t *Task, failed []*volleyv1.Handout, readRecord func() []byte) *volleyv1.Finding {
	if t.IsStopped() {
		return nil
	}
	found := describeBlame(b.slot.answers.Blame(failed, readRecord), t.Spec.GetRenewsAnswers())
	b.mu.Lock()
	defer b.mu.Unlock()
	if found != nil && b.first[t] == nil {
		b.first[t] = found
	}
	return found
}

// describeBlame names the last answers, as far as they are of one limit. renews is JobSpec.renews_answers.
func describeBlame(answers []*volleyv1.BlamedAnswer, renews bool) *volleyv1.Finding {
	if len(answers) == 0 {
		return nil
	}
	limit := answers[len(answers)-1].GetKey().GetLimit()
	var names []string
	for _, answer := range answers {
		if answer.GetKey().GetLimit() == limit {
			names = append(names, answer.GetName())
		}
	}
	list := strings.Join(names[max(0, len(names)-maxNamedAnswers):], " ")
	message := "the failure follows a kept answer of limit " + limit
	if renews {
		const remedy = "if that answer is at fault, run again or allow retries: that buys a new one, unless all other records or tasks fail too"
		return finding.FailedOnKeptAnswer.NewWithRemedy(limit, message, remedy, "answers", list)
	}
	return finding.FailedOnKeptAnswer.New(limit, message, "answers", list)
}

// readRecord returns nil after an error.
func (b *answerBlamer) readRecord(record uint64) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reader == nil {
		b.reader = b.slot.prep.data.openReader(b.slot.p.ctx)
		b.reader.SkipFileChecks()
	}
	text, err := b.reader.AppendWrittenJSON(nil, record)
	if err != nil {
		return nil
	}
	return text
}

func (b *answerBlamer) closeReader() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reader != nil {
		_ = b.reader.Close() // it was only read from
		b.reader = nil
	}
}

// endTask blocks until the coordinator knows the answers that a task has blamed, so that it does before any retry.
func (b *answerBlamer) endTask(t *Task, r *Result) {
	b.mu.Lock()
	found := b.first[t]
	delete(b.first, t)
	b.mu.Unlock()
	if found != nil {
		r.addFinding(found)
	}
	if blamed := b.slot.answers.EndTasks(t.indexes()); len(blamed) > 0 {
		ctx, cancel := context.WithTimeout(b.slot.p.ctx, blameTimeout)
		defer cancel()
		b.slot.p.Answers.ReportBlame(ctx, t.Job, blamed)
	}
}
