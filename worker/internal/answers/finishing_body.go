// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"io"
	"sync"
)

// finishingBody is the body of a response that is not recorded. It ends its call when it is closed.
type finishingBody struct {
	io.ReadCloser
	finish    func()
	isMetered bool // its usage is at its end, which is read even if the client has left
}

func newFinishingBody(body io.ReadCloser, finish func(), isMetered bool) finishingBody {
	return finishingBody{body, sync.OnceFunc(finish), isMetered}
}

func (b finishingBody) Close() error {
	defer b.finish()
	if b.isMetered {
		_, _ = io.Copy(io.Discard, b.ReadCloser) // until process.noteClientLeft gives up
	}
	return b.ReadCloser.Close()
}
