// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/silence"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/output"
)

// errReaderStopped ends a read after the consumer has stopped iterating.
var errReaderStopped = errors.New("enough")

// LogFiles reads the output of tasks from the worker's files, for when no worker runs.
type LogFiles struct {
	dir    directory
	client *client.Client

	mu     sync.Mutex
	reader *output.Reader // nil until the first read
	// mask is that of maskedJob, the last that needed one: a summary reads thousands of its tasks. It is a pointer
	// because Instance was released as a comparable type.
	mask      *secret.Mask
	maskedJob string
}

// OpenLogFiles reads the files of a state directory, and asks c which task has written what.
func OpenLogFiles(dir string, c *client.Client) *LogFiles {
	return &LogFiles{dir: directory(dir), client: c}
}

// Read yields the output of ended attempts, as client.Logs does. For output that is not here it asks the coordinator.
func (l *LogFiles) Read(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	return func(yield func(*volleyv1.ReadLogsResponse, error) bool) {
		if err := l.readJob(ctx, ref, req, yield); err != nil && !errors.Is(err, errReaderStopped) {
			yield(nil, err)
		}
	}
}

// ReadTask is Read for a task that the caller has listed, which saves a call that costs more than the reading.
func (l *LogFiles) ReadTask(ctx context.Context, ref client.Ref, c *volleyv1.Child, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	return func(yield func(*volleyv1.ReadLogsResponse, error) bool) {
		if err := l.readTask(ctx, ref, c, req, yield); err != nil && !errors.Is(err, errReaderStopped) {
			yield(nil, err)
		}
	}
}

// FillKeptStacks replaces the error of kept stacks that the coordinator could not read, if the files have them.
// The index of task must be its position.
func (l *LogFiles) FillKeptStacks(task *volleyv1.TaskStacks) {
	if !task.GetKept() || task.GetTakenAt() != 0 {
		return
	}
	reader, err := l.openReader()
	if err != nil {
		return
	}
	key := output.Ref{Index: task.GetIndex(), Attempt: silence.StacksAttempt(task.GetAttempt())}
	if _, err := fmt.Sscanf(task.GetTask(), "%d", &key.Job); err != nil {
		return
	}
	var data []byte
	err = reader.Read(key, output.Stdout, 0, func(p []byte, _ int64) error {
		data = append(data, p...)
		return nil
	})
	kept := &volleyv1.TaskStacks{}
	if errors.Join(err, proto.Unmarshal(data, kept)) == nil {
		task.Error = ""
		proto.Merge(task, kept)
	}
}

// Close closes the files that reads have left open.
func (l *LogFiles) Close() {
	if l.reader != nil {
		l.reader.Close()
	}
}

func (l *LogFiles) readJob(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest, yield func(*volleyv1.ReadLogsResponse, error) bool) error {
	d, err := l.client.Job(ctx, ref)
	if err != nil {
		return err
	}
	if d.Job.MultiNode && !ref.Child {
		return l.readRanks(ctx, d.Job, req, yield)
	}
	if d.Child == nil {
		return &client.Error{Kind: client.Invalid, Msg: fmt.Sprintf("job %s is an array: name one of its tasks, as in %[1]s:%d", ref.ID, sharding.IndexAt(d.Job.GetArrayIndexes(), 0))}
	}
	return l.readTask(ctx, ref, d.Child, req, yield)
}

// readTask yields the output of a task whose attempts are known. As from the coordinator, a follower that was cut off
// in an earlier attempt gets the rest of that, and all later ones.
func (l *LogFiles) readTask(ctx context.Context, ref client.Ref, c *volleyv1.Child, req *volleyv1.ReadLogsRequest, yield func(*volleyv1.ReadLogsResponse, error) bool) error {
	begun := findFollowedAttempt(req)
	if begun == 0 || len(c.Attempts) == 0 {
		return l.readAttempt(ctx, ref, c, req, yield)
	}
	for attempt := begun; attempt < c.Attempts[len(c.Attempts)-1].Attempt; attempt++ {
		earlier := proto.CloneOf(req)
		earlier.Attempt = attempt
		err := l.readAttempt(ctx, ref, c, earlier, yield)
		hasNoOutput := attempt > begun && client.Kind(err) == client.NotFound // its process never started
		if err != nil && !hasNoOutput {
			return err
		}
	}
	return l.readAttempt(ctx, ref, c, req, yield)
}

