// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/sandbox"
)

const (
	// largeLayerBytes is the size from which storing an image takes noticeable time.
	largeLayerBytes = 64 << 20
	// submitsAtOnce is how many jobs are under way at a time, which the client sends in batches. No more jobs
	// than that are sent one by one, which costs little and keeps their order.
	submitsAtOnce = 64
)

// Folder is a .volley whose coordinator or worker is on this machine. See folder.Session for its methods.
type Folder interface {
	Dir() string
	LentDir() string
	OnlyNode() bool
	KeepsTasksHere() bool
}

// Submitter gives jobs to one coordinator. Only Client is required.
type Submitter struct {
	Client *client.Client
	// Embedded is the .volley behind Client; nil for a cluster.
	Embedded Folder
	// BeforeTransfer is called before OnLargeLayer and OnTransfer.
	BeforeTransfer func()
	// OnNote gets lines about the progress of a long listing.
	OnNote func(line string)
	// OnLargeLayer is called before a large layer of an image is stored.
	OnLargeLayer func(image string, bytes int64)
	// OnTransfer is called before large data is read or sent. Calls of update, with bytes, may be concurrent.
	OnTransfer func(what string) (update func(done, total int64), end func())

	// prepared has the last job of each name that Prepare has seen, and queueWarnings their queues, mostly with nil.
	prepared      map[string]*volleyv1.JobSpec
	queueWarnings map[string]*volleyv1.Finding
	localFacts    localFacts
	// sealedShell is the result of shellenv.Seal, once a job has needed it.
	sealedShell string
}

// Prepare finishes a deferred job if it can, and stores its image if that is a file or
// directory. A dry run stores nothing. Jobs are prepared in the order of their
// submits. It adds to Job.Findings, and returns a WarningsError before it sends data if one of them is an error.
func (s *Submitter) Prepare(ctx context.Context, j *Job) error {
	if !j.options.Register {
		for _, step := range []func(context.Context, *Job) error{s.trackReads, s.finishUnlessWaiting, s.checkAgainstOtherJobs} {
			if err := step(ctx, j); err != nil {
				return err
			}
		}
	}
	for _, part := range j.withSteps() {
		if err := addShellEnv(ctx, s, j, part); err != nil {
			return err
		}
		warnings, err := s.prepareForNodes(ctx, part, j.options)
		j.AddWarningsOf(part, warnings...)
		if err != nil {
			return err
		}
	}
	return RefuseErrors(j.Findings)
}

// checkAgainstOtherJobs looks at the dependencies, tables and queue of a job.
func (s *Submitter) checkAgainstOtherJobs(ctx context.Context, j *Job) error {
	if err := checkStepDependencies(ctx, s.Client, j, s.prepared); err != nil {
		return err
	}
	if err := openTables(ctx, s, j); err != nil {
		return err
	}
	s.warnOfMistakes(ctx, j)
	return RefuseErrors(j.Findings)
}

// CheckEarly returns a WarningsError that Prepare would, as far as that is known without changing the spec or a table.
// It leaves other errors to Prepare.
func (s *Submitter) CheckEarly(ctx context.Context, j *Job) error {
	if !j.HasErrorRules() {
		return nil
	}
	trial := j.copyForCheck()
	_ = s.checkAgainstOtherJobs(ctx, trial)
	err := RefuseErrors(trial.Findings)
	if err != nil {
		j.Findings = trial.Findings
	}
	return err
}

// prepareForNodes sees to the variables, files and image that the tasks of a job or a step need.
func (s *Submitter) prepareForNodes(ctx context.Context, j *jobfile.Loaded, o Options) (warnings []*volleyv1.Finding, _ error) {
	// With .volley the job records PATH, HOME and the like of this process, because another one may run its tasks.
	// A job of AWS Batch gets the worker's, as through the endpoint: only the coordinator knows whether it has an
	// image. Protobuf strings must be valid UTF-8.
	if env := executor.BaseEnv(); s.Embedded != nil && j.Spec.GetAws() == nil && utf8.ValidString(strings.Join(env, " ")) {
		hasOwnPrograms := j.Spec.GetContainer() != nil
		j.Spec.BaseEnv = slices.DeleteFunc(env, func(v string) bool { return hasOwnPrograms && strings.HasPrefix(v, "PATH=") })
	}
	warnings, err := dataSender{s, j, o}.sendLargeData(ctx)
	if err != nil {
		return warnings, err
	}
	recordVisibleGPUs(s, j.Spec)
	if s.Embedded == nil || o.Remote {
		warnings = finding.Append(warnings, warnOfInputsInPlace(j))
	}
	if to := j.Spec.GetResults().GetTo(); s.Embedded == nil && !builtin.IsRemotePool(o.Pool) && !j.Spec.GetResults().GetWrittenByTasks() && sandbox.PathToShow(to+"/part", "") != "" {
		warnings = append(warnings, finding.TableInTempFolder.New(to, "results.to is "+to+", and the job fails on nodes whose tasks have temporary directories of their own"))
	}
	if j.LocalImage == nil || o.DryRun {
		return warnings, nil
	}
	return warnings, s.storeLocalImage(ctx, j)
}

