// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/eventlog"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// eventCluster is a cluster without workers that serves events.
type eventCluster struct {
	*cluster
	log *eventlog.Log
}

func newEventCluster(t *testing.T, capacity uint64) *eventCluster {
	t.Helper()
	c := &eventCluster{&cluster{dir: t.TempDir()}, eventlog.New(capacity)}
	dispatchtest.New(t, dispatchtest.Config{
		Engine: engine.Options{Events: c.log},
		Serve: func(base *dispatchtest.Cluster, server *grpc.Server) (func(*state.State, []state.Effect), func()) {
			release, stop := c.serve(base, server)
			c.api.events.log = c.log
			volleyv1.RegisterEventServiceServer(server, c.api.events)
			return release, stop
		},
	})
	return c
}

func (c *eventCluster) apply(e *journalv1.Entry) {
	c.Helper()
	if _, err := c.Engine.Do(c.Ctx, e); err != nil {
		c.Fatal(err)
	}
}

func (c *eventCluster) cancel(id string) {
	c.Helper()
	if _, err := c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: id, Reason: "enough"}); err != nil {
		c.Fatal(err)
	}
}

// list returns the events of a call, and its first response.
func (c *eventCluster) list(req *volleyv1.ListEventsRequest) (events []*volleyv1.Event, first *volleyv1.ListEventsResponse, err error) {
	for m, err := range client.New(c.Conn).Events(c.Ctx, req) {
		if err != nil {
			return nil, nil, errors.Unwrap(err)
		}
		if events = append(events, m.GetEvents()...); first == nil {
			first = m
		}
	}
	return events, first, nil
}

func eventTexts(events []*volleyv1.Event) string {
	var texts []string
	for _, e := range events {
		texts = append(texts, render.EventSubject(e)+" "+render.Enum(e.GetState()))
	}
	return strings.Join(texts, ", ")
}

func TestListEvents(t *testing.T) {
	t.Parallel()
	c := newEventCluster(t, 100)
	c.submit(array("huge", 1e8))
	other := single("other")
	other.Queue = "gpu"
	c.submit(other)
	c.cancel("huge:5")
	c.cancel("huge")
	all, _, err := c.list(&volleyv1.ListEventsRequest{})
	if err != nil || len(all) != 7 {
		t.Fatalf("%v, %v", all, err)
	}
	if e := all[6]; e.GetCounts().GetFailed() != 1e8 || e.GetStatusReason() != "enough" || e.GetJobName() != "huge" || !e.GetCancelled() || all[0].GetCancelled() {
		t.Errorf("the first event is %v, the last %v", all[0], e)
	}
	failed := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}
	for want, req := range map[string]*volleyv1.ListEventsRequest{
		"1 RUNNABLE, 1:0-99999999 RUNNABLE, 2 RUNNABLE, 1:5 FAILED, 1:0-4 FAILED, 1:6-99999999 FAILED, 1 FAILED": {},

		"2 RUNNABLE":                       {Queue: "gpu"},
		"1 RUNNABLE, 1 FAILED":             {JobId: "huge", JobsOnly: true, Follow: true},
		"1:7 RUNNABLE, 1:7 FAILED":         {JobId: "huge:7", Follow: true},
		"1 FAILED":                         {States: failed, JobsOnly: true},
		"1:6-99999999 FAILED, 1 FAILED":    {After: all[4].GetId() + "-4"},
		"1:5001-99999999 FAILED, 1 FAILED": {After: all[5].GetId() + "-5000"},
		"":                                 {Since: all[6].GetTime() + 1},
	} {
		if events, _, err := c.list(req); err != nil || eventTexts(events) != want {
			t.Errorf("%v: got %q, %v; want %q", req, eventTexts(events), err, want)
		}
	}
	for _, tt := range []struct {
		req  *volleyv1.ListEventsRequest
		code codes.Code
		text string
	}{
		{&volleyv1.ListEventsRequest{JobId: "9"}, codes.NotFound, `no job "9"`},
		{&volleyv1.ListEventsRequest{JobId: "2:1"}, codes.NotFound, "there is no"},
		{&volleyv1.ListEventsRequest{After: "1.2"}, codes.InvalidArgument, `after "1.2" is not the id of an event`},
		{&volleyv1.ListEventsRequest{After: "9999-1"}, codes.InvalidArgument, "another cluster"},
		{&volleyv1.ListEventsRequest{Since: -1}, codes.InvalidArgument, "since -1"},
		{&volleyv1.ListEventsRequest{States: []volleyv1.JobState{99}}, codes.InvalidArgument, "states has 99"},
	} {
		_, _, err := c.list(tt.req)
		wantStatus(t, err, tt.code, tt.text)
	}
}

