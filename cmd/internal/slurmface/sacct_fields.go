// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// sacctRow is the row of a record, or that of its step "batch".
type sacctRow struct {
	*record
	isStep bool
	// unit is as in formatSize.
	unit byte
}

// rowKinds say which rows have a value in a field.
type rowKinds int

const (
	inAllRows rowKinds = iota
	inJobRows
	inStepRows
)

type sacctField struct {
	name string
	// width is negative for a field that is aligned to the left.
	width int
	rows  rowKinds
	value func(sacctRow) string
}

func (f sacctField) format(row sacctRow) string {
	// A job that is no script has no step, so its own row has the measurements.
	isMeasured := row.isStep || (!row.job.isScript() && row.attempt() != nil)
	if f.rows == inStepRows && !isMeasured {
		return ""
	}
	if f.rows == inJobRows && row.isStep {
		return ""
	}
	return f.value(row)
}

// notMeasured is empty, as under a Slurm that does not gather the figure.
var notMeasured = fixed[sacctRow]("")

// sacctFields are in Slurm's order, which decides what a shortened name means.
var sacctFields = []sacctField{
	{"Account", 10, inAllRows, func(r sacctRow) string { return r.job.request.Account }},
	{"AllocCPUS", 10, inAllRows, formatCPUCount},
	{"AllocNodes", 10, inAllRows, formatNodeCount},
	{"AllocTRES", 10, inAllRows, formatAllocatedResources},
	{"AveCPU", 10, inStepRows, func(r sacctRow) string { return formatDuration(usedCPUTime(r)) }},
	{"AveDiskRead", 14, inStepRows, notMeasured},
	{"AveDiskWrite", 14, inStepRows, notMeasured},
	{"AveRSS", 10, inStepRows, formatPeakMemory},
	{"AveVMSize", 10, inStepRows, notMeasured},
	{"Cluster", 10, inAllRows, fixed[sacctRow](clusterName)},
	{"Comment", 14, inJobRows, func(r sacctRow) string { return r.job.request.Comment }},
	{"Constraints", 19, inJobRows, func(r sacctRow) string { return r.job.request.Constraint }},
	{"CPUTime", 10, inAllRows, func(r sacctRow) string { return formatDuration(heldCPUTime(r)) }},
	{"CPUTimeRAW", 10, inAllRows, func(r sacctRow) string { return fmt.Sprint(int64(heldCPUTime(r) / time.Second)) }},
	{"DerivedExitCode", 15, inJobRows, formatAccountedExit},
	{"Elapsed", 10, inAllRows, func(r sacctRow) string { return formatDuration(r.elapsed()) }},
	{"ElapsedRaw", 10, inAllRows, func(r sacctRow) string { return fmt.Sprint(int64(r.elapsed() / time.Second)) }},
	{"Eligible", 19, inAllRows, func(r sacctRow) string { return formatTime(r.eligibleTime(), unknown) }},
	{"End", 19, inAllRows, func(r sacctRow) string { return formatTime(r.endTime(), unknown) }},
	{"ExitCode", 8, inAllRows, formatAccountedExit},
	{"GID", 6, inJobRows, func(r sacctRow) string { return findAccount(r.job.GetUser()).gid }},
	{"Group", 9, inJobRows, func(r sacctRow) string { return findAccount(r.job.GetUser()).group }},
	{"JobID", -12, inAllRows, func(r sacctRow) string { return addStep(r, r.id()) }},
	{"JobIDRaw", -12, inAllRows, func(r sacctRow) string { return addStep(r, r.rawID()) }},
	{"JobName", 10, inAllRows, formatAccountedName},
	{"MaxDiskRead", 12, inStepRows, notMeasured},
	{"MaxDiskWrite", 12, inStepRows, notMeasured},
	{"MaxRSS", 10, inStepRows, formatPeakMemory},
	{"MaxRSSNode", 10, inStepRows, sacctRow.firstNode},
	{"MaxVMSize", 10, inStepRows, notMeasured},
	{"NCPUS", 10, inAllRows, formatCPUCount},
	{"NNodes", 8, inAllRows, formatNodeCount},
	{"NodeList", 15, inAllRows, func(r sacctRow) string { return cmp.Or(r.nodeList(), "None assigned") }},
	{"NTasks", 8, inStepRows, fixed[sacctRow]("1")},
	{"Partition", 10, inJobRows, func(r sacctRow) string { return r.job.partition() }},
	{"Priority", 10, inJobRows, func(r sacctRow) string { return fmt.Sprint(r.job.GetPriority()) }},
	{"QOS", 10, inJobRows, func(r sacctRow) string { return r.job.request.QOS }},
	{"Reason", 22, inJobRows, sacctRow.reason},
	{"ReqCPUS", 8, inAllRows, formatCPUCount},
	{"ReqMem", 10, inJobRows, func(r sacctRow) string { return formatSize(r.job.memoryPerNode()*int64(r.job.nodeCount()), r.unit) }},
	{"ReqNodes", 8, inAllRows, formatNodeCount},
	{"ReqTRES", 10, inJobRows, formatSortedResources},
	{"Restarts", 8, inJobRows, func(r sacctRow) string { return strconv.Itoa(r.restarts()) }},
	{"Start", 19, inAllRows, formatAccountedStart},
	{"State", 10, inAllRows, formatAccountedState},
	{"StdErr", 20, inJobRows, sacctRow.stderrPath},
	{"StdOut", 20, inJobRows, sacctRow.stdoutPath},
	{"Submit", 19, inAllRows, func(r sacctRow) string { return formatTime(r.submitTime(), unknown) }},
	{"Suspended", 10, inAllRows, fixed[sacctRow]("00:00:00")},
	{"SystemCPU", 10, inAllRows, notMeasured},
	{"Timelimit", 10, inJobRows, func(r sacctRow) string { return formatLimit(r.job.timeLimit(), formatDuration, unlimited) }},
	{"TimelimitRaw", 12, inJobRows, func(r sacctRow) string { return formatLimit(r.job.timeLimit(), formatMinutes, unlimited) }},
	{"TotalCPU", 10, inAllRows, formatUsedCPUTime},
	{"UID", 6, inJobRows, func(r sacctRow) string { return findAccount(r.job.GetUser()).uid }},
	{"User", 9, inJobRows, func(r sacctRow) string { return r.job.GetUser() }},
	{"UserCPU", 10, inAllRows, notMeasured},
	{"WorkDir", 20, inJobRows, func(r sacctRow) string { return r.job.workDir() }},
}

