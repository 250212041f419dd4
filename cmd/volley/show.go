// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/queuelimits"
	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/saver"
)

func newShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "show [JOB[:INDEX|#RANK]...]",
		Short: "Describe jobs or tasks",
		Long: `Describe a job: counts, times, failures by reason, the best points of a sweep with a
metric, the ranks of a multi-node job. For a task: parameters, attempts, the location
of its files, output and GPU usage. For a flow: the graph of its steps.

With several arguments, JSON and YAML output is an array.`,
		Example:           "  volley show digits-sweep\n  volley show 3:17 -o json\n  volley ls --state failed -o name | xargs -r volley show",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeTask(a, 0),
		RunE:              func(cmd *cobra.Command, args []string) error { return runShow(cmd.Context(), a, args) },
	}
	a.outputFlag(c, "table", "table, json, yaml or name")
	return defaultToNewestJobs(a, c, 1)
}

func runShow(ctx context.Context, a *app, names []string) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	return a.withSession(ctx, func(s *session) error {
		// Look up everything before printing, so that an error leaves no partial JSON array.
		refs := make([]client.Ref, len(names))
		details := make([]*volleyv1.JobDetail, len(names))
		for i, name := range names {
			if refs[i], err = resolveJob(ctx, s, a.err, name); err != nil {
				return err
			}
			if details[i], err = s.Job(ctx, refs[i]); err != nil {
				return err
			}
			s.FindWorkdirs(refs[i], details[i].Child)
			if !refs[i].Child && format != render.FormatName {
				details[i].Job.Warnings = readJobWarnings(ctx, s, details[i])
			}
		}
		switch {
		case format == render.FormatName:
			for _, ref := range refs {
				if _, err := fmt.Fprintln(a.out, ref); err != nil {
					return err
				}
			}
			return nil
		case format != render.FormatJSON && format != render.FormatYAML:
			return showAll(ctx, a, s, refs, details)
		}
		return printDetails(ctx, a, s, format, details)
	})
}

// printDetails prints JSON or YAML.
func printDetails(ctx context.Context, a *app, s *session, format render.Format, details []*volleyv1.JobDetail) (err error) {
	var causes []*volleyv1.Cause
	for _, d := range details {
		causes = append(causes, d.GetJob().GetFailure())
	}
	completeCauses(ctx, s, causes...)
	objects := make([]render.Object, len(details))
	for i, d := range details {
		for _, spec := range state.SpecAndSteps(d.GetSpec()) {
			if spec != nil {
				spec.Findings = nil // the job's warnings have those that it does not ignore
			}
		}
		if objects[i], err = withSteps(ctx, s, d.GetJob(), render.Message(d)); err != nil {
			return err
		}
	}
	if len(objects) == 1 {
		return render.One(a.out, format, objects[0])
	}
	array := render.NewArray(a.out, format)
	for _, object := range objects {
		if err := array.Add(object); err != nil {
			return err
		}
	}
	return array.Close()
}

