// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/data/chunkstream"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxMessage bounds one message, in bytes. The largest is a JobSpec with a
// table of a million rows.
const maxMessage = 64 << 20 // the coordinator's limit, too

// Options says how to reach a coordinator.
type Options struct {
	// Addr is host:port, or "unix:" and the absolute path of a socket. Without an
	// Identity the host must be loopback, since the token is sent in the clear.
	// Separate several coordinators of one cluster with commas: each accepts
	// every call, and the next is tried when one is unavailable.
	Addr string

	// Identity is the directory with the key and certificate that Join wrote.
	// With it the connection uses TLS: the certificate identifies the caller, and
	// the coordinator is verified against the cluster's CA, whatever its host
	// name. Default: none.
	Identity string

	// Token authenticates to a coordinator on loopback if there is no Identity.
	// Default: the user's stored credential for Addr.
	Token string

	// RetryFor is how long an idempotent call waits for a coordinator that became
	// unavailable after Dial. If it is too short, a restart of the coordinator
	// breaks a watch. Negative: no retries. Default: 30 s.
	RetryFor time.Duration

	// DialFor is how long Dial waits for a coordinator that does not answer, for
	// example during a restart. Permanent errors are returned at once: an unknown
	// host, a wrong token, a rejected certificate. Default: no wait.
	DialFor time.Duration

	// Waiting is called once per outage, when a call or Dial has waited for the
	// coordinator for 1.5 s, with the reason and the time left. It may be called
	// from several goroutines. May be nil.
	Waiting func(why error, left time.Duration)

	// Dial makes the connections, for example through ssh. Addr is then only a name
	// for messages, and Token is required. May be nil.
	Dial func(context.Context) (net.Conn, error)

	// Also returns more addresses for KeepRenewed, which keeps running while
	// coordinators change their addresses. May be nil.
	Also func() []string
}

// Client calls the coordinators of one cluster.
type Client struct {
	conn         grpc.ClientConnInterface
	jobs         volleyv1.JobServiceClient
	cluster      volleyv1.ClusterServiceClient
	blobs        volleyv1.BlobServiceClient
	nodes        volleyv1.NodeServiceClient
	queues       volleyv1.QueueServiceClient
	pools        volleyv1.PoolServiceClient
	receivers    volleyv1.NotifyServiceClient
	shares       volleyv1.ShareServiceClient
	limits       volleyv1.LimitServiceClient
	images       volleyv1.ImageServiceClient
	outputs      volleyv1.OutputServiceClient
	definitions  volleyv1.DefinitionServiceClient
	schedules    volleyv1.ScheduleServiceClient
	tags         volleyv1.TagServiceClient
	space        volleyv1.SpaceServiceClient
	answers      volleyv1.AnswerServiceClient
	parts        volleyv1.PartServiceClient
	units        volleyv1.UnitServiceClient
	histories    volleyv1.HistoryServiceClient
	events       volleyv1.EventServiceClient
	aws          volleyv1.AwsServiceClient
	access       volleyv1.AuthServiceClient
	coordinators volleyv1.CoordinatorServiceClient
	// secure is set if the connection uses TLS.
	secure   bool
	addr     string
	retryFor time.Duration
	waiting  func(why error, left time.Duration)
	close    func() error
	// known are the addresses of the cluster's coordinators, as reported at Dial.
	known []string
	// sendsKeys is set by NewFollowing.
	sendsKeys bool
	// batcher is nil for a client from New, whose connection may need the context of each call.
	batcher *submitBatcher
}

// New returns a client for a connection that the caller owns. It does not
// block, and the client never retries.
func New(conn grpc.ClientConnInterface) *Client {
	c := &Client{}
	conn = retryConn{conn, c}
	c.conn = conn
	c.jobs = volleyv1.NewJobServiceClient(conn)
	c.cluster = volleyv1.NewClusterServiceClient(conn)
	c.blobs = volleyv1.NewBlobServiceClient(conn)
	c.nodes = volleyv1.NewNodeServiceClient(conn)
	c.queues = volleyv1.NewQueueServiceClient(conn)
	c.pools = volleyv1.NewPoolServiceClient(conn)
	c.receivers = volleyv1.NewNotifyServiceClient(conn)
	c.shares = volleyv1.NewShareServiceClient(conn)
	c.limits = volleyv1.NewLimitServiceClient(conn)
	c.images = volleyv1.NewImageServiceClient(conn)
	c.outputs = volleyv1.NewOutputServiceClient(conn)
	c.definitions = volleyv1.NewDefinitionServiceClient(conn)
	c.schedules = volleyv1.NewScheduleServiceClient(conn)
	c.tags = volleyv1.NewTagServiceClient(conn)
	c.parts = volleyv1.NewPartServiceClient(conn)
	c.units = volleyv1.NewUnitServiceClient(conn)
	c.space = volleyv1.NewSpaceServiceClient(conn)
	c.answers = volleyv1.NewAnswerServiceClient(conn)
	c.histories = volleyv1.NewHistoryServiceClient(conn)
	c.events = volleyv1.NewEventServiceClient(conn)
	c.aws = volleyv1.NewAwsServiceClient(conn)
	c.access = volleyv1.NewAuthServiceClient(conn)
	c.coordinators = volleyv1.NewCoordinatorServiceClient(conn)
	return c
}

// NewRetrying is New for a connection that can recover. The client repeats calls and resumes streams
// as with Options.RetryFor.
func NewRetrying(conn grpc.ClientConnInterface, retryFor time.Duration) *Client {
	c := New(conn)
	c.retryFor = retryFor
	return c
}

// NewFollowing is NewRetrying for a connection that leads to one standalone coordinator after another, as that of a
// .volley does. The client repeats every call: one that writes has a key, so that it acts once. Of the options it uses
// Addr, RetryFor and Waiting.
func NewFollowing(conn grpc.ClientConnInterface, o Options) *Client {
	c := NewRetrying(conn, max(cmp.Or(o.RetryFor, 30*time.Second), time.Nanosecond)) // a new coordinator is always tried
	c.addr = o.Addr
	c.waiting = o.Waiting
	c.sendsKeys = true
	return c
}

// Conn is the connection, for calls that the client has no method for.
func (c *Client) Conn() grpc.ClientConnInterface { return c.conn }

// Dial connects, and calls GetServerInfo to check that the coordinator is up,
// accepts the credential and is of 0.6.0 or later.
func Dial(ctx context.Context, o Options) (*Client, error) {
	p := retryWait{limit: o.DialFor, onWait: o.Waiting}
	for {
		// Reload the credential each time. A starting coordinator saves a new token
		// before it listens, so a token that was read earlier may merely be stale.
		tokens := savedTokens(o)
		c, err := dialOnce(ctx, o)
		switch {
		case err == nil:
			return c, nil
		case Kind(err) == Unauthenticated && !slices.Equal(tokens, savedTokens(o)):
			continue
		case !isTemporary(err) || !p.wait(ctx, err):
			return nil, (&Client{}).wrap(ctx, "", err)
		}
	}
}

// savedTokens returns the tokens that Connect would read from files now, one for each address.
func savedTokens(o Options) (tokens []string) {
	if o.Token != "" || o.Identity != "" {
		return nil
	}
	for _, addr := range Addrs(o.Addr) {
		token, _ := credential.Load(addr) // Connect reports the error
		tokens = append(tokens, token)
	}
	return tokens
}

func dialOnce(ctx context.Context, o Options) (*Client, error) {
	conn, err := connectAll(o)
	if err != nil {
		return nil, err
	}
	c := New(conn)
	c.addr, c.secure = o.Addr, o.Identity != ""
	c.close = conn.close
	c.batcher = &submitBatcher{service: volleyv1.NewSubmitServiceClient(conn)}
	ask := func() error {
		r, err := c.ServerInfo(ctx)
		if err != nil {
			return err
		}
		c.known = r.GetCoordinators()
		return c.wrap(ctx, "", refusal.CheckCoordinator(r))
	}
	if len(conn.conns) == 1 {
		err = ask()
	} else {
		err = conn.firstReachable(ask)
	}
	if err != nil {
		_ = conn.close()
		return nil, err
	}
	// Set last: the first call must fail at once.
	c.waiting = o.Waiting
	switch {
	case o.RetryFor == 0:
		c.retryFor = 30 * time.Second
	case o.RetryFor > 0:
		c.retryFor = o.RetryFor
	}
	return c, nil
}

// Events yields the changes of state of jobs and tasks, oldest first, a page at a
// time. After a restart or a change of leader it continues where it was: no event
// is repeated, and none is left out without an error, see [EventsGone].
// [SplitEvent] turns an event of many tasks into one for each.
func (c *Client) Events(ctx context.Context, req *volleyv1.ListEventsRequest) iter.Seq2[*volleyv1.ListEventsResponse, error] {
	return func(yield func(*volleyv1.ListEventsResponse, error) bool) {
		next := &volleyv1.ListEventsRequest{}
		proto.Merge(next, req)
		resumableStream(ctx, c, "list events", func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ListEventsResponse], error) {
			return c.events.ListEvents(ctx, next)
		}, func(m *volleyv1.ListEventsResponse) bool {
			ContinueEvents(next, m)
			return true
		})(yield)
	}
}

// Addr is the address given to Dial; empty for a client from New.
func (c *Client) Addr() string { return c.addr }

// Known returns the addresses of all coordinators of the cluster at the time of
// Dial. It is empty if the coordinator is standalone.
func (c *Client) Known() []string { return c.known }

// Close closes the connection of a client from Dial. Calls in progress fail.
func (c *Client) Close() error {
	if c.close == nil {
		return nil
	}
	return c.close()
}

// ServerInfo returns the coordinator's version and statistics.
func (c *Client) ServerInfo(ctx context.Context) (*volleyv1.GetServerInfoResponse, error) {
	return call(ctx, c, "", c.cluster.GetServerInfo, &volleyv1.GetServerInfoRequest{})
}

// Submit stores the files that the coordinator does not have, then submits.
// The job is durable when it returns without error. To submit many jobs fast, call
// it from 64 goroutines or more: a client from Dial then sends them in batches.
func (c *Client) Submit(ctx context.Context, s Submission) (*volleyv1.SubmitJobResponse, error) {
	if s.Spec == nil {
		return nil, invalid("submit job", "there is no spec")
	}
	if err := c.checkKnowsJob(ctx, "submit job", s.Spec); err != nil {
		return nil, err
	}
	if s.Key == "" {
		s.Key = rand.Text()
	}
	return sendWithTree(ctx, c, s.Spec, func(tree *treeSender) (*volleyv1.SubmitJobResponse, error) {
		if err := c.uploadNew(ctx, s, tree); err != nil {
			return nil, err
		}
		req := &volleyv1.SubmitJobRequest{Spec: tree.fold(), IdempotencyKey: s.Key, Reuse: s.Reuse, KeepDone: s.KeepDone, CompletesJob: s.CompletesJob}
		r, err := c.batcher.submit(ctx, req, func() (*volleyv1.SubmitJobResponse, error) { return c.jobs.SubmitJob(credential.WithUser(ctx), req) })
		return r, explainInvalidUTF8("submit job", s.Spec, c.wrap(ctx, "submit job", err))
	})
}

