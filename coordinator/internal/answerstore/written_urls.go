// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// writtenFolder lies beside the folders of a limit's users, and is listed after them.
const writtenFolder = "written/"

// urlLocks let the callers for a URL take turns, by the first byte of its digest.
type urlLocks [256]sync.Mutex

// writtenURLs has the versions of the URLs that tasks have written to under one limit. It is safe for concurrent use.
type writtenURLs struct {
	objects     objstore.Store
	limitPrefix string
	locks       *urlLocks
}

func newVersion() uint64 { return rand.Uint64() | 1 }

// noteWrite gives a URL a version that no page has. Of the writes between two GETs, only the first changes the store.
func (w writtenURLs) noteWrite(ctx context.Context, url []byte) error {
	w.locks[url[0]].Lock()
	defer w.locks[url[0]].Unlock()
	written, err := w.load(ctx, url)
	if err != nil || !written.GetIsSeen() {
		return err
	}
	return w.store(ctx, url, &volleyv1.WrittenURL{Version: newVersion()})
}

// takeVersion returns the version of a URL for a GET. url is empty if the worker is older.
func (w writtenURLs) takeVersion(ctx context.Context, url []byte) (uint64, error) {
	if len(url) == 0 {
		return 0, nil
	}
	w.locks[url[0]].Lock()
	defer w.locks[url[0]].Unlock()
	written, err := w.load(ctx, url)
	if err != nil || written.GetIsSeen() {
		return written.GetVersion(), err
	}
	written.IsSeen = true
	if err := w.store(ctx, url, written); err != nil {
		written.Version = newVersion() // a full store fails no request, and this page is never used
	}
	return written.GetVersion(), nil
}

func (w writtenURLs) keyOf(url []byte) string {
	return w.limitPrefix + writtenFolder + formatRequest(url) + "url"
}

// load takes a damaged object for a new write.
func (w writtenURLs) load(ctx context.Context, url []byte) (*volleyv1.WrittenURL, error) {
	body, _, err := w.objects.Get(ctx, w.keyOf(url), 0, -1)
	if errors.Is(err, objstore.ErrNotFound) {
		return &volleyv1.WrittenURL{IsSeen: true}, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	written := &volleyv1.WrittenURL{}
	if err := proto.Unmarshal(data, written); err != nil || written.GetVersion() == 0 {
		written = &volleyv1.WrittenURL{Version: newVersion()}
	}
	return written, nil
}

func (w writtenURLs) store(ctx context.Context, url []byte, written *volleyv1.WrittenURL) error {
	data, err := proto.Marshal(written)
	if err != nil {
		return err
	}
	_, err = w.objects.Put(ctx, w.keyOf(url), bytes.NewReader(data), objstore.Condition{})
	return err
}

// deleteNeedless deletes the versions that are older than every answer of every user, and so expire none. A page that
// has such a version is asked for once more.
func (w writtenURLs) deleteNeedless(ctx context.Context) error {
	var oldestAnswer time.Time // zero: there is none
	var keys []string
	for o, err := range w.objects.List(ctx, w.limitPrefix) {
		if err != nil {
			return err
		}
		switch {
		case !oldestAnswer.IsZero() && !o.Changed.Before(oldestAnswer):
		case isWrittenURL(o):
			keys = append(keys, o.Key)
		default:
			oldestAnswer = o.Changed
		}
	}
	for some := range slices.Chunk(keys, keysPerDelete) {
		if err := w.objects.Delete(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}

// writtenKeyRE matches the end of what keyOf returns.
var writtenKeyRE = lazyregexp.New(`/` + writtenFolder + `[0-9a-f]{2}/[0-9a-f]{62}\.url$`)

func isWrittenURL(o objstore.Object) bool { return writtenKeyRE.MatchString(o.Key) }
