// SPDX-License-Identifier: Apache-2.0

package why

import (
	"fmt"
	"iter"
	"strings"
)

// AWS Batch's texts.
const (
	// Exited means that the process exited; the exit code has the details.
	Exited      = "Essential container in task exited"
	NotStarted  = "Task failed to start"
	TimedOut    = "Job attempt duration exceeded timeout"
	Dependency  = "Dependent Job failed"
	TasksFailed = "Array Child Job failed"
	// NeverSatisfied takes the place of Dependency in a job that waits for a failure.
	NeverSatisfied = "Dependency can never be satisfied"
	// OutOfMemory is an attempt's detail, not its status reason.
	OutOfMemory  = "OutOfMemoryError: Container killed due to memory usage"
	deviceMemory = "OutOfMemoryError: GPU memory"

	hostBefore, hostAfter = "Host EC2 (instance ", ") terminated."
)

// Host is the status reason for a lost node; rules for "Host EC2*" match it.
func Host(node string) string { return hostBefore + node + hostAfter }

// IsHost reports whether a status reason is from Host.
func IsHost(status string) bool {
	return strings.HasPrefix(status, hostBefore) && strings.HasSuffix(status, hostAfter)
}

// IsOfStoppedRank reports whether a status reason is that of a rank that was stopped with its attempt.
func IsOfStoppedRank(status string) bool { return strings.HasPrefix(status, "Stopped: ") }

// IsOutOfMemory reports whether an attempt's detail says that it has run out of main or GPU memory.
func IsOutOfMemory(detail string) bool { return strings.HasPrefix(detail, "OutOfMemoryError") }

// IsAtLimit reports whether an attempt was ended at its job's limit of memory or disk.
func IsAtLimit(detail string) bool {
	return strings.HasPrefix(detail, OutOfMemory) || strings.HasPrefix(detail, DiskLimit)
}

// IsRevoked reports whether an attempt's detail begins with Revoked.
func IsRevoked(detail string) bool { return strings.HasPrefix(detail, Revoked) }

// StoppedAtBudget begins the status reason of a job that its budget has stopped.
const StoppedAtBudget = "Stopped at the run's budget of "

// StoppedAtAlarm begins that of a job that was stopped in the same way, for a warning about its spending.
const StoppedAtAlarm = "Stopped the run because "

// IsStoppedAtBudget reports whether a status reason begins with StoppedAtBudget or StoppedAtAlarm.
func IsStoppedAtBudget(status string) bool {
	return strings.HasPrefix(status, StoppedAtBudget) || IsStoppedAtAlarm(status)
}

// IsStoppedAtAlarm reports whether a status reason begins with StoppedAtAlarm.
func IsStoppedAtAlarm(status string) bool { return strings.HasPrefix(status, StoppedAtAlarm) }

// Plain is a status reason in plain words.
func Plain(status string) string {
	switch status {
	case Exited:
		return "the process failed"
	case NotStarted:
		return "could not be started"
	case TimedOut:
		return "ran longer than its timeout"
	case Dependency:
		return "a job that it depends on has failed"
	case NeverSatisfied:
		return "a job that it depends on has ended in another way than it asks for"
	case TasksFailed:
		return "some tasks failed"
	case OutOfMemory:
		return "out of memory"
	case deviceMemory:
		return "out of GPU memory"
	}
	if rest, ok := strings.CutPrefix(status, "Stopped: "); ok {
		if rank, cause, ok := strings.Cut(rest, ": "); ok && strings.HasPrefix(rank, "rank ") {
			return "Stopped: " + rank + ": " + Plain(cause)
		}
		return "Stopped: " + Plain(rest)
	}
	if node, ok := strings.CutPrefix(status, hostBefore); ok {
		if node, ok = strings.CutSuffix(node, hostAfter); ok {
			return "node " + node + " went away"
		}
	}
	return status
}

// plainDetail translates an attempt's detail, and keeps any remarks after it.
func plainDetail(text string) string {
	first, rest, more := strings.Cut(text, "; ")
	if more {
		return Plain(first) + "; " + rest
	}
	return Plain(first)
}

// Exit is an exit code in words, with the name of the signal for common ones.
func Exit(code int32) string {
	names := map[int32]string{1: "SIGHUP", 2: "SIGINT", 3: "SIGQUIT", 4: "SIGILL", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 9: "SIGKILL", 11: "SIGSEGV", 13: "SIGPIPE", 14: "SIGALRM", 15: "SIGTERM"}
	if n, ok := names[code-128]; ok {
		return fmt.Sprintf("exit code %d (%s)", code, n)
	}
	return fmt.Sprintf("exit code %d", code)
}