// UploadFiles stores the files and blobs of a submission that the coordinator lacks. Submit does that too; call
// this first to be able to cancel a long upload without doubt about whether the job was submitted.
func (c *Client) UploadFiles(ctx context.Context, s Submission) error {
	tree, err := c.newTreeSender(ctx, s.Spec)
	if err != nil {
		return err
	}
	return c.uploadNew(ctx, s, tree)
}

// uploadNew is UploadFiles after the coordinator was asked about the tree.
func (c *Client) uploadNew(ctx context.Context, s Submission, tree *treeSender) error {
	if !s.FilesStored {
		spec, files := tree.newFiles(s.Files)
		if err := c.upload(ctx, spec, files); err != nil {
			return err
		}
		if hasArchive(spec) { // packing may have corrected its digest
			tree.rehash()
		}
	}
	return c.uploadBlobs(ctx, s.Blobs)
}

// upload stores the inputs that the coordinator lacks.
func (c *Client) upload(ctx context.Context, spec *volleyv1.JobSpec, files []string) error {
	inputs, startDirs := slices.Clone(spec.GetInputs()), map[*volleyv1.Input]string{}
	for _, step := range spec.GetFlow().GetSteps() {
		for _, in := range step.GetSpec().GetInputs() {
			inputs, startDirs[in] = append(inputs, in), step.GetSpec().GetLayout().GetStartDir()
		}
	}
	inputs = append(inputs, environmentInputs(spec)...)
	var uploads []upload
	for i, in := range inputs {
		if in.External != "" || in.Link != "" || in.Directory {
			continue
		}
		if len(in.Digest) != sha256.Size {
			return invalid("submit job", "input %s: the digest has %d bytes, not %d", in.Path, len(in.Digest), sha256.Size)
		}
		if i >= len(files) {
			return invalid("submit job", "input %s: no file was given for it", in.Path)
		}
		if in.Archive {
			uploads = append(uploads, upload{digest: in.Digest, send: func() error {
				return c.putArchive(ctx, files[i], cmp.Or(startDirs[in], spec.GetLayout().GetStartDir()), in, inputs)
			}})
			continue
		}
		uploads = append(uploads, c.newUpload(ctx, files[i], in.Digest, in.Size, func() (io.ReadCloser, error) {
			return os.OpenFile(files[i], os.O_RDONLY|syscall.O_NONBLOCK, 0) // the flag saves Go four calls of fcntl
		}))
	}
	return c.uploadMissing(ctx, uploads, 1)
}

// uploadBlobs stores the blobs that the coordinator lacks.
func (c *Client) uploadBlobs(ctx context.Context, blobs []Blob) error {
	if len(blobs) == 0 {
		return nil
	}
	sender := *c
	if c.waiting != nil { // the blobs under way all wait for the same outage
		var once sync.Once
		sender.waiting = func(why error, left time.Duration) { once.Do(func() { c.waiting(why, left) }) }
	}
	uploads := make([]upload, len(blobs))
	for i, b := range blobs {
		if len(b.Digest) != sha256.Size || b.Content == nil {
			return invalid("store the data set", "blob %d needs a digest of %d bytes and content", i, sha256.Size)
		}
		uploads[i] = sender.newUpload(ctx, "of the data set", b.Digest, b.Content.Size(), func() (io.ReadCloser, error) {
			return io.NopCloser(io.NewSectionReader(b.Content, 0, b.Content.Size())), nil
		})
	}
	return c.uploadMissing(ctx, uploads, blobsAtOnce)
}

// RegisterDefinition stores the files that the coordinator does not have, and then the next revision of a name.
// files and blobs are as in a Submission. It is never retried: that could make two revisions.
func (c *Client) RegisterDefinition(ctx context.Context, d *volleyv1.Definition, files []string, blobs []Blob) (*volleyv1.Definition, error) {
	const op = "register definition"
	if err := c.checkKnowsJob(ctx, op, d.GetSpec()); err != nil {
		return nil, err
	}
	if err := c.upload(ctx, d.GetSpec(), files); err != nil {
		return nil, err
	}
	if err := c.uploadBlobs(ctx, blobs); err != nil {
		return nil, err
	}
	r, err := c.definitions.RegisterDefinition(credential.WithUser(ctx), &volleyv1.RegisterDefinitionRequest{Definition: d})
	return r.GetDefinition(), explainInvalidUTF8(op, d.GetSpec(), c.wrap(ctx, op, err))
}

// Definition returns NAME:REVISION, even if it is inactive, or the active revision that NAME means to the caller.
func (c *Client) Definition(ctx context.Context, id string) (*volleyv1.Definition, error) {
	r, err := c.definitions.GetDefinition(ctx, &volleyv1.GetDefinitionRequest{Definition: id})
	return r.GetDefinition(), c.wrap(ctx, "", err)
}

// Definitions lists revisions, page after page. It changes the request's page token.
func (c *Client) Definitions(ctx context.Context, req *volleyv1.ListDefinitionsRequest) iter.Seq2[*volleyv1.Definition, error] {
	return pages(func() ([]*volleyv1.Definition, string, error) {
		r, err := c.definitions.ListDefinitions(ctx, req)
		req.PageToken = r.GetNextPageToken()
		return r.GetDefinitions(), req.PageToken, c.wrap(ctx, "list definitions", err)
	})
}

// DeregisterDefinition makes NAME:REVISION inactive.
func (c *Client) DeregisterDefinition(ctx context.Context, id string) error {
	_, err := c.definitions.DeregisterDefinition(ctx, &volleyv1.DeregisterDefinitionRequest{Definition: id})
	return c.wrap(ctx, "", err)
}

// PutSchedule stores the files that the coordinator does not have, and then creates or replaces a schedule. One that
// is paused stays so. files and blobs are as in a Submission.
func (c *Client) PutSchedule(ctx context.Context, s *volleyv1.Schedule, files []string, blobs []Blob) (*volleyv1.PutScheduleResponse, error) {
	if err := c.checkKnowsJob(ctx, "create schedule", s.GetSpec()); err != nil {
		return nil, err
	}
	return sendWithTree(ctx, c, s.GetSpec(), func(tree *treeSender) (*volleyv1.PutScheduleResponse, error) {
		if err := c.uploadNew(ctx, Submission{Files: files, Blobs: blobs}, tree); err != nil {
			return nil, err
		}
		req := &volleyv1.PutScheduleRequest{Schedule: s, KeepPaused: true}
		if s.GetSpec() != nil {
			req.Schedule = inputtree.ShallowCopy(s)
			req.Schedule.Spec = tree.fold()
		}
		r, err := callSchedules(ctx, c, c.schedules.PutSchedule, req)
		return r, explainInvalidUTF8("create schedule", s.GetSpec(), err)
	})
}

// Schedule returns the caller's schedule NAME, or USER/NAME.
func (c *Client) Schedule(ctx context.Context, name string) (*volleyv1.ScheduleStatus, error) {
	r, err := callSchedules(ctx, c, c.schedules.GetSchedule, &volleyv1.GetScheduleRequest{Name: name})
	return r.GetStatus(), err
}

// Schedules lists the schedules of all users, without their jobs.
func (c *Client) Schedules(ctx context.Context) (list []*volleyv1.ScheduleStatus, _ error) {
	for req := (&volleyv1.ListSchedulesRequest{}); ; {
		r, err := callSchedules(ctx, c, c.schedules.ListSchedules, req)
		list, req.PageToken = append(list, r.GetSchedules()...), r.GetNextPageToken()
		if req.PageToken == "" {
			return list, err
		}
	}
}

// ScheduleRuns lists the runs of a schedule, the latest first.
func (c *Client) ScheduleRuns(ctx context.Context, req *volleyv1.ListScheduleRunsRequest) (*volleyv1.ListScheduleRunsResponse, error) {
	return call(credential.WithUser(ctx), c, "list the runs of a schedule", c.schedules.ListScheduleRuns, req)
}

// AddWarningsToRuns gives the jobs of runs all their warnings, of which ScheduleRuns has only those about the bill.
func (c *Client) AddWarningsToRuns(ctx context.Context, runs []*volleyv1.ScheduleRunDetail) error {
	warned := map[string]*volleyv1.Job{}
	for _, run := range runs {
		if job := run.GetJob(); job.GetSummary().GetWarningCount() > 0 {
			warned[job.GetId()] = job
		}
	}
	if len(warned) == 0 {
		return nil
	}
	details, err := c.Describe(ctx, false, slices.Sorted(maps.Keys(warned))...)
	for _, d := range details {
		if job := warned[d.GetJob().GetId()]; job != nil {
			job.Warnings = d.GetJob().GetWarnings()
			job.FoundKinds = d.GetJob().GetFoundKinds()
		}
	}
	return err
}

// HoldsSchedules reports whether the coordinator lets no schedule fire, because it runs only as long as a command.
func (c *Client) HoldsSchedules(ctx context.Context) (bool, error) {
	r, err := callSchedules(ctx, c, c.schedules.ListSchedules, &volleyv1.ListSchedulesRequest{PageSize: 1})
	return r.GetHeld(), err
}

// PauseSchedule pauses or resumes a schedule.
func (c *Client) PauseSchedule(ctx context.Context, name string, paused bool) (*volleyv1.ScheduleStatus, error) {
	r, err := callSchedules(ctx, c, c.schedules.PauseSchedule, &volleyv1.PauseScheduleRequest{Name: name, Paused: paused})
	return r.GetStatus(), err
}

// RunSchedule makes runs outside the timetable. It is never retried: that could make them twice.
func (c *Client) RunSchedule(ctx context.Context, req *volleyv1.RunScheduleRequest) ([]*volleyv1.ScheduleRun, error) {
	r, err := callSchedules(ctx, c, c.schedules.RunSchedule, req)
	return r.GetRuns(), err
}

// DeleteSchedule removes a schedule. Its jobs run on.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	_, err := callSchedules(ctx, c, c.schedules.DeleteSchedule, &volleyv1.DeleteScheduleRequest{Name: name})
	return err
}

