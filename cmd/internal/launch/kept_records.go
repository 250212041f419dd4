// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkKeptRecords looks at what --keep-done would do to a line that works in the user's folder. A file that its own task
// has edited counts as a new record, and a second `sed -i` or `mogrify` cannot be undone. repeatsAll says that the tasks
// which are done would run too.
func checkKeptRecords(ctx context.Context, c *client.Client, j *submit.Job, plan *Plan, repeatsAll bool) error {
	runsTasks := repeatsAll || plan.New+plan.Changed > 0
	if plan.PreviousJob == "" || !runsTasks {
		return nil
	}
	if file := FindEditedRecord(ctx, c, plan.PreviousJob, j.Spec); file != "" {
		return usagef("job %s has changed %s, so --keep-done would take it for new and change it again; `volley rerun %[1]s` runs only the tasks that have not succeeded, and without --keep-done you can name the files to run",
			plan.PreviousJob, render.Clean(file))
	}
	return nil
}

// FindEditedRecord returns a file of a map in the user's folder that was last written while its own task ran and succeeded.
// It returns "" if there is none, or if that is not known.
func FindEditedRecord(ctx context.Context, c *client.Client, id string, spec *volleyv1.JobSpec) string {
	const fileClockTick = 10 * time.Millisecond // how much too early a file system may date a change
	m := spec.GetSpace().GetMap()
	isOverFiles := m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES || len(m.GetFileColumns()) > 0
	if !isOverFiles || spec.GetWorkdir() == "" {
		return ""
	}
	succeeded := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED}
	for task, err := range c.Results(ctx, &volleyv1.ListResultsRequest{JobId: id, States: succeeded}) {
		if err != nil {
			return ""
		}
		var record struct {
			File string `json:"file"`
		}
		_ = json.Unmarshal([]byte(task.GetParams()), &record) // without a file, the path is that of the folder
		path := record.File
		if !filepath.IsAbs(path) {
			path = filepath.Join(spec.GetWorkdir(), path)
		}
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		for _, a := range task.GetAttempts() {
			sinceStart := info.ModTime().Sub(time.UnixMilli(a.GetStartedAt()))
			if sinceStart >= -fileClockTick && sinceStart <= time.Duration(a.GetDurationUs())*time.Microsecond+fileClockTick {
				return record.File
			}
		}
	}
	return ""
}
