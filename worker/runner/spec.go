// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DefaultGrace is the time between SIGTERM and SIGKILL when Spec.Grace is 0.
const DefaultGrace = 30 * time.Second

// Reasons in AWS Batch's words, which retry rules match.
const (
	ReasonTimeout     = "Job attempt duration exceeded timeout"
	ReasonOutOfMemory = "OutOfMemoryError: Container killed due to memory usage"
)

// ReasonNodeOutOfMemory is for a task that the kernel has killed within its own limit. Retry rules for
// "OutOfMemoryError*" match it too.
const ReasonNodeOutOfMemory = ReasonOutOfMemory + "; the node had none left, the task was within its own limit"

// Limits bounds what a task may use. Zero: not limited.
type Limits struct {
	// CPUMilli is CPU time per time, in thousandths of a CPU.
	CPUMilli int64
	// MemoryBytes bounds the memory that the processes of the task hold together; beyond it the task is killed.
	MemoryBytes int64
	// SampleMemory holds their sum to MemoryBytes also where the runner has no cgroups of its own. Without it,
	// the task is killed there only if one process is above the limit.
	SampleMemory bool
	// Group requests a cgroup even without limits, so that all the task's processes can be killed.
	Group bool
	// Hidden are device nodes that the task cannot open, whatever its user may:
	// see HideNodes. Where no cgroup can forbid it they stay open, which is
	// logged once.
	Hidden string
}

// Spec is one task. The runner reads it only during Start.
type Spec struct {
	// Path is the program as LookPath resolved it.
	Path string
	// Args is the whole argument vector; Args[0] is the name of the program.
	Args []string
	// Env is the whole environment, "NAME=value".
	Env []string
	// Dir is the working directory. Empty: the worker's.
	Dir string
	// Stdin is the descriptor that the task gets as 0. 0: /dev/null, so a task
	// never reads the worker's own standard input.
	Stdin int
	// Stdout and Stderr are files that its output is copied to. The task gets pipes:
	// with a file it could harm what others have written there. 0: /dev/null. The
	// caller keeps its own copies of all three.
	Stdout, Stderr int
	// NamedPipes, with ".in" and ".out", names two pipes that the task gets in place of Stdin and Stdout. Their
	// other ends must be open. Empty: there are none.
	NamedPipes string
	// BorrowOutput promises that Stdout and Stderr stay open until Wait returns, so the slot need not
	// duplicate them.
	BorrowOutput bool
	// Job lets a task have the pipes of the slot's last one, if that had the same Job. Another process may
	// have kept a way to read them. 0: its pipes are its own.
	Job uint64
	// MaxOutput limits the bytes kept of each stream. Beyond it the task runs on, and the head is kept
	// plus a tail of 256 KiB or a quarter of the limit, whichever is less. 0: no limit.
	MaxOutput int64
	Limits    Limits
	// Timeout is the longest time from the start of the process to its end.
	// 0: none.
	Timeout time.Duration
	// Clock measures Timeout; nil: all time counts.
	Clock *clock.Pausable
	// Grace is the time between SIGTERM and SIGKILL. 0: DefaultGrace; below
	// 0: SIGKILL at once.
	Grace time.Duration
	// StopSignal, if set, stops the task as `docker stop` does: it goes to the first process alone, in place of
	// SIGTERM to all, and the others are killed when that one has ended.
	StopSignal syscall.Signal
	// SpareLoaders keeps SIGTERM from a program's data loaders and readers until it has ended: see proctree.StopPlan.
	SpareLoaders bool
	// AwaitBackground lets the work that a successful first process leaves behind finish: see the package comment.
	AwaitBackground bool
	// Host announces Runner.RunBeside for this task. It then gets a cgroup, if any is available, even
	// without limits.
	Host bool
	// Confine, if set, is where the task runs. It belongs to the slot.
	Confine Confinement
	// Owner decides what Confine gives the task.
	Owner Owner
	// Shown are host paths that the task may read although Confine would hide them.
	Shown []string
	// Sharing, if set, makes the task share its sandbox with tasks of other slots, where Confine is a Sharer.
	Sharing Sharing
	// Container, if set, is the image in which the task runs. Path is then a path in the image, or a bare
	// name to look for in the PATH of Env. Dir and Shown keep their paths there.
	Container *Container
	// StandbyKey, if set, lets the task leave a standby for the slot's next task with the same key: see the package
	// comment. The task may then get a socket in place of Stdin. It has no effect with Container or Sharing.
	StandbyKey string
}