// ChangeTags removes and adds tags of a resource, and returns all that it has then.
func (c *Client) ChangeTags(ctx context.Context, req *volleyv1.ChangeTagsRequest) ([]*volleyv1.Tag, error) {
	r, err := c.tags.ChangeTags(ctx, req)
	return r.GetTags(), c.wrap(ctx, "change tags", err)
}

// LoadedImages returns the images that were loaded into the cluster under a name.
func (c *Client) LoadedImages(ctx context.Context) ([]*volleyv1.Image, error) {
	r, err := call(ctx, c, "list images", c.images.ListImages, &volleyv1.ListImagesRequest{LoadedOnly: true})
	return r.GetLoaded(), err
}

// Images lists the loaded images, and the images of the connected nodes.
func (c *Client) Images(ctx context.Context) (*volleyv1.ListImagesResponse, error) {
	return call(ctx, c, "list images", c.images.ListImages, &volleyv1.ListImagesRequest{})
}

// PullImage asks the connected nodes that can run an image to get it, and returns their ids at once. Images
// shows how far they are.
func (c *Client) PullImage(ctx context.Context, req *volleyv1.PullImageRequest) (nodeIDs []string, err error) {
	r, err := call(ctx, c, "pull image "+req.GetImage().GetName(), c.images.PullImage, req)
	return r.GetNodeIds(), err
}

// LoadImage keeps an image under its name, in place of an earlier one. Call StoreImage first.
func (c *Client) LoadImage(ctx context.Context, img *volleyv1.Image) error {
	_, err := call(ctx, c, "load image "+img.GetName(), c.images.LoadImage, &volleyv1.LoadImageRequest{Image: img})
	return err
}

// RemoveImage forgets a loaded image, and asks the connected nodes to delete their copies. name may be the
// beginning of a digest. It is never retried.
func (c *Client) RemoveImage(ctx context.Context, name string) (*volleyv1.RemoveImageResponse, error) {
	return call(ctx, c, "remove image "+name, c.images.RemoveImage, &volleyv1.RemoveImageRequest{Image: name})
}

// ReadBlob writes the stored content with a SHA-256 to w. It survives a restart of the coordinator.
func (c *Client) ReadBlob(ctx context.Context, digest []byte, w io.Writer) error {
	var written, repeated int // bytes; a new stream begins at the start
	for m, err := range resumableStream(ctx, c, "read blob", func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.GetBlobResponse], error) {
		repeated = written
		return c.blobs.GetBlob(ctx, &volleyv1.GetBlobRequest{Digest: digest})
	}, func(*volleyv1.GetBlobResponse) bool { return true }) {
		if err != nil {
			return err
		}
		skipped := min(repeated, len(m.GetData()))
		repeated -= skipped
		n, err := w.Write(m.GetData()[skipped:])
		if err != nil {
			return err
		}
		written += n
	}
	return nil
}

// ReadOutput writes the content of one of a job's outputs to w. digest is from Child.files, and is verified at the
// end. It survives a restart of the coordinator.
func (c *Client) ReadOutput(ctx context.Context, job string, digest []byte, w io.Writer) error {
	op, hash, offset := "read an output of job "+job, sha256.New(), int64(0)
	for m, err := range resumableStream(ctx, c, op, func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ReadOutputResponse], error) {
		return c.outputs.ReadOutput(ctx, &volleyv1.ReadOutputRequest{JobId: job, Digest: digest, Offset: offset})
	}, func(*volleyv1.ReadOutputResponse) bool { return true }) {
		if err != nil {
			return err
		}
		if _, err := w.Write(m.GetData()); err != nil {
			return err
		}
		hash.Write(m.GetData())
		offset += int64(len(m.GetData()))
	}
	if !slices.Equal(hash.Sum(nil), digest) {
		return fmt.Errorf("%s: its content is damaged", op)
	}
	return nil
}

// FollowParts yields which rows belong to the table that the tasks of a job write, until they have ended. After a
// restart of the coordinator it starts over. An error is the last element.
func (c *Client) FollowParts(ctx context.Context, job string) iter.Seq2[*volleyv1.FollowPartsResponse, error] {
	return resumableStream(ctx, c, "follow the parts of job "+job, func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.FollowPartsResponse], error) {
		return c.parts.FollowParts(ctx, &volleyv1.FollowPartsRequest{JobId: job})
	}, func(*volleyv1.FollowPartsResponse) bool { return true })
}

// ReleaseParts says that the table's folder has all those rows, so that the coordinator need not keep any.
func (c *Client) ReleaseParts(ctx context.Context, job string) error {
	_, err := call(ctx, c, "release the parts of job "+job, c.parts.ReleaseParts, &volleyv1.ReleasePartsRequest{JobId: job})
	return err
}

// AddUnits stores the blobs of further units of a job whose source is still being listed, and appends the units.
func (c *Client) AddUnits(ctx context.Context, req *volleyv1.AddUnitsRequest, blobs []Blob) error {
	if err := c.uploadBlobs(ctx, blobs); err != nil {
		return err
	}
	_, err := call(ctx, c, "add records to job "+req.GetJobId(), c.units.AddUnits, req)
	return err
}

// StoreImage stores the layers that the coordinator lacks of an image without a repository. A job with
// such an image needs them before Submit. open returns the content of a layer, again for each retry.
func (c *Client) StoreImage(ctx context.Context, img *volleyv1.Image, open func(*volleyv1.ImageLayer) (io.ReadCloser, error)) error {
	op := "store image " + img.GetName()
	var uploads []upload
	for _, v := range img.GetVariants() {
		for _, layer := range v.GetLayers() {
			digest, err := imagespec.ParseDigest(layer.GetDigest())
			if err != nil {
				return invalid(op, "the digest of a layer: %v", err)
			}
			uploads = append(uploads, upload{digest: digest, send: func() error {
				return c.putBlob(ctx, img.GetName(), digest, func(context.Context) (io.ReadCloser, error) { return open(layer) })
			}})
		}
	}
	return c.uploadMissing(ctx, uploads, blobsAtOnce)
}

// FindSharedPaths asks the ready nodes that could run a job whether they can read up to 64 absolute paths. The
// cluster must know format 9.
func (c *Client) FindSharedPaths(ctx context.Context, spec *volleyv1.JobSpec, paths []string) (*volleyv1.SharedPaths, error) {
	brief := &volleyv1.JobSpec{Queue: spec.GetQueue(), Placement: spec.GetPlacement(), Resources: spec.GetResources(), BaseEnv: spec.GetBaseEnv()}
	r, err := call(ctx, c, "plan job", c.jobs.PlanJob, &volleyv1.PlanJobRequest{Spec: brief, FindPaths: paths})
	return r.GetSharedPaths(), err
}

// FindMissingBundleBlobs returns those blobs of a bundle that the cluster lacks.
func (c *Client) FindMissingBundleBlobs(ctx context.Context, digests [][]byte) (missing [][]byte, _ error) {
	for batch := range slices.Chunk(digests, findBatch) {
		r, err := call(ctx, c, "find missing files", c.blobs.FindMissingBlobs, &volleyv1.FindMissingBlobsRequest{Digests: batch, OfBundle: true})
		if err != nil {
			return nil, err
		}
		missing = append(missing, r.GetDigests()...)
	}
	return missing, nil
}

// PutBundleBlob stores a chunk or the index of a bundle. name is that of the data, for errors.
func (c *Client) PutBundleBlob(ctx context.Context, name string, digest, content []byte) error {
	return c.PutBundleBlobWithChecksum(ctx, name, digest, content, nil)
}

// PutBundleBlobWithChecksum is PutBundleBlob with PutBlobRequest.checksum, which may be nil.
func (c *Client) PutBundleBlobWithChecksum(ctx context.Context, name string, digest, content []byte, checksum *uint32) error {
	return c.wrap(ctx, "send "+name, c.retry(ctx, func() error {
		s, err := c.blobs.PutBlob(ctx)
		if err != nil {
			return err
		}
		_ = s.Send(&volleyv1.PutBlobRequest{Digest: digest, OfBundle: true, Checksum: checksum}) // CloseAndRecv reports errors
		_, _ = chunkstream.Writer{Size: blobChunk, Send: func(data []byte) error { return s.Send(&volleyv1.PutBlobRequest{Data: data}) }}.Write(content)
		_, err = s.CloseAndRecv()
		return err
	}))
}

// newUpload returns an upload that travels in a pack if it is small. open is called again for each retry.
func (c *Client) newUpload(ctx context.Context, name string, digest []byte, size int64, open func() (io.ReadCloser, error)) upload {
	u := upload{digest: digest, name: name, size: size, send: func() error {
		return c.putBlob(ctx, name, digest, func(context.Context) (io.ReadCloser, error) { return open() })
	}}
	if size <= blobstream.MaxPackedBytes {
		u.openSmall = open
	}
	return u
}

// uploadMissing sends what the coordinator lacks: small contents in packs, and the others up to atOnce at a time. Equal
// contents are sent once.
func (c *Client) uploadMissing(ctx context.Context, uploads []upload, atOnce int) error {
	byDigest := make(map[string]*upload, len(uploads))
	var digests [][]byte
	for i, u := range uploads {
		if byDigest[string(u.digest)] == nil {
			byDigest[string(u.digest)] = &uploads[i]
			digests = append(digests, u.digest)
		}
	}
	for batch := range slices.Chunk(digests, findBatch) {
		r, err := call(ctx, c, "find missing files", c.blobs.FindMissingBlobs, &volleyv1.FindMissingBlobsRequest{Digests: batch})
		if err != nil {
			return err
		}
		var missing []*upload
		for _, d := range r.Digests {
			if len(d) != sha256.Size {
				return &Error{Kind: Internal, Op: "find missing files", Msg: "the coordinator asks for an invalid digest"}
			}
			u := byDigest[string(d)]
			if u == nil {
				return &Error{Kind: Internal, Op: "find missing files", Msg: fmt.Sprintf("the coordinator asks for %x, which the job does not have", d)}
			}
			missing = append(missing, u)
		}
		packs, single := splitIntoPacks(missing)
		for _, pack := range packs {
			left, err := c.putPack(ctx, pack)
			if err != nil {
				return err
			}
			single = append(single, left...)
		}
		if err := sendAll(single, atOnce); err != nil {
			return err
		}
	}
	return nil
}

// putPack sends small contents in one call, and returns those that have to be sent alone.
func (c *Client) putPack(ctx context.Context, pack []*upload) (left []*upload, _ error) {
	err := c.retry(ctx, func() (err error) {
		left, err = sendPack(ctx, c.blobs, pack)
		return err
	})
	if status.Code(err) == codes.InvalidArgument {
		if changed := findChanged(pack); changed != nil {
			return nil, changedError("store file " + changed.name)
		}
	}
	return left, c.wrap(ctx, "store file "+pack[0].name, err)
}

