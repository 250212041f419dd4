// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"context"
	"errors"
	"io"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Put is a PutFunc with its coordinator.
func Put(ctx context.Context, outputs volleyv1.OutputServiceClient, digest []byte, content io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := outputs.PutOutput(ctx)
	if err != nil {
		return err
	}
	job := JobOf(ctx)
	for buf := make([]byte, 64<<10); ; digest, job = nil, 0 {
		n, readErr := content.Read(buf)
		if readErr != nil && !errors.Is(readErr, io.EOF) {
			return readErr
		}
		if err := stream.Send(&volleyv1.PutOutputRequest{Digest: digest, Job: job, Data: buf[:n]}); err != nil || readErr != nil {
			_, err = stream.CloseAndRecv() // it has the cause of a failed Send
			return err
		}
	}
}
