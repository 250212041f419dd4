// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/rpccode"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/credential"
	"github.com/volley-batch/volley/internal/secret"
	"github.com/volley-batch/volley/internal/text"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Engine is what the API needs of the engine.
type Engine interface {
	Do(ctx context.Context, e *journalv1.Entry) (state.Result, error)
	View(ctx context.Context, f func(*state.State)) error
	ViewLocal(ctx context.Context, f func(*state.State)) error
	// CheckSpace returns an error if the disk has no room for new work.
	CheckSpace() error
}

// Peers gives access to the blobs of the other coordinators.
type Peers interface {
	// Fetch downloads a blob that this coordinator lacks. It returns
	// blob.ErrNotFound if no peer that answered has it.
	Fetch(ctx context.Context, digest []byte) error
	// Replicate returns once a majority of the coordinators has each of the
	// blobs. This coordinator must have all of them.
	Spread(ctx context.Context, digests [][]byte) error
}

// Workers is what the API needs of the worker sessions.
type Workers interface {
	LastHeard(worker uint32) (connected bool, at time.Time)
	Activity(worker uint32) dispatch.Activity
	// Disk returns the disk shortage that keeps a worker from starting tasks, or
	// nil.
	Disk(worker uint32) *volleyv1.DiskShortage
	Task(worker uint32, task dispatch.TaskRef) dispatch.TaskActivity
	// Preempt tells a worker that its machine will be reclaimed. It returns false
	// if the worker is not connected.
	Preempt(worker uint32, in time.Duration) bool
	// NotReady returns the workers that a multi-node job is waiting for to start.
	NotReady(job uint64) []uint32
	ReadLog(ctx context.Context, worker uint32, req *volleyv1.LogRequest, send func([]byte) error) error
	// OutputStores returns the workers that can read the logs that other workers
	// uploaded to an object store.
	OutputStores(except uint32) []uint32
}

// Config of a Server.
type Config struct {
	Engine  Engine
	Workers Workers
	Blobs   *blob.Store
	Version string
	// Peers is nil for a single coordinator.
	Peers Peers
	// Info adds the fields of GetServerInfo that only the coordinator's server
	// knows. May be nil.
	Info func(*volleyv1.GetServerInfoResponse)
	// Gossip adds the gossip view of the nodes to the response of ListNodes. May
	// be nil.
	Gossip func(*volleyv1.ListNodesResponse)
	// User identifies the caller. By default it trusts the name that the caller
	// sends.
	User func(ctx context.Context) (string, error)
	// Permits grants permits and reports the live usage of limits. May be nil.
	Permits Permits
	// Secrets encrypts the secrets of jobs. If it is nil, jobs with secrets are
	// rejected.
	Secrets *secret.Keeper
}

// Server assembles the gRPC services for clients. It is safe for concurrent
// use.
type Server struct {
	Blobs   *BlobService
	Outputs *OutputStore
	Watches *WatchService

	jobs    jobService
	cluster *clusterService
	nodes   *nodeService
	queues  *queueService
	limits  *limitService

	hub    *hub
	points *pointCache
}

// jobService implements JobService, with one type for each group of calls.
type jobService struct {
	// Not the Unimplemented type, whose methods would collide with those below.
	// A call that none of them implements is a compile error.
	volleyv1.UnsafeJobServiceServer

	*submitter
	*jobController
	*jobDescriber
	*jobLister
	*resultLister
	*explainer
	*logService
	*WatchService
}

// New returns a server for the given engine and workers.
func New(c Config) *Server {
	if c.User == nil {
		c.User = credential.User
	}
	var (
		started   = time.Now()
		hub       = newHub(c.Engine)
		points    = newPointCache()
		followers = newFollowers()
		blobs     = &BlobService{engine: c.Engine, store: c.Blobs, peers: c.Peers}
		outputs   = &OutputStore{engine: c.Engine, blobs: blobs}
		watches   = &WatchService{engine: c.Engine, hub: hub, followers: followers}
		fetcher   = &logFetcher{workers: c.Workers, started: started}
		planner   = &planner{engine: c.Engine, points: points, slots: make(chan struct{}, maxPlanning)}
	)
	return &Server{
		Blobs: blobs, Outputs: outputs, Watches: watches, hub: hub, points: points,
		jobs: jobService{
			submitter:     &submitter{engine: c.Engine, planner: planner, blobs: blobs, outputs: outputs, secrets: c.Secrets, user: c.User},
			jobController: &jobController{engine: c.Engine},
			jobDescriber:  &jobDescriber{engine: c.Engine, workers: c.Workers, points: points, outputs: outputs, logs: fetcher},
			jobLister:     &jobLister{engine: c.Engine, user: c.User},
			resultLister:  &resultLister{engine: c.Engine, points: points, outputs: outputs},
			explainer:     &explainer{engine: c.Engine, workers: c.Workers, permits: c.Permits},
			logService:    &logService{engine: c.Engine, hub: hub, followers: followers, fetcher: fetcher},
			WatchService:  watches,
		},
		cluster: &clusterService{engine: c.Engine, workers: c.Workers, version: c.Version, started: started, info: c.Info, gossip: c.Gossip},
		nodes:   &nodeService{engine: c.Engine, workers: c.Workers},
		queues:  &queueService{engine: c.Engine},
		limits:  &limitService{engine: c.Engine, permits: c.Permits, user: c.User},
	}
}