// sendAll sends up to atOnce uploads at a time, and returns the first error. After that no further one begins.
func sendAll(uploads []*upload, atOnce int) error {
	var group errgroup.Group
	var failed atomic.Bool
	group.SetLimit(atOnce)
	for _, u := range uploads {
		group.Go(func() error {
			if failed.Load() {
				return nil
			}
			err := u.send()
			if err != nil {
				failed.Store(true)
			}
			return err
		})
	}
	return group.Wait()
}

// PutFile stores a file under the digest of its content. The error is Refused
// if the file has changed since the digest was computed.
func (c *Client) PutFile(ctx context.Context, path string, digest []byte) error {
	return c.putBlob(ctx, path, digest, func(context.Context) (io.ReadCloser, error) { return os.Open(path) })
}

func (c *Client) putBlob(ctx context.Context, path string, digest []byte, open func(context.Context) (io.ReadCloser, error)) error {
	op := "store file " + path
	return c.wrap(ctx, op, c.retry(ctx, func() error { return c.putBlobOnce(ctx, op, &volleyv1.PutBlobRequest{Digest: digest}, open) }))
}

// putBlobOnce sends m as the first message. It leaves the hashing to the coordinator.
func (c *Client) putBlobOnce(ctx context.Context, op string, m *volleyv1.PutBlobRequest, open func(context.Context) (io.ReadCloser, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // aborts the stream on an early return
	f, err := open(ctx)
	if err != nil {
		return &Error{Kind: Invalid, Op: op, Msg: err.Error(), Err: err}
	}
	defer f.Close()
	s, err := c.blobs.PutBlob(ctx)
	if err != nil {
		return err
	}
	_ = s.Send(m) // CloseAndRecv reports the error
	w := chunkstream.Writer{Size: blobChunk, Send: func(data []byte) error { return s.Send(&volleyv1.PutBlobRequest{Data: data}) }}
	err, sendErr := w.CopyFrom(f)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) { // a file that was cut off has changed
		return &Error{Kind: Invalid, Op: op, Msg: err.Error(), Err: err}
	}
	_, err = s.CloseAndRecv()
	if sendErr != nil || status.Code(err) != codes.InvalidArgument {
		return err
	}
	// The coordinator can only report a wrong digest, not that the file is being written to.
	if hasChanged(m.GetDigest(), func() (io.ReadCloser, error) { return open(ctx) }) {
		return changedError(op)
	}
	return err
}

// Plan reports what submitting the spec with Reuse would do.
func (c *Client) Plan(ctx context.Context, spec *volleyv1.JobSpec) (*volleyv1.PlanJobResponse, error) {
	return c.PlanSubmission(ctx, Submission{Spec: spec})
}

// PlanSubmission reports what the submission would do with Reuse, honouring its
// KeepDone. It stores the submission's Blobs, which the coordinator compares with
// those of earlier jobs.
func (c *Client) PlanSubmission(ctx context.Context, s Submission) (*volleyv1.PlanJobResponse, error) {
	if err := c.checkKnowsJob(ctx, "plan job", s.Spec); err != nil {
		return nil, err
	}
	if err := c.uploadBlobs(ctx, s.Blobs); err != nil {
		return nil, err
	}
	return sendWithTree(ctx, c, s.Spec, func(tree *treeSender) (*volleyv1.PlanJobResponse, error) {
		r, err := call(ctx, c, "plan job", c.jobs.PlanJob, &volleyv1.PlanJobRequest{Spec: tree.fold(), KeepDone: s.KeepDone})
		return r, explainInvalidUTF8("plan job", s.Spec, err)
	})
}

// EarlierReads returns what earlier jobs with the name and project of spec have read. Its paths that were used in place
// are for ReadTracking.states.
func (c *Client) EarlierReads(ctx context.Context, spec *volleyv1.JobSpec) (*volleyv1.PlanJobResponse, error) {
	project := &volleyv1.Provenance{Project: spec.GetProvenance().GetProject(), WatchedAt: spec.GetProvenance().GetWatchedAt()}
	brief := &volleyv1.JobSpec{Name: spec.GetName(), SubmitDir: spec.GetSubmitDir(), Provenance: project}
	if spec.GetSpace().GetSweep() != nil && spec.GetProvenance().GetByContent() {
		brief.Command = spec.GetCommand() // it may take trials from jobs of other names
		brief.Run = spec.GetRun()
	}
	return call(ctx, c, "plan job", c.jobs.PlanJob, &volleyv1.PlanJobRequest{Spec: brief, ReadsOnly: true})
}

// Resolve finds the job that a user means: an id, "id:index" or "id#rank". A
// name in place of the id means the newest job of that name, and the caller's
// own before any other. An id wins over a name that looks like one. In a sweep
// of multi-node jobs, "id:index#rank" is a rank of that task's point job.
func (c *Client) Resolve(ctx context.Context, s string) (Ref, error) {
	if task, rank, ok := strings.Cut(s, "#"); ok && strings.Contains(task, ":") {
		return c.resolveRankOfTask(ctx, task, rank)
	}
	ref, err := parseRef(s)
	if err != nil {
		return Ref{}, err
	}
	jobs, err := c.Describe(ctx, false, ref.ID)
	if err != nil {
		return Ref{}, err
	}
	if len(jobs) > 0 {
		ref.ID = jobs[0].GetJob().GetId()
		return ref, nil
	}
	return Ref{}, c.explainMissingJob(ctx, ref.ID, fmt.Sprintf("%s %q: `volley ls` lists them", why.NoJob, ref.ID))
}

// explainMissingJob returns the error for a job that Describe has left out. It has the given message unless the job has
// aged, which only a call for a single job tells.
func (c *Client) explainMissingJob(ctx context.Context, id, message string) error {
	_, err := c.jobs.ExplainJob(ctx, &volleyv1.ExplainJobRequest{JobId: id})
	if s := status.Convert(err); s.Code() == codes.NotFound && !strings.HasPrefix(s.Message(), why.NoJob) {
		return &Error{Kind: NotFound, Msg: s.Message(), Err: ErrAged}
	}
	return &Error{Kind: NotFound, Msg: message}
}

func (c *Client) resolveRankOfTask(ctx context.Context, task, rank string) (Ref, error) {
	number, err := strconv.ParseUint(rank, 10, 64)
	if err != nil {
		return Ref{}, invalid("", "job %q: rank %q: want a number from 0", task+"#"+rank, rank)
	}
	ref, err := c.Resolve(ctx, task)
	if err != nil {
		return Ref{}, err
	}
	switch d, err := c.Job(ctx, ref); {
	case err != nil:
		return Ref{}, err
	case !d.GetJob().GetMultiNodeSweep():
		return Ref{}, invalid("", "job %q: only the tasks of a sweep with multiNode have ranks", task+"#"+rank)
	case d.GetChild().GetPointJob() == "":
		return Ref{}, &Error{Kind: NotFound, Msg: fmt.Sprintf("%s has not started, so it has no ranks", ref)}
	default:
		return Ref{ID: d.GetChild().GetPointJob(), Index: number, Child: true, Rank: true}, nil
	}
}

// Flow returns the state of each step of a flow.
func (c *Client) Flow(ctx context.Context, id string) (*volleyv1.GetFlowResponse, error) {
	return call(ctx, c, "describe flow", volleyv1.NewFlowServiceClient(c.conn).GetFlow, &volleyv1.GetFlowRequest{JobId: id})
}

// MarkStep makes a step of a flow count as succeeded, and lets the steps after it go on.
func (c *Client) MarkStep(ctx context.Context, id, step, reason string) (*volleyv1.MarkStepResponse, error) {
	return call(credential.WithUser(ctx), c, "mark step", volleyv1.NewFlowServiceClient(c.conn).MarkStep, &volleyv1.MarkStepRequest{JobId: id, Step: step, Reason: reason})
}

// SendFlowEvent makes `event.NAME` true in a flow. It is durable on return, and may be repeated.
func (c *Client) SendFlowEvent(ctx context.Context, id, name string) error {
	_, err := call(ctx, c, "send event", volleyv1.NewFlowServiceClient(c.conn).SendFlowEvent, &volleyv1.SendFlowEventRequest{JobId: id, Event: name})
	return err
}

// Describe returns jobs and tasks by id, in the order of the ids. Unknown ids
// are left out.
func (c *Client) Describe(ctx context.Context, withSpec bool, ids ...string) ([]*volleyv1.JobDetail, error) {
	return c.describeInParts(ctx, ids, func(ids []string) *volleyv1.DescribeJobsRequest {
		return &volleyv1.DescribeJobsRequest{JobIds: ids, WithSpec: withSpec}
	})
}

// SealedSecrets returns the secrets of a job as its coordinator has encrypted them. All but the job's owner get only the names.
func (c *Client) SealedSecrets(ctx context.Context, id string) ([]*volleyv1.Secret, error) {
	details, err := c.describeInParts(ctx, []string{id}, func(ids []string) *volleyv1.DescribeJobsRequest {
		return &volleyv1.DescribeJobsRequest{JobIds: ids, WithSpec: true, WithSealedSecrets: true}
	})
	if len(details) == 0 {
		return nil, err
	}
	return details[0].GetSpec().GetSecrets(), err
}

// DescribeReuse is Describe without specs, and with JobDetail.Reused.
func (c *Client) DescribeReuse(ctx context.Context, ids ...string) ([]*volleyv1.JobDetail, error) {
	return c.describeInParts(ctx, ids, func(ids []string) *volleyv1.DescribeJobsRequest {
		return &volleyv1.DescribeJobsRequest{JobIds: ids, WithReused: true}
	})
}

// DescribePlaces is Describe without specs, and with JobDetail.Place.
func (c *Client) DescribePlaces(ctx context.Context, ids ...string) ([]*volleyv1.JobDetail, error) {
	return c.describeInParts(ctx, ids, func(ids []string) *volleyv1.DescribeJobsRequest {
		return &volleyv1.DescribeJobsRequest{JobIds: ids, WithPlaces: true}
	})
}

