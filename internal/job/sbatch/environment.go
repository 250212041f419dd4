// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// EnvSecret names the secret of a job that has the result of PackSubmitterEnv. Tasks do not get it.
	EnvSecret = "SBATCH_SUBMITTER_ENV"
	// inheritedVariable lists the names that a worker has from the coordinator, and not from Slurm or the site.
	inheritedVariable = "VOLLEY_INHERITED_ENV"
	// maxEnvBytes is more than Linux passes to a program by default.
	maxEnvBytes = 4 << 20
)

var (
	// processVariable belongs to a worker, or to a task or step in which it or the submitter runs.
	processVariable = lazyregexp.New(`^((VOLLEY|AWS_BATCH|PMIX?|SLURM_(STEP|SRUN|CPU_BIND|ARRAY))\w*|\w+_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|_|PWD|OLDPWD|SHLVL|` +
		`SLURM_(JOB_NAME|SUBMIT_DIR|WHOLE|MPI_TYPE|KILL_BAD_EXIT))=`)
	// nodeVariable is what Slurm sets for a job, whatever the submitter has.
	nodeVariable = lazyregexp.New(`^(SLURMD?_\w+|HOSTNAME|TMPDIR)=`)
	// gpuVariable names the GPUs of an allocation.
	gpuVariable = lazyregexp.New(`^((CUDA|ROCR)_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL)=`)
	// srunSetting is what sites and users export for srun.
	srunSetting = lazyregexp.New(`^SLURM_(MPI_TYPE|HINT|CPU_BIND|KILL_BAD_EXIT|UNBUFFEREDIO|EXACT|OVERLAP|EXPORT_ENV)=`)
	// sizeVariable describes the whole of an allocation.
	sizeVariable = lazyregexp.New(`^SLURM_(NTASKS\w*|NPROCS|NNODES|PROCID|NODEID|GTIDS|(JOB_)?(NUM_NODES|NODELIST)|CPUS_ON_NODE|JOB_CPUS_PER_NODE|GPUS_ON_NODE|TRES_PER_TASK)=`)
)

func nameOf(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

func valueOf(env []string, name string) (value string) {
	for _, v := range env {
		if rest, ok := strings.CutPrefix(v, name+"="); ok {
			value = rest
		}
	}
	return value
}

// MarkInherited returns the variables with which to submit a worker.
func MarkInherited(env []string) []string {
	names := make([]string, len(env))
	for i, v := range env {
		names[i] = nameOf(v)
	}
	return append(slices.Clip(env), inheritedVariable+"="+strings.Join(names, " "))
}

// PackSubmitterEnv encodes the variables and functions of env that `--export` passes on. Unless that is ALL,
// they are added to those of a new login shell.
func PackSubmitterEnv(ctx context.Context, env []string, export string) (string, error) {
	if items := strings.Split(cmp.Or(export, "ALL"), ","); !slices.ContainsFunc(items, func(item string) bool { return strings.EqualFold(item, "ALL") }) {
		only := func(names ...string) []string {
			return slices.DeleteFunc(slices.Clone(env), func(v string) bool { return !slices.Contains(names, nameOf(v)) })
		}
		login := exec.CommandContext(ctx, "bash", "-lc", `printf '\0'; env -0`)
		login.Env, login.WaitDelay = only("HOME", "USER", "LOGNAME", "SHELL"), time.Second
		out, err := login.Output()
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) { // a profile may start an agent
			return "", fmt.Errorf("--export=%s: read the variables of `bash -l`: %w", export, err)
		}
		env = append(strings.Split(string(out), "\x00")[1:], only(items...)...) // the first is what profiles print
	}
	env = slices.DeleteFunc(slices.Clone(env), func(v string) bool {
		return (processVariable.MatchString(v) || nodeVariable.MatchString(v)) && !srunSetting.MatchString(v)
	})
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := io.WriteString(w, strings.Join(env, "\x00"))
	err = errors.Join(err, w.Close())
	return base64.StdEncoding.EncodeToString(packed.Bytes()), err
}

// UnpackSubmitterEnv undoes PackSubmitterEnv.
func UnpackSubmitterEnv(packed string) ([]string, error) {
	r, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(packed)))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxEnvBytes))
	if len(text) == maxEnvBytes {
		return nil, fmt.Errorf("the variables have more than %d bytes", maxEnvBytes)
	}
	return strings.Split(string(text), "\x00"), err
}

// TaskEnv returns variables for the tasks of a job with JobSpec.sbatch, of which later ones win. A worker's variables
// pass if Slurm, the site or the pool's setup has set them. With passesAll those of its coordinator pass too.
func TaskEnv(spec *volleyv1.JobSpec, submitter, worker []string, passesAll bool) []string {
	s, env := spec.GetSbatch(), slices.Clone(submitter)
	inherited, ofSetup := strings.Fields(valueOf(worker, inheritedVariable)), strings.Fields(valueOf(worker, "VOLLEY_TASK_ENV"))
	for _, v := range worker {
		isAdded := len(inherited) > 0 && !slices.Contains(inherited, nameOf(v)) || slices.Contains(ofSetup, nameOf(v))
		isFromSlurm := nodeVariable.MatchString(v) && nameOf(v) != "SLURM_JWT" // the coordinator's login
		isOfOthersToo := !s.GetOwnAllocation() && sizeVariable.MatchString(v) || s.GetOwnJobIds() && jobIDUse.MatchString(nameOf(v))
		if (passesAll || isAdded || isFromSlurm) && !isOfOthersToo && !processVariable.MatchString(v) {
			env = append(env, v)
		}
	}
	env = append(env, s.GetEnv()...)
	if s.GetOwnAllocation() && spec.GetBatchScript() != nil { // the allocation is the script's own, down to its GPUs
		return append(env, slices.DeleteFunc(slices.Clone(worker), func(v string) bool { return !gpuVariable.MatchString(v) })...)
	}
	ranks := max(int64(s.GetRanksPerNode()), 1)
	cpus := fmt.Sprint(max(spec.GetResources().GetCpuMilli()/1000/ranks, 1))
	if ranks > 1 { // the default is that of the whole task
		env = slices.Insert(env, 0, "OMP_NUM_THREADS="+cpus)
	}
	if s.GetOwnAllocation() {
		return slices.Insert(env, 0, "SLURM_CPUS_PER_TASK="+cpus)
	}
	if 1000*LeadingNumber(valueOf(worker, "SLURM_CPUS_ON_NODE")) > cmp.Or(spec.GetResources().GetCpuMilli(), 1000) {
		env = append(env, "SLURM_CPU_BIND=none") // or the steps of all tasks would be bound to the first CPUs
	}
	env = append(env, "SLURM_OVERLAP=1", "SLURM_CPUS_PER_TASK="+cpus, fmt.Sprint("SLURM_TASKS_PER_NODE=", ranks))
	if s.GetRanksPerNode() > 0 {
		env = append(env, fmt.Sprint("SLURM_NTASKS=", ranks))
	}
	return env
}

// SelectInherited returns those variables of TaskEnv that come from a login, and not from Slurm or the job's options.
func SelectInherited(spec *volleyv1.JobSpec, taskEnv []string) []string {
	if len(taskEnv) == 0 {
		return nil
	}
	ofOptions := TaskEnv(spec, nil, nil, false)
	return slices.DeleteFunc(slices.Clone(taskEnv), func(v string) bool { return nodeVariable.MatchString(v) || slices.Contains(ofOptions, v) })
}
