// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// A call of FilterLogEvents returns a token once it has searched this much, even without a match.
	maxSearchedBytes   = 16 << 20
	maxSearchedStreams = 1000
	// settleTime is how old an event must be before FilterLogEvents gives it out while tasks run. A client that
	// follows goes on from the latest timestamp that it has seen, so all earlier events must be known by then:
	// also those of tasks whose start or end is still on its way to the coordinator.
	settleTime = 2 * time.Second
	// maxClockLead is how far a node's clock may be ahead for a search to wait for the end of its attempts.
	maxClockLead = time.Second
	// earliestBackwardMS is 1 January 2024, before which AWS does not search backward.
	earliestBackwardMS = 1_704_067_200_000
)

type filterLogEventsRequest struct {
	eventsRequest

	LogStreamNames      []string `json:"logStreamNames"`
	LogStreamNamePrefix string   `json:"logStreamNamePrefix"`
	FilterPattern       string   `json:"filterPattern"`
	StartFromHead       *bool    `json:"startFromHead"`
}

// beginOrResumeSearch returns the search that the request begins or continues.
func (r *filterLogEventsRequest) beginOrResumeSearch() (logSearch, error) {
	times, err := r.checkedTimeRange()
	if err != nil {
		return logSearch{}, err
	}
	times.to++ // here endTime is included
	switch {
	case r.NextToken != "":
		return resumeLogSearch(times, r.NextToken)
	case r.StartFromHead == nil || *r.StartFromHead:
		return newLogSearch(times, false), nil
	case times.from < earliestBackwardMS:
		return logSearch{}, invalidParameter("startTime is %d: with startFromHead false it must be %d (1 January 2024) or later", times.from, int64(earliestBackwardMS))
	}
	return newLogSearch(times, true), nil
}

type filterLogEventsResponse struct {
	Events []outputLogEvent `json:"events"`
	// SearchedLogStreams is always empty, as at AWS.
	SearchedLogStreams [0]struct{} `json:"searchedLogStreams"`
	NextToken          string      `json:"nextToken,omitempty"`
}

// logSearch is the state of FilterLogEvents between two pages. The first page fixes the direction and times.to.
type logSearch struct {
	times    timeRange
	backward bool
	cursor   mergeCursor
}

const searchTokenFormat = "%t %d %d.%d.%d.%d.%d.%d"

func newLogSearch(times timeRange, backward bool) logSearch {
	s := logSearch{times: times, backward: backward}
	if backward {
		s.cursor.timestamp = times.to
	}
	return s
}

func resumeLogSearch(times timeRange, token string) (s logSearch, err error) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	c := &s.cursor
	if err == nil {
		_, err = fmt.Sscanf(string(text), searchTokenFormat, &s.backward, &s.times.to, &c.timestamp, &c.job, &c.index, &c.attempt, &c.position[0], &c.position[1])
	}
	if err != nil || s.nextToken() != token || min(s.times.to, c.timestamp, c.position[0], c.position[1]) < 0 || c.timestamp > endOfTime {
		return s, errBadLogToken
	}
	s.times = timeRange{times.from, min(times.to, s.times.to)}
	return s, nil
}

func (s logSearch) nextToken() string {
	c := s.cursor
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, searchTokenFormat, s.backward, s.times.to, c.timestamp, c.job, c.index, c.attempt, c.position[0], c.position[1]))
}

// remainingTimes returns the times that are still to be searched.
func (s logSearch) remainingTimes() timeRange {
	if s.backward {
		return timeRange{s.times.from, min(s.times.to, s.cursor.timestamp+1)}
	}
	return timeRange{max(s.times.from, s.cursor.timestamp), s.times.to}
}

func (o logOperations) filterLogEvents(ctx context.Context, call *Call, r *filterLogEventsRequest) (*filterLogEventsResponse, error) {
	now := time.Now()
	group, limit, err := r.groupAndLimit(maxPageEvents)
	if err != nil {
		return nil, err
	}
	search, err := r.beginOrResumeSearch()
	if err != nil {
		return nil, err
	}
	pattern, err := parseFilterPattern(r.FilterPattern)
	if err != nil {
		return nil, err
	}
	streams, live, err := o.selectStreams(ctx, call, group, r, search.remainingTimes())
	if err != nil {
		return nil, err
	}
	if r.NextToken == "" && !search.backward { // nobody follows backward
		var wait time.Duration
		if search.times.to, wait = settledEnd(streams, live, search.times.to, now); wait > 0 {
			if err := clock.Sleep(ctx, wait-time.Since(now)); err != nil {
				return nil, status.FromContextError(err).Err()
			}
			if streams, _, err = o.selectStreams(ctx, call, group, r, search.remainingTimes()); err != nil {
				return nil, err
			}
		}
	}
	return searchLogs(ctx, newLogMerger(o.api.jobs, streams, len(r.LogStreamNames) > 0, search), pattern, limit)
}

