// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/eventlog"
	"github.com/volley-batch/volley/coordinator/internal/answerstore"
	"github.com/volley-batch/volley/coordinator/internal/filesweep"
	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/grower"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/notify"
	"github.com/volley-batch/volley/coordinator/internal/notify/channel"
	"github.com/volley-batch/volley/coordinator/internal/outputloss"
	"github.com/volley-batch/volley/coordinator/internal/planner"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/scaler"
	"github.com/volley-batch/volley/coordinator/internal/schedules"
	"github.com/volley-batch/volley/coordinator/internal/taskusage"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/poolstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Engine is what the API needs of the engine.
type Engine = request.Engine

// Peers gives access to the blobs of the other coordinators.
type Peers interface {
	// Fetch downloads a blob that this coordinator lacks. It returns
	// blob.ErrNotFound if no peer that answered has it.
	Fetch(ctx context.Context, digest []byte) error
	// Replicate returns once a majority of the coordinators has each of the
	// blobs. This coordinator must have all of them.
	Replicate(ctx context.Context, digests [][]byte) error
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

// StoredLogs reads the logs that workers have uploaded, without a worker.
type StoredLogs interface {
	// ReadLog answers a request with a node_id as Workers.ReadLog does. dir is that node's label
	// builtin.StoreLabel, or empty. The error is errors.ErrUnsupported if no store is known.
	ReadLog(ctx context.Context, cluster, dir string, req *volleyv1.LogRequest, send func([]byte) error) error
}

// Config of a Server.
type Config struct {
	Engine  Engine
	Workers Workers
	Images  *dispatch.Images
	Blobs   *blob.Store
	Version string
	// Histories has the metrics of running tasks. May be nil.
	Histories *livehistory.Store
	// Waits says for what tasks wait on their workers. May be nil.
	Waits *taskwaits.Registry
	// StoredLogs may be nil.
	StoredLogs StoredLogs
	// OpenStore opens the object store for outputs. If it is nil, they are kept in Blobs.
	OpenStore func(context.Context) (objstore.Store, error)
	// LentDir, HostCacheDir and ServesOneUser are those of coordinator.Config.
	LentDir, HostCacheDir string
	ServesOneUser         bool
	// Events is the engine's log of events. If it is nil, EventService is not served.
	Events *eventlog.Log
	// LeadingSince returns when the coordinator last began to lead. If it is nil, its start counts.
	LeadingSince func() time.Time
	// AgeLimit is that of the engine. Without it, no job has Job.ages_at.
	AgeLimit engine.AgeLimit
	// Peers is nil for a single coordinator.
	Peers Peers
	// PeerConns returns the other coordinators. May be nil.
	PeerConns func() []blob.Peer
	// PoolStores may be nil.
	PoolStores *poolstore.Set
	// DataDir, WorkerFiles, Answers and LocalNode are for SpaceService. Each may be unset.
	DataDir     string
	WorkerFiles WorkerFiles
	Answers     *answerstore.Service
	LocalNode   LocalNode
	// Info adds the fields of GetServerInfo that only the coordinator's server
	// knows. May be nil.
	Info func(*volleyv1.GetServerInfoResponse)
	// Gossip adds the gossip view of the nodes to the response of ListNodes. May
	// be nil.
	Gossip func(*volleyv1.ListNodesResponse)
	// Health is for the list of problems.
	Health HealthSources
	// Permits grants permits and reports the live usage of limits. May be nil.
	Permits Permits
	// Secrets encrypts the secrets of jobs. If it is nil, jobs with secrets are
	// rejected.
	Secrets *secret.Keeper
	// AwsSpec makes the job of a schedule that is a rule of EventBridge. May be nil.
	AwsSpec schedules.AwsSpecFunc
	// HoldSchedules keeps schedules from firing. They can be changed, and run by hand.
	HoldSchedules bool
	// LeaveNotifications leaves those that earlier leaders have not delivered to a later one.
	LeaveNotifications bool
	// NotifyDir is where the commands of receivers run. Empty: in the working directory.
	NotifyDir string
	// AwsBodies makes the notifications in the format "aws".
	AwsBodies notify.AwsBodies
	// Scaler is for pools with a provider.
	Scaler scaler.Config
	// Log may be nil.
	Log *slog.Logger
}

// Server assembles the gRPC services for clients. It is safe for concurrent
// use.
type Server struct {
	Blobs   *BlobService
	Outputs *OutputStore
	Watches *WatchService
	Aws     *AwsCache

	Notifier *notify.Notifier
	Problems volleyv1.ProblemServiceServer

	jobs    jobService
	cluster *clusterService
	nodes   *nodeService
	queues  *queueService
	pools   *poolService
	shares  *shareService
	limits  *limitService
	images  *imageService
	outputs *outputService
	events  *eventService

	definitions *definitionService
	schedules   *scheduleService
	histories   *historyService
	tags        *tagService
	shells      *shellService
	space       *spaceService
	aws         *awsService

	hub    *hub
	points *points.Cache
	// drivers is a pointer because Server was released as a comparable type.
	drivers *[]driver
}

// driver is work that the leader does on its own, outside the engine's loop. See the methods of Server.
type driver interface {
	Resume(st *state.State)
	Release(st *state.State, effects []state.Effect)
	Reset()
	Close()
}

// jobService implements JobService and SubmitService, with one type for each group of calls.
type jobService struct {
	// Not the Unimplemented type, whose methods would collide with those below.
	// A call that none of them implements is a compile error.
	volleyv1.UnsafeJobServiceServer
	volleyv1.UnsafeSubmitServiceServer

	*submitter
	*jobController
	jobUpdater
	*jobRerunner
	*jobDescriber
	*jobLister
	*resultLister
	*explainer
	*logService
	*WatchService
}

// New returns a server for the given engine and workers.
func New(c Config) *Server {
	var (
		started   = time.Now()
		waits     = cmp.Or(c.Waits, taskwaits.New())
		hub       = newHub(c.Engine, c.Images, waits, c.AgeLimit)
		cache     = points.NewCache(c.Secrets)
		followers = newFollowers()
		awsCache  = &AwsCache{engine: c.Engine}
		blobs     = &BlobService{engine: c.Engine, store: c.Blobs, peers: c.Peers, receipts: uploadReceipts{c.Blobs, c.Peers, c.Secrets}, outputs: newOutputObjectStore(c), lender: bundle.Lender{Dir: c.LentDir}, hostCacheDir: c.HostCacheDir, trustsChecksums: c.ServesOneUser}
		outputs   = jobresults.NewOutputStore(c.Engine, blobs, c.Blobs, c.Peers)
		watches   = &WatchService{secrets: c.Secrets, engine: c.Engine, hub: hub, followers: followers}
		fetcher   = &logFetcher{workers: c.Workers, stored: c.StoredLogs, leadingSince: c.LeadingSince}
		awsJobs   = &awsJobCompleter{engine: c.Engine, cache: awsCache, secrets: c.Secrets}
		warnings  = warningReader{engine: c.Engine, waits: waits, permits: c.Permits, mayReadProjects: c.LocalNode != nil}
		explains  = &explainer{warnings: warnings, stacks: stackReader{c.Engine, fetcher}, secrets: c.Secrets, engine: c.Engine, workers: c.Workers, waits: waits, images: c.Images, permits: c.Permits}
		brief     = &briefDescriber{engine: c.Engine, workers: c.Workers, images: c.Images, explanations: &explanationCache{explain: explains.ExplainJob}}
	)
	if c.LeadingSince == nil {
		fetcher.leadingSince = func() time.Time { return started }
	}
	if c.PeerConns == nil {
		c.PeerConns = func() []blob.Peer { return nil }
	}
	blobs.claims, blobs.poolStores = filesweep.NewClaims(), c.PoolStores
	blobs.sweeper = filesweep.New(filesweep.Config{
		Engine: c.Engine, Claims: blobs.claims, Blobs: c.Blobs, Outputs: blobs.outputs, Pools: c.PoolStores, Peers: c.PeerConns,
		Referenced: blobs.referencedWithOutputs, Log: cmp.Or(c.Log, slog.New(slog.DiscardHandler)),
	})
	losses := &outputloss.Finder{Blobs: c.Blobs, Objects: blobs.outputs, Pools: c.PoolStores, Peers: c.PeerConns}
	plans := planner.New(c.Engine, cache, outputs, losses.FindLost)
	plans.Secrets = c.Secrets
	plans.Tasks = &taskReader{engine: c.Engine, fetcher: fetcher, blobs: blobs, local: c.LocalNode}
	renewer := credentialRenewer{engine: c.Engine, secrets: c.Secrets}
	cache.FindRenewed = renewer.findRenewed
	c.Images.OnChange(hub.imagesChanged)
	waits.OnChange(hub.waitsChanged)
	results := &resultLister{secrets: c.Secrets, engine: c.Engine, workers: c.Workers, live: c.Histories, points: cache, outputs: outputs}
	s := &Server{
		Blobs: blobs, Outputs: &OutputStore{outputs, blobs}, Watches: watches, Aws: awsCache, hub: hub, points: cache,
		jobs: jobService{
			submitter:     &submitter{engine: c.Engine, workers: c.Workers, planner: plans, blobs: blobs, outputs: outputs, secrets: c.Secrets, aws: awsJobs},
			jobUpdater:    jobUpdater{engine: c.Engine, renewer: renewer},
			jobController: &jobController{engine: c.Engine, blobs: blobs, workerFiles: c.WorkerFiles},
			jobDescriber:  &jobDescriber{warnings: warnings, secrets: c.Secrets, engine: c.Engine, workers: c.Workers, live: c.Histories, waits: waits, images: c.Images, points: cache, outputs: outputs, logs: fetcher, brief: brief, results: results, ageLimit: c.AgeLimit},
			jobLister:     &jobLister{secrets: c.Secrets, engine: c.Engine, waits: waits, images: c.Images, ageLimit: c.AgeLimit},
			resultLister:  results,
			explainer:     explains,
			logService:    &logService{secrets: c.Secrets, engine: c.Engine, hub: hub, followers: followers, fetcher: fetcher},
			WatchService:  watches,
		},
		cluster: &clusterService{silences: &waits.Silences, engine: c.Engine, workers: c.Workers, live: c.Histories, version: c.Version, started: started, info: c.Info, gossip: c.Gossip},
		nodes:   &nodeService{engine: c.Engine, workers: c.Workers},
		images:  &imageService{engine: c.Engine, blobs: blobs, nodes: c.Images},
		aws:     newAwsService(c, awsCache),
		outputs: &outputService{engine: c.Engine, blobs: blobs},
		queues:  &queueService{engine: c.Engine, history: &queueHistory{engine: c.Engine}},
		pools:   &poolService{engine: c.Engine, scaler: scaler.New(c.Engine, c.Scaler)},
		shares:  &shareService{engine: c.Engine},
		events:  &eventService{secrets: c.Secrets, engine: c.Engine, log: c.Events, followers: followers, closed: hub.closed, calls: map[*eventReader]context.CancelCauseFunc{}},
		tags:    &tagService{engine: c.Engine},
		shells:  &shellService{engine: c.Engine, workers: c.Workers},
		space:   &spaceService{engine: c.Engine, workers: c.Workers, blobs: blobs, peers: c.PeerConns, dataDir: c.DataDir, workerFiles: c.WorkerFiles, answers: c.Answers, localNode: c.LocalNode},
		limits:  &limitService{engine: c.Engine, permits: c.Permits},

		definitions: &definitionService{engine: c.Engine, blobs: blobs},
		histories:   &historyService{engine: c.Engine, points: cache, outputs: outputs, live: c.Histories, usage: &taskusage.Recorder{}},
	}
	s.jobs.flows = flows.Config{Engine: c.Engine, Submitter: s.jobs.submitter, Points: cache, Outputs: outputs, Log: c.Log}
	problems := &problemService{engine: c.Engine, workers: c.Workers, waits: waits, limits: s.limits, version: c.Version, sources: c.Health}
	s.Problems = problems
	s.Notifier = notify.New(notify.Config{
		Engine: c.Engine, Send: channel.Workdir(c.NotifyDir).Send, ExplainJob: s.jobs.ExplainJob, ReadHealth: problems.readFacts, ReadTail: s.jobs.readTail,
		AddRankErrors: newRankErrorReader(&s.jobs).CompleteCause,
		AllWaitSince:  waits.AllWaitSince, UnusualSilence: waits.Silences.DescribeUnusual, AwsBodies: c.AwsBodies, Secrets: c.Secrets, Log: c.Log, LeaveBacklog: c.LeaveNotifications,
	})
	s.drivers = &[]driver{flows.NewDriver(s.jobs.flows), grower.New(c.Engine, cache, blobs), s.Notifier, s.pools.scaler, s.queues.history, blobs.sweeper}
	s.schedules = &scheduleService{engine: c.Engine, submitter: s.jobs.submitter, driver: schedules.New(c.Engine, s.jobs.submitter, c.AwsSpec), isHeld: c.HoldSchedules}
	s.jobs.jobRerunner = &jobRerunner{engine: c.Engine, scheduleDriver: s.schedules.driver}
	s.schedules.driver.LogErrorsTo(c.Log, "schedule")
	if !c.HoldSchedules {
		*s.drivers = append(*s.drivers, s.schedules.driver)
	}
	return s
}

// Points returns the cache of the points of jobs.
func (s *Server) Points() *points.Cache { return s.points }

// TaskUsage returns the recorder that the API reads. The caller runs it.
func (s *Server) TaskUsage() *taskusage.Recorder { return s.histories.usage }

// Register adds the services to a gRPC server.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	volleyv1.RegisterJobServiceServer(r, &s.jobs)
	volleyv1.RegisterSubmitServiceServer(r, &s.jobs)
	volleyv1.RegisterFlowServiceServer(r, &flowService{warnings: s.jobs.explainer.warnings, secrets: s.jobs.submitter.secrets, engine: s.jobs.flows.Engine})
	volleyv1.RegisterClusterServiceServer(r, s.cluster)
	volleyv1.RegisterProblemServiceServer(r, s.Problems)
	volleyv1.RegisterBlobServiceServer(r, s.Blobs)
	volleyv1.RegisterOutputServiceServer(r, s.outputs)
	volleyv1.RegisterPartServiceServer(r, &partService{engine: s.hub.engine, hub: s.hub, points: s.points, blobs: s.Blobs})
	volleyv1.RegisterUnitServiceServer(r, &unitService{engine: s.hub.engine, blobs: s.Blobs, outputs: s.jobs.submitter.outputs})
	volleyv1.RegisterNodeServiceServer(r, s.nodes)
	volleyv1.RegisterNotifyServiceServer(r, notify.Service{Notifier: s.Notifier})
	volleyv1.RegisterQueueServiceServer(r, s.queues)
	volleyv1.RegisterPoolServiceServer(r, s.pools)
	volleyv1.RegisterShareServiceServer(r, s.shares)
	volleyv1.RegisterLimitServiceServer(r, s.limits)
	volleyv1.RegisterImageServiceServer(r, s.images)
	if s.events.log != nil {
		volleyv1.RegisterEventServiceServer(r, s.events)
	}
	volleyv1.RegisterDefinitionServiceServer(r, s.definitions)
	volleyv1.RegisterScheduleServiceServer(r, s.schedules)
	volleyv1.RegisterHistoryServiceServer(r, s.histories)
	volleyv1.RegisterTagServiceServer(r, s.tags)
	volleyv1.RegisterShellServiceServer(r, s.shells)
	volleyv1.RegisterSpaceServiceServer(r, s.space)
	volleyv1.RegisterAwsServiceServer(r, s.aws)
}