// StoppedEarly is the status reason of a task that its job's stop rule has ended.
const StoppedEarly = "Stopped early"

// Silent is the status reason of an attempt that its job's silenceTimeout has ended.
const Silent = "Silent for longer than its silenceTimeout"

// IsSilent reports whether a status reason is Silent, or that of a rank of such an attempt.
func IsSilent(status string) bool { return strings.TrimPrefix(status, "Stopped: ") == Silent }

// Revoked is the detail that a worker reports for a task that the coordinator stopped.
const Revoked = "revoked by the coordinator"

// These begin the details of attempts that have ended for lack of disk space.
const (
	// DiskLimit is for a task that has written more than its resources.disk.
	DiskLimit = "DiskLimitExceeded"
	// DiskFilledByOthers is for a task that its worker reports as stopped, so that the attempt is not charged.
	DiskFilledByOthers = "something else filled the node's disk, so this attempt does not count"
)

// NodeAtFault begins the reason of a task that could not start through no fault of its job. Its worker reports it as stopped.
const NodeAtFault = "this attempt does not count, since the node is at fault: "

// ResumesForOutputs begins the reason of a plan whose finished tasks run again, from their checkpoints.
const ResumesForOutputs = "the added outputs need a resume from the last checkpoint"

// NeverCommitted is a remark in the detail of a rank whose checkpoint directory is discarded while its
// job has no checkpoint.
const NeverCommitted = "the ranks wrote files but never committed: they start over unless each calls `volley checkpoint commit --step N`, or the job sets `multiNode.shareFiles: true`"

// RestoredOutputs is a remark in the detail of a failed attempt that found the outputs of an earlier one. It follows
// another text: the exit code in words, if the attempt has no detail of its own.
const RestoredOutputs = "outputs were restored with its checkpoint (if they are in the way, set checkpoint.outputs to false)"

// RestoredDirectory is RestoredOutputs for a checkpoint of the whole working directory, which cannot leave them out.
const RestoredDirectory = "outputs were restored with its checkpoint (if they are in the way, set checkpoint.dir to the folder of the saves, and checkpoint.outputs to false)"

// WithFewerRemarks yields an attempt's detail, and then what is left as the remarks at its end are
// dropped one by one.
func WithFewerRemarks(detail string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := detail; yield(rest); {
			switch end := strings.LastIndex(rest, "; "); {
			case end >= 0:
				rest = rest[:end]
			case rest == NeverCommitted: // the rank had no detail of its own
				rest = ""
			default:
				return
			}
		}
	}
}

// Short is why an attempt failed in few words: its detail, else the exit code, else the status
// reason.
func Short(exit *int32, detail, status string) string {
	switch {
	case detail != "":
		return plainDetail(detail)
	case exit != nil && (status == Exited || status == ""):
		return Exit(*exit)
	}
	return Plain(status)
}

// Full describes why an attempt failed: its detail, the exit code, and the status reason if that
// adds something.
func Full(exit *int32, detail, status string) string {
	if strings.HasPrefix(detail, DiskFilledByOthers) || strings.HasPrefix(detail, NodeAtFault) {
		return detail // its status reason is that of any task that a worker has stopped
	}
	// The status reason says why it was revoked. The exit code is omitted, because "exit code 0"
	// for a failed task would confuse.
	if rest, ok := strings.CutPrefix(detail, Revoked); ok && status != "" && status != Exited {
		return Plain(status) + ", while it ran" + rest
	}
	var parts []string
	if detail != "" {
		parts = append(parts, plainDetail(detail))
	}
	if exit != nil && !isExitCodeSaid(*exit, detail, status) {
		parts = append(parts, Exit(*exit))
	}
	said := len(parts) > 0 && (status == Exited || status == NotStarted)
	if status != "" && status != detail && !said {
		parts = append(parts, Plain(status))
	}
	if len(parts) == 0 {
		return "no reason was recorded"
	}
	return strings.Join(parts, ", ")
}

// isExitCodeSaid reports whether an attempt's detail makes its exit code superfluous.
func isExitCodeSaid(exit int32, detail, status string) bool {
	// A task that has failed for its records exits with 0, and the detail has their exit codes.
	hasFailedRecords := exit == 0 && detail != "" && status == Exited
	remark, followsCode := strings.CutPrefix(detail, Exit(exit)+"; ")
	isOfRestore := remark == RestoredOutputs || remark == RestoredDirectory
	return hasFailedRecords || (followsCode && isOfRestore)
}

// IsDependency reports whether a status reason says that a task has not run because of what it depends on.
func IsDependency(status string) bool { return status == Dependency || status == NeverSatisfied }