// ReadLeftFiles writes an archive of the files in a task's directory to w. It is for a task whose place is connected.
func (c *Client) ReadLeftFiles(ctx context.Context, task Ref, q *volleyv1.LeftFilesQuery, w io.Writer) error {
	for m, err := range serverStream(ctx, c, "read files", func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ReadLogsResponse], error) {
		return c.jobs.ReadLogs(ctx, &volleyv1.ReadLogsRequest{JobId: task.String(), LeftFiles: q})
	}) {
		if err == nil {
			_, err = w.Write(m.GetData())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) describeInParts(ctx context.Context, ids []string, request func(ids []string) *volleyv1.DescribeJobsRequest) ([]*volleyv1.JobDetail, error) {
	r, err := call(ctx, c, "describe job", c.jobs.DescribeJobs, request(ids))
	if half := len(ids) / 2; half > 0 && status.Code(err) == codes.ResourceExhausted {
		// Too large for one message: each job may have a manifest of megabytes.
		first, err := c.describeInParts(ctx, ids[:half], request)
		if err != nil {
			return nil, err
		}
		second, err := c.describeInParts(ctx, ids[half:], request)
		return append(first, second...), err
	}
	for _, job := range r.GetJobs() {
		err = cmp.Or(err, unfoldResponse(job.GetSpec()))
	}
	return r.GetJobs(), err
}

// Job returns one job, or a NotFound error. The task is set if ref names one,
// and for single jobs.
func (c *Client) Job(ctx context.Context, ref Ref) (*volleyv1.JobDetail, error) {
	jobs, err := c.Describe(ctx, true, ref.String())
	if err != nil {
		return nil, err
	}
	if len(jobs) > 0 {
		return jobs[0], nil
	}
	if ref.Child {
		if jobs, err = c.Describe(ctx, false, ref.ID); err != nil {
			return nil, err
		}
	}
	if len(jobs) == 0 {
		return nil, c.explainMissingJob(ctx, ref.ID, why.NoJob+" "+ref.String())
	}
	return nil, &Error{Kind: NotFound, Msg: noSuchTask(jobs[0].GetJob(), ref)}
}

// noSuchTask returns the message for a ref to a task that the job does not
// have.
func noSuchTask(j *volleyv1.Job, ref Ref) string {
	first := Ref{ID: ref.ID, Child: true}
	if own := j.GetArrayIndexes(); len(own) > 0 {
		first.Index = own[0].GetFirst()
	}
	switch n := j.GetSize(); {
	case j.GetMultiNode():
		return fmt.Sprintf("there is no %s: job %s has the ranks 0 to %d", ref, j.GetId(), n-1)
	case ref.Rank && j.GetMultiNodeSweep():
		return fmt.Sprintf("there is no %s: job %s is a sweep, whose ranks are written %s#%d", ref, j.GetId(), first, ref.Index)
	case ref.Rank:
		return fmt.Sprintf("there is no %s: job %s is not a multi-node job, its tasks are written %s", ref, j.GetId(), first)
	default:
		return fmt.Sprintf("there is no %s: job %s has %s", ref, j.GetId(), indexlist.Describe(j.GetArrayIndexes(), n))
	}
}

// pageSize is the default page size for ListJobs and ListChildren.
const pageSize = 1000

// List lists jobs, page after page. It changes the request's page token.
func (c *Client) List(ctx context.Context, req *volleyv1.ListJobsRequest) iter.Seq2[*volleyv1.Job, error] {
	if req.PageSize == 0 {
		req.PageSize = pageSize
	}
	return pages(func() ([]*volleyv1.Job, string, error) {
		r, err := call(credential.WithUser(ctx), c, "list jobs", c.jobs.ListJobs, req)
		req.PageToken = r.GetNextPageToken()
		return r.GetJobs(), req.PageToken, err
	})
}

// Children lists the tasks of a job by index, page after page. It changes
// the request's page token.
func (c *Client) Children(ctx context.Context, req *volleyv1.ListChildrenRequest) iter.Seq2[*volleyv1.Child, error] {
	if req.PageSize == 0 {
		req.PageSize = pageSize
	}
	return pages(func() ([]*volleyv1.Child, string, error) {
		r, err := call(ctx, c, "list tasks of job "+req.JobId, c.jobs.ListChildren, req)
		req.PageToken = r.GetNextPageToken()
		return r.GetChildren(), req.PageToken, err
	})
}

// SummarizeTasks counts the tasks of a job by index range, and picks some of them.
func (c *Client) SummarizeTasks(ctx context.Context, req *volleyv1.SummarizeTasksRequest) (*volleyv1.SummarizeTasksResponse, error) {
	return call(ctx, c, "summarize tasks of job "+req.GetJobId(), c.jobs.SummarizeTasks, req)
}

// Cancel fails all tasks of a job that have not started.
func (c *Client) Cancel(ctx context.Context, id, reason string) error {
	_, err := call(ctx, c, "cancel job "+id, c.jobs.CancelJob, &volleyv1.CancelJobRequest{JobId: id, Reason: reason})
	return err
}

// Terminate cancels a job and stops its running tasks. It does not wait for
// them to end.
func (c *Client) Terminate(ctx context.Context, id, reason string) error {
	_, err := call(ctx, c, "terminate job "+id, c.jobs.TerminateJob, &volleyv1.TerminateJobRequest{JobId: id, Reason: reason})
	return err
}

// UpdateJob holds or releases a job, or changes its time limit, priority or concurrency: all fields that are set, or none.
func (c *Client) UpdateJob(ctx context.Context, req *volleyv1.UpdateJobRequest) error {
	_, err := call(ctx, c, "update job "+req.GetJobId(), c.jobs.UpdateJob, req)
	return err
}

// Delete deletes ended jobs and their files on nodes; all of them or none. It
// is never retried.
func (c *Client) Delete(ctx context.Context, ids ...string) error {
	_, err := call(ctx, c, "", c.jobs.DeleteJobs, &volleyv1.DeleteJobsRequest{JobIds: ids})
	return err
}

// SetPinned sets whether a job is kept from ageing and from Delete.
func (c *Client) SetPinned(ctx context.Context, id string, pinned bool) error {
	_, err := c.space.PinJob(ctx, &volleyv1.PinJobRequest{JobId: id, Unpin: !pinned})
	return c.wrap(ctx, "", err)
}

// SpaceUsage measures what takes space, and lists the largest jobs; with maxJobs 0, all.
func (c *Client) SpaceUsage(ctx context.Context, maxJobs uint32) (*volleyv1.GetSpaceUsageResponse, error) {
	r, err := c.space.GetSpaceUsage(ctx, &volleyv1.GetSpaceUsageRequest{MaxJobs: maxJobs})
	return r, c.wrap(ctx, "", err)
}

// Rerun makes the failed tasks of an ended job runnable again, or all of its
// tasks, and returns their number. It is never retried.
func (c *Client) Rerun(ctx context.Context, id string, failedOnly bool) (uint64, error) {
	return c.RerunSteps(ctx, id, failedOnly, StepChoice{})
}

// RerunJob is Rerun with all options. The response names the job that runs, which may be a later attempt.
func (c *Client) RerunJob(ctx context.Context, req *volleyv1.RerunJobRequest) (*volleyv1.RerunJobResponse, error) {
	return call(ctx, c, "rerun job "+req.GetJobId(), c.jobs.RerunJob, req)
}

// RerunSteps is Rerun with a choice among the steps of a flow.
func (c *Client) RerunSteps(ctx context.Context, id string, failedOnly bool, steps StepChoice) (uint64, error) {
	r, err := c.RerunJob(ctx, &volleyv1.RerunJobRequest{JobId: id, FailedOnly: failedOnly, From: steps.From, Only: steps.Only, Skip: steps.Skip})
	return r.GetChildren(), err
}

// GroupJobs divides jobs into those that differ only in their parameters.
func (c *Client) GroupJobs(ctx context.Context, ids []string) ([]*volleyv1.Experiment, error) {
	r, err := call(ctx, c, "compare the jobs", c.jobs.GroupJobs, &volleyv1.GroupJobsRequest{JobIds: ids})
	return r.GetExperiments(), err
}

// ExplainBriefly is Explain with reason and remedy only, which costs the coordinator less.
func (c *Client) ExplainBriefly(ctx context.Context, id string) (*volleyv1.ExplainJobResponse, error) {
	return call(ctx, c, "explain job "+id, c.jobs.ExplainJob, &volleyv1.ExplainJobRequest{JobId: id, Brief: true})
}

// ExplainWithStacks is Explain with ExplainJobResponse.stacks.
func (c *Client) ExplainWithStacks(ctx context.Context, ref Ref) (*volleyv1.ExplainJobResponse, error) {
	return call(ctx, c, fmt.Sprintf("read the stacks of job %s", ref), c.jobs.ExplainJob, &volleyv1.ExplainJobRequest{JobId: ref.String(), Stacks: true})
}

// Explain says why a job or task waits or failed.
func (c *Client) Explain(ctx context.Context, ref Ref) (*volleyv1.ExplainJobResponse, error) {
	return call(ctx, c, fmt.Sprintf("explain job %s", ref), c.jobs.ExplainJob, &volleyv1.ExplainJobRequest{JobId: ref.String()})
}

// Watch yields the job at once and after changes, at most once per interval (0:
// the coordinator's default), and ends after the terminal state. It survives a
// restart of the coordinator. An error is the last element.
func (c *Client) Watch(ctx context.Context, id string, interval time.Duration) iter.Seq2[*volleyv1.Job, error] {
	return func(yield func(*volleyv1.Job, error) bool) {
		req := &volleyv1.WatchJobRequest{JobId: id, MinIntervalMs: int32(min(interval.Milliseconds(), 1<<30))}
		p := c.newRetryWait()
		for {
			done, err := c.watchOnce(ctx, req, &p, yield)
			if done {
				return
			}
			err = c.wrap(ctx, "watch job "+id, err)
			if !isTemporary(err) || !p.wait(ctx, err) {
				yield(nil, c.wrap(ctx, "watch job "+id, err)) // ctx may have ended meanwhile
				return
			}
		}
	}
}

// watchOnce follows one stream. done is set if the caller has stopped iterating
// or the job has ended.
func (c *Client) watchOnce(ctx context.Context, req *volleyv1.WatchJobRequest, p *retryWait, yield func(*volleyv1.Job, error) bool) (done bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := c.jobs.WatchJob(ctx, req)
	if err != nil {
		return false, err
	}
	for {
		m, err := s.Recv()
		if errors.Is(err, io.EOF) {
			if cause := contextError(ctx); cause != nil {
				return false, cause
			}
			// The stream ended before the job did: the coordinator is shutting down.
			return false, &Error{Kind: Unreachable, Msg: "the coordinator" + c.atAddr() + " has stopped"}
		}
		if err != nil {
			return false, err
		}
		if m.Job == nil {
			continue
		}
		p.reset()
		if !yield(m.Job, nil) || Terminal(m.Job.State) {
			return true, nil
		}
	}
}

// Terminal reports whether a job or task in this state has ended.
func Terminal(s volleyv1.JobState) bool {
	return s == volleyv1.JobState_JOB_STATE_SUCCEEDED || s == volleyv1.JobState_JOB_STATE_FAILED
}

// Results yields one row per index. It survives a restart of the coordinator.
// An error is the last element.
func (c *Client) Results(ctx context.Context, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error] {
	op := "list results of job " + req.JobId
	ranked := req.Order == volleyv1.ResultOrder_RESULT_ORDER_METRIC
	return func(yield func(*volleyv1.Child, error) bool) {
		req := proto.CloneOf(req)
		limit := req.Limit
		isPerValue := ranked && req.LimitPerValue // only the coordinator can count then
		if isPerValue {
			limit = 0
		}
		var rows, last uint64 // the number of rows yielded, and the index of the last
		repeated := false     // the list restarted: skip up to the last row yielded
		for m, err := range resumableStream(ctx, c, op, func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ListResultsResponse], error) {
			repeated = ranked && rows > 0
			if repeated && !isPerValue {
				req.Limit = 0 // better rows may have been added, and are skipped
			}
			return c.jobs.ListResults(ctx, req)
		}, func(*volleyv1.ListResultsResponse) bool { return true }) {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, row := range m.Rows {
				if repeated || !ranked && rows > 0 && row.Index <= last {
					repeated = repeated && row.Index != last
					continue
				}
				last = row.Index
				rows++
				if !yield(row, nil) || rows == limit {
					return
				}
			}
		}
		if repeated {
			yield(nil, &Error{Kind: Unreachable, Op: op, Msg: fmt.Sprintf("the connection was interrupted, and task %d, the last one listed, no longer has a result: list them again", last)})
		}
	}
}