// Release passes the effects of a durable batch to the watchers of jobs, see
// engine.Release.
func (s *Server) Release(st *state.State, effects []state.Effect) {
	s.Aws.release(effects)
	s.hub.release(effects)
	for _, d := range *s.drivers {
		d.Release(st, effects)
	}
}

// Resume continues the work of the previous leader. Call it in a view when leadership begins.
func (s *Server) Resume(st *state.State) {
	for _, d := range *s.drivers {
		d.Resume(st)
	}
}

// Reset ends all watches and drops cached points. Call it on loss of
// leadership: the next state may have other jobs under the same numbers. It
// does not block.
func (s *Server) Reset() {
	s.hub.reset(request.ToStatus(engine.ErrNotLeader))
	s.events.reset(request.ToStatus(engine.ErrNotLeader))
	for _, d := range *s.drivers {
		d.Reset()
	}
	s.points.Clear()
	s.Aws.drop()
	s.jobs.planner.DropCachedPlan()
}

// Close ends all watches. It does not wait for their calls to return.
func (s *Server) Close() {
	s.hub.close()
	for _, d := range *s.drivers {
		d.Close()
	}
	s.jobs.planner.DropCachedPlan()
}

// AddSecrets completes a response that comes from a receipt. The journal must not hold the secrets that it had.
func (s *Server) AddSecrets(ctx context.Context, response proto.Message) error {
	if created, isOfKey := response.(*volleyv1.CreateAwsKeyResponse); isOfKey {
		return s.aws.addSecretOfKey(ctx, created)
	}
	return nil
}
