// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// exitTime lets a worker that has said goodbye end its job, so that sacct does not list a script's job as cancelled.
const exitTime = time.Second

type slurm struct {
	args   []string
	values sbatch.Values
	given  userOptions
	// hasOneWorker is PilotProvider.one_worker.
	hasOneWorker bool
	// isForScripts is PilotProvider.for_batch_scripts.
	isForScripts bool
	// mayAddMinute is set when the site is known to treat a script's job alike if it is a minute longer.
	mayAddMinute atomic.Bool
	// ignoresMemory is set when sinfo shows nodes without RealMemory, which refuse any --mem.
	ignoresMemory atomic.Bool
}

func newSlurm(settings *volleyv1.PilotProvider) (batchSystem, userOptions, error) {
	values, err := sbatch.ParseValues(settings.GetOptions())
	values["--partition"] = cmp.Or(values["--partition"], os.Getenv("SBATCH_PARTITION"))
	for _, name := range []string{"--job-name", "--array", "--wait", "--wrap", "--test-only", "--quiet"} {
		if values.HasAny(name) {
			return nil, userOptions{}, reservedOption(name)
		}
	}
	if least, most, isRange := strings.Cut(values["--nodes"], "-"); isRange && least != most && !settings.GetOneWorker() {
		return nil, userOptions{}, fmt.Errorf("--nodes %s: want one number; --max bounds the machines of the pool", values["--nodes"])
	}
	size := values.Size()
	if settings.GetForBatchScripts() {
		size = values.SizeOfScript()
		size.WholeNodes = false // its one task has them, whatever the worker offers
		if size.Seconds > 0 {
			size.Seconds = max(size.Seconds, leastSeconds)
		}
	}
	s := &slurm{args: settings.GetOptions(), values: values, hasOneWorker: settings.GetOneWorker(), given: userOptions{
		allocation:   allocation{size.CPUs, size.Memory, size.GPUs, size.Nodes, size.Seconds},
		memoryPerCPU: size.MemoryPerCPU, memoryPerGPU: size.MemoryPerGPU, wholeNodes: size.WholeNodes, hasOutput: values.HasAny("--output", "--error"),
		gpuType: givenGPUType(values),
	}}
	s.isForScripts = settings.GetForBatchScripts()
	if s.hasOneWorker {
		s.given.nodes = 1 // to the pool it is one machine, over however many nodes Slurm spreads it
	}
	return s, s.given, err
}

// runOnCluster runs a command for the cluster that sbatch submits to.
func (s *slurm) runOnCluster(ctx context.Context, args ...string) (string, error) {
	if clusters := s.values["--clusters"]; clusters != "" {
		args = append(args, "--clusters="+clusters)
	}
	return runCommand(ctx, "", args...)
}

// splitRows returns the lines that have so many fields between bars.
func splitRows(out string, fields int) (rows [][]string) {
	for line := range strings.Lines(out) {
		if row := strings.SplitN(strings.TrimSpace(line), "|", fields); len(row) == fields {
			rows = append(rows, row)
		}
	}
	return rows
}

func (s *slurm) readSite(ctx context.Context) (*site, error) {
	out, err := s.runOnCluster(ctx, "sinfo", "--noheader", "--all", "--exact", "--format=%P|%c|%B|%m|%G|%D|%l")
	if err != nil {
		return nil, err
	}
	// Where scontrol is forbidden, the pool learns of limits from the jobs that break them.
	config, _ := s.runOnCluster(ctx, "scontrol", "show", "config")
	partitions, _ := s.runOnCluster(ctx, "scontrol", "--all", "--oneliner", "show", "partition")
	var kinds []nodeKind
	wanted, names, otherGPUs := s.values["--partition"], []string{}, map[string][]string{}
	for _, row := range splitRows(out, 7) {
		name, isDefault := strings.CutSuffix(row[0], "*")
		names = append(names, name)
		if isWanted := wanted == "" && isDefault || slices.Contains(strings.Split(wanted, ","), name); !isWanted {
			for gpuType := range countGPUTypes(row[4]) {
				otherGPUs[name] = append(otherGPUs[name], gpuType)
			}
			continue
		}
		rules, mostMemory := readMemoryRules(config, partitions, name)
		a := allocation{
			cpus: lowerLimit(sbatch.LeadingNumber(row[1]), sbatch.LeadingNumber(row[2])), memory: lowerLimit(sbatch.LeadingNumber(row[3]), mostMemory),
			nodes: sbatch.LeadingNumber(row[5]), seconds: sbatch.ParseTime(row[6]),
		}
		if a.memory == 1 {
			a.memory = 0
			s.ignoresMemory.Store(true)
		}
		kinds = append(kinds, splitByGPUType(nodeKind{partition: name, allocation: a, memoryRules: rules}, row[4])...)
	}
	var seconds int64 // a job must suit each of its partitions
	for _, kind := range kinds {
		seconds = lowerLimit(seconds, kind.seconds)
	}
	for i := range kinds {
		kinds[i].seconds = seconds
	}
	isBelowLimit := seconds == 0 || seconds > s.given.seconds
	s.mayAddMinute.Store(isBelowLimit && len(lacksOwnRules.FindAllString(config, -1)) == 2)
	if len(kinds) == 0 {
		err = fmt.Errorf("%w: Slurm has no partition %s: give `-- -p NAME` one of %s", provider.ErrSettings, cmp.Or(wanted, "by default"), strings.Join(slices.Compact(names), ", "))
	}
	return &site{kinds: kinds, otherGPUs: describeGPUPartitions(otherGPUs)}, err
}

