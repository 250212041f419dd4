// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A jobHeader is the top of each page of a job.
type jobHeader struct {
	*request
	Job       *volleyv1.Job
	Spec      *volleyv1.JobSpec
	Tab       string
	DependsOn []*volleyv1.Dependency
}

func readJobHeader(r *request, tab string) (*jobHeader, error) {
	d, err := r.client.Job(r.Context(), client.Ref{ID: r.PathValue("job")})
	return &jobHeader{r, d.GetJob(), d.GetSpec(), tab, d.GetDependsOn()}, err
}

// A jobAction is a button, and the command that does the same. An empty Question needs no confirmation.
type jobAction struct{ Label, Class, Address, Command, Question string }

func (h *jobHeader) HasEnded() bool { return client.Terminal(h.Job.GetState()) }

// ParentID is the flow or sweep that the job is a part of, if any.
func (h *jobHeader) ParentID() string {
	sweep, _, _ := strings.Cut(h.Job.GetSweepTask(), ":")
	return cmp.Or(h.Job.GetFlowId(), sweep)
}

// Actions lists what the user can do with the job now.
func (h *jobHeader) Actions() (actions []jobAction) {
	j, id := h.Job, h.Job.GetId()
	offer := func(applies bool, label, class, path, command, question string) {
		if applies && h.CanChange() && !j.GetReadOnly() {
			actions = append(actions, jobAction{label, class, "jobs/" + id + path, command, question})
		}
	}
	counts := j.GetCounts()
	canRerun, hasFailed := h.HasEnded() && h.ParentID() == "", j.GetState() == volleyv1.JobState_JOB_STATE_FAILED
	offer(!h.HasEnded() && !j.GetCancelled() && counts.GetRunning()+counts.GetSucceeded()+counts.GetFailed() < j.GetSize(),
		h.T("Cancel"), "danger", "/cancel", "volley cancel "+id, h.T("Cancel job %s? Running tasks finish, and no others start.", id))
	offer(!h.HasEnded() && j.GetStartedAt() > 0,
		h.T("Terminate"), "danger", "/terminate", "volley cancel --terminate "+id, h.T("Terminate job %s? Running tasks are stopped too.", id))
	offer(canRerun && hasFailed && j.GetCancelled(), h.T("Rerun the rest"), "primary", "/rerun", "volley rerun "+id, "")
	offer(canRerun && hasFailed && !j.GetCancelled(), h.T("Rerun failed"), "primary", "/rerun", "volley rerun "+id, "")
	offer(canRerun && counts.GetSucceeded() > 0,
		h.T("Rerun all"), "", "/rerun?all=1", "volley rerun --all "+id, h.T("Run all tasks of job %s again? Their results are replaced.", id))
	return actions
}

func cancelJob(r *request) (next, notice string, _ error) {
	id := r.PathValue("job")
	return "jobs/" + url.PathEscape(id), r.T("Job %s is cancelled.", id), r.client.Cancel(r.Context(), id, "")
}

func terminateJob(r *request) (next, notice string, _ error) {
	id := r.PathValue("job")
	return "jobs/" + url.PathEscape(id), r.T("Job %s is being stopped.", id), r.client.Terminate(r.Context(), id, "")
}

func rerunJob(r *request) (next, notice string, _ error) {
	id := r.PathValue("job")
	n, err := r.client.Rerun(r.Context(), id, r.Query("all") != "1")
	if err == nil {
		r.session.RunTasks()
	}
	return "jobs/" + url.PathEscape(id), r.T("Queued again: %s", render.Count(n)), err
}
