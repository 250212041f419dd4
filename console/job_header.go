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

func (h *jobHeader) isMapOverFiles() bool {
	return h.Spec.GetSpace().GetMap().GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES
}

// HasGallery reports whether the job's rows may have images.
func (h *jobHeader) HasGallery() bool {
	if h.Job.GetFlow() || h.Job.GetMultiNode() || !h.Job.GetArray() {
		return false
	}
	return h.isMapOverFiles() || h.Spec.GetOutputs() != nil
}

// ScheduleAddress is for a job that is a run of a schedule.
func (h *jobHeader) ScheduleAddress() string {
	return scheduleAddress(render.FullScheduleName(&volleyv1.ScheduleStatus{User: h.Job.GetUser(), Schedule: &volleyv1.Schedule{Name: h.Spec.GetFiring().GetSchedule()}}))
}

// ParentID is the flow or sweep that the job is a part of, if any.
func (h *jobHeader) ParentID() string { return parentOf(h.Job) }

func parentOf(j *volleyv1.Job) string {
	sweep, _, _ := strings.Cut(j.GetSweepTask(), ":")
	return cmp.Or(j.GetFlowId(), sweep)
}

// Actions lists what the user can do with the job now.
func (h *jobHeader) Actions() (actions []jobAction) {
	j, id := h.Job, h.Job.GetId()
	offer := func(applies bool, label, class, path, command, question string) {
		if applies && h.CanChange() && !j.GetReadOnly() {
			actions = append(actions, jobAction{label, class, "jobs/" + id + path, command, question})
		}
	}
	if j.GetSuccessor() != nil { // a rerun would act on that job, to which the page leads
		return nil
	}
	counts := j.GetCounts()
	canRerun, hasFailed := h.HasEnded() && h.ParentID() == "", j.GetState() == volleyv1.JobState_JOB_STATE_FAILED
	offer(!h.HasEnded() && !j.GetCancelled() && counts.GetRunning()+counts.GetSucceeded()+counts.GetFailed() < j.GetSize(),
		h.T("Cancel"), "danger", "/cancel", "volley cancel "+id, h.T("Cancel job %s? Running tasks finish, and no others start.", id))
	offer(!h.HasEnded() && j.GetStartedAt() > 0,
		h.T("Terminate"), "danger", "/terminate", "volley cancel --terminate "+id, h.T("Terminate job %s? Running tasks are stopped too.", id))
	offer(canRerun && hasFailed && j.GetCancelled(), h.T("Rerun the rest"), "primary", "/rerun", "volley rerun "+id, "")
	canRepair := canRerun && hasFailed || !h.HasEnded() && !j.GetCancelled() && j.GetSummary().GetSteps().GetFailed() > 0
	offer(canRepair && !j.GetCancelled(), h.T("Rerun failed"), "primary", "/rerun", "volley rerun "+id, "")
	offer(canRepair && h.Spec.GetFiring() != nil, h.T("Rerun with newest"), "", "/rerun?newest=1", "volley rerun --newest "+id,
		h.T("Rerun what has failed, with the code and secrets that the schedule has now?"))
	offer(canRerun && render.StepsDone(j) > 0,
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
	return requestRerun(r, &volleyv1.RerunJobRequest{JobId: r.PathValue("job"), FailedOnly: r.Query("all") != "1", Newest: r.Query("newest") == "1"})
}

// requestRerun leads to the job that runs, which may be a later attempt of the same run.
func requestRerun(r *request, req *volleyv1.RerunJobRequest) (next, notice string, _ error) {
	answer, err := r.client.RerunJob(r.Context(), req)
	if err == nil {
		r.session.RunTasks()
	}
	return "jobs/" + url.PathEscape(cmp.Or(answer.GetJobId(), req.GetJobId())), withNotes(r.T("Queued again: %s", render.Count(answer.GetChildren())), answer.GetNotes()), err
}

func withNotes(notice string, notes []string) string {
	return strings.Join(append([]string{notice}, notes...), " · ")
}