func showAll(ctx context.Context, a *app, s *session, refs []client.Ref, details []*volleyv1.JobDetail) error {
	for i, ref := range refs {
		if i > 0 {
			fmt.Fprintln(a.out)
		}
		var err error
		if ref.Child {
			err = showTask(ctx, a, s, ref, details[i])
		} else {
			err = showJob(ctx, a, s, details[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// facts is a list of names and values, aligned.
type facts struct {
	style render.Style
	rows  [][2]string
}

func (f *facts) add(name, format string, args ...any) {
	if v := fmt.Sprintf(format, args...); v != "" {
		f.rows = append(f.rows, [2]string{name, v})
	}
}

func (f *facts) addWarnings(list []*volleyv1.Finding) {
	for _, warning := range list {
		f.add(finding.Label(warning), "%s", terminal.FormatWithoutLabel(warning, f.style))
	}
}

func (f *facts) String() string {
	wide := 0
	for _, r := range f.rows {
		wide = max(wide, len(r[0]))
	}
	var b strings.Builder
	for _, r := range f.rows {
		fmt.Fprintf(&b, "  %s%s  %s\n", f.style.Dim(r[0]), strings.Repeat(" ", wide-len(r[0])), r[1])
	}
	return b.String()
}

func showJob(ctx context.Context, a *app, s *session, d *volleyv1.JobDetail) error {
	if d.Job.Flow {
		return showFlow(ctx, a, s, d)
	}
	r := buildReport(ctx, a, s, d.Job, d.Spec)
	r.Warnings = d.Job.GetWarnings()
	if d.Child != nil && !d.Job.Array {
		r.Files = "" // listed with the facts below
	}
	if err := progress.Summary(a.out, r); err != nil {
		return err
	}
	f := facts{style: r.Style}
	j := d.Job
	addDescriptionFacts(&f, d.Spec)
	f.add("command", "%s", commandLine(d.Spec))
	f.add("commit", "%s", commitText(d.Spec.GetProvenance()))
	addDefinitionFacts(&f, d)
	if firing := d.Spec.GetFiring(); firing != nil {
		f.add("schedule", "%s, for %s, due %s", firing.GetSchedule(), firing.GetDay(), render.Time(firing.GetTime()))
	}
	addContainerFacts(&f, d.Spec.GetContainer())
	f.add("created", "%s", render.Time(j.CreatedAt))
	if j.StartedAt > 0 {
		f.add("started", "%s, %s after", render.Time(j.StartedAt), render.Duration(time.Duration(j.StartedAt-j.CreatedAt)*time.Millisecond))
	}
	if j.StoppedAt > 0 {
		f.add("stopped", "%s", render.Time(j.StoppedAt))
	}
	f.add("user", "%s", cmp.Or(render.Clean(j.User), "-"))
	if j.GetUnixAccount() != "" {
		f.add("account", "%s", render.Clean(j.GetUnixAccount()))
	}
	f.add("group", "%s", render.Clean(j.Group))
	addOwnershipFacts(&f, d)
	f.add("queue", "%s, priority %d", j.Queue, j.Priority)
	f.add("resources", "%s", resourcesText(d.Spec.GetResources()))
	f.add("from queue", "%s", queuelimits.DescribeGiven(d.Spec))
	f.add("exclusive", "%s", exclusiveText(d.Spec.GetResources()))
	f.add("placement", "%s", placementText(d.Spec.GetPlacement()))
	addNodeFacts(ctx, s, &f, client.Ref{ID: j.Id}, d.Spec)
	f.add("step of job", "%s", j.FlowId)
	f.add("runs task", "%s", j.SweepTask)
	f.add("nodes", "%s", multiNodeText(d.Spec.GetMultiNode()))
	if c := d.Spec.GetCheckpoint(); c != nil && !j.Hidden {
		when := "every " + render.Duration(cmp.Or(time.Duration(c.GetEveryMs())*time.Millisecond, saver.DefaultEvery))
		if sharding.RanksCommitTogether(d.Spec) {
			when = "when all ranks commit"
		}
		f.add("checkpoint", "%s, %s: `volley checkpoint ls %s`", cmp.Or(c.GetDir(), saver.DefaultDir), when, d.Job.GetId())
	}
	if ms := d.Spec.GetEstimateMs(); ms > 0 {
		f.add("estimate", "%s", render.Duration(time.Duration(ms)*time.Millisecond))
	}
	if due := d.Spec.GetDeadline(); due != nil {
		f.add("deadline", "%s", render.Time(cmp.Or(due.GetAt(), d.Job.GetCreatedAt()+due.GetAfterMs())))
	}
	addHoldFacts(&f, d)
	if n := d.Spec.GetConcurrency(); n > 0 {
		f.add("concurrency", "%s", render.Count(n))
	}
	if rate := d.Spec.GetStartRate(); rate != nil {
		f.add("start rate", "%s", render.Rate(startrate.ToRate(rate)))
	}
	for _, dep := range d.DependsOn {
		f.add("depends on", "%s", dependencyText(dep))
	}
	for _, l := range j.Labels {
		f.add("label", "%s=%s", render.Clean(l.Key), render.Clean(l.Value))
	}
	addKeepFacts(&f, j)
	if j.KeptDone {
		f.add("kept", "%s", keptText(ctx, s, d, reusedJobs(ctx, s, j)...))
	}
	if j.StaleResults > 0 {
		f.add("stale", "%s refused: their lease was no longer current", render.Plural(j.StaleResults, "result"))
	}
	if !client.Terminal(j.State) {
		if e, err := s.Explain(ctx, client.Ref{ID: j.Id}); err == nil {
			f.add("why", "%s", progress.ExplanationText(e))
			addTurnFacts(&f, e.Turn)
		}
	}
	if d.Child != nil && !j.Array {
		addTaskFacts(&f, d.Child)
		if n := len(d.Child.Attempts); n > 0 {
			f.add("gpu", "%s", render.GPUSummary(d.Child.Attempts[n-1]))
		}
	}
	addMetricFacts(ctx, a, s, &f, d)
	if _, err := fmt.Fprintf(a.out, "\n%s", f.String()); err != nil || !j.MultiNode {
		return err
	}
	return printRanks(ctx, a, s, j)
}

// addTurnFacts adds where the owner of a waiting job stands. t may be nil.
func addTurnFacts(f *facts, t *volleyv1.Turn) {
	if t == nil {
		return
	}
	f.add("user's use", "%s", render.TurnUse(t.User, t.Gpu))
	f.add("group's use", "%s", render.TurnUse(t.Group, t.Gpu))
	f.add("in line", "%s", render.PlaceInLine(t))
	f.add("next start", "%s", render.StartRange(t))
}

func dependencyText(d *volleyv1.Dependency) string {
	switch d.Type {
	case volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL:
		return "the task before (SEQUENTIAL)"
	case volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
		return d.JobId + ", task by task (N_TO_N)"
	case volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED:
		return d.JobId + ", however it ends (ENDED)"
	case volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED:
		return d.JobId + ", if it fails (FAILED)"
	case volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED:
		return d.JobId + ", once it has started (STARTED)"
	}
	return d.JobId
}

func commandLine(spec *volleyv1.JobSpec) string {
	if spec.GetRun() != "" {
		return render.Truncate(strings.Join(strings.Fields(render.Clean(sharding.AsWritten(spec.Run))), " "), 200)
	}
	words := make([]string, len(spec.GetCommand()))
	for i, w := range spec.GetCommand() {
		w = sharding.AsWritten(w)
		words[i] = w
		if w == "" || strings.ContainsAny(w, " \t\n'\"\\$`&|;<>*?") {
			words[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return render.Truncate(render.Clean(strings.Join(words, " ")), 200)
}

func resourcesText(r *volleyv1.Resources) string {
	milli := r.GetCpuMilli()
	if milli == 0 {
		milli = 1000
	}
	cpu := cpusText(milli) + " CPU"
	if r.GetAutoCpu() && r.GetCpuMilli() == 0 {
		cpu = "up to 1 CPU"
	}
	if r.GetMemoryBytes() > 0 {
		cpu += ", " + render.Bytes(r.GetMemoryBytes())
	}
	if r.GetDiskBytes() > 0 {
		cpu += ", " + render.Bytes(r.GetDiskBytes()) + " of disk"
	}
	if text := gpuRequestText(r); text != "" {
		return cpu + ", " + text
	}
	return cpu
}

// peakMemoryText formats an attempt's peak memory, which is unknown if it was below the worker's
// own.
func peakMemoryText(t *volleyv1.Attempt) string {
	if t.PeakMemoryBytes == 0 {
		return "-"
	}
	return render.Bytes(t.PeakMemoryBytes)
}

// cpuTimeText formats an attempt's CPU time, which is unknown if no process was seen to end.
func cpuTimeText(t *volleyv1.Attempt) string {
	if t.ExitCode == nil && t.CpuMs == 0 {
		return "-"
	}
	return render.Duration(time.Duration(t.CpuMs) * time.Millisecond)
}

func cpusText(milli int64) string { return render.Number(float64(milli) / 1000) }

func showTask(ctx context.Context, a *app, s *session, ref client.Ref, d *volleyv1.JobDetail) error {
	c := d.Child
	if c == nil {
		return &client.Error{Kind: client.NotFound, Msg: "there is no task " + ref.String()}
	}
	st := a.outStyle()
	f := facts{style: st}
	f.add("parameters", "%s", render.Params(c.Params))
	addTaskFacts(&f, c)
	addNodeFacts(ctx, s, &f, ref, d.Spec)
	addMetricFacts(ctx, a, s, &f, d)
	if d.Job.Hidden {
		addOwnershipFacts(&f, d)
	}
	if d.Job.KeptDone && c.ReusedFrom != "" {
		f.add("kept", "%s", keptText(ctx, s, d, c.ReusedFrom))
	}
	if !client.Terminal(c.State) {
		if e, err := s.Explain(ctx, ref); err == nil {
			f.add("why", "%s", progress.ExplanationText(e)) // includes idle GPUs
		}
	}
	ref = client.ChildRef(d.Job, c.Index)
	if !ref.Child {
		ref = client.Ref{ID: d.Job.Id, Child: true} // 17:0 of a single job
	}
	what := "task"
	if d.Job.MultiNode {
		what = "rank"
	}
	_, err := fmt.Fprintf(a.out, "%s  %s %s  %s\n%s", st.Bold(render.Clean(d.Job.Name)), what, ref, st.TaskState(c), f.String())
	if err != nil || len(c.Attempts) == 0 {
		return err
	}
	t := render.Table{Header: []string{"ATTEMPT", "EXIT", "STARTED", "TIME", "CPU", "MEMORY", "NODE", "REASON"}, Right: []bool{true, true, false, true, true, true}, Style: st, MaxWidth: a.width(a.out)}
	for i, at := range c.Attempts {
		runs := i == len(c.Attempts)-1 && c.State == volleyv1.JobState_JOB_STATE_RUNNING
		why := ""
		if at.GetExitCode() != 0 || !progress.IsDefaultReason(at.StatusReason) || at.Reason != "" || at.ExitCode == nil && client.Terminal(c.State) {
			why = progress.FailureText(nil, at.Reason, at.StatusReason)
		}
		t.Add(fmt.Sprint(at.Attempt), exitCell(at), render.Time(at.StartedAt), render.AttemptTime(at, runs, time.Now()),
			cpuTimeText(at), peakMemoryText(at), at.Node, why)
	}
	if _, err := fmt.Fprintln(a.out); err != nil {
		return err
	}
	if err := t.Write(a.out); err != nil {
		return err
	}
	if err := printGPUAttempts(a, c.Attempts); err != nil {
		return err
	}
	if point := pointJobOf(ctx, s, c); point != nil {
		if err := printRanks(ctx, a, s, point); err != nil {
			return err
		}
	}
	last := c.Attempts[len(c.Attempts)-1]
	switch {
	case d.Job.Hidden:
	case c.ReusedFrom != "" && c.ReusedIndex == nil: // reused by an older coordinator
	// There is output only if a process has run.
	case last.ExitCode != nil, !client.Terminal(c.State):
		_, err = fmt.Fprintf(a.out, "\nnext: volley logs %s\n", ref)
	}
	return err
}

// pointJobOf returns the multi-node job that has the ranks of a sweep's task. It is nil if there is none, or if
// the result is reused and that job has been deleted or run again.
func pointJobOf(ctx context.Context, s *session, c *volleyv1.Child) *volleyv1.Job {
	if c.GetPointJob() == "" {
		return nil
	}
	found, err := s.Describe(ctx, false, c.GetPointJob())
	if err != nil || len(found) == 0 { // the task still shows one rank
		return nil
	}
	if n := len(c.GetAttempts()); c.GetReusedFrom() != "" && n > 0 && c.GetAttempts()[n-1].GetAttempt() != found[0].GetJob().GetGangAttempt() {
		return nil
	}
	return found[0].GetJob()
}

// spotNotice is the warning time that EC2 gives a Spot instance.
const spotNotice = 2 * time.Minute

// newestSaving returns the task's Saving, which comes with samples, with the time of a checkpoint that was
// recorded since.
func newestSaving(c *volleyv1.Child) *volleyv1.Saving {
	s := proto.CloneOf(c.GetSaving())
	if s != nil {
		s.SavedAt = max(s.GetSavedAt(), c.GetSaved().GetAt())
	}
	return s
}

// savedText is "12s ago; to send the other 340MiB takes 4s, of the 2m after a Spot notice".
func savedText(s *volleyv1.Saving, now time.Time) string {
	if s == nil {
		return ""
	}
	text := "never"
	if s.SavedAt > 0 {
		text = render.Duration(max(now.Sub(time.UnixMilli(s.SavedAt)), 0).Truncate(time.Second)) + " ago"
	}
	switch {
	case s.Trouble == volleyv1.StoreTrouble_STORE_TROUBLE_AWAY:
		return text + "; the store is unreachable, retrying"
	case s.Trouble != 0:
		return fmt.Sprintf("%s; the store refuses to save more: %s; the log of the worker has its answer", text, render.StoreTrouble(s.Trouble))
	case s.UnsavedBytes == 0:
		return text
	case s.NeedMs == nil:
		return fmt.Sprintf("%s; up to %s still to be sent", text, render.Bytes(s.UnsavedBytes))
	}
	return fmt.Sprintf("%s; to send the other %s takes %s, of the %s after a Spot notice", text, render.Bytes(s.UnsavedBytes),
		render.Duration(time.Duration(s.GetNeedMs())*time.Millisecond), render.Duration(spotNotice))
}

// reusedFromText names the task whose result was reused.
func reusedFromText(c *volleyv1.Child) string {
	if c.ReusedIndex == nil || *c.ReusedIndex == 0 && c.Params == "" { // maybe a single job
		return c.ReusedFrom
	}
	return fmt.Sprintf("%s:%d", c.ReusedFrom, *c.ReusedIndex)
}

// keptText names the jobs in from that ran a different program than d, or is empty. A deleted job
// counts as different.
func keptText(ctx context.Context, s *session, d *volleyv1.JobDetail, from ...string) string {
	var earlier []string
	for _, id := range from {
		if was, err := s.Job(ctx, client.Ref{ID: id}); err != nil || sharding.JobIdentity(was.Spec) != sharding.JobIdentity(d.Spec) {
			earlier = append(earlier, "job "+id)
		}
	}
	if len(earlier) == 0 {
		return ""
	}
	return "by --keep-done, made by the earlier program of " + strings.Join(earlier, ", ")
}

// addWorkdirFacts adds the working directory of the last attempt, and of earlier ones that left
// files.
func addWorkdirFacts(f *facts, attempts []*volleyv1.Attempt) {
	for i, at := range attempts {
		last := i == len(attempts)-1
		name := "files"
		if !last {
			name = fmt.Sprintf("files of attempt %d", at.Attempt)
		}
		switch {
		case at.Workdir != "" && at.Node != "":
			f.add(name, "%s  on %s", render.Clean(at.Workdir), render.Clean(at.Node))
		case at.Workdir != "":
			f.add(name, "%s", render.Clean(at.Workdir))
		case last:
			f.add(name, "%s", render.Clean(at.NoWorkdir))
		}
	}
}

// addTaskFacts adds the facts that single jobs and array tasks have in common.
func addTaskFacts(f *facts, c *volleyv1.Child) {
	if c.ReusedFrom != "" {
		f.add("reused", "from %s", reusedFromText(c))
	}
	if c.Metric != nil {
		f.add("metric", "%s", render.Number(*c.Metric))
	}
	f.add("saved", "%s", savedText(newestSaving(c), time.Now()))
	if v := c.Saved; v != nil {
		f.add("recorded", "checkpoint %d, of %s", v.Number, render.Time(v.At))
	}
	f.add("output", "%s", render.Params(c.Output))
	f.add("outputs", "%s", outputNames(c))
	addWorkdirFacts(f, c.Attempts)
	if c.State == volleyv1.JobState_JOB_STATE_FAILED {
		f.add("reason", "%s", render.Clean(reasonCell(c)))
	}
}

// gpuRequestText describes the GPUs that a task requests: "2 GPUs (H200, 50% each)".
func gpuRequestText(r *volleyv1.Resources) string {
	if r.GetGpu() == 0 {
		return ""
	}
	g := r.GetGpuRequest()
	var more []string
	if g.GetModel() != "" {
		more = append(more, render.Clean(g.GetModel()))
	}
	if g.GetMigProfile() != "" {
		more = append(more, "MIG "+render.Clean(g.GetMigProfile()))
	}
	if g.GetByNumber() {
		more = append(more, "by number")
	}
	shared := g.GetShareMilli() > 0 && g.GetShareMilli() < 1000
	if shared {
		of := " of each"
		if r.GetGpu() == 1 {
			of = " of it"
		}
		more = append(more, cpusText(int64(g.GetShareMilli()))+of)
	}
	switch {
	case g.GetAuto():
		more = append(more, "as many tasks per GPU as fit")
	case g.GetMemoryBytes() > 0 && shared:
		more = append(more, render.Bytes(g.GetMemoryBytes())+" of its memory")
	case g.GetMemoryBytes() > 0:
		more = append(more, render.Bytes(g.GetMemoryBytes())+" or more")
	}
	text := render.Plural(r.GetGpu(), "GPU")
	if len(more) > 0 {
		text += " (" + strings.Join(more, ", ") + ")"
	}
	return text
}

func exclusiveText(r *volleyv1.Resources) string {
	if r.GetExclusive() {
		return "the node to itself"
	}
	return ""
}

// placementText says which nodes may run the tasks.
func placementText(p *volleyv1.Placement) string {
	var parts []string
	if p.GetPool() != "" {
		parts = append(parts, "pool "+render.Clean(p.GetPool()))
	}
	if p.GetZone() != "" {
		parts = append(parts, "zone "+render.Clean(p.GetZone()))
	}
	for _, l := range p.GetLabels() {
		parts = append(parts, render.Clean(l.GetKey()+"="+l.GetValue()))
	}
	if p.GetStrategy() == volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD {
		parts = append(parts, "spread")
	}
	return strings.Join(parts, ", ")
}

// multiNodeText says what a multi-node job asks for.
func multiNodeText(m *volleyv1.MultiNode) string {
	if m == nil {
		return ""
	}
	text := render.Plural(uint64(m.GetNodes()), "node")
	if m.GetMinNodes() > 0 {
		text = fmt.Sprintf("%d to %s", m.GetMinNodes(), text)
	}
	text += ", " + render.Plural(uint64(max(m.GetRanksPerNode(), 1)), "rank") + " each"
	if m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN {
		text += fmt.Sprintf(", ends with node %d", m.GetMainNode())
	}
	if m.GetShareFiles() {
		text += ", shared files"
	}
	if m.GetShareWorkers() {
		text += ", may share a worker"
	}
	return text
}

// printGPUAttempts prints the GPU usage per attempt, or nothing if none had GPUs.
func printGPUAttempts(a *app, attempts []*volleyv1.Attempt) error {
	t := render.GPUTable(attempts, a.outStyle(), a.width(a.out))
	if t.Len() == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(a.out); err != nil {
		return err
	}
	return t.Write(a.out)
}

// maxRankRows is how many ranks show lists.
const maxRankRows = 64

// printRanks prints the ranks of a multi-node job as a table.
func printRanks(ctx context.Context, a *app, s *session, j *volleyv1.Job) error {
	list := s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: j.Id, PageSize: maxRankRows})
	if _, err := fmt.Fprintln(a.out); err != nil {
		return err
	}
	if err := taskListing(j).Write(a.out, render.FormatTable, a.outStyle(), a.width(a.out), firstN(list, maxRankRows, nil)); err != nil {
		return err
	}
	if j.Size > maxRankRows {
		_, err := fmt.Fprintf(a.out, "and %s more: volley ls %s --limit 0\n", render.Plural(j.Size-maxRankRows, "rank"), j.Id)
		return err
	}
	return nil
}
