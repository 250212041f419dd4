// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/volley-batch/volley/internal/credential"
	"github.com/volley-batch/volley/internal/environment"
	"github.com/volley-batch/volley/internal/wire"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// findBatch is how many digests go in one question.
	findBatch = 10_000
	// blobChunk is how much of a file goes in one message.
	blobChunk = 256 << 10
)

// Submission is a job to submit.
type Submission struct {
	Spec *volleyv1.JobSpec

	// Files are the paths of Spec.Inputs, in the same order; that of an archive is
	// the directory. Those of external inputs are not read.
	Files []string

	// Key is the idempotency key: submitting again with the same one answers
	// with the first job. Default: a random one, so that a retry inside
	// Submit makes no second job.
	Key string

	// Reuse takes over the results of points that succeeded before.
	Reuse bool

	// KeepDone, with Reuse, takes over also what another command, program or
	// environment has made, for the same parameters or records.
	KeepDone bool
}

// Submit stores the files that the coordinator does not have, then submits.
// The job is durable when it returns without error.
func (c *Client) Submit(ctx context.Context, s Submission) (*volleyv1.SubmitJobResponse, error) {
	if s.Spec == nil {
		return nil, invalid("submit job", "there is no spec")
	}
	if err := c.upload(ctx, s.Spec.Inputs, s.Files); err != nil {
		return nil, err
	}
	if s.Key == "" {
		s.Key = rand.Text()
	}
	r, err := call(credential.WithUser(ctx), c, "submit job", c.jobs.SubmitJob, &volleyv1.SubmitJobRequest{Spec: s.Spec, IdempotencyKey: s.Key, Reuse: s.Reuse, KeepDone: s.KeepDone})
	return r, blameText("submit job", s.Spec, err)
}

// blameText names the text that kept a job from being sent. It is not mended: a file of
// another name is another file.
func blameText(op string, spec *volleyv1.JobSpec, err error) error {
	if err == nil || Kind(err) != Internal {
		return err
	}
	if fields := wire.InvalidFields(spec); len(fields) > 0 {
		return invalid(op, "%s: not valid UTF-8: rename the file, or save the text as UTF-8", strings.Join(fields, ", "))
	}
	return err
}

// upload stores the inputs that are not there yet. Equal contents go once.
func (c *Client) upload(ctx context.Context, inputs []*volleyv1.Input, files []string) error {
	paths := map[[sha256.Size]byte]string{}
	archives := map[[sha256.Size]byte]*volleyv1.Input{}
	var digests [][]byte
	for i, in := range inputs {
		if in.External != "" || in.Link != "" || in.Directory {
			continue
		}
		if len(in.Digest) != sha256.Size {
			return invalid("submit job", "input %s: the digest has %d bytes, not %d", in.Path, len(in.Digest), sha256.Size)
		}
		if i >= len(files) {
			return invalid("submit job", "input %s: no file was given for it", in.Path)
		}
		d := [sha256.Size]byte(in.Digest)
		if in.Archive {
			archives[d] = in
		}
		if _, ok := paths[d]; !ok {
			paths[d] = files[i]
			digests = append(digests, in.Digest)
		}
	}
	for len(digests) > 0 {
		batch := digests[:min(len(digests), findBatch)]
		digests = digests[len(batch):]
		r, err := call(ctx, c, "find missing files", c.blobs.FindMissingBlobs, &volleyv1.FindMissingBlobsRequest{Digests: batch})
		if err != nil {
			return err
		}
		for _, d := range r.Digests {
			if len(d) != sha256.Size {
				return &Error{Kind: Internal, Op: "find missing files", Msg: "the coordinator asks for a digest that is none"}
			}
			path, ok := paths[[sha256.Size]byte(d)]
			if !ok {
				return &Error{Kind: Internal, Op: "find missing files", Msg: fmt.Sprintf("the coordinator asks for %x, which the job does not have", d)}
			}
			if in := archives[[sha256.Size]byte(d)]; in != nil {
				err = c.putArchive(ctx, path, in)
			} else {
				err = c.PutFile(ctx, path, d)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// PutFile stores a file under the digest of its content. A file that does not
// have that digest is Refused: it has changed since it was looked at.
func (c *Client) PutFile(ctx context.Context, path string, digest []byte) error {
	return c.put(ctx, path, digest, func(context.Context) (io.ReadCloser, error) { return os.Open(path) })
}

// putArchive stores the archive of an environment. Files that were compiled since its
// digest was computed are in it as well: the job gets the digest that it has now.
func (c *Client) putArchive(ctx context.Context, dir string, in *volleyv1.Input) error {
	root := strings.TrimSuffix(dir, "/"+in.Path)
	sum, size := sha256.New(), int64(0)
	if err := environment.Pack(ctx, root, dir, io.MultiWriter(sum, sizeWriter{&size})); err != nil {
		return &Error{Kind: Invalid, Op: "store " + dir, Msg: err.Error(), Err: err}
	}
	in.Digest, in.Size = sum.Sum(nil), size
	return c.put(ctx, dir, in.Digest, func(ctx context.Context) (io.ReadCloser, error) {
		r, w := io.Pipe()
		go func() { w.CloseWithError(environment.Pack(ctx, root, dir, w)) }()
		return r, nil
	})
}

type sizeWriter struct{ n *int64 }

func (w sizeWriter) Write(b []byte) (int, error) {
	*w.n += int64(len(b))
	return len(b), nil
}

func (c *Client) put(ctx context.Context, path string, digest []byte, open func(context.Context) (io.ReadCloser, error)) error {
	op := "store file " + path
	return c.wrap(ctx, op, c.retry(ctx, func() error { return c.putOnce(ctx, op, digest, open) }))
}

func (c *Client) putOnce(ctx context.Context, op string, digest []byte, open func(context.Context) (io.ReadCloser, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // leaves the stream when we return early
	f, err := open(ctx)
	if err != nil {
		return &Error{Kind: Invalid, Op: op, Msg: err.Error(), Err: err}
	}
	defer f.Close()
	s, err := c.blobs.PutBlob(ctx)
	if err != nil {
		return err
	}
	h := sha256.New()
	m := &volleyv1.PutBlobRequest{Digest: digest}
	buf := make([]byte, blobChunk)
	// The first message goes also for an empty file: it carries the digest.
	for first := true; ; first = false {
		n, err := io.ReadFull(f, buf)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return &Error{Kind: Invalid, Op: op, Msg: err.Error(), Err: err}
		}
		h.Write(buf[:n])
		if n > 0 || first {
			m.Data = buf[:n]
			if s.Send(m) != nil {
				_, err := s.CloseAndRecv() // which knows why
				return err
			}
			m = &volleyv1.PutBlobRequest{}
		}
		if end {
			break
		}
	}
	// Checked here although the coordinator does so too: it could only say that
	// the digest is wrong, not that the file is being written to.
	if string(h.Sum(nil)) != string(digest) {
		return &Error{Kind: Refused, Op: op, Msg: "the file changed while the job was prepared: submit again"}
	}
	_, err = s.CloseAndRecv()
	return err
}