// FollowResults yields batches of what has succeeded, in no order, until all tasks have ended. After an outage of
// the coordinator it begins again, so rows may repeat. An error is the last element.
func (c *Client) FollowResults(ctx context.Context, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.ListResultsResponse, error] {
	req = proto.CloneOf(req)
	req.Follow = true
	open := func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ListResultsResponse], error) {
		return c.jobs.ListResults(ctx, req)
	}
	return resumableStream(ctx, c, "follow results of job "+req.JobId, open, func(*volleyv1.ListResultsResponse) bool { return true })
}

// Histories yields the metrics of a job's tasks step by step, by index. It goes on after an outage of the
// coordinator. An error is the last element.
func (c *Client) Histories(ctx context.Context, req *volleyv1.ListHistoriesRequest) iter.Seq2[*volleyv1.ListHistoriesResponse, error] {
	open := func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ListHistoriesResponse], error) {
		return c.histories.ListHistories(ctx, req)
	}
	return func(yield func(*volleyv1.ListHistoriesResponse, error) bool) {
		next := uint64(0) // a new stream repeats the tasks before it
		for m, err := range resumableStream(ctx, c, "list histories of job "+req.JobId, open, func(*volleyv1.ListHistoriesResponse) bool { return true }) {
			if err == nil && m.GetTask().GetIndex() < next {
				continue
			}
			next = m.GetTask().GetIndex() + 1
			if !yield(m, err) {
				return
			}
		}
	}
}

// Best returns at most limit tasks of a job, the best by its metric, and the
// number of tasks with a metric value. With metric.over, it returns the best task of each group.
// With metric.per, the limit holds for each value.
func (c *Client) Best(ctx context.Context, job string, limit uint64) (rows []*volleyv1.Child, ranked uint64, err error) {
	return c.best(ctx, &volleyv1.ListResultsRequest{JobId: job, Order: volleyv1.ResultOrder_RESULT_ORDER_METRIC, Limit: limit, OnePerScoreGroup: true, LimitPerValue: true, WithScoreStep: true})
}

// TaskResult returns the row of one task, with the step that `score: best` has chosen.
func (c *Client) TaskResult(ctx context.Context, job string, index uint64) (*volleyv1.Child, error) {
	for task, err := range c.Results(ctx, &volleyv1.ListResultsRequest{JobId: job, FirstIndex: index, Limit: 1, WithScoreStep: true}) {
		if err != nil || task.GetIndex() == index {
			return task, err
		}
	}
	return nil, &Error{Kind: NotFound, Msg: fmt.Sprintf("job %s lists no task %d", job, index)}
}

// BestRecords is Best for the records of a map, by the values in their rows.
func (c *Client) BestRecords(ctx context.Context, job string, limit uint64) (rows []*volleyv1.Child, ranked uint64, err error) {
	return c.best(ctx, &volleyv1.ListResultsRequest{JobId: job, Order: volleyv1.ResultOrder_RESULT_ORDER_METRIC, Limit: limit, Records: true})
}

func (c *Client) best(ctx context.Context, req *volleyv1.ListResultsRequest) (rows []*volleyv1.Child, ranked uint64, err error) {
	err = c.retry(ctx, func() error {
		s, err := c.jobs.ListResults(ctx, req)
		for rows, ranked = nil, 0; err == nil; {
			var m *volleyv1.ListResultsResponse
			if m, err = s.Recv(); err == nil {
				rows = append(rows, m.Rows...)
				ranked += m.Ranked // set in the first message only
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, 0, c.wrap(ctx, "list results of job "+req.GetJobId(), err)
	}
	return rows, ranked, nil
}

// Logs yields the output of one attempt in chunks. With follow it ends when the
// attempt does. It survives a restart of the coordinator, except for requests
// with TailBytes. An error is the last element.
func (c *Client) Logs(ctx context.Context, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	req = proto.CloneOf(req)
	return resumableStream(ctx, c, "read logs", func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ReadLogsResponse], error) {
		return c.jobs.ReadLogs(ctx, req)
	}, func(m *volleyv1.ReadLogsResponse) bool {
		ContinueLogs(req, m)
		return req.TailBytes == 0 && m.Attempt > 0
	})
}

// JobLogs yields the output of a job's tasks in chunks, by index, and stdout
// before stderr. It survives a restart of the coordinator. An error is the last
// element.
func (c *Client) JobLogs(ctx context.Context, req *volleyv1.ReadJobLogsRequest) iter.Seq2[TaskLog, error] {
	return func(yield func(TaskLog, error) bool) {
		req := proto.CloneOf(req)
		var read, repeated taskPosition
		for m, err := range resumableStream(ctx, c, "read logs", func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ReadJobLogsResponse], error) {
			req.FirstIndex = max(req.FirstIndex, read.index)
			repeated = read
			return c.jobs.ReadJobLogs(ctx, req)
		}, func(*volleyv1.ReadJobLogsResponse) bool { return true }) {
			if err != nil {
				yield(TaskLog{}, err)
				return
			}
			for _, l := range m.Logs {
				data := repeated.skip(l)
				read.add(l, len(data))
				t := TaskLog{Index: l.Index, Stream: l.Stream, Data: data}
				if l.Error != "" {
					t.Err = c.wrap(ctx, "read logs", status.Error(codes.Code(l.ErrorCode), l.Error))
				}
				if (len(data) > 0 || t.Err != nil) && !yield(t, nil) {
					return
				}
			}
		}
	}
}

// Nodes lists the nodes of the cluster.
func (c *Client) Nodes(ctx context.Context) ([]*volleyv1.Node, error) {
	r, err := c.NodeList(ctx)
	return r.GetNodes(), err
}

// NodeList is Nodes plus the workers that gossip sees but that have no session.
func (c *Client) NodeList(ctx context.Context) (*volleyv1.ListNodesResponse, error) {
	return call(ctx, c, "list nodes", c.cluster.ListNodes, &volleyv1.ListNodesRequest{})
}

// Drain takes a node out of use, see NodeService.DrainNode. It does not wait
// for running tasks.
func (c *Client) Drain(ctx context.Context, req *volleyv1.DrainNodeRequest) (*volleyv1.Node, error) {
	r, err := call(ctx, c, "drain node "+req.GetNode(), c.nodes.DrainNode, req)
	return r.GetNode(), err
}

// Resume ends the drain of a node. A node that is not draining is no error.
func (c *Client) Resume(ctx context.Context, node string) (*volleyv1.Node, error) {
	r, err := call(ctx, c, "resume node "+node, c.nodes.ResumeNode, &volleyv1.ResumeNodeRequest{Node: node})
	return r.GetNode(), err
}

// Preempt tells a node's worker that its machine will be reclaimed, see
// NodeService.PreemptNode.
func (c *Client) Preempt(ctx context.Context, node string, in time.Duration) (*volleyv1.Node, error) {
	r, err := call(ctx, c, "preempt node "+node, c.nodes.PreemptNode, &volleyv1.PreemptNodeRequest{Node: node, InMs: in.Milliseconds()})
	return r.GetNode(), err
}

// RemoveNode forgets a node that is lost or has left. It is never retried: a
// second call would not find the node.
func (c *Client) RemoveNode(ctx context.Context, node string) (*volleyv1.Node, error) {
	r, err := call(ctx, c, "remove node "+node, c.nodes.RemoveNode, &volleyv1.RemoveNodeRequest{Node: node})
	return r.GetNode(), err
}

// ForceRemoveNode is RemoveNode also for a node that is disconnected. Its tasks are queued again at once, and
// may run twice if its worker still runs.
func (c *Client) ForceRemoveNode(ctx context.Context, node string) (*volleyv1.Node, error) {
	r, err := call(ctx, c, "remove node "+node, c.nodes.RemoveNode, &volleyv1.RemoveNodeRequest{Node: node, Force: true})
	return r.GetNode(), err
}

// Devices lists the devices of a node, given by name or id, or of all nodes if
// node is empty, with their activity in the last second.
func (c *Client) Devices(ctx context.Context, node string) ([]*volleyv1.DeviceInfo, error) {
	r, err := call(ctx, c, "list devices", c.cluster.ListDevices, &volleyv1.ListDevicesRequest{Node: node})
	return r.GetDevices(), err
}

// Problems lists what is wrong with the cluster, the most severe first.
func (c *Client) Problems(ctx context.Context) ([]*volleyv1.Problem, error) {
	r, err := call(ctx, c, "list problems", volleyv1.NewProblemServiceClient(c.conn).ListProblems, &volleyv1.ListProblemsRequest{})
	return r.GetProblems(), err
}

// RunningTasks lists running tasks, see ClusterService.ListTasks.
func (c *Client) RunningTasks(ctx context.Context, req *volleyv1.ListTasksRequest) (*volleyv1.ListTasksResponse, error) {
	return call(ctx, c, "list tasks", c.cluster.ListTasks, req)
}