func addStep(r sacctRow, id string) string {
	if r.isStep {
		return id + ".batch"
	}
	return id
}

func formatAccountedName(r sacctRow) string {
	if r.isStep {
		return "batch"
	}
	return r.job.name()
}

// wasStopped reports whether the scheduler has ended the script.
func wasStopped(r sacctRow) bool {
	return slices.Contains([]jobState{cancelled, completing, timedOut, nodeFailed}, r.state)
}

func formatAccountedState(r sacctRow) string {
	switch {
	case r.isStep && wasStopped(r):
		return string(cancelled)
	case r.state == completing, r.state == cancelled && isCancelledByUser(r.job.Job, r.task):
		return "CANCELLED by " + findAccount(cmp.Or(r.job.GetCancelledBy(), r.job.GetUser())).uid
	}
	return string(r.state)
}

// formatAccountedExit has the signal that has stopped a script only in the row of its step, as Slurm does.
func formatAccountedExit(r sacctRow) string {
	if wasStopped(r) && !r.isStep {
		return "0:0"
	}
	return r.formatExitStatus()
}

func formatAccountedStart(r sacctRow) string {
	if r.state.hasEnded() {
		return formatTime(r.startTime(), "None")
	}
	return formatTime(r.startTime(), unknown)
}

func formatCPUCount(r sacctRow) string { return strconv.Itoa(r.job.cpuCount()) }

func formatNodeCount(r sacctRow) string { return strconv.Itoa(r.job.nodeCount()) }

func formatMinutes(d time.Duration) string { return fmt.Sprint(int64(d / time.Minute)) }

func formatSortedResources(r sacctRow) string {
	return strings.Join(slices.Sorted(strings.SplitSeq(r.job.formatResources(), ",")), ",")
}

func formatAllocatedResources(r sacctRow) string {
	if r.attempt() == nil {
		return ""
	}
	return formatSortedResources(r)
}

func formatPeakMemory(r sacctRow) string {
	if !r.state.hasEnded() {
		return ""
	}
	return formatSize(r.attempt().GetPeakMemoryBytes(), r.unit)
}

func heldCPUTime(r sacctRow) time.Duration {
	return r.elapsed().Truncate(time.Second) * time.Duration(r.job.cpuCount())
}

func usedCPUTime(r sacctRow) time.Duration {
	return time.Duration(r.attempt().GetCpuMs()) * time.Millisecond
}

// formatUsedCPUTime has milliseconds below one hour.
func formatUsedCPUTime(r sacctRow) string {
	used := usedCPUTime(r)
	if used == 0 || used >= time.Hour {
		return formatDuration(used)
	}
	return fmt.Sprintf("%s.%03d", strings.TrimPrefix(formatDuration(used), "00:"), used.Milliseconds()%1000)
}
