// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
)

// objectsAhead is how many objects have their first block on its way.
const objectsAhead = 16

// fileOpener opens the files of a list in their order. In S3 it asks for the next ones early, so that many small
// objects do not cost a round trip each.
type fileOpener struct {
	at     location
	files  *fileList
	opened int
	ahead  []remote.ReaderAtCloser
}

// openNext returns the next file, which must exist. The caller closes it.
func (o *fileOpener) openNext(ctx context.Context) (remote.ReaderAtCloser, error) {
	isRemote := o.at.bucketURL != ""
	for ; len(o.ahead) == 0 || isRemote && len(o.ahead) < objectsAhead && o.opened < o.files.n; o.opened++ {
		content, err := o.at.open(ctx, o.files.at(o.opened))
		if err != nil {
			return nil, err
		}
		o.ahead = append(o.ahead, content)
		if isRemote {
			go func() { _, _ = content.ReadAt(make([]byte, 1), 0) }() // it keeps the block; the caller meets an error again
		}
	}
	next := o.ahead[0]
	o.ahead = o.ahead[1:]
	return next, nil
}

func (o *fileOpener) close() {
	for _, content := range o.ahead {
		_ = content.Close() // opened for reading
	}
}
