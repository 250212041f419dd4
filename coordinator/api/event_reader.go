// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/eventlog"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// eventReader turns the event log into the responses of one call of ListEvents.
type eventReader struct {
	engine  Engine
	secrets *secret.Keeper
	log     *eventlog.Log
	who     request.Caller
	req     *volleyv1.ListEventsRequest

	// query is that of the next page. Its Until is set once the end of the call is known.
	query eventlog.Query
	// task is a position, and set if the request names one task of an array or a multi-node job.
	task *uint64
	// first has the fields of the first response; nil once that is made.
	first *volleyv1.ListEventsResponse
	// earliest is the time before which no event can match, in Unix milliseconds.
	earliest int64
	buffer   []eventlog.Entry
}

func newEventReader(e Engine, log *eventlog.Log, who request.Caller, req *volleyv1.ListEventsRequest) (*eventReader, error) {
	r := &eventReader{engine: e, log: log, who: who, req: req, query: eventlog.Query{Since: req.GetSince()}, first: &volleyv1.ListEventsResponse{}, earliest: req.GetSince()}
	if req.GetSince() < 0 {
		return nil, request.Invalid("since %d is negative", req.GetSince())
	}
	for _, s := range req.GetStates() {
		if s < volleyv1.JobState_JOB_STATE_SUBMITTED || s > volleyv1.JobState_JOB_STATE_FAILED {
			return nil, request.Invalid("states has %d, which is no state of a job", s)
		}
	}
	if req.GetAfter() != "" {
		after, ok := eventlog.ParsePosition(req.GetAfter())
		if !ok {
			return nil, request.Invalid("after %q is not the id of an event, such as 812-3 or 812-3-17", request.Clip(req.GetAfter()))
		}
		r.query.After = &after
	}
	return r, nil
}

// resolveRequest resolves the job and checks the position. Its view also makes sure that this coordinator leads, and
// so has all events that another has sent.
func (r *eventReader) resolveRequest(ctx context.Context) error {
	ended, err := r.resolveJob(ctx)
	if err != nil {
		return err
	}
	newest := r.log.Newest()
	if r.query.After != nil && r.query.After.Compare(newest) > 0 {
		return request.Invalid("after %q: there is no such event yet, the newest is before %v: is the id from another cluster?", r.req.GetAfter(), newest)
	}
	if ended || !r.req.GetFollow() {
		r.query.Until = &newest
	}
	return r.resolveTaskInAfter(ctx)
}

// resolveTaskInAfter replaces the own index in the id of a task's event by its position, which the log has.
func (r *eventReader) resolveTaskInAfter(ctx context.Context) error {
	if r.query.After == nil {
		return nil
	}
	index, isOfTask := r.query.After.Task()
	if !isOfTask {
		return nil
	}
	job := r.log.JobAt(*r.query.After)
	var indexes []*volleyv1.IndexRange
	err := r.engine.View(ctx, func(st *state.State) {
		if j := st.Job(job); j != nil {
			indexes = j.Indexes()
		}
	})
	if summary := r.log.Purged(job); summary != nil {
		indexes = summary.Indexes()
	}
	position, ok := sharding.PositionOf(indexes, index)
	if !ok {
		return request.Invalid("after %q: job %d has no index %d", r.req.GetAfter(), job, index)
	}
	r.query.After = new(r.query.After.OfTask(position))
	return request.ToStatus(err)
}

func (r *eventReader) resolveJob(ctx context.Context) (ended bool, err error) {
	id := r.req.GetJobId()
	if id == "" {
		return false, request.ToStatus(r.engine.View(ctx, func(*state.State) {}))
	}
	err = request.ViewJob(ctx, r.engine, id, func(st *state.State, j *state.Job, task *uint64) {
		r.query.Job, r.first.JobId, r.earliest = j.ID, j.IDString(), max(r.earliest, j.Created)
		if task != nil && (j.Array || j.MultiNode() != nil) {
			r.task = task
			r.first.JobId = j.TaskID(*task)
		}
		ended = r.hasEnded(st)
	})
	if job, index, task, ok := state.ParseID(id); ok && status.Code(err) == codes.NotFound && r.log.Purged(job) != nil {
		if r.query.Job, r.first.JobId = job, id; task {
			position, exists := sharding.PositionOf(r.log.Purged(job).Indexes(), index)
			if !exists {
				return false, err
			}
			r.task = &position
		}
		return true, nil
	}
	return ended, err
}

// hasEnded reports whether the request names a job or task that has ended.
func (r *eventReader) hasEnded(st *state.State) bool {
	return r.query.Job != 0 && (&followCall{job: r.query.Job, task: r.task}).ended(st)
}