// settledEnd returns where a forward search that begins now ends, at toMS or earlier, and how long after now all
// events before that are known. It includes the attempts that have ended: the search waits for them to settle.
func settledEnd(streams []*logStream, live bool, toMS int64, now time.Time) (endMS int64, wait time.Duration) {
	for _, s := range streams {
		endMS = max(endMS, s.stoppedAt)
	}
	if !live {
		return min(toMS, max(endMS, now.UnixMilli())), 0
	}
	settled := now.Add(-settleTime).UnixMilli()
	endMS = min(toMS, max(endMS, settled), now.Add(maxClockLead).UnixMilli())
	return endMS, time.Duration(max(0, endMS-settled)) * time.Millisecond
}

// selectStreams returns the streams that a request means and that may have events within times. live reports
// that more output may come.
func (o logOperations) selectStreams(ctx context.Context, call *Call, group string, r *filterLogEventsRequest, times timeRange) (streams []*logStream, live bool, err error) {
	catalog := logCatalog{o.api.jobs}
	switch n := len(r.LogStreamNames); {
	case n > maxNamedStreams:
		return nil, false, invalidParameter("logStreamNames has %d names, at most %d are allowed", n, maxNamedStreams)
	case n > 0 && r.LogStreamNamePrefix != "":
		return nil, false, invalidParameter("logStreamNames and logStreamNamePrefix exclude each other")
	case n > 0:
		for _, name := range slices.Compact(slices.Sorted(slices.Values(r.LogStreamNames))) {
			s, err := catalog.findStream(ctx, call, group, name)
			if err != nil {
				return nil, false, err
			}
			streams = append(streams, s)
		}
		return streams, slices.ContainsFunc(streams, (*logStream).isRunning), nil
	}
	jobs, err := catalog.listJobsOfGroup(ctx, call, group, r.LogStreamNamePrefix, times)
	if err != nil {
		return nil, false, err
	}
	streams, err = catalog.listStreams(ctx, call, jobs, func(s *logStream) bool {
		return s.group == group && strings.HasPrefix(s.name, r.LogStreamNamePrefix) && s.overlaps(times)
	})
	return streams, slices.ContainsFunc(jobs, func(j *loggedJob) bool { return hasLiveTasks(j.job) }), err
}

func searchLogs(ctx context.Context, m *logMerger, pattern *filterPattern, limit int) (*filterLogEventsResponse, error) {
	page, searched := eventPage{events: []outputLogEvent{}, limit: limit}, int64(0)
	latest := max(m.times.from, m.cursor.timestamp)
	for !m.isDone() && !page.isFull() && searched < maxSearchedBytes && m.opened < maxSearchedStreams {
		s, err := m.peekStream(ctx)
		if err != nil {
			return nil, err
		}
		if s == nil {
			continue
		}
		e, source := *s.next, s.next.stream
		if s.isMarker() {
			source = len(outputStreams) // for an id that no line has
			if s.stream.isRunning() && !m.backward {
				// Its node may come back, so the marker must not move a client that follows past its lines.
				e.timestamp = max(latest, s.stream.earliestPossibleEvent())
			}
		}
		if searched += e.end - e.start + eventOverhead; s.isMarker() || pattern.matches(e.message) {
			out := page.addIfFits(&e)
			if out == nil {
				break
			}
			out.LogStreamName, latest = s.stream.name, e.timestamp
			out.EventID = fmt.Sprintf("%020d%020d%05d%d%010d", s.stream.job, s.stream.index, s.stream.attempt, source, e.start)
		}
		if err := m.skipEvent(ctx); err != nil {
			return nil, err
		}
	}
	response := &filterLogEventsResponse{Events: page.events}
	if !m.isDone() {
		response.NextToken = logSearch{m.times, m.backward, m.cursor}.nextToken()
	}
	return response, nil
}
