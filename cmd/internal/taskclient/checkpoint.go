// SPDX-License-Identifier: Apache-2.0

package taskclient

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"

	"github.com/volley-batch/volley/client"
)

// Commit sends a checkpoint request, one JSON line, to the worker's socket at path. It returns the
// checkpoint's number once that is stored.
func Commit(ctx context.Context, path string, line []byte) (uint64, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if err != nil {
		return 0, &client.Error{Kind: client.Unreachable, Err: err, Msg: "the worker of this task does not answer: " + err.Error()}
	}
	defer conn.Close() //nolint:errcheck // only the reply matters
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var answer struct {
		Checkpoint uint64 `json:"checkpoint"`
		Error      string `json:"error"`
	}
	if _, err = conn.Write(line); err == nil {
		var text []byte
		if text, err = bufio.NewReader(conn).ReadBytes('\n'); err == nil {
			err = json.Unmarshal(text, &answer)
		}
	}
	switch {
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	case err != nil:
		return 0, &client.Error{Kind: client.Unreachable, Err: err, Msg: fmt.Sprintf("the worker of this task disconnected before the checkpoint was stored (%v); it will be stored later", err)}
	case answer.Error != "":
		return 0, &client.Error{Kind: client.Refused, Msg: answer.Error}
	}
	return answer.Checkpoint, nil
}
