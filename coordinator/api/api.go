// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	// CheckSpace says whether the disk has room for new work.
	CheckSpace() error
}

// Peers has the blobs of the other coordinators.
type Peers interface {
	// Fetch gets a blob that this coordinator lacks; blob.ErrNotFound: none of
	// those that answered has it.
	Fetch(ctx context.Context, digest []byte) error
	// Spread returns when a majority of the coordinators has each of the blobs,
	// all of which this one has.
	Spread(ctx context.Context, digests [][]byte) error
}

// Workers is what the API needs of the sessions of workers.
type Workers interface {
	LastHeard(worker uint32) (connected bool, at time.Time)
	Activity(worker uint32) dispatch.Activity
	// Disk is why a worker starts no task; nil: there is room.
	Disk(worker uint32) *volleyv1.DiskShortage
	Task(worker uint32, task dispatch.TaskRef) dispatch.TaskActivity
	// Preempt tells a worker that its machine goes; false: it is not connected.
	Preempt(worker uint32, in time.Duration) bool
	// NotReady are the workers that a multi-node job waits for at its start.
	NotReady(job uint64) []uint32
	ReadLog(ctx context.Context, worker uint32, req *volleyv1.LogRequest, send func([]byte) error) error
	// OutputStores are workers that can read what others have left in a store.
	OutputStores(except uint32) []uint32
}

// Config of a Server.
type Config struct {
	Engine  Engine
	Workers Workers
	Blobs   *blob.Store
	Version string
	Logger  *slog.Logger
	// Peers is nil where the coordinator is alone.
	Peers Peers
	// Info adds to the answer of GetServerInfo what only the server knows. May
	// be nil.
	Info func(*volleyv1.GetServerInfoResponse)
	// Gossip adds to the answer of ListNodes what gossip sees. May be nil.
	Gossip func(*volleyv1.ListNodesResponse)
	// User says who calls. Default: who the caller says to be.
	User func(ctx context.Context) (string, error)
	// Permits adds to the answer of ListLimits what happens under them. May be nil.
	Permits Permits
	// Secrets encrypts the secrets of jobs. Nil: jobs with secrets are refused.
	Secrets *secret.Keeper
}

// Server implements JobService, ClusterService and BlobService. It is safe for
// concurrent use.
type Server struct {
	volleyv1.UnimplementedJobServiceServer
	volleyv1.UnimplementedClusterServiceServer
	volleyv1.UnimplementedBlobServiceServer
	volleyv1.UnimplementedNodeServiceServer
	volleyv1.UnimplementedQueueServiceServer
	volleyv1.UnimplementedLimitServiceServer

	engine  Engine
	workers Workers
	blobs   *blob.Store
	peers   Peers
	version string
	info    func(*volleyv1.GetServerInfoResponse)
	gossip  func(*volleyv1.ListNodesResponse)
	permits Permits
	secrets *secret.Keeper
	user    func(ctx context.Context) (string, error)
	log     *slog.Logger
	started time.Time
	hub     *hub
	points  *pointCache
	// followers are the calls that follow jobs.
	followers *followers
	// planning has a token for each comparison with earlier jobs under way.
	planning chan struct{}
}

// New makes a server.
func New(c Config) *Server {
	if c.User == nil {
		c.User = credential.User
	}
	return &Server{
		engine: c.Engine, workers: c.Workers, blobs: c.Blobs, peers: c.Peers, version: c.Version, info: c.Info, gossip: c.Gossip, permits: c.Permits, secrets: c.Secrets, user: c.User, log: c.Logger,
		started: time.Now(), hub: newHub(c.Engine), points: newPointCache(), followers: newFollowers(), planning: make(chan struct{}, maxPlanning),
	}
}

// Register adds the services to a gRPC server.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	volleyv1.RegisterJobServiceServer(r, s)
	volleyv1.RegisterClusterServiceServer(r, s)
	volleyv1.RegisterBlobServiceServer(r, s)
	volleyv1.RegisterNodeServiceServer(r, s)
	volleyv1.RegisterQueueServiceServer(r, s)
	volleyv1.RegisterLimitServiceServer(r, s)
}

// Release takes the effects of a durable batch, see engine.Release.
func (s *Server) Release(_ *state.State, effects []state.Effect) { s.hub.release(effects) }

// Reset ends all watches and forgets what was computed, because this
// coordinator leads no longer: its next state may have other jobs under the
// same numbers. It does not block.
func (s *Server) Reset() {
	s.hub.reset(toStatus(engine.ErrNotLeader))
	s.points.clear()
}

// Close ends all watches. It does not wait for their calls to return.
func (s *Server) Close() { s.hub.close() }

// toStatus maps what went wrong to a gRPC status, once for the whole service.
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
		// The caller knows what it called, and the code says that it is
		// invalid: the text begins with the field, which the client looks up in
		// the job file.
		text = strings.Replace(strings.TrimPrefix(text, "submit: "), state.ErrInvalid.Error()+": ", "", 1)
	}
	return status.Error(code, text)
}

func notFound(id string) error {
	return status.Errorf(codes.NotFound, "there is no job %q", clip(id))
}

// clip keeps errors short whatever the input.
func clip(s string) string { return text.Clip(s, 200) }

func formatID(job uint64) string { return strconv.FormatUint(job, 10) }

// viewJob runs f in a view with the job (and task) that an id names. When it
// returns an error, f may have run or not.
func (s *Server) viewJob(ctx context.Context, id string, f func(st *state.State, j *state.Job, task *uint64)) error {
	var err error
	verr := s.engine.View(ctx, func(st *state.State) {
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
func (s *Server) viewWholeJob(ctx context.Context, id string, f func(st *state.State, j *state.Job)) error {
	var refused error
	err := s.viewJob(ctx, id, func(st *state.State, j *state.Job, task *uint64) {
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

// byNumber is whole for a job that was looked up before: a name may mean
// another job by now.
func (s *Server) byNumber(ctx context.Context, job uint64, f func(st *state.State, j *state.Job)) error {
	return s.viewWholeJob(ctx, formatID(job), f)
}

// taskNoun is what the number of a task is called.
func taskNoun(j *state.Job) string {
	if j.Spec.GetMultiNode() != nil {
		return "rank"
	}
	return "index"
}

// oneOf is what a task is called.
func oneOf(j *state.Job) string {
	if j.Spec.GetMultiNode() != nil {
		return "rank"
	}
	return "task"
}

// tasksOf says which tasks the job has.
func tasksOf(j *state.Job) string {
	switch {
	case j.Spec.GetMultiNode() != nil && j.Size > 1:
		return fmt.Sprintf("the ranks 0 to %d", j.Size-1)
	case j.Size == 1:
		return "1 task, 0"
	}
	return fmt.Sprintf("%d tasks", j.Size)
}

// childID names a task: "17:3", of a multi-node job "17#3".
func childID(j *state.Job, index uint64) string {
	sep := ":"
	if j.Spec.GetMultiNode() != nil {
		sep = "#"
	}
	return j.IDString() + sep + strconv.FormatUint(index, 10)
}

// lookup finds a job by id, id:index, name or name:index (the newest of it);
// ranks are written with '#'.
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