// Sharing identifies tasks that run in one sandbox: the ranks of a multi-node job on this worker. The zero
// value stands for a task on its own.
type Sharing struct {
	// Name is the same for all of them, and is never used for others.
	Name string
	// Tasks is how many they are. What they leave is kept until so many have ended.
	Tasks int
}

// Confinement prepares a slot's thread for the fork of a task. What the child inherits from the thread
// needs no helper program between fork and exec.
type Confinement interface {
	// Enter is called on the slot's thread before the fork, with Spec.Shown and the task's attributes,
	// which it may change. After an error the task is not started and Leave is not called.
	Enter(attr *syscall.ProcAttr, shown []string) error
	// Leave undoes Enter after the fork.
	Leave(attr *syscall.ProcAttr)
}

// Sharer is a Confinement that can put the task of its slot into a sandbox that is shared: see Sharing.
type Sharer interface {
	Confinement
	// Join makes Enter and Leave apply to the shared sandbox, until Part.
	Join(name string, tasks int) error
	// OnSharedThread runs f on the thread that forks all processes of that sandbox, and waits for it. Enter
	// and Leave are called there. Any goroutine may call it between Join and Part.
	OnSharedThread(f func())
	// Part is called when the task has ended or could not start, unless Join has failed.
	Part()
}

// Result says how a task ended.
type Result struct {
	Outcome volleyv1.Outcome
	// ExitCode is the exit code, or 128+n when signal n ended the process.
	// Meaningless for OUTCOME_NOT_STARTED.
	ExitCode int
	// Signal ended the process; 0: it exited. SIGKILL also when other processes of the task, such
	// as the program that a script runs, were killed at the end of their grace.
	Signal    syscall.Signal
	StartedAt time.Time
	Duration  time.Duration
	// PeakMemoryBytes is 0 when not known (see the package comment).
	PeakMemoryBytes int64
	CPUTime         time.Duration
	// Reason is for people and for retry rules: the start error, the timeout,
	// the memory limit, what Stop was given, or what of the output was lost. Empty
	// for a plain exit.
	Reason string
	// Findings are the warnings in Reason; nil: none.
	Findings *volleyv1.ReasonFindings
	// Stragglers: a process of the task may still be alive and hold its
	// output.
	Stragglers bool
}

// addRemark adds a warning to Reason and Findings.
func (r *Result) addRemark(f *volleyv1.Finding) {
	if r.Reason != "" {
		r.Reason += "; "
	}
	r.Reason += finding.Sentence(f)
	r.addFinding(f)
}

func (r *Result) addFinding(f *volleyv1.Finding) {
	r.Findings = &volleyv1.ReasonFindings{Findings: append(r.Findings.GetFindings(), f)}
}

// StartError is why a task could not be started.
type StartError struct {
	// Reason is one line for the user.
	Reason string
	// Err is the system's error; may be nil.
	Err error
}

func (e *StartError) Error() string { return e.Reason }

func (e *StartError) Unwrap() error { return e.Err }

// NotStarted is the Result of a task that Start or LookPath refused.
func NotStarted(err error) Result {
	return Result{
		Outcome:   volleyv1.Outcome_OUTCOME_NOT_STARTED,
		StartedAt: time.Now(),
		Reason:    err.Error(),
	}
}

// Validate says what is wrong with the spec by itself.
func (s *Spec) Validate() error {
	switch {
	case s.Path == "":
		return &StartError{Reason: "spec has no program path"}
	case len(s.Args) == 0:
		return &StartError{Reason: fmt.Sprintf("spec of %q has no argument vector; the first argument is the program's name", s.Path)}
	case s.MaxOutput < 0:
		return &StartError{Reason: fmt.Sprintf("output limit %d bytes is negative; use 0 for none", s.MaxOutput)}
	case s.Limits.CPUMilli < 0:
		return &StartError{Reason: fmt.Sprintf("cpu limit %d milli is negative; use 0 for none", s.Limits.CPUMilli)}
	case s.Limits.MemoryBytes < 0:
		return &StartError{Reason: fmt.Sprintf("memory limit %d bytes is negative; use 0 for none", s.Limits.MemoryBytes)}
	case s.Timeout < 0:
		return &StartError{Reason: fmt.Sprintf("timeout %s is negative; use 0 for none", s.Timeout)}
	case s.Stdin < 0 || s.Stdout < 0 || s.Stderr < 0:
		return &StartError{Reason: fmt.Sprintf("descriptors %d, %d, %d: a negative one is not open", s.Stdin, s.Stdout, s.Stderr)}
	}
	return nil
}

// programPath is where the program is.
func (s *Spec) programPath() string {
	if filepath.IsAbs(s.Path) {
		return s.Path
	}
	return filepath.Join(s.Dir, s.Path)
}
