// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"io"
	"sync"
)

// finishingBody is the body of a response that is not recorded. It ends its call when it is closed.
type finishingBody struct {
	io.ReadCloser
	finish func()
}

func newFinishingBody(body io.ReadCloser, finish func()) finishingBody {
	return finishingBody{body, sync.OnceFunc(finish)}
}

func (b finishingBody) Close() error {
	defer b.finish()
	return b.ReadCloser.Close()
}
