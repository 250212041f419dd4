// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/why"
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
	reader *dataset.Reader // its own, since records fail on any goroutine; nil: none was needed yet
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
	return b.blame(m.task, failed, func() []byte { return b.readRecord(m.tracker.Record(offset)) })
}

// blameShard is for a task of a map that has failed although none of its records has.
func (b *answerBlamer) blameShard(m *mapTask, r *Result) {
	if _, failed := m.tracker.Counts(); failed == 0 && r.Outcome == volleyv1.Outcome_OUTCOME_FAILED {
		addBlame(r, b.blame(m.task, m.handoutsOf([]sharding.Run{{Count: m.tracker.Len()}}, 0), nil))
	}
}

// blameTask is for a task without records.
func (b *answerBlamer) blameTask(t *Task, r *Result) {
	blamePart := func(first, count uint64, end *Result) {
		if end.Outcome == volleyv1.Outcome_OUTCOME_FAILED {
			addBlame(end, b.blame(t, []*volleyv1.Handout{{First: first, Count: count}}, nil))
		}
	}
	if len(r.parts) == 0 {
		blamePart(t.Index, t.Count, r)
	}
	for i := range r.parts {
		blamePart(r.parts[i].first, r.parts[i].count, &r.parts[i].result)
	}
}

// addBlame continues the reason of a failure with a note of blame, which may be empty.
func addBlame(r *Result, note string) {
	if note != "" {
		r.Reason = cmp.Or(r.Reason, why.Exit(int32(r.ExitCode))) //nolint:gosec // an exit code is small
		r.addReason(note)
	}
}

// blame notes the answers that a failure follows, and returns a note for its reason. That is "" if there are none, or if
// the next try buys new ones by itself.
func (b *answerBlamer) blame(t *Task, failed []*volleyv1.Handout, readRecord func() []byte) string {
	if t.IsStopped() {
		return ""
	}
	answers := b.slot.answers.Blame(failed, readRecord)
	if len(answers) == 0 || t.Spec.GetRenewsAnswers() {
		return ""
	}
	return describeBlame(answers)
}

// describeBlame names the last answers, as far as they are of one limit. There is at least one.
func describeBlame(answers []*volleyv1.BlamedAnswer) string {
	limit := answers[len(answers)-1].GetKey().GetLimit()
	var names []string
	for _, answer := range answers {
		if answer.GetKey().GetLimit() == limit {
			names = append(names, answer.GetName())
		}
	}
	list := strings.Join(names[max(0, len(names)-maxNamedAnswers):], " ")
	return "if the kept answer before it is at fault, `volley limit forget " + limit + " " + list + "` lets the next try buy a new one"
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
func (b *answerBlamer) endTask(t *Task) {
	if blamed := b.slot.answers.EndTasks(t.indexes()); len(blamed) > 0 {
		ctx, cancel := context.WithTimeout(b.slot.p.ctx, blameTimeout)
		defer cancel()
		b.slot.p.Answers.ReportBlame(ctx, t.Job, blamed)
	}
}