// trackReads gives a job its extra files, the state of what its earlier runs have read, and its NodeCheck.
func (s *Submitter) trackReads(ctx context.Context, j *Job) error {
	defer j.listFiles()
	for _, part := range j.withSteps() {
		spec, comparesNow := part.Spec, j.Reuses() && !j.options.Stored
		o := jobfile.TrackingOptions{Remote: s.Embedded == nil || spec.GetPlacement().GetPool() != "", IsStored: j.options.Stored}
		mayRunElsewhere := o.Remote || cmp.Or(spec.GetQueue(), builtin.Queue) != builtin.Queue
		isReusable := spec.GetProvenance().GetWatchedAt() != 0 && spec.GetFlow() == nil && spec.GetAws() == nil
		if !part.CanTrackReads() && (!isReusable || !comparesNow && !mayRunElsewhere) {
			continue
		}
		var earlier *volleyv1.PlanJobResponse
		if comparesNow {
			var err error
			earlier, err = s.Client.EarlierReads(ctx, spec)
			if err != nil && client.Kind(err) != client.Refused { // the submit reports that
				return err
			}
		}
		addReadsOfTable(ctx, &j.tableRuns, spec, earlier)
		if part.CanTrackReads() {
			o.UsedInPlace = earlier.GetUsedInPlace()
			if err := part.TrackReads(ctx, o); err != nil {
				return err
			}
			if !mayRunElsewhere && s.Embedded.KeepsTasksHere() {
				part.UseEnvironmentsInPlace()
			}
		}
		if mayRunElsewhere || earlier.GetHasNodeFacts() {
			s.localFacts.addNodeCheck(ctx, spec, mayRunElsewhere, j.options.Stored)
		}
		if probe := spec.GetDeferred().GetProbe(); probe != nil {
			probe.Pythons = earlier.GetProbe().GetPythons()
		}
		j.mayNeedProbe = mayRunElsewhere && earlier.GetHasNodeFacts() && len(j.Steps) == 0
	}
	noteCuts(j)
	return nil
}

// noteCuts makes the job, or each of its steps, say which of its files were left out at a limit.
func noteCuts(j *Job) {
	for _, part := range j.withSteps() {
		part.Spec.Warnings = append(part.Spec.Warnings, finding.Sentences(part.Cuts)...)
		j.AddWarningsOf(part, part.Cuts...)
	}
}

// finishUnlessWaiting finishes a deferred spec, unless a companion task will have to.
func (s *Submitter) finishUnlessWaiting(ctx context.Context, j *Job) error {
	if j.Spec.GetDeferred() == nil || j.Spec.GetDeferred().GetProbe() != nil || j.options.Stored {
		return nil
	}
	if slices.ContainsFunc(j.Spec.GetDependsOn(), func(d *volleyv1.Dependency) bool { return s.prepared[jobOf(d)] != nil }) {
		return nil
	}
	plan, err := s.Client.PlanSubmission(ctx, client.Submission{Spec: j.Spec})
	if err != nil && client.Kind(err) != client.Invalid { // the submit reports that, unless it is of a job submitted before it
		return err
	}
	dependencies := cmp.Or(plan.GetDeferred(), &volleyv1.DeferredPlan{})
	if dependencies.SatisfiedMs == nil {
		if err != nil && j.options.DryRun && j.Data != nil { // a job file can be checked without its dependencies
			j.Spec.Deferred = nil
		}
		if j.Spec.GetDeferred().GetBestPoints() > 0 {
			j.ChosenPoints = describeAwaitedSource(ctx, s.Client, dependencies.GetDependsOn())
		}
		return nil
	}
	if j.Data != nil && dependencies.GetSatisfiedMs() > time.Since(j.loadedAt).Milliseconds() {
		j.Spec.Deferred.Records = nil // Load has read what they have left
		if p := j.Spec.GetProvenance(); p != nil {
			p.RecordsAreFinal = true
		}
	}
	warnings, err := finishSpec(ctx, s.Client, j, dependencies.GetDependsOn())
	j.AddWarnings(warnings...)
	return j.withSourcePosition(err)
}