// TestEventsOfPurgedJobs: they keep their job's name, and stay hidden from strangers.
func TestEventsOfPurgedJobs(t *testing.T) {
	t.Parallel()
	c := newEventCluster(t, 4)
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, User: "ann", Spec: single("hers")}}})
	c.cancel("1")
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{1}}}})
	for user, reason := range map[string]string{"ann": "enough", "sam": ""} {
		r, err := newEventReader(c.engine, c.log, request.Caller{User: user, Role: pki.Submitter, Certified: true}, &volleyv1.ListEventsRequest{JobId: "1"})
		if err == nil {
			err = r.resolveRequest(c.Ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
		m, _, err := r.nextResponse(c.Ctx)
		if err != nil || eventTexts(m.GetEvents()) != "1 RUNNABLE, 1 FAILED" {
			t.Fatalf("%s: %v, %v", user, m, err)
		}
		if e := m.GetEvents()[1]; e.GetJobName() != "hers" || e.GetStatusReason() != reason || e.GetHidden() != (reason == "") {
			t.Errorf("%s sees %v", user, e)
		}
	}
	for range 4 {
		c.submit(single("later"))
	}
	_, _, err := c.list(&volleyv1.ListEventsRequest{JobId: "1"})
	wantStatus(t, err, codes.NotFound)
}

func TestEventsThatAreGone(t *testing.T) {
	t.Parallel()
	c := newEventCluster(t, 3)
	c.submit(single("first"))
	slow, err := newEventReader(c.engine, c.log, request.Caller{}, &volleyv1.ListEventsRequest{Follow: true})
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := slow.nextResponse(c.Ctx)
	if err != nil || m.GetMissingUntil() != 0 {
		t.Fatalf("%v, %v", m, err)
	}
	for range 4 {
		c.submit(single("later"))
	}
	_, _, err = slow.nextResponse(c.Ctx)
	wantStatus(t, err, codes.OutOfRange, "too slow")
	for _, last := range client.New(c.Conn).Events(c.Ctx, &volleyv1.ListEventsRequest{After: m.GetPosition()}) {
		err = last
	}
	if !client.EventsGone(err) || !strings.Contains(err.Error(), "events after "+m.GetPosition()+" are no longer kept") {
		t.Errorf("resuming: %v", err)
	}
	if events, first, err := c.list(&volleyv1.ListEventsRequest{}); err != nil || first.GetMissingUntil() == 0 || eventTexts(events) != "3 RUNNABLE, 4 RUNNABLE, 5 RUNNABLE" {
		t.Errorf("what is left: %v, %v", first, err)
	}
}

func TestFollowEvents(t *testing.T) {
	t.Parallel()
	c := newEventCluster(t, 100)
	follow := func(job string) func() (*volleyv1.ListEventsResponse, error, bool) {
		ctx, cancel := context.WithCancel(c.Ctx)
		next, stop := iter.Pull2(client.New(c.Conn).Events(ctx, &volleyv1.ListEventsRequest{JobId: job, Follow: true}))
		t.Cleanup(func() { cancel(); stop() })
		if _, err, _ := next(); err != nil {
			t.Fatal(err)
		}
		return next
	}
	rest := func(next func() (*volleyv1.ListEventsResponse, error, bool)) (events []*volleyv1.Event, last error) {
		for m, err, ok := next(); ok; m, err, ok = next() {
			events, last = append(events, m.GetEvents()...), err
		}
		return events, last
	}
	c.submit(array("j", 3))
	ofTask, ofJob, ofAll := follow("j:1"), follow("j"), follow("")
	c.submit(single("j"))
	c.cancel("1:1")
	if events, err := rest(ofTask); err != nil || eventTexts(events) != "1:1 FAILED" {
		t.Errorf("following a task: %v, %v", events, err)
	}
	c.cancel("1")
	events, err := rest(ofJob)
	if diff := cmp.Diff("1:1 FAILED, 1:0 FAILED, 1:2 FAILED, 1 FAILED", eventTexts(events)); err != nil || diff != "" {
		t.Errorf("following a job: %v (-want +got):\n%s", err, diff)
	}
	c.api.Reset()
	if _, err := rest(ofAll); client.Kind(err) != client.Unreachable {
		t.Errorf("after the loss of leadership: %v", err)
	}
}
