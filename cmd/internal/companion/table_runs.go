// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// runSource gives a table's folder what a coordinator knows of the jobs that have written it.
type runSource struct {
	client *client.Client
	// madeHere has the keys of a job of 0.4.0, by digest. describeJob writes it, before readBlob is called.
	madeHere map[string][]byte
}

// readBlob is tablefolder.Options.ReadBlob.
func (s *runSource) readBlob(ctx context.Context, digest []byte, w io.Writer) error {
	if content, ok := s.madeHere[string(digest)]; ok {
		_, err := w.Write(content)
		return err
	}
	return markMissing(s.client.ReadBlob(ctx, digest, w))
}

func markMissing(err error) error {
	if client.Kind(err) == client.NotFound {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return err
}

// Open implements dataset.Blobs with a temporary file.
func (s *runSource) Open(ctx context.Context, digest []byte) (*os.File, error) {
	return dataset.CopyToTemporaryFile(func(w io.Writer) error { return s.readBlob(ctx, digest, w) })
}

// describeJob is tablefolder.Options.DescribeJob.
func (s *runSource) describeJob(ctx context.Context, number uint64, submittedAt int64) (*volleyv1.TableRun, error) {
	id := strconv.FormatUint(number, 10)
	found, err := s.client.Describe(ctx, true, id)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	if job := found[0].GetJob(); job.GetHidden() || job.GetCreatedAt() != submittedAt {
		return nil, nil //nolint:nilnil // documented there
	}
	run, err := s.readRun(ctx, id)
	if err == nil && len(run.GetSpec()) > 0 {
		err = s.addKeysOfFiles(ctx, run, found[0].GetSpec())
	}
	if client.Kind(err) == client.NotFound || errors.Is(err, fs.ErrNotExist) { // some of the job is lost
		return nil, nil //nolint:nilnil // documented there
	}
	return run, err
}

// readRun returns a job's run as it is now.
func (s *runSource) readRun(ctx context.Context, job string) (*volleyv1.TableRun, error) {
	run := new(volleyv1.TableRun)
	for m, err := range s.client.FollowParts(ctx, job) {
		if err != nil {
			return nil, err
		}
		tablefolder.MergeRun(run, m.GetRun())
		if m.GetCaughtUp() {
			break
		}
	}
	return run, nil
}

// addKeysOfFiles completes the run of a job of 0.4.0, so that a job that adds can replace the rows of changed files.
func (s *runSource) addKeysOfFiles(ctx context.Context, run *volleyv1.TableRun, spec *volleyv1.JobSpec) error {
	described := new(volleyv1.JobSpec)
	if err := proto.Unmarshal(run.GetSpec(), described); err != nil {
		return err
	}
	data := described.GetSpace().GetMap().GetData()
	if data == nil || len(data.GetKeys()) > 0 {
		return nil
	}
	var err error
	data.Keys, s.madeHere, err = dataset.KeysOfFiles(ctx, spec, s)
	if err != nil {
		return err
	}
	run.Spec, err = proto.Marshal(described)
	return err
}