// nextResponse returns the next response, and whether another can be made at once.
func (r *eventReader) nextResponse(ctx context.Context) (response *volleyv1.ListEventsResponse, more bool, err error) {
	page, err := r.log.Read(r.query, r.buffer)
	if err != nil {
		return nil, false, r.goneError(page.DroppedUntil)
	}
	response, r.buffer = &volleyv1.ListEventsResponse{}, page.Entries
	if r.first != nil {
		if response, r.first = r.first, nil; r.query.After == nil && page.DroppedUntil >= r.earliest {
			response.MissingUntil = page.DroppedUntil
		}
	}
	r.query.After, response.Position = &page.Next, page.Next.String()

	mayHaveEnded := r.query.Until == nil && r.query.Job != 0 && len(page.Entries) > 0
	entries := r.selectEntries(page.Entries)
	if len(entries) == 0 && !mayHaveEnded {
		return response, page.More, nil
	}
	jobs, nodes, ended, err := r.lookUpJobsAndNodes(ctx, entries)
	if err != nil {
		return nil, false, err
	}
	for i := range entries {
		e := &entries[i]
		j := jobs[e.Job]
		if j == nil { // even the note of its purge was dropped meanwhile
			return nil, false, r.goneError(e.Time)
		}
		if r.req.GetQueue() == "" || j.Queue == r.req.GetQueue() {
			response.Events = append(response.Events, eventProto(e, j, nodes[e.Worker]))
		}
	}
	if ended && r.query.Until == nil {
		r.query.Until = new(r.log.Newest())
		return response, page.Next.Compare(*r.query.Until) < 0, nil
	}
	return response, page.More, nil
}

// selectEntries applies the filters that need nothing of the job, in place.
func (r *eventReader) selectEntries(entries []eventlog.Entry) []eventlog.Entry {
	selected, states := entries[:0], r.req.GetStates()
	for _, e := range entries {
		if e.Purged() != nil || r.req.GetJobsOnly() && e.Tasks.Count > 0 || len(states) > 0 && !slices.Contains(states, e.To()) {
			continue
		}
		if r.task != nil {
			if *r.task < e.Tasks.First || *r.task >= e.Tasks.End() {
				continue
			}
			e.Tasks = sharding.Run{First: *r.task, Count: 1}
		}
		selected = append(selected, e)
	}
	return selected
}

// lookUpJobsAndNodes returns the jobs of the entries and the names of their workers, and the result of hasEnded.
func (r *eventReader) lookUpJobsAndNodes(ctx context.Context, entries []eventlog.Entry) (jobs map[uint64]*eventJob, nodes map[uint32]string, ended bool, err error) {
	jobs, nodes = map[uint64]*eventJob{}, map[uint32]string{}
	for i := range entries {
		if e := &entries[i]; jobs[e.Job] == nil {
			jobs[e.Job] = &eventJob{id: request.FormatID(e.Job)}
		}
		nodes[entries[i].Worker] = ""
	}
	var purged []uint64
	var open bool
	err = r.engine.View(ctx, func(st *state.State) {
		for id, known := range jobs {
			if j := st.Job(id); j != nil {
				known.JobSummary, known.hidden = state.SummaryOf(j), r.who.AccessTo(st, j) == request.SeeJob
				known.mask = maskOfSpec(r.secrets, j.Spec)
			} else {
				purged = append(purged, id)
			}
		}
		for number := range nodes {
			if w := st.Worker(number); w != nil {
				nodes[number] = w.Name()
			}
		}
		ended, open = r.hasEnded(st), st.ShareSettings().Policy().GetOpen()
	})
	if err != nil {
		return nil, nil, false, request.ToStatus(err)
	}
	// Only now: the view may have seen a purge before it was durable.
	for _, id := range purged {
		summary := r.log.Purged(id)
		if summary == nil {
			delete(jobs, id)
			continue
		}
		j := &state.Job{User: summary.User, Spec: &volleyv1.JobSpec{Group: summary.Group, Shared: summary.Shared}}
		jobs[id].JobSummary, jobs[id].hidden = *summary, r.who.AccessUnder(open, j) == request.SeeJob
	}
	return jobs, nodes, ended, nil
}

// goneError says that events up to a time, in Unix milliseconds, were dropped before they were sent.
func (r *eventReader) goneError(until int64) error {
	what := "the reader is too slow: events that it has not read"
	if r.first != nil {
		what = "events after " + r.req.GetAfter()
	}
	return status.Errorf(codes.OutOfRange, "%s are no longer kept, up to %s: read the current states with `volley ls`, and follow from there",
		what, time.UnixMilli(until).UTC().Format(time.RFC3339))
}