// Register adds the services to a gRPC server.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	volleyv1.RegisterJobServiceServer(r, &s.jobs)
	volleyv1.RegisterClusterServiceServer(r, s.cluster)
	volleyv1.RegisterBlobServiceServer(r, s.Blobs)
	volleyv1.RegisterNodeServiceServer(r, s.nodes)
	volleyv1.RegisterQueueServiceServer(r, s.queues)
	volleyv1.RegisterLimitServiceServer(r, s.limits)
}

// Release passes the effects of a durable batch to the watchers of jobs, see
// engine.Release.
func (s *Server) Release(_ *state.State, effects []state.Effect) { s.hub.release(effects) }

// Reset ends all watches and drops cached points. Call it on loss of
// leadership: the next state may have other jobs under the same numbers. It
// does not block.
func (s *Server) Reset() {
	s.hub.reset(toStatus(engine.ErrNotLeader))
	s.points.clear()
}

// Close ends all watches. It does not wait for their calls to return.
func (s *Server) Close() { s.hub.close() }

// toStatus maps an error to a gRPC status, for all services of this package.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	code := rpccode.Of(err)
	switch {
	case errors.Is(err, blob.ErrNotFound):
		code = codes.NotFound
	case errors.Is(err, blob.ErrDigest), errors.Is(err, blob.ErrTooLarge):
		code = codes.InvalidArgument
	case errors.Is(err, blob.ErrPeers):
		code = codes.Unavailable
	}
	text := err.Error()
	if code == codes.InvalidArgument {
		// Drop the operation and "invalid", which the caller knows. The text then
		// begins with the field, which the client looks up in the job file.
		text = strings.Replace(strings.TrimPrefix(text, "submit: "), state.ErrInvalid.Error()+": ", "", 1)
	}
	return status.Error(code, text)
}

func notFound(id string) error {
	return status.Errorf(codes.NotFound, "there is no job %q", clip(id))
}

// clip truncates user input that is quoted in an error.
func clip(s string) string { return text.Clip(s, 200) }

func formatID(job uint64) string { return strconv.FormatUint(job, 10) }

// viewJob runs f in a view with the job, and the task if any, that id names. If
// it returns an error, f may or may not have run.
func viewJob(ctx context.Context, eng Engine, id string, f func(st *state.State, j *state.Job, task *uint64)) error {
	var err error
	verr := eng.View(ctx, func(st *state.State) {
		job, index, task, ok := lookup(st, id)
		if !ok {
			err = notFound(id)
			return
		}
		j := st.Job(job)
		if !task {
			f(st, j, nil)
			return
		}
		if index >= j.Size {
			err = status.Errorf(codes.NotFound, "job %d has %s: there is no %s %d", job, tasksOf(j), taskNoun(j), index)
			return
		}
		if j.Spec.GetMultiNode() == nil && strings.Contains(id, "#") {
			err = status.Errorf(codes.NotFound, "job %d is no multi-node job, so it has no ranks: its tasks are %d:0, %d:1, …", job, job, job)
			return
		}
		f(st, j, &index)
	})
	if verr != nil {
		return toStatus(verr)
	}
	return err
}

// viewWholeJob is viewJob for calls that do not accept the id of a single task.
func viewWholeJob(ctx context.Context, eng Engine, id string, f func(st *state.State, j *state.Job)) error {
	var refused error
	err := viewJob(ctx, eng, id, func(st *state.State, j *state.Job, task *uint64) {
		if task != nil {
			refused = status.Errorf(codes.InvalidArgument, "job_id %q names one %s: name the job, %s", clip(id), oneOf(j), j.IDString())
			return
		}
		f(st, j)
	})
	if err != nil {
		return err
	}
	return refused
}

// viewJobByNumber is viewWholeJob for a job that was looked up earlier: its
// name may refer to a newer job by now.
func byNumber(ctx context.Context, eng Engine, job uint64, f func(st *state.State, j *state.Job)) error {
	return viewWholeJob(ctx, eng, formatID(job), f)
}

// indexNoun returns "rank" or "index", for error messages.
func taskNoun(j *state.Job) string {
	if j.Spec.GetMultiNode() != nil {
		return "rank"
	}
	return "index"
}