// warnOfMistakes warns of early and stale reads, of the queue, and of results that cannot be reused.
func (s *Submitter) warnOfMistakes(ctx context.Context, j *Job) {
	if s.prepared == nil {
		s.prepared = map[string]*volleyv1.JobSpec{}
		s.queueWarnings = map[string]*volleyv1.Finding{}
	}
	if !getsFilesOfDependencies(j.Spec) {
		j.AddWarnings(earlyReadWarnings(ctx, s.Client, j.Loaded, j.options, s.prepared)...)
	}
	warnOfStaleOutputs(j)
	queue := j.Spec.GetQueue()
	if _, isChecked := s.queueWarnings[queue]; !isChecked {
		s.queueWarnings[queue] = nil
		if w := UnknownQueueWarning(ctx, s.Client, queue); w != nil && !hasOwnQuota(ctx, s.Client, queue) {
			s.queueWarnings[queue] = w
		}
	}
	j.AddWarnings(s.queueWarnings[queue])
	s.prepared[j.Spec.GetName()] = j.Spec
}

// warnOfInputsInPlace names the first input that is never sent, such as a folder that tasks write to through a link.
func warnOfInputsInPlace(j *jobfile.Loaded) *volleyv1.Finding {
	for i, in := range j.Spec.GetInputs() {
		if in.External != "" && in.Bundle == 0 && !sharding.IsOutside(in) && j.Spec.GetWorkdir() == "" && !j.Inputs[i].CanBeSent {
			return finding.InputUsedInPlace.New(in.Path, fmt.Sprintf("%s is used in place: nodes need %s at the same path, for example on a shared file system", in.Path, in.External), "path", in.External)
		}
	}
	return nil
}

func (s *Submitter) storeLocalImage(ctx context.Context, j *jobfile.Loaded) error {
	img, bytes := j.Spec.GetContainer().GetImage(), int64(0)
	for _, v := range img.GetVariants() {
		for _, layer := range v.GetLayers() {
			bytes += layer.GetSize()
		}
	}
	if s.Embedded != nil && s.Embedded.OnlyNode() && j.Spec.GetPlacement().GetPool() == "" && bytes > largeLayerBytes {
		// The job would fail with the same reason, but only after gigabytes were copied.
		if refusal := sandbox.ProbeImages(s.Embedded.Dir()).GetRefusal(); refusal != "" {
			return &client.Error{Kind: client.Refused, Msg: "this machine cannot run images: " + refusal}
		}
	}
	return s.StoreLayers(ctx, img, j.LocalImage)
}

// StoreLayers gives the coordinator the layers of img that it lacks, from local.
func (s *Submitter) StoreLayers(ctx context.Context, img *volleyv1.Image, local *image.Local) error {
	return s.Client.StoreImage(ctx, img, func(layer *volleyv1.ImageLayer) (io.ReadCloser, error) {
		if layer.GetSize() > blob.MaxSize {
			return nil, fmt.Errorf("a layer has %s, and at most %s can be stored: pull the image from a registry", render.Bytes(layer.GetSize()), render.Bytes(blob.MaxSize))
		}
		if layer.GetSize() > largeLayerBytes && s.OnLargeLayer != nil {
			s.announceTransfer()
			s.OnLargeLayer(img.GetName(), layer.GetSize())
		}
		return local.OpenLayer(layer.GetDigest())
	})
}

func (s *Submitter) announceTransfer() {
	if s.BeforeTransfer != nil {
		s.BeforeTransfer()
	}
}

// Upload stores the files of a job before its submit.
func (s *Submitter) Upload(ctx context.Context, j *Job) error {
	return j.withSourcePosition(s.Client.UploadFiles(ctx, j.submission))
}

// Register uploads a job that was loaded with Options.Register, and stores it as a definition.
func (s *Submitter) Register(ctx context.Context, j *Job) (*volleyv1.Definition, error) {
	d, err := s.Client.RegisterDefinition(ctx, j.Definition, j.submission.Files, j.submission.Blobs)
	return d, j.withSourcePosition(err)
}

