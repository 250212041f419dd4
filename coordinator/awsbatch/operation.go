// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"bytes"
	"context"
	"encoding/json"
)

// operation takes a request and returns the response, both in JSON. An error is an [*Error] or a gRPC status.
type operation func(ctx context.Context, call *Call, request []byte) ([]byte, error)

// jsonOperation makes an operation of a function with typed arguments. Unknown members of the request are
// ignored, as AWS ignores them.
func jsonOperation[Request, Response any](f func(context.Context, *Call, *Request) (Response, error)) operation {
	return func(ctx context.Context, call *Call, body []byte) ([]byte, error) {
		var request Request
		if len(bytes.TrimSpace(body)) > 0 {
			if err := json.Unmarshal(body, &request); err != nil {
				return nil, badJSON(err)
			}
		}
		response, err := f(ctx, call, &request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response)
	}
}