// taskNoun returns "rank" or "task", for error messages.
func oneOf(j *state.Job) string {
	if j.Spec.GetMultiNode() != nil {
		return "rank"
	}
	return "task"
}

// describeTasks says which tasks the job has, for error messages.
func tasksOf(j *state.Job) string {
	switch {
	case j.Spec.GetMultiNode() != nil && j.Size > 1:
		return fmt.Sprintf("the ranks 0 to %d", j.Size-1)
	case j.Size == 1:
		return "1 task, 0"
	}
	return fmt.Sprintf("%d tasks", j.Size)
}

// indexedID returns the id of a task, "17:3", or of a rank, "17#3".
func childID(j *state.Job, index uint64) string {
	sep := ":"
	if j.Spec.GetMultiNode() != nil {
		sep = "#"
	}
	return j.IDString() + sep + strconv.FormatUint(index, 10)
}

// lookupJob resolves id, id:index, name or name:index. A name means the newest
// job of that name. Ranks are written with '#'.
func lookup(st *state.State, id string) (job, index uint64, task, ok bool) {
	if job, index, task, ok := state.ParseID(id); ok && st.Job(job) != nil {
		return job, index, task, true
	}
	name, tail := id, ""
	if at := strings.IndexAny(id, ":#"); at >= 0 {
		name, tail, task = id[:at], id[at+1:], true
	}
	ids := st.JobsNamed(name)
	if len(ids) == 0 {
		return 0, 0, false, false
	}
	job = ids[len(ids)-1]
	if task {
		if _, index, _, ok = state.ParseID(formatID(job) + ":" + tail); !ok {
			return 0, 0, false, false
		}
	}
	return job, index, task, true
}

// submitter validates new jobs and writes them to the journal.
type submitter struct {
	engine  Engine
	planner *planner
	blobs   *BlobService
	outputs *OutputStore
	secrets *secret.Keeper // may be nil
	user    func(ctx context.Context) (string, error)
}

// planner compares a new job with the earlier jobs of its name, to reuse their
// results and checkpoints.
type planner struct {
	engine Engine
	points *pointCache
	// slots is a semaphore for the comparisons in progress.
	slots chan struct{}
}

// BlobService stores and serves the files of jobs, and removes those that no
// job references.
type BlobService struct {
	volleyv1.UnimplementedBlobServiceServer

	engine Engine
	store  *blob.Store
	peers  Peers // nil for a single coordinator
}

// OutputStore moves the results that tasks report from the state into blobs,
// and reads them back.
type OutputStore struct {
	engine Engine
	blobs  *BlobService
}

// jobController cancels, terminates, reruns and deletes jobs.
type jobController struct {
	engine Engine
}

// jobLister serves ListJobs.
type jobLister struct {
	engine Engine
	user   func(ctx context.Context) (string, error)
}

// jobDescriber serves DescribeJobs.
type jobDescriber struct {
	engine  Engine
	workers Workers
	points  *pointCache
	outputs *OutputStore
	logs    *logFetcher
}

// explainer serves ExplainJob. It adds to the scheduler's explanation what is
// not in the state: waits for permits, idle GPUs, full disks and unreachable
// checkpoint stores.
type explainer struct {
	engine  Engine
	workers Workers
	permits Permits // may be nil
}

// resultLister lists the tasks of a job with their results.
type resultLister struct {
	engine  Engine
	points  *pointCache
	outputs *OutputStore
}

// WatchService serves WatchJob, and knows which jobs clients are following.
type WatchService struct {
	engine    Engine
	hub       *hub
	followers *followers
}

// logService serves the standard output and error of tasks. It locates their
// attempts in the state and leaves the transfer to a logFetcher.
type logService struct {
	engine    Engine
	hub       *hub
	followers *followers
	fetcher   *logFetcher
}

// logFetcher reads the logs of attempts from workers.
type logFetcher struct {
	workers Workers
	// started is when the coordinator started, see reconnectGrace.
	started time.Time
}

// clusterService serves the read-only calls about the cluster: nodes, devices,
// running tasks and the server itself.
type clusterService struct {
	volleyv1.UnimplementedClusterServiceServer

	engine  Engine
	workers Workers
	version string
	started time.Time
	// info and gossip may be nil, see Config.
	info   func(*volleyv1.GetServerInfoResponse)
	gossip func(*volleyv1.ListNodesResponse)
}

// nodeService drains, resumes, preempts and removes nodes, and cordons devices.
type nodeService struct {
	volleyv1.UnimplementedNodeServiceServer

	engine  Engine
	workers Workers
}

// queueService manages the settings of queues.
type queueService struct {
	volleyv1.UnimplementedQueueServiceServer

	engine Engine
}

// limitService manages limits and serves permits to programs outside jobs.
type limitService struct {
	volleyv1.UnimplementedLimitServiceServer

	engine  Engine
	permits Permits // may be nil
	user    func(ctx context.Context) (string, error)
}
