// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// environmentInputs returns the files of the environments of a job and its steps, in the order of Submission.Files.
func environmentInputs(spec *volleyv1.JobSpec) (inputs []*volleyv1.Input) {
	env := spec.GetEnvironment()
	for _, file := range slices.Concat(env.GetRecipe().GetFiles(), env.GetSources(), env.GetTools()) {
		inputs = append(inputs, &volleyv1.Input{Path: file.GetPath(), Digest: file.GetDigest(), Size: file.GetSize()})
	}
	for _, step := range spec.GetFlow().GetSteps() {
		inputs = append(inputs, environmentInputs(step.GetSpec())...)
	}
	return inputs
}

// putArchive packs and stores an environment. The digest in the input is of an earlier archive, or only stands in for
// one, so all inputs that have it get that of this archive.
func (c *Client) putArchive(ctx context.Context, dir, startDir string, in *volleyv1.Input, all []*volleyv1.Input) error {
	root := cmp.Or(startDir, strings.TrimSuffix(dir, "/"+in.Path))
	archive, err := environment.Pack(ctx, root, dir, environment.DefaultCacheDir())
	if err != nil {
		return &Error{Kind: Invalid, Op: "store " + dir, Msg: err.Error(), Err: err}
	}
	defer archive.Close() // it is thrown away
	before := in.Digest
	for _, other := range all {
		if other.Archive && slices.Equal(other.Digest, before) {
			other.Digest = archive.Digest
			other.Size = archive.Size
		}
	}
	send := func() error {
		return c.putBlob(ctx, dir, archive.Digest, func(context.Context) (io.ReadCloser, error) {
			return io.NopCloser(io.NewSectionReader(archive, 0, archive.Size)), nil
		})
	}
	return c.uploadMissing(ctx, []upload{{digest: archive.Digest, send: send}}, 1)
}