// Schedule uploads a job that was loaded with Options.Stored, and creates or replaces its schedule.
func (s *Submitter) Schedule(ctx context.Context, j *Job) (*volleyv1.PutScheduleResponse, error) {
	s.recordSource(ctx, j)
	j.Schedule.Spec = j.Spec
	r, err := s.Client.PutSchedule(ctx, j.Schedule, j.submission.Files, j.submission.Blobs)
	return r, j.withSourcePosition(err)
}

// Plan asks which tasks have to run if earlier results are reused, and why.
func (s *Submitter) Plan(ctx context.Context, j *Job) (*volleyv1.PlanJobResponse, error) {
	plan, err := s.Client.PlanSubmission(ctx, j.submission)
	return plan, j.withSourcePosition(err)
}

// planOrDefer is Plan, but defers a job whose earlier results a node has to confirm.
func (s *Submitter) planOrDefer(ctx context.Context, j *Job) (*volleyv1.PlanJobResponse, error) {
	j.AssumedPlan = nil
	assumed, err := s.Plan(ctx, j)
	if assumed.GetProbe() == nil || assumed.GetSameWork() || j.options.DryRun {
		return assumed, err
	}
	j.AssumedPlan = assumed
	j.Spec.Deferred = &volleyv1.Deferred{Probe: assumed.GetProbe()}
	plan, err := s.Plan(ctx, j)
	if err == nil {
		plan.Hints = assumed.GetHints()
		plan.Warnings = assumed.GetWarnings()
	}
	return plan, err
}

// PlanSubmit is Plan for a job that is submitted next, and prepares it for that. The plan is nil if the job reuses nothing.
func (s *Submitter) PlanSubmit(ctx context.Context, j *Job) (*volleyv1.PlanJobResponse, error) {
	if j.hasJoined { // that job has added to the table
		if err := openTables(ctx, s, j); err != nil {
			return nil, err
		}
	}
	if !j.Reuses() {
		return nil, nil //nolint:nilnil // see above
	}
	plan, err := s.planOrDefer(ctx, j)
	j.isAllReused = isAllReused(plan) && !j.Spec.GetSpace().GetMap().GetData().GetUnits().GetIsOpen()
	return plan, err
}

// SubmitPlanned uploads and submits a job after PlanSubmit, and sets its Response. After the upload the end of ctx is
// ignored: the caller must know whether the job exists.
func (s *Submitter) SubmitPlanned(ctx context.Context, j *Job) error {
	s.recordSource(ctx, j)
	if err := s.Upload(ctx, j); err != nil {
		return err
	}
	return s.submitOne(context.WithoutCancel(ctx), j)
}

// Submit uploads and submits jobs, sets their Response, and begins no more once one is refused.
func (s *Submitter) Submit(ctx context.Context, jobs ...*Job) error {
	for _, j := range jobs {
		s.recordSource(ctx, j)
	}
	var calls errgroup.Group
	calls.SetLimit(submitsAtOnce)
	if len(jobs) <= submitsAtOnce || slices.ContainsFunc(jobs, refersToEarlierJobs) {
		calls.SetLimit(1)
	}
	var failed atomic.Bool // cancelling the calls under way would leave open whether their jobs exist
	for _, j := range jobs {
		calls.Go(func() error {
			if failed.Load() {
				return nil
			}
			if j.mayNeedProbe {
				_, _ = s.planOrDefer(ctx, j) // the submit reports the error
			}
			err := s.submitOne(ctx, j)
			if err != nil && len(jobs) > 1 {
				failed.Store(true)
				return fmt.Errorf("%s: %w", render.Clean(j.options.File), err)
			}
			return err
		})
	}
	return calls.Wait()
}

// refersToEarlierJobs reports whether what a job means depends on which jobs were submitted before it.
func refersToEarlierJobs(j *Job) bool {
	return j.Reuses() || j.Spec.GetFlow() != nil || j.Spec.GetCheckpoint().GetFrom() != "" ||
		slices.ContainsFunc(j.Spec.GetDependsOn(), func(d *volleyv1.Dependency) bool { return d.GetJobId() != "" })
}

func (s *Submitter) submitOne(ctx context.Context, j *Job) (err error) {
	j.Response, err = s.Client.Submit(ctx, j.submission)
	return j.withSourcePosition(err)
}
