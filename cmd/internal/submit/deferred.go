// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// finishSpec does what a deferred spec has left for the end of its dependencies, which are given with their ids.
// On a worker, j has only its Spec.
func finishSpec(ctx context.Context, c *client.Client, j *Job, dependencies []*volleyv1.Dependency) (warnings []*volleyv1.Finding, err error) {
	if j.Spec.GetDeferred().GetRecords() != nil {
		if warnings, err = readRecords(ctx, c, j, dependencies); err != nil {
			return nil, err
		}
	}
	if j.Spec.GetDeferred().GetRecords().GetWhyEmpty() != "" {
		return warnings, nil
	}
	if j.Spec.GetDeferred().GetBestPoints() > 0 {
		if warnings, err = chooseBestPoints(ctx, c, j, dependencies); err != nil {
			return nil, err
		}
	}
	if j.Spec.GetBatchScript() != nil && j.Spec.GetJobInputs() == nil {
		if err := passFilesToScript(ctx, c, j.Spec, dependencies); err != nil {
			return nil, err
		}
	}
	if err := chooseInputs(ctx, c, j.Spec, dependencies); err != nil {
		return nil, err
	}
	j.Spec.Deferred = nil
	return warnings, nil
}

// readRecords reads the records of a map from its files, or from the dependency that gives them.
func readRecords(ctx context.Context, c *client.Client, j *Job, dependencies []*volleyv1.Dependency) (warnings []*volleyv1.Finding, _ error) {
	rowsFile := ""
	if i := slices.IndexFunc(dependencies, (*volleyv1.Dependency).GetGivesRecords); i >= 0 {
		dir, err := os.MkdirTemp("", "volley-rows-")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir)
		takesFiles := slices.ContainsFunc(j.Spec.GetJobInputs().GetSources(), func(in *volleyv1.JobInput) bool { return pairsRows(j.Spec, in) })
		if rowsFile, err = saveRows(ctx, c, dependencies[i].GetJobId(), dir, takesFiles); err != nil {
			return nil, err
		}
	}
	warnings, err := jobfile.ReadRecords(ctx, j.Loaded, rowsFile)
	j.listBlobs()
	return warnings, err
}

func withoutPosition(d jobfile.Diagnostic) string {
	return render.Clean(strings.TrimSuffix(d.Message+"; "+d.Hint, "; "))
}

// Complete finishes the spec of a deferred job whose dependencies have ended, and gives it to that job. It may be
// repeated. Its error is fit to be the reason of the job's failure.
func Complete(ctx context.Context, c *client.Client, id string) error {
	d, err := c.Job(ctx, client.Ref{ID: id})
	spec := d.GetSpec()
	if err != nil || spec.GetDeferred() == nil {
		return err
	}
	if err := deliverBeforeRecords(ctx, c, d); err != nil {
		return err
	}
	j := &Job{Loaded: &jobfile.Loaded{Spec: spec}, submission: client.Submission{Spec: spec, FilesStored: true, CompletesJob: id}}
	defer j.Close()
	m := spec.GetSpace().GetMap()
	// Only the commands of a .volley directory set base_env, and its workers are on their machine.
	if spec.GetDeferred().GetRecords() != nil && len(spec.GetBaseEnv()) == 0 {
		if why := jobfile.WhyKeepRecords(ctx, spec); why != "" {
			addLateWarnings(j, finding.Append(nil, jobfile.KeepRecords(ctx, spec, why))...)
		}
	}
	wasSent := jobfile.SendsFiles(m) || m.GetData().GetBundle() != nil
	jobfile.ProbeNode(ctx, spec)
	warnings, err := finishSpec(ctx, c, j, d.GetDependsOn())
	if e, ok := errors.AsType[*jobfile.Error](err); ok {
		return errors.New("on the worker: " + withoutPosition(e.Diagnostics[0]))
	}
	if err != nil {
		return err
	}
	if records := j.UnsentData(); wasSent && len(records) > 0 {
		obstacle, err := dataSender{Submitter: &Submitter{Client: c}}.sendBundle(ctx, records[0])
		if err != nil {
			return err
		}
		if obstacle != "" {
			warnings = append(warnings, finding.DataNotSent.New(m.GetOver(), "the records are not sent: "+obstacle))
		}
	}
	addLateWarnings(j, warnings...)
	if err := reopenTable(ctx, c, d.GetJob().GetUser(), j); err != nil {
		return err
	}
	if err := RefuseErrors(j.Findings); err != nil {
		return err
	}
	_, err = c.Submit(ctx, j.submission)
	return err
}

// addLateWarnings is AddWarnings in a companion, whose findings the released text fields have too.
func addLateWarnings(j *Job, list ...*volleyv1.Finding) {
	j.AddWarnings(list...)
	for _, sentence := range finding.Sentences(list) {
		if m := j.Spec.GetSpace().GetMap(); m != nil {
			m.Warnings = append(m.Warnings, render.Clean(sentence))
		} else {
			j.Spec.Warnings = append(j.Spec.Warnings, render.Clean(sentence))
		}
	}
}
