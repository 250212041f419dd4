// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/notify/channel"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxDigestBytes bounds the JSON of a digest's events. SNS takes 256 KiB, and common web frameworks 100 kB.
	maxDigestBytes = 64 << 10
	// maxDetailed is how many events of a digest are looked into, and are in its text.
	maxDetailed = 10
	// detailTimeout is how long a message waits for output and explanations.
	detailTimeout = 2 * time.Second
	// maxAwsBatch bounds the events that are matched against a rule at a time.
	maxAwsBatch = 128
)

// composer turns the oldest events of an outbox into a message.
type composer struct {
	cfg     *Config
	cluster string
	outbox  *journalv1.Outbox
}

func takesAwsEvents(r *volleyv1.Receiver) bool {
	return r.GetAws() != nil || r.GetChannel().GetFormat() == "aws"
}

// idOf returns the id of the event that follows so many pending ones, or of the digest that begins there. The time is
// part of it because numbers repeat after a receiver was removed, or a backup restored.
func (c *composer) idOf(occurrenceType string, at int64, offset uint64) string {
	name := fmt.Appendf(nil, "volley:%s/%s/%s/%d/%d", c.cluster, c.outbox.GetReceiver().GetName(), occurrenceType, at, c.outbox.GetTaken()+offset)
	return uuid.NewSHA1(uuid.NameSpaceURL, name).String()
}

func (c *composer) sealOf(events uint64, m *volleyv1.Notification) *journalv1.OutboxSeal {
	return &journalv1.OutboxSeal{First: c.outbox.GetTaken(), Count: events, Message: m}
}

func (c *composer) composeNext(ctx context.Context) (*journalv1.OutboxSeal, error) {
	pending := c.outbox.GetPending()
	if takesAwsEvents(c.outbox.GetReceiver()) {
		if hasAwsForm(pending[0]) {
			return c.composeAwsEvent(ctx)
		}
		pending = pending[:1]
	}
	reports, listed := c.makeReports(pending)
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	markWarnings(ctx, c.cfg, reports)
	shown := slices.SortedStableFunc(slices.Values(reports), func(a, b *report) int { return b.urgency() - a.urgency() })
	shown = shown[:min(len(shown), maxDetailed)]
	for _, r := range shown {
		addDetails(ctx, c.cfg, r)
	}
	first, events := reports[0], state.EventsIn(pending[:len(reports)]...)
	m := &volleyv1.Notification{Id: first.ID, Time: pending[0].GetTime(), Type: first.Type, Subject: first.Subject, Text: first.describe()}
	var facts any = first
	if len(reports) > 1 {
		m.Id, m.Type = c.idOf("digest", m.GetTime(), 0), "digest"
		m.Subject, m.Text = describeDigest(reports, shown)
		facts = map[string]any{"count": events, "events": reports[:listed]}
	}
	data, err := json.Marshal(facts)
	m.Data = string(data)
	return c.sealOf(events, m), err
}

// makeReports returns the reports that one message stands for, and how many of them its JSON has room for. People
// get all that is pending at once; programs get the rest with the next message.
func (c *composer) makeReports(pending []*journalv1.Occurrence) (reports []*report, listed int) {
	offset, bytes := uint64(0), 0
	consoleURL := c.outbox.GetReceiver().GetConsoleUrl()
	for _, o := range pending {
		r := newReport(c.idOf(o.GetType(), o.GetTime(), offset), o)
		if consoleURL != "" {
			r.Link = consoleURL + r.pagePath()
		}
		if bytes < maxDigestBytes {
			encoded, _ := json.Marshal(r) // composeNext gets the same error
			listed, bytes = listed+1, bytes+len(encoded)
		} else if channel.FormatOf(c.outbox.GetReceiver().GetChannel()) != "text" {
			break
		}
		reports, offset = append(reports, r), offset+state.EventsIn(o)
	}
	return reports, listed
}

func describeDigest(all, shown []*report) (subject, text string) {
	counts, parts := map[string]uint64{}, []string{}
	for _, r := range all {
		for occurrenceType, n := range r.Folded {
			counts[occurrenceType] += n
		}
		if r.Folded == nil {
			counts[r.Type] += state.EventsIn(r.occurrence)
		}
	}
	for _, r := range shown {
		parts = append(parts, strings.TrimSpace(r.Subject+"\n"+r.describe()))
	}
	if len(all) > len(shown) {
		parts = append(parts, fmt.Sprintf("These are %d of %s. For the others: volley events", len(shown), render.Count(len(all))))
	}
	subject = describeCounts(counts)
	if slices.ContainsFunc(all, func(r *report) bool { return r.hasWarnings }) {
		subject += ", with warnings"
	}
	return subject, strings.Join(parts, "\n\n")
}

// describeCounts returns, for example, "2 jobs failed, 1 node lost".
func describeCounts(byType map[string]uint64) string {
	var parts []string
	for _, occurrenceType := range slices.Sorted(maps.Keys(byType)) {
		noun, change, _ := strings.Cut(occurrenceType, ".")
		parts = append(parts, render.Plural(byType[occurrenceType], noun)+" "+change)
	}
	return strings.Join(parts, ", ")
}

// hasAwsForm reports whether AWS Batch has such an event. Others are sent in Volley's JSON.
func hasAwsForm(o *journalv1.Occurrence) bool {
	return o.GetEvent().GetState() != o.GetEvent().GetPreviousState() || o.GetType() == queueBlocked
}

// composeAwsEvent passes over events until one matches the receiver's rule. Bodies after that one would be made in
// vain, so batches begin small.
func (c *composer) composeAwsEvent(ctx context.Context) (*journalv1.OutboxSeal, error) {
	passed := uint64(0)
	for size := uint64(1); size <= maxAwsBatch; size *= 2 {
		events, types := c.singleEvents(passed, passed+size)
		if len(events) == 0 {
			break
		}
		bodies, err := c.cfg.AwsBodies(ctx, c.outbox.GetReceiver().GetAws(), events)
		if err != nil {
			return nil, err
		}
		for i, e := range events {
			passed++
			if bodies[i] != "" {
				subject := newReport("", &journalv1.Occurrence{Type: types[i], Name: e.GetQueue(), Event: e}).Subject
				return c.sealOf(passed, &volleyv1.Notification{Id: e.GetId(), Time: e.GetTime(), Type: types[i], Subject: subject, Data: bodies[i]}), nil
			}
		}
	}
	return c.sealOf(passed, nil), nil
}

// singleEvents returns the pending events from one offset to another, one for each task, with their types.
func (c *composer) singleEvents(from, to uint64) (events []*volleyv1.Event, types []string) {
	first := uint64(0)
	for _, o := range c.outbox.GetPending() {
		if first >= to || !hasAwsForm(o) {
			break
		}
		for offset := max(first, from); offset < min(first+state.EventsIn(o), to); offset++ {
			e := proto.CloneOf(o.GetEvent())
			e.Id = c.idOf(o.GetType(), o.GetTime(), offset)
			if e.Index != nil {
				sharding.SetEventTasks(e, indexlist.OfEvent(e), sharding.Run{First: offset - first, Count: 1})
			}
			events, types = append(events, e), append(types, o.GetType())
		}
		first += state.EventsIn(o)
	}
	return events, types
}
