// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/cluster/idempotency"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// workerPatience is how long a read waits for a worker that is expected, as during a change of owner.
	workerPatience = 3 * time.Second
	// followPatience is how long a task is followed whose node is not connected.
	followPatience = 50 * time.Second
	// workerPause is the time between two looks at the worker.
	workerPause = 100 * time.Millisecond
)

// logReader reads the output of tasks in a folder. The coordinator gets it from the worker. Without a worker it is read
// from the files, since starting one would also start the waiting tasks. Workers come and go with the owners.
type logReader struct {
	conn   *ownerConn
	client *client.Client
	files  *embedded.LogFiles
}

type logYield = func(*volleyv1.ReadLogsResponse, error) bool

func (r *logReader) read(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	return func(yield logYield) {
		read := &logRead{ref: ref, rest: proto.CloneOf(req), yield: yield}
		if err := r.readToEnd(ctx, read); err != nil && !read.isStopped {
			yield(nil, err)
		}
	}
}

func (r *logReader) readToEnd(ctx context.Context, read *logRead) error {
	a := r.conn.current()
	if a.link != nil && (a.isLocal || read.rest.GetFollow()) {
		return read.copyFrom(r.client.Logs(ctx, read.rest))
	}
	// This client repeats nothing, because the next owner may have no worker.
	once := client.New(r.conn)
	var refusedAt time.Time
	for a.isLocal && r.awaitWorker(ctx, read.ref) {
		err := read.copyFrom(once.Logs(ctx, read.rest))
		if errors.Is(err, idempotency.ErrReconnected) {
			continue
		}
		// The node is not connected: a worker stops before its owner does, and connects after it has started.
		if client.Kind(err) != client.Refused {
			return err
		}
		refusedAt = cmp.Or(refusedAt, time.Now())
		if !read.rest.GetFollow() {
			return r.readFilesAfter(ctx, read, err)
		}
		if time.Since(refusedAt) > followPatience {
			return err
		}
		if err := clock.Sleep(ctx, workerPause); err != nil {
			return err
		}
	}
	wasCutOff := read.hasYielded && read.rest.GetFollow()
	err := r.readFiles(ctx, read)
	if wasCutOff && !r.mayHaveEnded(ctx, read.ref) {
		return &client.Error{Kind: client.Unreachable, Err: err, Msg: fmt.Sprintf(
			"the process that ran %s has exited and stopped it; `volley logs -f %[1]s` follows its next attempt", read.ref)}
	}
	return err
}

// follow asks the coordinator, whoever owns the folder. What that refuses of an ended task is read from the files,
// since the worker may have left with its owner, and no other need come.
func (r *logReader) follow(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	return func(yield logYield) {
		read := &logRead{ref: ref, rest: proto.CloneOf(req), yield: yield}
		err := read.copyFrom(r.client.Logs(ctx, read.rest))
		if client.Kind(err) == client.Refused && r.conn.current().isLocal {
			// In doubt the refusal stays, and the caller asks again: a later attempt may come.
			if hasEnded, _ := r.hasEnded(ctx, ref); hasEnded {
				err = r.readFilesAfter(ctx, read, err)
			}
		}
		if err != nil && !read.isStopped {
			yield(nil, err)
		}
	}
}

func (r *logReader) readFiles(ctx context.Context, read *logRead) error {
	if r.conn.dir.hasMoved() {
		return r.conn.dir.movedError()
	}
	return read.copyFrom(r.files.Read(ctx, read.ref, read.rest))
}

// readFilesAfter reads what the coordinator has refused, or returns that refusal if the files lack it too.
func (r *logReader) readFilesAfter(ctx context.Context, read *logRead, refusal error) error {
	err := r.readFiles(ctx, read)
	if client.Kind(err) == client.NotFound {
		return refusal
	}
	return err
}

// awaitWorker reports whether a worker runs. For a task that has not ended it waits for one that is expected.
func (r *logReader) awaitWorker(ctx context.Context, ref client.Ref) bool {
	for begin := time.Now(); ; {
		instance := r.conn.current().instance
		if instance.HasWorker() {
			return true
		}
		isExpected := hasOtherFollowers(instance.Dir()) || len(embedded.TaskParents(instance.Dir())) > 0
		if !isExpected || time.Since(begin) > workerPatience || r.mayHaveEnded(ctx, ref) {
			return false
		}
		if clock.Sleep(ctx, workerPause) != nil {
			return false
		}
	}
}

// mayHaveEnded is true in doubt, so that the read itself reports the error.
func (r *logReader) mayHaveEnded(ctx context.Context, ref client.Ref) bool {
	hasEnded, err := r.hasEnded(ctx, ref)
	return hasEnded || err != nil
}

// hasEnded is also true for a job that has been deleted.
func (r *logReader) hasEnded(ctx context.Context, ref client.Ref) (bool, error) {
	found, err := r.client.Describe(ctx, false, ref.String())
	if err != nil {
		return false, err
	}
	if len(found) == 0 {
		return true, nil
	}
	if task := found[0].GetChild(); task != nil {
		return client.Terminal(task.GetState()), nil
	}
	return client.Terminal(found[0].GetJob().GetState()), nil
}

// logRead is one read, which may take its parts from several sources.
type logRead struct {
	ref client.Ref
	// rest asks for what has not been yielded.
	rest       *volleyv1.ReadLogsRequest
	yield      logYield
	hasYielded bool
	// isStopped says that the consumer wants no more.
	isStopped bool
}

// copyFrom yields the responses to rest. Those for a tail are held back until the last, because a tail can only be
// asked for again as a whole.
func (r *logRead) copyFrom(responses iter.Seq2[*volleyv1.ReadLogsResponse, error]) error {
	var tail []*volleyv1.ReadLogsResponse
	for m, err := range responses {
		switch {
		case err != nil:
			return err
		case r.rest.GetTailBytes() > 0 && !r.rest.GetFollow():
			tail = append(tail, proto.CloneOf(m))
		default:
			r.pass(m)
		}
		if r.isStopped {
			return nil
		}
	}
	for i := 0; i < len(tail) && !r.isStopped; i++ {
		r.pass(tail[i])
	}
	return nil
}

func (r *logRead) pass(m *volleyv1.ReadLogsResponse) {
	client.ContinueLogs(r.rest, m)
	r.hasYielded = r.hasYielded || len(m.GetData()) > 0
	r.isStopped = !r.yield(m, nil)
}
