// SPDX-License-Identifier: Apache-2.0

package taskshell

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/visit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FileReader reads the files that tasks have left in their directories.
type FileReader struct {
	Client *client.Client
	Query  *volleyv1.LeftFilesQuery
	// RouteTo returns nil if no login leads to the node of a task.
	RouteTo func(*volleyv1.TaskPlace) *Route
	// OnFile gets each file, without a digest. The name is safe to join to a folder.
	OnFile func(task *volleyv1.Child, f *volleyv1.OutputFile, content io.Reader) error
}

// ReadTasks reads the files of up to a thousand tasks, with one login for each node. A node that fails does not keep it
// from the others.
func (r *FileReader) ReadTasks(ctx context.Context, ids []string) error {
	tasks, err := r.Client.DescribePlaces(ctx, ids...)
	byNode := map[string][]*volleyv1.JobDetail{}
	for _, d := range tasks {
		if d.GetPlace() != nil {
			byNode[d.Place.GetNodeId()] = append(byNode[d.Place.GetNodeId()], d)
		}
	}
	problems := []error{err}
	for _, tasks := range byNode {
		if err := r.readNode(ctx, tasks); err != nil {
			problems = append(problems, fmt.Errorf("files on %s: %w", tasks[0].Place.GetNode(), err))
		}
	}
	return errors.Join(problems...)
}

// readNode asks the worker for as long as that is connected, which needs no login.
func (r *FileReader) readNode(ctx context.Context, tasks []*volleyv1.JobDetail) error {
	place := tasks[0].Place
	route := r.RouteTo(place)
	for place.GetConnected() && len(tasks) > 0 && (route == nil || !route.IsLocal()) {
		if err := r.askWorker(ctx, tasks[0]); status.Code(err) == codes.FailedPrecondition || client.Kind(err) == client.Unreachable {
			place.Connected = false
			route = r.RouteTo(place)
		} else if err != nil {
			return err
		} else {
			tasks = tasks[1:]
		}
	}
	if len(tasks) == 0 {
		return nil
	}
	if route == nil {
		return &client.Error{Kind: client.NotFound, Msg: "its worker is not connected"}
	}
	req := visit.Request{Files: r.Query}
	for _, d := range tasks {
		req.Attempts = append(req.Attempts, AttemptAt(d.Place))
	}
	return route.Stream(ctx, req, nil, func(data io.Reader) error { return r.readArchive(data, tasks...) })
}

func (r *FileReader) askWorker(ctx context.Context, d *volleyv1.JobDetail) error {
	data, sent := io.Pipe()
	defer data.Close() //nolint:errcheck // it cannot fail
	go func() {
		sent.CloseWithError(r.Client.ReadLeftFiles(ctx, client.ChildRef(d.Job, d.Child.GetIndex()), r.Query, sent))
	}()
	return r.readArchive(data, d)
}

func (r *FileReader) readArchive(data io.Reader, tasks ...*volleyv1.JobDetail) error {
	for archive := tar.NewReader(data); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, data) // an error may follow
			return err
		} else if err != nil {
			return err
		}
		number, name, _ := strings.Cut(h.Name, "/")
		i, err := strconv.Atoi(number)
		if err != nil || i < 0 || i >= len(tasks) || !filepath.IsLocal(name) {
			return fmt.Errorf("the file %q has no valid name", h.Name)
		}
		listedSize, _ := strconv.ParseInt(h.PAXRecords[visit.SizeRecord], 10, 64)
		if err := r.OnFile(tasks[i].GetChild(), &volleyv1.OutputFile{Name: name, Size: h.Size + listedSize, Mode: uint32(h.Mode) & 0o777}, archive); err != nil {
			return err
		}
	}
}

// AttemptAt names the attempt at a place for its node.
func AttemptAt(p *volleyv1.TaskPlace) visit.Attempt {
	return visit.Attempt{Job: p.GetJob(), Index: p.GetIndex(), Number: p.GetAttempt()}
}