// findFollowedAttempt returns the last attempt of which a follower of all attempts has read anything, or 0.
func findFollowedAttempt(req *volleyv1.ReadLogsRequest) (attempt uint32) {
	if !req.GetFollow() || req.GetAttempt() > 0 {
		return 0
	}
	for _, p := range req.GetAfter() {
		attempt = max(attempt, p.GetAttempt())
	}
	return attempt
}

// readAttempt yields the output of the attempt that req names, or of the last.
func (l *LogFiles) readAttempt(ctx context.Context, ref client.Ref, c *volleyv1.Child, req *volleyv1.ReadLogsRequest, yield func(*volleyv1.ReadLogsResponse, error) bool) error {
	attempt := req.Attempt
	if n := len(c.Attempts); attempt == 0 && n > 0 {
		attempt = c.Attempts[n-1].Attempt
	}
	// Use the API's messages, so that users see the same errors either way.
	none := func(cause error) error {
		e := &client.Error{Kind: client.NotFound, Op: "read logs", Err: cause}
		switch {
		case c.ReusedFrom != "":
			e.Msg = fmt.Sprintf("%s was not run: its result was reused from job %s", ref, c.ReusedFrom)
		case attempt > 0:
			e.Msg = fmt.Sprintf("there is no output of %s, attempt %d", ref, attempt)
			if i := slices.IndexFunc(c.Attempts, func(a *volleyv1.Attempt) bool { return a.Attempt == attempt }); i >= 0 && c.Attempts[i].ExitCode == nil && client.Terminal(c.State) {
				e.Msg += ": " + why.Full(nil, c.Attempts[i].Reason, c.Attempts[i].StatusReason)
			}
		case client.Terminal(c.State):
			e.Msg = fmt.Sprintf("%s ended without having started, so it has no output: %s", ref, c.StatusReason)
		default:
			e.Msg = fmt.Sprintf("%s has not started, so it has no output", ref)
		}
		return e
	}
	if c.ReusedFrom != "" && c.ReusedIndex == nil {
		return none(nil)
	}
	id, index := client.StoredAs(ref.ID, c)
	if c.PointJob != "" {
		id, index = c.PointJob, c.PointRank
	}
	job, err := strconv.ParseUint(id, 10, 64)
	if err != nil || attempt == 0 {
		return none(nil)
	}
	reader, err := l.openReader()
	if errors.Is(err, fs.ErrNotExist) {
		return l.readRemote(ctx, ref, req, yield, none(nil))
	}
	if err != nil {
		return fmt.Errorf("read logs of %s: %w", ref, err)
	}
	if req.GetMaskSecrets() {
		mask, err := l.loadMask(ctx, ref.ID)
		if err != nil {
			return err
		}
		yieldMasked := yield
		yield = func(m *volleyv1.ReadLogsResponse, err error) bool {
			mask.OverwriteLog(m)
			return yieldMasked(m, err)
		}
	}
	key := output.Ref{Job: job, Index: index, Attempt: attempt}
	if req.Query != nil {
		excerpt, err := readExcerpt(reader, key, req.Query)
		if errors.Is(err, output.ErrNotFound) {
			return l.readRemote(ctx, ref, req, yield, none(err))
		}
		if err == nil && !yield(&volleyv1.ReadLogsResponse{Stream: req.Query.Stream, Attempt: attempt, Excerpt: excerpt}, nil) {
			return errReaderStopped
		}
		return err
	}
	for i, s := range []volleyv1.LogStream{volleyv1.LogStream_LOG_STREAM_STDOUT, volleyv1.LogStream_LOG_STREAM_STDERR} {
		if len(req.Streams) > 0 && !slices.Contains(req.Streams, s) {
			continue
		}
		from := -req.TailBytes
		for _, p := range req.After {
			if p.Stream == s && p.Attempt == attempt {
				from = p.Bytes
			}
		}
		err := reader.Read(key, []output.Stream{output.Stdout, output.Stderr}[i], from, func(p []byte, position int64) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !yield(&volleyv1.ReadLogsResponse{Stream: s, Data: p, Attempt: attempt, Position: position}, nil) {
				return errReaderStopped
			}
			return nil
		})
		if errors.Is(err, output.ErrNotFound) {
			return l.readRemote(ctx, ref, req, yield, none(err))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// loadMask opens the secrets of a job with the directory's key.
func (l *LogFiles) loadMask(ctx context.Context, job string) (secret.Mask, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mask != nil && l.maskedJob == job {
		return *l.mask, nil
	}
	sealed, err := l.client.SealedSecrets(ctx, job)
	if err != nil {
		return nil, err
	}
	mask := secret.NewMask(secret.InDir(l.dir.path("coordinator")), &volleyv1.JobSpec{Secrets: sealed})
	l.mask, l.maskedJob = &mask, job
	return mask, nil
}

// readExcerpt answers a query. Only a range has times.
func readExcerpt(reader *output.Reader, key output.Ref, q *volleyv1.LogQuery) (*volleyv1.LogExcerpt, error) {
	x, stream := &volleyv1.LogExcerpt{Size: &volleyv1.LogSizes{}}, output.Stdout
	if q.Stream == volleyv1.LogStream_LOG_STREAM_UNSPECIFIED {
		return x, errors.Join(
			reader.Read(key, output.Stdout, -1, func(_ []byte, end int64) error { x.Size.Stdout = end; return nil }),
			reader.Read(key, output.Stderr, -1, func(_ []byte, end int64) error { x.Size.Stderr = end; return nil }))
	}
	if q.Stream == volleyv1.LogStream_LOG_STREAM_STDERR {
		stream = output.Stderr
	}
	err := reader.Read(key, stream, q.Offset, func(p []byte, _ int64) error {
		x.Data = append(x.Data, p...)
		if int64(len(x.Data)) >= q.Length {
			return errReaderStopped
		}
		return nil
	})
	if errors.Is(err, errReaderStopped) {
		x.Data, err = x.Data[:max(0, q.Length)], nil
	}
	notes, _ := reader.Notes(key, stream, q.Offset, q.Offset+int64(len(x.Data))) // the output is of use without them
	for _, n := range notes {
		x.Times = append(x.Times, &volleyv1.LogTime{Size: n.Size, AtMs: n.AtMS})
	}
	return x, err
}

// readRemote asks the coordinator for output that another node may have. It returns notFound if there is none.
func (l *LogFiles) readRemote(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest, yield func(*volleyv1.ReadLogsResponse, error) bool, notFound error) error {
	req = proto.CloneOf(req)
	req.JobId = ref.String()
	begun := false
	for m, err := range l.client.Logs(ctx, req) {
		if !begun && isLogAbsent(err) {
			return notFound
		}
		if err != nil {
			return err
		}
		if begun = true; !yield(m, nil) {
			return errReaderStopped
		}
	}
	return nil
}

// isLogAbsent is false for a store that cannot be read, as after an AWS login has expired.
func isLogAbsent(err error) bool {
	kind := client.Kind(err)
	return kind == client.NotFound || kind == client.Refused && !strings.Contains(err.Error(), why.StoreUnreadable)
}

// openReader returns the reader of the directory's output. One serves all tasks, because the index
// covers all jobs.
func (l *LogFiles) openReader() (*output.Reader, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reader == nil {
		r, err := output.OpenReader(filepath.Join(l.dir.path("worker"), "output"))
		if err != nil {
			return nil, err
		}
		l.reader = r
	}
	return l.reader, nil
}

// readRanks yields the output of one rank after the other. As in the API, the positions and responses of a
// single task have no index, so it is removed and added here.
func (l *LogFiles) readRanks(ctx context.Context, j *volleyv1.Job, req *volleyv1.ReadLogsRequest, yield func(*volleyv1.ReadLogsResponse, error) bool) error {
	var none error
	some := false
	for i := range j.Size {
		one := proto.CloneOf(req)
		one.After = nil
		for _, p := range req.After {
			if p.Index == i {
				one.After = append(one.After, &volleyv1.LogPosition{Stream: p.Stream, Attempt: p.Attempt, Bytes: p.Bytes})
			}
		}
		yieldOfRank := func(m *volleyv1.ReadLogsResponse, err error) bool {
			m.Index = i
			return yield(m, err)
		}
		switch err := l.readJob(ctx, client.ChildRef(j, i), one, yieldOfRank); {
		case err == nil:
			some = true
		case client.Kind(err) != client.NotFound:
			return err
		case none == nil:
			none = err
		}
	}
	if some {
		return nil // ranks that have not started are not an error if others have
	}
	return none
}
