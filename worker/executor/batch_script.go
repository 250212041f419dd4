// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/multinode"
)

// prepareBatchScript makes the batch step the command of a job with JobSpec.batch_script, and gives its tasks the
// submitter's variables. It follows prepareSbatch, and blocks as addSecrets does.
func prepareBatchScript(ctx context.Context, p *preparer, j *Job, prep *Prepared) error {
	spec := j.Spec
	script := j.Spec.GetBatchScript()
	if script == nil {
		return nil
	}
	var err error
	prep.batchProgram, err = findBatchProgram(p)
	if err != nil {
		return err
	}
	if err := p.prepareTools(spec, prep); err != nil {
		return err
	}
	if prep.toolsDir == "" { // `volley shell` starts it by its name
		prep.toolsDir = filepath.Dir(prep.batchProgram)
	}
	isInSlurm := runsInSlurm(spec, p.cfg)
	if !isInSlurm {
		prep.sbatchEnv, err = readSubmitterEnv(ctx, j)
		if err != nil {
			return err
		}
	}
	if !isInSlurm && spec.GetWorkdir() == "" {
		prep.sbatchEnv = batchstep.HoldBackMachineVariables(prep.sbatchEnv)
	}
	prep.sbatchEnv = append(prep.sbatchEnv, batchstep.ListExportedValues(batchscript.ParseOptions(script.GetOptions())["--export"])...)

	job := batchstep.Job{
		Script: script, ID: cmp.Or(spec.GetSweepPoint().GetJob(), j.Number), SubmitDir: spec.GetSubmitDir(), Queue: spec.GetQueue(),
		HasWorkdir: spec.GetWorkdir() != "", CPUs: int(spec.GetResources().GetCpuMilli() / 1000), Timeout: prep.timeout.Get(), Grace: Grace(spec),
		Host: batchstep.ResolveOwnHost(), ToolsDir: prep.toolsDir, IsInSlurm: isInSlurm,
		HasDefaultThreads: !slices.ContainsFunc(prep.sbatchEnv, func(v string) bool { return strings.HasPrefix(v, "OMP_NUM_THREADS=") }),
	}
	if spec.GetResources().GetExclusive() && job.CPUs == 0 {
		job.CPUs = runtime.NumCPU()
	}
	prep.batchEnv, err = job.Encode()
	prep.batchEnv = append(prep.batchEnv, batchstep.ProgramVariable+"="+prep.batchProgram)
	if !isInSlurm {
		prep.sbatchEnv = append(multinode.BindingDefaults(&volleyv1.JobSpec{Run: string(script.GetText())}), prep.sbatchEnv...)
	}
	return err
}

// findBatchProgram returns this program, by a path that tasks can use.
func findBatchProgram(p *preparer) (string, error) {
	if p.cfg.RemoteShell == "" {
		return "", errors.New("this worker does not know the program volley: set RemoteShell in its Config")
	}
	if p.cfg.Sandbox == nil {
		return p.cfg.RemoteShell, nil
	}
	dir, err := p.shellDir.Get(p.installRemoteShell)
	if dir == "" {
		return p.cfg.RemoteShell, err
	}
	return filepath.Join(dir, remoteShellName), nil
}

// runsInSlurm reports whether the tasks of a job use the allocation of Slurm in which this worker runs.
func runsInSlurm(spec *volleyv1.JobSpec, cfg *Config) bool {
	isInAllocation := cfg.Launched && os.Getenv("SLURM_JOB_ID") != ""
	return isInAllocation && spec.GetSbatch() != nil && spec.GetContainer() == nil
}

// readSubmitterEnv returns nil if the job does not have the submitter's variables. It blocks as addSecrets does.
func readSubmitterEnv(ctx context.Context, j *Job) (submitter []string, err error) {
	if !j.hasSecret(sbatch.EnvSecret) {
		return nil, nil
	}
	packed, err := j.awaitCredentials(ctx, sbatch.EnvSecret)
	if err == nil {
		submitter, err = sbatch.UnpackSubmitterEnv(packed)
	}
	if err != nil {
		return nil, fmt.Errorf("the submitter's variables: %w", err)
	}
	return submitter, nil
}

// describeBatchTask returns the variable that tells the batch step of its attempt.
func describeBatchTask(c *execution) string {
	t := c.task
	c.batchToken = rand.Text()[:16]
	task := batchstep.Task{
		Index: t.IndexAt(c.index), Attempt: t.Attempt, Token: c.batchToken,
		RequeueFile: batchRequeueFile(t, c.dir),
	}
	for name, value := range c.parameters.All() {
		if name == batchscript.ArrayIndexParameter {
			task.Index, _ = strconv.ParseUint(string(value.AppendText(nil)), 10, 64) // the loader has written it
		}
	}
	if t.MultiNode != nil {
		task.NodeIndex = int(t.MultiNode.NodeOf(t.Index))
		for i, node := range t.MultiNode.Start.GetNodes() {
			task.Nodes = append(task.Nodes, batchstep.Node{Worker: node.GetWorker(), Address: node.GetAddr(), ShellHost: multinode.HostName(t.Job, i)})
		}
	}
	return task.Encode()
}

// batchRequeueFile has a name of the attempt's own, since tasks may share dir.
func batchRequeueFile(t *Task, dir string) string {
	return filepath.Join(dir, fmt.Sprintf("%s-%s-%d.%d", requeueName, t.JobID, t.Index, t.Lease))
}

// takeBatchRequeue reports whether the script of an ended task has asked to be queued again, and removes the file that says
// so. A script may ask when its time is up, but not when it is stopped.
func takeBatchRequeue(t *Task, dir string, rights *filerights.Rights, r *Result) bool {
	if t.Spec.GetBatchScript() == nil || r.succeeded() {
		return false
	}
	hasAsked := rights.Do(func() error { return os.Remove(batchRequeueFile(t, dir)) }) == nil
	hasEndedItself := r.Outcome == volleyv1.Outcome_OUTCOME_FAILED || r.Outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT
	return hasAsked && hasEndedItself
}

// endBatchStep follows the exit of any process. Such a requeue is free without a checkpoint, as in Slurm.
func endBatchStep(s *Slot, c *execution, r *Result) {
	if takeBatchRequeue(c.task, c.dir, c.rights, r) {
		r.Outcome = volleyv1.Outcome_OUTCOME_REQUEUED
		r.requeueRequested = true
		r.Reason = ""
		r.findings = nil
	}
	if c.batchToken != "" && !r.succeeded() && !s.p.cfg.tasksHaveOtherUser() { // a sandbox empties the temporary folders itself
		tempDir, _ := s.command.env.Lookup("TMPDIR")
		batchstep.RemoveTempDirs(tempDir, c.batchToken)
	}
}

// addBatchRankVariables adds those variables of a rank that Volley and mpirun need. A script for Slurm sets the ones of
// torchrun itself, and its programs would take them for a sign that a launcher has started them.
func addBatchRankVariables(rank *multinode.Rank, add func(name, value string)) {
	rank.AddVariables(func(name, value string) {
		if prefix, _, _ := strings.Cut(name, "_"); slices.Contains([]string{"VOLLEY", "OMPI", "PRTE"}, prefix) {
			add(name, value)
		}
	})
}
