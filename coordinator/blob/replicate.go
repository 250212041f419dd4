// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrPeers: too few of the other coordinators could be asked.
var ErrPeers = errors.New("too few coordinators have the files of the job")

// Peer is another coordinator. Its blob service must answer of what it has
// itself.
type Peer struct {
	Name string
	Conn grpc.ClientConnInterface
}

// Replicator keeps the stores of several coordinators alike, as far as jobs
// need it. Safe for concurrent use.
type Replicator struct {
	Store *Store
	// Peers are the other coordinators as of now.
	Peers func() []Peer

	mu sync.Mutex
	// fetching has the transfers under way, so that a thousand workers which ask
	// a new leader for one blob cost one.
	fetching map[string]*fetch
}

type fetch struct {
	done chan struct{}
	err  error
}

const (
	// chunk is how much of a blob goes in one message.
	chunk = 256 << 10
	// batch is how many digests go in one question.
	batch = 10_000
)

// Fetch gets a blob from whichever peer has it; its digest is verified on the
// way. When no peer that answered has it the error is ErrNotFound; when some did
// not answer, ErrPeers.
func (r *Replicator) Fetch(ctx context.Context, digest []byte) error {
	key := string(digest)
	for {
		r.mu.Lock()
		other := r.fetching[key]
		if other == nil {
			f := &fetch{done: make(chan struct{})}
			if r.fetching == nil {
				r.fetching = map[string]*fetch{}
			}
			r.fetching[key] = f
			r.mu.Unlock()
			f.err = r.fetch(ctx, digest)
			r.mu.Lock()
			delete(r.fetching, key)
			r.mu.Unlock()
			close(f.done)
			return f.err
		}
		r.mu.Unlock()
		select {
		case <-other.done:
			// The other's caller may have gone away, which says nothing.
			if other.err == nil || errors.Is(other.err, ErrNotFound) {
				return other.err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

func (r *Replicator) fetch(ctx context.Context, digest []byte) error {
	if has, err := r.Store.Has(digest); err != nil || has {
		return err
	}
	var failed []string
	for _, p := range r.Peers() {
		err := r.get(ctx, p, digest)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case status.Code(err) == codes.NotFound:
		default:
			failed = append(failed, p.Name+": "+text(err))
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("fetch %x: %w: %s", digest, ErrPeers, strings.Join(failed, "; "))
	}
	return fmt.Errorf("%w: %x", ErrNotFound, digest)
}

func (r *Replicator) get(ctx context.Context, p Peer, digest []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := volleyv1.NewBlobServiceClient(p.Conn).GetBlob(ctx, &volleyv1.GetBlobRequest{Digest: digest})
	if err != nil {
		return err
	}
	// The first message before the file: most often there is none.
	m, err := s.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	w, cerr := r.Store.Create(digest)
	if cerr != nil {
		return cerr
	}
	for err == nil {
		if _, err := w.Write(m.GetData()); err != nil {
			w.Abort()
			return err
		}
		m, err = s.Recv()
	}
	if !errors.Is(err, io.EOF) {
		w.Abort()
		return err
	}
	return w.Commit()
}

// Replicate returns when a majority of all coordinators, this one included, has
// each of the blobs. It gives them to all peers and does not wait for the
// slowest: those go on until ctx ends.
func (r *Replicator) Replicate(ctx context.Context, digests [][]byte) error {
	peers := r.Peers()
	need := (len(peers) + 1) / 2 // besides this one
	if need == 0 {
		return nil
	}
	digests = unique(digests)
	type outcome struct {
		name string
		err  error
	}
	done := make(chan outcome, len(peers))
	for _, p := range peers {
		go func() { done <- outcome{p.Name, r.offer(ctx, p, digests)} }()
	}
	var failed []string
	for range peers {
		o := <-done
		if o.err == nil {
			if need--; need == 0 {
				return nil
			}
			continue
		}
		failed = append(failed, o.name+": "+text(o.err))
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	slices.Sort(failed)
	return fmt.Errorf("%w, and the job was not submitted: %s", ErrPeers, strings.Join(failed, "; "))
}

// offer stores on a peer what it lacks.
func (r *Replicator) offer(ctx context.Context, p Peer, digests [][]byte) error {
	c := volleyv1.NewBlobServiceClient(p.Conn)
	for part := range slices.Chunk(digests, batch) {
		out, err := c.FindMissingBlobs(ctx, &volleyv1.FindMissingBlobsRequest{Digests: part})
		if err != nil {
			return err
		}
		for _, d := range out.GetDigests() {
			if err := r.put(ctx, c, d); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Replicator) put(ctx context.Context, c volleyv1.BlobServiceClient, digest []byte) error {
	f, err := r.Store.Open(digest)
	if err != nil {
		return err
	}
	defer f.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := c.PutBlob(ctx)
	if err != nil {
		return err
	}
	m := &volleyv1.PutBlobRequest{Digest: digest}
	buf := make([]byte, chunk)
	// The first message goes also for an empty blob: it carries the digest.
	for first := true; ; first = false {
		n, err := io.ReadFull(f, buf)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return err
		}
		if n > 0 || first {
			m.Data = buf[:n]
			if s.Send(m) != nil {
				break // CloseAndRecv knows why
			}
			m = &volleyv1.PutBlobRequest{}
		}
		if end {
			break
		}
	}
	_, err = s.CloseAndRecv()
	return err
}

// FetchMissing fetches what of the named blobs is missing here, one after the other,
// and says how many it has got. What no peer has is passed over: it comes with
// the next submit that names it, or never.
func (r *Replicator) FetchMissing(ctx context.Context, named map[string]bool) (int, error) {
	got := 0
	var errs []error
	for d := range named {
		has, err := r.Store.Has([]byte(d))
		if err == nil && !has {
			if err = r.Fetch(ctx, []byte(d)); err == nil {
				got++
			}
		}
		if ctx.Err() != nil {
			return got, ctx.Err()
		}
		if err != nil && !errors.Is(err, ErrNotFound) {
			errs = append(errs, err)
		}
		if len(errs) == maxFillErrors {
			break // they do not answer: the next round will tell
		}
	}
	return got, errors.Join(errs...)
}

// maxFillErrors ends a round of Fill.
const maxFillErrors = 3

func unique(digests [][]byte) [][]byte {
	seen := make(map[string]bool, len(digests))
	return slices.DeleteFunc(slices.Clone(digests), func(d []byte) bool {
		again := seen[string(d)]
		seen[string(d)] = true
		return again
	})
}

func text(err error) string {
	if s, ok := status.FromError(err); ok {
		return s.Message()
	}
	return err.Error()
}
