// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/records"
)

func writesParts(spec *volleyv1.JobSpec) bool { return spec.GetResults().GetWrittenByTasks() }

// makePartsDir gives a process an empty folder for its parts. The user of a slot is not known before the start, so with
// otherUser only the directory around the folder keeps others out.
func makePartsDir(path string, otherUser bool) error {
	_ = os.RemoveAll(path) // Mkdir tells if it is still there
	if err := os.Mkdir(path, 0o777); err != nil || !otherUser {
		return err
	}
	dir, err := os.OpenFile(path, syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	return errors.Join(dir.Chmod(0o777), dir.Close())
}

// partStager takes the parts of one process. It is safe for concurrent use, and outlives the process's first task.
type partStager struct {
	job   *Job
	dir   *outputfiles.Dir
	saver outputfiles.Saver
}

func newPartStager(s *Slot, c *execution, job *Job) *partStager {
	p := &partStager{job: job, dir: &outputfiles.Dir{Top: filepath.Dir(c.partsDir()), Shared: !c.ownDir}}
	socket := ""
	if s.sock != nil {
		socket = s.sock.Path
	}
	p.dir.User = sync.OnceValue(func() outputfiles.User { return userOfJob(s.p, job, p.dir, socket) })
	p.saver = outputfiles.Saver{Put: job.partUploads.watchPut(s.p.cfg.Agent.putOutputs), IsLocal: s.p.cfg.LocalBlobs != nil, Log: s.p.log.With("job", job.ID), CheckTo: func() error {
		return newCredentialLender(s.p.cfg).checkMayWrite(s.p.outputsCtx, job)
	}}
	return p
}

// stageCounted stages a part of which the program has said how many rows it has.
func (p *partStager) stageCounted(ctx context.Context, path string, want uint64) (rows.Receipt, error) {
	return p.stageChecked(ctx, path, func(file records.PartFile) error {
		if file.Rows() != want {
			return fmt.Errorf("it has %d rows, but its records have %d", file.Rows(), want)
		}
		return nil
	})
}

// errNotStaged marks an error of the table's folder, for which no record is to blame.
var errNotStaged = errors.New("a part of the table cannot be stored")

// stageChecked stages a part if it has rows and check accepts it, and removes its file.
func (p *partStager) stageChecked(ctx context.Context, path string, check func(records.PartFile) error) (none rows.Receipt, _ error) {
	name, err := filepath.Rel(p.dir.Top, path)
	if err != nil || !filepath.IsLocal(name) {
		return none, fmt.Errorf("the part %q is not in $VOLLEY_PARTS_DIR", path)
	}
	part, err := outputfiles.OpenPart(p.dir, name)
	if err != nil {
		return none, fmt.Errorf("the program's part: %w", err)
	}
	defer part.Discard()
	file, err := records.OpenPartFile(part, part.Size)
	if err == nil {
		err = check(file)
	}
	if err != nil {
		return none, fmt.Errorf("the program's part: %w", err)
	}
	if err := part.ReadFiles(rowfiles.FoldersOf(p.job.Spec), file.Rows()); err != nil {
		return none, fmt.Errorf("the files of the program's part: %w", err)
	}
	if file.Rows() == 0 {
		return none, nil
	}
	receipt, err := part.Stage(p.job.withCredentials(outputfiles.WithJob(ctx, p.job.Number)), &p.saver, p.job.Spec.GetResults(), p.job.Number)
	if err != nil {
		return none, fmt.Errorf("%w: %w", errNotStaged, err)
	}
	return receipt, nil
}