// CordonDevice takes a device out of use, given its UUID or a prefix of it.
func (c *Client) CordonDevice(ctx context.Context, device, reason string) (*volleyv1.DeviceInfo, error) {
	r, err := call(ctx, c, "cordon "+device, c.nodes.CordonDevice, &volleyv1.CordonDeviceRequest{Device: device, Reason: reason})
	return r.GetDevice(), err
}

// UncordonDevice puts a device back into use.
func (c *Client) UncordonDevice(ctx context.Context, device string) (*volleyv1.DeviceInfo, error) {
	r, err := call(ctx, c, "uncordon "+device, c.nodes.UncordonDevice, &volleyv1.UncordonDeviceRequest{Device: device})
	return r.GetDevice(), err
}

// Queues lists the queues that have settings or unfinished jobs.
func (c *Client) Queues(ctx context.Context) ([]*volleyv1.QueueInfo, error) {
	return c.QueuesWithHistory(ctx, 0)
}

// QueuesWithHistory is Queues with their numbers of tasks over the past span.
func (c *Client) QueuesWithHistory(ctx context.Context, span time.Duration) ([]*volleyv1.QueueInfo, error) {
	r, err := call(ctx, c, "list queues", c.queues.ListQueues, &volleyv1.ListQueuesRequest{HistoryMs: span.Milliseconds()})
	return r.GetQueues(), err
}

// PutQueue creates or replaces the settings of a queue. Those from Tier on stay unless q sets
// them: UpdateQueue clears them.
func (c *Client) PutQueue(ctx context.Context, q *volleyv1.Queue) (*volleyv1.Queue, error) {
	return c.UpdateQueue(ctx, q)
}

// UpdateQueue is PutQueue for the settings with the given proto names, and returns all. The others
// stay, whoever changes them meanwhile.
func (c *Client) UpdateQueue(ctx context.Context, q *volleyv1.Queue, fields ...string) (*volleyv1.Queue, error) {
	r, err := call(ctx, c, "set queue "+q.GetName(), c.queues.PutQueue, &volleyv1.PutQueueRequest{Queue: q, UpdateFields: fields})
	return r.GetQueue(), err
}

// DeleteQueue resets a queue to its defaults. It is never retried: a second
// call would not find the settings.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	_, err := call(ctx, c, "remove queue "+name, c.queues.DeleteQueue, &volleyv1.DeleteQueueRequest{Name: name})
	return err
}

// Aws returns the calls that manage the AWS Batch endpoint.
func (c *Client) Aws() Aws { return Aws{client: c, service: c.aws} }

// Pools lists the built-in pool and those that have settings, nodes or queues, sorted by name.
func (c *Client) Pools(ctx context.Context) ([]*volleyv1.PoolInfo, error) {
	r, err := call(ctx, c, "list pools", c.pools.ListPools, &volleyv1.ListPoolsRequest{})
	return r.GetPools(), err
}

// PutPool creates or replaces the settings of a pool, or only those with the given proto names, and returns all.
func (c *Client) PutPool(ctx context.Context, p *volleyv1.Pool, fields ...string) (*volleyv1.Pool, error) {
	r, err := call(ctx, c, "set pool "+p.GetName(), c.pools.PutPool, &volleyv1.PutPoolRequest{Pool: p, UpdateFields: fields})
	return r.GetPool(), err
}

// CreatePool is PutPool for a pool that must have no settings yet.
func (c *Client) CreatePool(ctx context.Context, p *volleyv1.Pool) error {
	_, err := call(ctx, c, "create pool "+p.GetName(), c.pools.PutPool, &volleyv1.PutPoolRequest{Pool: p, Mode: volleyv1.PutMode_PUT_MODE_CREATE})
	return err
}

// TryPoolFor is TryPool with the launch that some work would get, and adds the plan of all its machines.
func (c *Client) TryPoolFor(ctx context.Context, p *volleyv1.Pool, work []*volleyv1.PoolWork, dryRun bool) (*volleyv1.TryPoolResponse, error) {
	return call(ctx, c, "try a launch", c.pools.TryPool, &volleyv1.TryPoolRequest{Pool: p, Work: work, DryRun: dryRun})
}

// TryPool describes a launch and, unless it is a dry run, asks the provider whether it would accept it. The pool need not exist.
func (c *Client) TryPool(ctx context.Context, p *volleyv1.Pool, dryRun bool) (*volleyv1.TryPoolResponse, error) {
	return c.TryPoolFor(ctx, p, nil, dryRun)
}

// AddJobHosts gives an unfinished job of `--on ssh:` to the pool of a longer list of hosts. Its tasks run on.
func (c *Client) AddJobHosts(ctx context.Context, id, pool string) error {
	_, err := call(ctx, c, "add hosts to job "+id, c.pools.AddJobHosts, &volleyv1.AddJobHostsRequest{JobId: id, Pool: pool})
	return err
}

// ResumePool lets a pool launch again that has paused itself.
func (c *Client) ResumePool(ctx context.Context, name string) error {
	_, err := call(ctx, c, "resume pool "+name, c.pools.ResumePool, &volleyv1.ResumePoolRequest{Name: name})
	return err
}

// Launches lists those of a pool that have not ended and the latest that have, the newest first.
func (c *Client) Launches(ctx context.Context, pool string) ([]*volleyv1.Launch, error) {
	r, err := call(ctx, c, "list launches", c.pools.ListLaunches, &volleyv1.ListLaunchesRequest{Pool: pool})
	return r.GetLaunches(), err
}

// DeletePool removes the settings of a pool that no queue names. It is never retried: a second
// call would not find them.
func (c *Client) DeletePool(ctx context.Context, name string) error {
	_, err := call(ctx, c, "remove pool "+name, c.pools.DeletePool, &volleyv1.DeletePoolRequest{Name: name})
	return err
}

// Receivers lists the receivers of notifications, sorted by name.
func (c *Client) Receivers(ctx context.Context) ([]*volleyv1.ReceiverStatus, error) {
	r, err := call(ctx, c, "list receivers", c.receivers.ListReceivers, &volleyv1.ListReceiversRequest{})
	return r.GetReceivers(), err
}

// PutReceiver creates a receiver, or replaces the one of its name.
func (c *Client) PutReceiver(ctx context.Context, receiver *volleyv1.Receiver) (replaced bool, err error) {
	r, err := call(ctx, c, "create receiver", c.receivers.PutReceiver, &volleyv1.PutReceiverRequest{Receiver: receiver})
	return r.GetReplaced(), err
}

// TestReceiver has the coordinator send one message, and returns its id once it is delivered.
func (c *Client) TestReceiver(ctx context.Context, name string) (string, error) {
	r, err := call(ctx, c, "", c.receivers.TestReceiver, &volleyv1.TestReceiverRequest{Name: name})
	return r.GetNotificationId(), err
}

// DeleteReceiver deletes a receiver and the messages that wait for it.
func (c *Client) DeleteReceiver(ctx context.Context, name string) error {
	_, err := call(ctx, c, "", c.receivers.DeleteReceiver, &volleyv1.DeleteReceiverRequest{Name: name})
	return err
}

// Shares lists the users and groups with their use, and the weights that were set.
func (c *Client) Shares(ctx context.Context) (*volleyv1.ListSharesResponse, error) {
	return call(ctx, c, "list shares", c.shares.ListShares, &volleyv1.ListSharesRequest{})
}

// Usage adds up the daily totals of what tasks have held.
func (c *Client) Usage(ctx context.Context, req *volleyv1.GetUsageRequest) (*volleyv1.GetUsageResponse, error) {
	return call(ctx, c, "get usage", c.shares.GetUsage, req)
}

// PutShare sets the weight of a user or group.
func (c *Client) PutShare(ctx context.Context, share *volleyv1.Share) (*volleyv1.Share, error) {
	r, err := call(ctx, c, "set weight", c.shares.PutShare, &volleyv1.PutShareRequest{Share: share})
	return r.GetShare(), err
}

// DeleteShare resets a weight to the default. It is never retried: a second
// call would not find the weight.
func (c *Client) DeleteShare(ctx context.Context, of *volleyv1.Subject) error {
	_, err := call(ctx, c, "", c.shares.DeleteShare, &volleyv1.DeleteShareRequest{Subject: of})
	return err
}

// Quotas lists the quotas, with what is in use under each.
func (c *Client) Quotas(ctx context.Context) ([]*volleyv1.QuotaInfo, error) {
	r, err := call(ctx, c, "list quotas", c.shares.ListQuotas, &volleyv1.ListQuotasRequest{})
	return r.GetQuotas(), err
}

// PutQuota creates or replaces a quota. With the proto names of some bounds it changes only those, and
// returns nil if that leaves none.
func (c *Client) PutQuota(ctx context.Context, q *volleyv1.Quota, fields ...string) (*volleyv1.Quota, error) {
	r, err := call(credential.WithUser(ctx), c, "set quota", c.shares.PutQuota, &volleyv1.PutQuotaRequest{Quota: q, UpdateFields: fields})
	return r.GetQuota(), err
}

// DeleteQuota removes a quota. It is never retried: a second call would not
// find it.
func (c *Client) DeleteQuota(ctx context.Context, of *volleyv1.Subject) error {
	_, err := call(ctx, c, "", c.shares.DeleteQuota, &volleyv1.DeleteQuotaRequest{Subject: of})
	return err
}

// SharePolicy returns the settings of sharing that apply to the whole cluster.
func (c *Client) SharePolicy(ctx context.Context) (*volleyv1.SharePolicy, error) {
	r, err := call(ctx, c, "get the cluster's settings", c.shares.GetSharePolicy, &volleyv1.GetSharePolicyRequest{})
	return r.GetPolicy(), err
}

// PutSharePolicy replaces the settings that SharePolicy returns, or only those with the given proto
// names, and returns all.
func (c *Client) PutSharePolicy(ctx context.Context, p *volleyv1.SharePolicy, fields ...string) (*volleyv1.SharePolicy, error) {
	r, err := call(ctx, c, "change the cluster's settings", c.shares.PutSharePolicy, &volleyv1.PutSharePolicyRequest{Policy: p, UpdateFields: fields})
	return r.GetPolicy(), err
}

// Limits lists the named limits that exist, or all limits, sorted by name.
func (c *Client) Limits(ctx context.Context, names ...string) ([]*volleyv1.LimitInfo, error) {
	r, err := call(ctx, c, "list limits", c.limits.ListLimits, &volleyv1.ListLimitsRequest{Names: names})
	return r.GetLimits(), err
}

