// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// forgetProblemAfter is how long a problem must be absent before it is news again. That outlasts the time in which a
// new leader hears from all workers, or a restarted server checks its store, and keeps a problem that flaps quiet.
const forgetProblemAfter = 2 * time.Minute

type problemID struct{ kind, subject string }

// problemTracker decides when receivers are told of the cluster's problems. What they were told is journaled, as the
// conditions of their outboxes. Only the times are this leader's.
type problemTracker struct {
	facts *health.Facts
	// foundAt has the problems of facts, and due those of them that have lasted long enough for a message.
	foundAt map[problemID]time.Time
	due     []*volleyv1.Problem
	// absentSince has the problems that a receiver was told of, and that facts lacks.
	absentSince map[problemID]time.Time
}

func (t *problemTracker) noteFacts(facts *health.Facts) {
	before := t.foundAt
	t.facts = facts
	t.foundAt = map[problemID]time.Time{}
	t.due = nil
	for _, rule := range health.Rules() {
		for _, p := range health.DropInfos(rule.FindProblems(facts)) {
			id := problemID{p.GetKind(), p.GetSubject()}
			t.foundAt[id] = cmp.Or(before[id], facts.Now)
			if facts.Now.Sub(t.foundAt[id]) >= rule.NotifyAfter {
				t.due = append(t.due, p)
			}
		}
	}
}

// listDue returns what a receiver should know of. Three kinds have an event of their own, and a receiver that asks for
// that is not told twice.
func (t *problemTracker) listDue(b *state.Outbox) (list []*journalv1.Occurrence) {
	for _, p := range t.due {
		name := p.GetSubject()
		switch kind := p.GetKind(); {
		case kind == finding.NodeLost.Name && b.Wants("node.lost"): // the state has raised it
		case kind == finding.QueueBlocked.Name && b.Wants(queueBlocked):
			list = append(list, &journalv1.Occurrence{Type: queueBlocked, Name: name, Condition: queueBlocked + " " + name, Job: t.facts.BlockedQueues[name]})
		case kind == finding.LimitExhausted.Name && b.Wants(limitExhausted):
			list = append(list, &journalv1.Occurrence{Type: limitExhausted, Name: name, Condition: limitExhausted + " " + name, Text: p.GetText()})
		case kind == finding.ReceiverFailing.Name && name == b.Name(): // it would arrive when it is no longer true
		case b.Wants(problemFound):
			list = append(list, &journalv1.Occurrence{Type: problemFound, Name: name, Condition: problemFound + " " + kind + " " + name, Problem: p})
		}
	}
	return list
}

// parseCondition returns the problem of a condition of listDue, and how long after its end the condition is kept.
func parseCondition(condition string) (id problemID, keep time.Duration, ok bool) {
	switch occurrenceType, rest, _ := strings.Cut(condition, " "); occurrenceType {
	case queueBlocked:
		return problemID{finding.QueueBlocked.Name, rest}, 0, true
	case limitExhausted:
		return problemID{finding.LimitExhausted.Name, rest}, 0, true
	case problemFound:
		kind, subject, _ := strings.Cut(rest, " ")
		return problemID{kind, subject}, forgetProblemAfter, true
	}
	return problemID{}, 0, false
}

// clearEnded returns the commands by which receivers forget the problems that have ended.
func (t *problemTracker) clearEnded(outboxes []*state.Outbox) (commands []engine.Command) {
	before := t.absentSince
	t.absentSince = map[problemID]time.Time{}
	for _, b := range outboxes {
		for condition := range b.Told() {
			id, keep, ok := parseCondition(condition)
			if !ok || !t.foundAt[id].IsZero() || t.facts.MayPersist(id.kind, id.subject) {
				continue
			}
			t.absentSince[id] = cmp.Or(before[id], t.facts.Now)
			if t.facts.Now.Sub(t.absentSince[id]) >= keep {
				commands = append(commands, outboxCommand(b.Name(), &journalv1.OutboxChange{Change: &journalv1.OutboxChange_Clear{Clear: condition}}))
			}
		}
	}
	return commands
}
