// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"errors"
	"os"

	"github.com/volley-batch/volley/client"
)

// PointerFile is in a state directory while its coordinator is on another host. The journal here is then outdated.
const PointerFile = "remote.json"

// ErrMoved is wrapped by the error of opening such a directory without Config.Remote.
var ErrMoved = errors.New("the coordinator is on another host")

// HasMoved reports whether a state directory has a PointerFile.
func HasMoved(dir string) bool {
	_, err := os.Lstat(directory(dir).path(PointerFile))
	return err == nil
}

func movedError(d directory) error {
	return &client.Error{Kind: client.Refused, Err: ErrMoved, Msg: "the coordinator of " + string(d) + " is on another host: `volley recall` brings it back"}
}
