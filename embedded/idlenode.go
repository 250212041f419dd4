// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/output"
)

// idleNode is coordinator.Config.LocalNode in an owner without a worker, so that a dry run and a submit plan as a run does.
type idleNode struct {
	workerDir
	server atomic.Pointer[coordinator.Server] // nil until it is open

	mu   sync.Mutex
	logs *output.Reader // keeps its index between reads, and no file
}

// ReadLog implements api.IdleNode.
func (n *idleNode) ReadLog(ctx context.Context, r *volleyv1.LogRequest, send func([]byte) error) error {
	if r.GetReread() == nil {
		return n.readStream(r, send)
	}
	server := n.server.Load()
	if server == nil {
		return errors.New("the coordinator is still starting")
	}
	data, err := executor.Reread(ctx, string(n.workerDir), volleyv1.NewOutputServiceClient(server.Conn()), r)
	if err != nil {
		return err
	}
	return send(data)
}

func (n *idleNode) readStream(r *volleyv1.LogRequest, send func([]byte) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	stream := output.Stdout
	if r.GetStream() == volleyv1.LogStream_LOG_STREAM_STDERR {
		stream = output.Stderr
	}
	var err error
	if n.logs == nil {
		n.logs, err = output.OpenReader(filepath.Join(string(n.workerDir), "output"))
	}
	if err == nil {
		defer n.logs.Close()
		err = n.logs.Read(output.Ref{Job: r.GetJob(), Index: r.GetIndex(), Attempt: r.GetAttempt()}, stream, 0, func(b []byte, _ int64) error { return send(b) })
	}
	if errors.Is(err, output.ErrNotFound) {
		return status.Error(codes.NotFound, err.Error())
	}
	return err
}