func (s *slurm) submitCommand(name string, a jobRequest) []string {
	if s.isForScripts {
		return s.submitCommandOfScript(name, a)
	}
	// The last of an option counts. A job that Slurm ran again would find its token revoked.
	args := []string{"sbatch", "--parsable", "--job-name=" + name, "--no-requeue", "--output=" + os.DevNull}
	askFor := func(format string, amount int64, isGiven bool) {
		if amount > 0 && !isGiven {
			args = append(args, fmt.Sprintf(format, amount))
		}
	}
	askFor("--nodes=%d", a.nodes, s.given.nodes > 0)
	askFor("--time=%d", divideUp(a.seconds, 60), s.values.HasAny("--time"))
	askFor("--cpus-per-task=%d", a.cpus, s.given.cpus > 0 || s.values.HasAny("--cpus-per-gpu"))
	gpus := strings.TrimPrefix(strings.ReplaceAll(a.gpuType, "%", "%%")+":%d", ":")
	askFor("--gres=gpu:"+gpus, a.gpus, s.given.gpus > 0 || s.values.HasAny("--gres"))
	askFor("--gpus-per-node="+gpus, a.gpus, s.given.gpus > 0 || !s.values.HasAny("--gres"))
	askFor("--tmp=%dM", a.disk, s.values.HasAny("--tmp"))
	hasMemory := s.values.HasAny("--mem", "--mem-per-cpu", "--mem-per-gpu") || s.ignoresMemory.Load()
	askFor("--mem=%dM", a.memory, hasMemory || s.given.wholeNodes)
	if s.given.wholeNodes && !hasMemory {
		args = append(args, "--mem=0") // all of it
	}
	return append(args, s.args...)
}

// submitCommandOfScript leaves to the site's defaults what the script does. So it may also requeue its job, which the
// pool then cancels and replaces.
func (s *slurm) submitCommandOfScript(name string, a jobRequest) []string {
	args := []string{"sbatch", "--parsable", "--job-name=" + name, "--output=" + os.DevNull}
	if a.disk > 0 {
		args = append(args, fmt.Sprintf("--tmp=%dM", a.disk))
	}
	args = append(args, s.args...)
	asked := sbatch.ParseTime(s.values["--time"])
	if asked == 0 {
		return args
	}
	seconds := asked
	if s.mayAddMinute.Load() && !s.values.HasAny("--time-min", "--deadline", "--reservation") {
		seconds += 60 // for the start of the worker
	}
	seconds = max(seconds, leastSeconds)
	if seconds != asked {
		args = append(args, fmt.Sprint("--time=", seconds/60)) // the last of an option counts
	}
	return args
}

func (s *slurm) trySubmit(ctx context.Context, submit []string) error {
	_, err := runCommand(ctx, "#!/bin/sh\n", slices.Insert(submit, 1, "--test-only")...)
	return err
}

func (s *slurm) listJobs(ctx context.Context) (jobs []provider.Status, err error) {
	out, err := s.runOnCluster(ctx, "squeue", "--noheader", "--all", "--states=all", fmt.Sprint("--user=", os.Getuid()), "--format=%j|%i|%T|%S|%r")
	for _, row := range splitRows(out, 5) {
		job := provider.Status{LaunchID: row[0], ProviderID: row[1], Phase: provider.Started}
		switch state := row[2]; state {
		case "PENDING", "CONFIGURING", "REQUEUED", "REQUEUE_HOLD", "RESV_DEL_HOLD":
			job.Phase, job.Reason = provider.Queued, strings.TrimPrefix(row[4], "None")
			if strings.Contains(s.values["--partition"], ",") && lastingReason.MatchString(job.Reason) {
				job.Reason += " in one of its partitions"
			}
			job.ExpectedAt, _ = time.ParseInLocation("2006-01-02T15:04:05", row[3], time.Local) // or N/A
		case "COMPLETED", "CANCELLED", "FAILED", "TIMEOUT", "PREEMPTED", "NODE_FAIL", "BOOT_FAIL", "OUT_OF_MEMORY", "DEADLINE":
			job.Phase, job.Reason = provider.Ended, state
		}
		jobs = append(jobs, job)
	}
	return jobs, err
}

func (s *slurm) cancelJob(ctx context.Context, name string) error {
	if s.isForScripts {
		if err := clock.Sleep(ctx, exitTime); err != nil {
			return err
		}
	}
	_, err := s.runOnCluster(ctx, "scancel", "--quiet", fmt.Sprint("--user=", os.Getuid()), "--name="+name)
	return err
}

func (*slurm) spawnCommand() string {
	return `srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --whole --cpu-bind=none --mpi=none --export=ALL --kill-on-bad-exit --wait=0`
}

// sizeFlags leaves the memory to the worker, which reads it from Slurm's variables.
func (s *slurm) sizeFlags(a allocation) string {
	if s.isForScripts {
		return fmt.Sprintf("--cpus %d --memory= --gpus %d", s.given.cpus, s.given.gpus)
	}
	if s.hasOneWorker && !s.given.wholeNodes { // its task must fit, even if some of the CPUs are on other nodes
		return fmt.Sprintf(`--cpus %d --memory= --gpus "${SLURM_GPUS_ON_NODE:-%d}"`, a.cpus, a.gpus)
	}
	return fmt.Sprintf(`--cpus "$SLURM_CPUS_ON_NODE" --memory= --gpus "${SLURM_GPUS_ON_NODE:-%d}"`, a.gpus)
}