// CreateLimit creates a limit, and fails if the name is taken. It is never
// retried: a second call would conflict with the first.
func (c *Client) CreateLimit(ctx context.Context, l *volleyv1.Limit) (*volleyv1.Limit, error) {
	r, err := call(ctx, c, "create limit "+l.GetName(), c.limits.PutLimit, &volleyv1.PutLimitRequest{Limit: l, Create: true})
	return r.GetLimit(), err
}

// ChangeLimit replaces the settings of an existing limit. Its usage so far
// still counts.
func (c *Client) ChangeLimit(ctx context.Context, l *volleyv1.Limit) (*volleyv1.Limit, error) {
	r, err := call(ctx, c, "change limit "+l.GetName(), c.limits.PutLimit, &volleyv1.PutLimitRequest{Limit: l, Change: true})
	return r.GetLimit(), err
}

// ResumeLimit is ChangeLimit, and also ends a pause that the upstream server
// asked for.
func (c *Client) ResumeLimit(ctx context.Context, l *volleyv1.Limit) (*volleyv1.Limit, error) {
	r, err := call(ctx, c, "resume limit "+l.GetName(), c.limits.PutLimit, &volleyv1.PutLimitRequest{Limit: l, Change: true, Resume: true})
	return r.GetLimit(), err
}

// DeleteLimit deletes a limit. Without force it fails while unfinished jobs use
// the limit.
func (c *Client) DeleteLimit(ctx context.Context, name string, force bool) error {
	_, err := call(ctx, c, "delete limit "+name, c.limits.DeleteLimit, &volleyv1.DeleteLimitRequest{Name: name, Force: force})
	return err
}

// ForgetAnswer deletes one answer that a limit has kept.
func (c *Client) ForgetAnswer(ctx context.Context, req *volleyv1.ForgetAnswerRequest) (*volleyv1.ForgetAnswerResponse, error) {
	return call(credential.WithUser(ctx), c, "forget an answer of limit "+req.GetLimit(), c.answers.ForgetAnswer, req)
}

// ForgetAnswers deletes answers that a limit has kept.
func (c *Client) ForgetAnswers(ctx context.Context, req *volleyv1.ForgetAnswersRequest) (*volleyv1.ForgetAnswersResponse, error) {
	return call(credential.WithUser(ctx), c, "forget the answers of limit "+req.GetLimit(), c.answers.ForgetAnswers, req)
}

// Permits opens the stream on which a program outside any job requests permits;
// package worker/limit implements its protocol. It ends with ctx, or when its
// coordinator stops.
func (c *Client) Permits(ctx context.Context) (grpc.BidiStreamingClient[volleyv1.PermitRequest, volleyv1.PermitResponse], error) {
	return c.limits.Permit(credential.WithUser(ctx))
}

// CreateToken creates a join token. It is never retried, which could leave a
// valid token that nobody knows of.
func (c *Client) CreateToken(ctx context.Context, req *volleyv1.CreateTokenRequest) (*volleyv1.CreateTokenResponse, error) {
	return call(ctx, c, "create token", c.access.CreateToken, req)
}

// Tokens lists the join tokens, oldest first.
func (c *Client) Tokens(ctx context.Context) ([]*volleyv1.JoinToken, error) {
	r, err := call(ctx, c, "list tokens", c.access.ListTokens, &volleyv1.ListTokensRequest{})
	return r.GetTokens(), err
}

// RevokeToken invalidates a join token.
func (c *Client) RevokeToken(ctx context.Context, id string) (*volleyv1.JoinToken, error) {
	r, err := call(ctx, c, "revoke token "+id, c.access.RevokeToken, &volleyv1.RevokeTokenRequest{Id: id})
	return r.GetToken(), err
}

// Revoke revokes certificates, see AuthService.Revoke.
func (c *Client) Revoke(ctx context.Context, req *volleyv1.RevokeRequest) (*volleyv1.RevokeResponse, error) {
	return call(ctx, c, "revoke", c.access.Revoke, req)
}

// BindAccount sets the Unix account of the jobs that a user submits from now on, and returns the earlier one.
// An empty account stands for none.
func (c *Client) BindAccount(ctx context.Context, user, account string) (earlier string, err error) {
	r, err := call(ctx, c, "", c.access.BindAccount, &volleyv1.BindAccountRequest{User: user, UnixAccount: account})
	return r.GetEarlierAccount(), err
}

// WhoAmI returns the caller's identity as the coordinator sees it.
func (c *Client) WhoAmI(ctx context.Context) (*volleyv1.WhoAmIResponse, error) {
	return call(ctx, c, "", c.access.WhoAmI, &volleyv1.WhoAmIRequest{})
}

// Identities lists the holders of certificates.
func (c *Client) Identities(ctx context.Context, req *volleyv1.ListIdentitiesRequest) ([]*volleyv1.Identity, error) {
	r, err := call(ctx, c, "list identities", c.access.ListIdentities, req)
	return r.GetIdentities(), err
}

// Coordinators lists the coordinators of the cluster as the leader knows them,
// each with its own status.
func (c *Client) Coordinators(ctx context.Context) (*volleyv1.ListCoordinatorsResponse, error) {
	return call(ctx, c, "list coordinators", c.coordinators.ListCoordinators, &volleyv1.ListCoordinatorsRequest{})
}

// RemoveCoordinator removes a coordinator from the cluster; with force even if
// the others have no majority. If it was the leader, the new leader is
// returned. It is never retried.
func (c *Client) RemoveCoordinator(ctx context.Context, id string, force bool) (leads string, err error) {
	r, err := call(ctx, c, "remove coordinator "+id, c.coordinators.RemoveCoordinator, &volleyv1.RemoveCoordinatorRequest{Id: id, Force: force})
	return r.GetLeader(), err
}

// TransferLeadership makes another coordinator the leader. It is never retried.
func (c *Client) TransferLeadership(ctx context.Context) error {
	_, err := call(ctx, c, "hand over leadership", c.coordinators.TransferLeadership, &volleyv1.TransferLeadershipRequest{})
	return err
}

// Backup writes all committed state to w, except the input files of jobs. It is
// never retried, since what was written cannot be taken back.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	const op = "back up the cluster"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := c.coordinators.BackupCoordinator(ctx, &volleyv1.BackupCoordinatorRequest{})
	if err != nil {
		return c.wrap(ctx, op, err)
	}
	err, writeErr := chunkstream.NewReader(nil, s.Recv).CopyTo(w)
	if writeErr != nil {
		return &Error{Kind: Invalid, Op: op, Msg: writeErr.Error(), Err: writeErr}
	}
	return c.wrap(ctx, op, err)
}

// GossipKeys lists the cluster's gossip keys, and the members that lack each.
func (c *Client) GossipKeys(ctx context.Context) (*volleyv1.ListGossipKeysResponse, error) {
	return call(ctx, c, "list the gossip keys", c.coordinators.ListGossipKeys, &volleyv1.ListGossipKeysRequest{})
}

// ChangeGossipKeys performs one step of a key rotation, see CoordinatorService.
// It is never retried: list the keys again and perform the next step.
func (c *Client) ChangeGossipKeys(ctx context.Context, req *volleyv1.ChangeGossipKeysRequest) error {
	_, err := call(ctx, c, "change the gossip keys", c.coordinators.ChangeGossipKeys, req)
	return err
}

func (c *Client) newRetryWait() retryWait { return retryWait{limit: c.retryFor, onWait: c.waiting} }

// retry repeats an idempotent call while no coordinator answers, and returns
// the last error.
func (c *Client) retry(ctx context.Context, call func() error) error {
	p := c.newRetryWait()
	for {
		err := call()
		if told := c.wrap(ctx, "", err); !isTemporary(told) || !p.wait(ctx, told) {
			return err
		}
	}
}

// wrap converts the error of a call to an *Error.
func (c *Client) wrap(ctx context.Context, op string, err error) error {
	if err == nil {
		return nil
	}
	// Check the context first: a call whose deadline has passed may fail with any
	// code, depending on how far it got.
	if cause := contextError(ctx); cause != nil {
		return &Error{Kind: Canceled, Op: op, Msg: cause.Error(), Err: cause}
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	e := &Error{Op: op, Err: err}
	st, ok := status.FromError(err)
	if !ok {
		e.Msg = err.Error()
		return e
	}
	e.Msg = st.Message()
	switch st.Code() {
	case codes.Unavailable:
		e.Kind, e.Op, e.Msg = Unreachable, "", c.unreachable(st.Message())
		if why := explainTLSFailure(st.Message()); why != "" {
			e.Kind, e.Msg = Unauthenticated, fmt.Sprintf("the coordinator%s: %s", c.atAddr(), why)
		}
	case codes.NotFound:
		e.Kind = NotFound
	case codes.InvalidArgument, codes.OutOfRange:
		e.Kind = Invalid
	case codes.FailedPrecondition, codes.AlreadyExists, codes.PermissionDenied, codes.ResourceExhausted, codes.Aborted:
		e.Kind = Refused
	case codes.Unauthenticated:
		e.Kind, e.Op = Unauthenticated, ""
		e.Msg = fmt.Sprintf("the coordinator%s does not let you in: %s", c.atAddr(), st.Message())
		if !c.secure {
			e.Msg += " (only the user who started it may use it)"
		}
	case codes.Unimplemented:
		e.Kind = Refused
		e.Msg = fmt.Sprintf("the coordinator%s does not support this call in its version: %s", c.atAddr(), st.Message())
		if !c.secure && strings.HasSuffix(st.Message(), "unknown service "+volleyv1.AuthService_ServiceDesc.ServiceName) {
			e.Msg = fmt.Sprintf("this needs a cluster, and the coordinator%s serves one user on one machine: "+
				"`volley coordinator init` makes a cluster that other machines and users can join", c.atAddr())
		}
	case codes.Canceled, codes.DeadlineExceeded:
		// Our context is still live, so the server gave up.
		e.Kind, e.Op, e.Msg = Unreachable, "", fmt.Sprintf("the coordinator%s ended the call: %s", c.atAddr(), st.Message())
	}
	return e
}

func (c *Client) atAddr() string {
	if c.addr == "" {
		return ""
	}
	return " at " + c.addr
}

// unreachable turns the message of an UNAVAILABLE into a sentence. Transport
// errors are cut down to their last clause ("connection refused"); the
// coordinator's own messages are kept.
func (c *Client) unreachable(msg string) string {
	for _, own := range []string{"connection error", "error reading", "transport", "the connection", "last connection error", "closing transport", "keepalive", "name resolver"} {
		if strings.HasPrefix(msg, own) {
			return fmt.Sprintf("no coordinator answers%s: %s", c.atAddr(), lastClause(msg))
		}
	}
	return fmt.Sprintf("the coordinator%s is not available: %s", c.atAddr(), msg)
}
