// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// imageWindow is the flow-control window of a copy, in bytes; see blockWindow.
const imageWindow = 4 << 20

// imageReader reads the archive of an image from another worker. It returns io.EOF only if that worker has
// sent all of it.
type imageReader struct {
	conn   *clientConn
	from   *volleyv1.ImageSource
	stream grpc.ServerStreamingClient[volleyv1.CopyImageResponse]
	rest   []byte
}

// openImageReader begins a copy. The reader owns conn.
func openImageReader(conn *clientConn, from *volleyv1.ImageSource) (_ io.ReadCloser, err error) {
	r := &imageReader{conn: conn, from: from}
	if r.stream, err = volleyv1.NewPeerImageServiceClient(conn).CopyImage(conn.ctx, &volleyv1.CopyImageRequest{Id: from.GetId()}); err != nil {
		defer conn.close()
		return nil, r.explain(err)
	}
	return r, nil
}

func (r *imageReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		m, err := r.stream.Recv()
		if errors.Is(err, io.EOF) {
			return 0, io.EOF
		}
		if err != nil {
			return 0, r.explain(err)
		}
		r.rest = m.GetData()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// explain names the other worker, and the cause if this side has ended the call.
func (r *imageReader) explain(err error) error {
	if cause := context.Cause(r.conn.ctx); cause != nil {
		return fmt.Errorf("%s: %w", r.from.GetWorker(), cause)
	}
	return fmt.Errorf("%s: %s", r.from.GetWorker(), status.Convert(err).Message())
}

// Close implements io.Closer.
func (r *imageReader) Close() error {
	r.conn.close()
	return nil
}
