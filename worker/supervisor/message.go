// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"bytes"
	"fmt"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/unixaccount"
	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// maxSlot is the largest number of a slot: each slot costs a thread.
const maxSlot = 1 << 16

// Spawn is a request to run a task.
type Spawn struct {
	// Seq numbers the tasks of a slot, from 1. It only grows, also from agent to agent and from
	// supervisor to supervisor.
	Seq uint64
	// Record is what the next agent needs to know of the task.
	Record *supervisorv1.TaskRecord
	// Spec without its descriptors.
	Spec runner.Spec
	// Stdout and Stderr are the files that the output is appended to. They exist.
	Stdout, Stderr string
	// WantPID asks for the pid at once, see SlotClient.Wait. It costs a message.
	WantPID bool
	// PermitsRenewed is when the task's permits were last renewed, and PermitTTL how long after a
	// renewal other tasks may get them. 0: it holds none.
	PermitsRenewed clock.Moment
	PermitTTL      time.Duration
}

// resetSpawn empties m and keeps its buffers.
func resetSpawn(m *supervisorv1.Spawn) {
	*m = supervisorv1.Spawn{ArgsAndEnv: m.GetArgsAndEnv()[:0], ArgLengths: m.GetArgLengths()[:0], EnvLengths: m.GetEnvLengths()[:0]}
}

// toProto overwrites m.
func (s *Spawn) toProto(m *supervisorv1.Spawn) {
	p := &s.Spec
	owner := m.GetOwner()
	resetSpawn(m)
	m.Owner = ownerToProto(&p.Owner, owner)
	m.Seq, m.Record, m.Stdout, m.Stderr, m.WantPid = s.Seq, s.Record, s.Stdout, s.Stderr, s.WantPID
	m.PermitsRenewed, m.PermitTtlNs = int64(s.PermitsRenewed), int64(s.PermitTTL)
	m.Path, m.Dir, m.ShownPaths, m.AllowBeside = p.Path, p.Dir, p.Shown, p.Host
	m.CpuMilli, m.MemoryBytes, m.HiddenDevices = p.Limits.CPUMilli, p.Limits.MemoryBytes, p.Limits.Hidden
	m.SampleMemory, m.NamedPipes, m.StandbyKey = p.Limits.SampleMemory, p.NamedPipes, p.StandbyKey
	m.TimeoutNs, m.GraceNs, m.MaxOutputBytes = int64(p.Timeout), int64(p.Grace), p.MaxOutput
	m.SharedSandbox, m.SandboxSharers = p.Sharing.Name, uint32(p.Sharing.Tasks)
	m.Container, m.StopSignal = containerToProto(p.Container), uint32(p.StopSignal)
	m.SpareLoaders = p.SpareLoaders
	m.AwaitBackground = p.AwaitBackground
	packArgsAndEnv(m, p.Args, p.Env)
}

// fromProto overwrites s, and reuses its slices.
func (s *Spawn) fromProto(m *supervisorv1.Spawn) error {
	args, env, err := unpackArgsAndEnv(m, s.Spec.Args[:0], s.Spec.Env[:0])
	if err != nil || m.GetSeq() == 0 {
		return errMalformed
	}
	*s = Spawn{
		Seq: m.GetSeq(), Record: m.GetRecord(), Stdout: m.GetStdout(), Stderr: m.GetStderr(), WantPID: m.GetWantPid(),
		PermitsRenewed: clock.Moment(m.GetPermitsRenewed()), PermitTTL: time.Duration(m.GetPermitTtlNs()),
		Spec: runner.Spec{
			Path: m.GetPath(), Args: args, Env: env, Dir: m.GetDir(), Shown: m.GetShownPaths(), Host: m.GetAllowBeside(),
			Limits:  runner.Limits{CPUMilli: m.GetCpuMilli(), MemoryBytes: m.GetMemoryBytes(), SampleMemory: m.GetSampleMemory(), Hidden: m.GetHiddenDevices()},
			Timeout: time.Duration(m.GetTimeoutNs()), Grace: time.Duration(m.GetGraceNs()), MaxOutput: m.GetMaxOutputBytes(),
			Sharing:   runner.Sharing{Name: m.GetSharedSandbox(), Tasks: int(m.GetSandboxSharers())},
			Container: containerFromProto(m.GetContainer()), StopSignal: syscall.Signal(m.GetStopSignal()), NamedPipes: m.GetNamedPipes(),
			StandbyKey: m.GetStandbyKey(), SpareLoaders: m.GetSpareLoaders(), Owner: ownerFromProto(m.GetOwner()),
			AwaitBackground: m.GetAwaitBackground(),
		},
	}
	return nil
}

// ownerToProto overwrites m, unless that is nil.
func ownerToProto(o *runner.Owner, m *supervisorv1.Owner) *supervisorv1.Owner {
	if m == nil {
		m = new(supervisorv1.Owner)
	}
	*m = supervisorv1.Owner{Name: o.Name, Dir: o.Dir, GivenPaths: o.Given}
	if a := o.Account; a != nil {
		m.Account = &supervisorv1.Account{Name: a.Name, Uid: a.UID, Gid: a.GID, Groups: a.Groups, Home: a.Home, Shell: a.Shell}
	}
	return m
}

func ownerFromProto(m *supervisorv1.Owner) runner.Owner {
	o := runner.Owner{Name: m.GetName(), Dir: m.GetDir(), Given: m.GetGivenPaths()}
	if a := m.GetAccount(); a != nil {
		o.Account = &unixaccount.Account{Name: a.GetName(), UID: a.GetUid(), GID: a.GetGid(), Groups: a.GetGroups(), Home: a.GetHome(), Shell: a.GetShell()}
	}
	return o
}

func containerToProto(c *runner.Container) *supervisorv1.Container {
	if c == nil {
		return nil
	}
	m := &supervisorv1.Container{
		Key: c.Key, Root: c.Root, User: c.User, SharedMemoryBytes: c.SharedMemoryBytes, ReadOnly: c.ReadOnly, Directory: c.Directory, Gpus: c.GPUs,
		DockerVolumes: c.DockerVolumes,
	}
	for _, x := range c.Mounts {
		m.Mounts = append(m.Mounts, &volleyv1.Mount{Source: x.Source, Target: x.Target, ReadOnly: x.ReadOnly, SizeBytes: x.SizeBytes})
	}
	return m
}

func containerFromProto(m *supervisorv1.Container) *runner.Container {
	if m == nil {
		return nil
	}
	c := &runner.Container{
		Key: m.GetKey(), Root: m.GetRoot(), User: m.GetUser(), SharedMemoryBytes: m.GetSharedMemoryBytes(), ReadOnly: m.GetReadOnly(),
		Directory: m.GetDirectory(), GPUs: m.GetGpus(), DockerVolumes: m.GetDockerVolumes(),
	}
	for _, x := range m.GetMounts() {
		c.Mounts = append(c.Mounts, runner.Mount{Source: x.GetSource(), Target: x.GetTarget(), ReadOnly: x.GetReadOnly(), SizeBytes: x.GetSizeBytes()})
	}
	return c
}

// packArgsAndEnv puts both lists into m, which has neither yet.
func packArgsAndEnv(m *supervisorv1.Spawn, args, env []string) {
	for _, s := range args {
		m.ArgsAndEnv, m.ArgLengths = append(m.ArgsAndEnv, s...), append(m.ArgLengths, uint32(len(s)))
	}
	for _, s := range env {
		m.ArgsAndEnv, m.EnvLengths = append(m.ArgsAndEnv, s...), append(m.EnvLengths, uint32(len(s)))
	}
}

// unpackArgsAndEnv appends the lists of m to args and env. All items share one allocation.
func unpackArgsAndEnv(m *supervisorv1.Spawn, args, env []string) (_, _ []string, err error) {
	text := string(m.GetArgsAndEnv())
	split := func(list []string, lengths []uint32) []string {
		for _, n := range lengths {
			if uint64(n) > uint64(len(text)) {
				err = errMalformed
				return nil
			}
			list, text = append(list, text[:n]), text[n:]
		}
		return list
	}
	args = split(args, m.GetArgLengths())
	env = split(env, m.GetEnvLengths())
	return args, env, err
}

// Exit says how a task ended.
type Exit struct {
	Seq uint64
	runner.Result
	// Lost: the supervisor stopped the task, because no agent came back or because its permits
	// were not renewed.
	Lost bool
}

// toProto overwrites m and returns it.
func (e *Exit) toProto(m *supervisorv1.Exit) *supervisorv1.Exit {
	*m = supervisorv1.Exit{
		Seq: e.Seq, Outcome: e.Outcome, ExitCode: int64(e.ExitCode), Signal: uint32(e.Signal),
		StartedUnixNs: e.StartedAt.UnixNano(), DurationNs: int64(e.Duration),
		PeakMemoryBytes: e.PeakMemoryBytes, CpuTimeNs: int64(e.CPUTime),
		Reason: e.Reason, Findings: e.Findings, Stragglers: e.Stragglers, Lost: e.Lost,
	}
	return m
}

func exitFromProto(m *supervisorv1.Exit) Exit {
	return Exit{Seq: m.GetSeq(), Lost: m.GetLost(), Result: runner.Result{
		Outcome: m.GetOutcome(), ExitCode: int(m.GetExitCode()), Signal: syscall.Signal(m.GetSignal()),
		StartedAt: time.Unix(0, m.GetStartedUnixNs()), Duration: time.Duration(m.GetDurationNs()),
		PeakMemoryBytes: m.GetPeakMemoryBytes(), CPUTime: time.Duration(m.GetCpuTimeNs()),
		Reason: m.GetReason(), Findings: m.GetFindings(), Stragglers: m.GetStragglers(),
	}}
}

// Task is what a supervisor knows of a task that runs, or whose exit is not acknowledged.
type Task struct {
	Slot int
	Seq  uint64
	// Record is that of its Spawn; nil: it is damaged.
	Record *supervisorv1.TaskRecord
	// Result is what an earlier agent gave to Client.SaveResult; nil: nothing.
	Result *supervisorv1.TaskResult
	// Exit is nil while it runs.
	Exit *Exit
	// PID is 0 before its start and after its end.
	PID int
	// PermitsRenewed is when its permits were last renewed.
	PermitsRenewed clock.Moment
	// RunsSince is when its process was started; zero if that does not run.
	RunsSince time.Time
}

func (t *Task) toProto() *supervisorv1.Task {
	m := &supervisorv1.Task{
		Slot: uint32(t.Slot), Seq: t.Seq, Record: t.Record, Result: t.Result, Pid: uint32(t.PID), PermitsRenewed: int64(t.PermitsRenewed),
	}
	if !t.RunsSince.IsZero() {
		m.StartedUnixMs = t.RunsSince.UnixMilli()
	}
	if t.Exit != nil {
		m.Exit = t.Exit.toProto(&supervisorv1.Exit{})
	}
	return m
}

func taskFromProto(m *supervisorv1.Task) (Task, error) {
	if m.GetSlot() > maxSlot {
		return Task{}, fmt.Errorf("%w: slot %d", errMalformed, m.GetSlot())
	}
	t := Task{
		Slot: int(m.GetSlot()), Seq: m.GetSeq(), Record: m.GetRecord(), Result: m.GetResult(),
		PID: int(m.GetPid()), PermitsRenewed: clock.Moment(m.GetPermitsRenewed()),
	}
	if ms := m.GetStartedUnixMs(); ms != 0 {
		t.RunsSince = time.UnixMilli(ms)
	}
	if m.GetExit() != nil {
		exit := exitFromProto(m.GetExit())
		t.Exit = &exit
	}
	return t, nil
}

// spoolEntryPrefix marks an entry of the spool as protobuf. An entry of version 3 begins with its
// slot as a varint, and this is a number that no slot has.
const spoolEntryPrefix = "\xff\xff\xff\x7f"

func marshalSpoolEntry(t *Task) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend([]byte(spoolEntryPrefix), t.toProto())
}

// unmarshalSpoolEntry returns a task that has ended.
func unmarshalSpoolEntry(b []byte) (_ Task, err error) {
	m := &supervisorv1.Task{}
	if payload, ok := bytes.CutPrefix(b, []byte(spoolEntryPrefix)); ok {
		err = proto.Unmarshal(payload, m)
	} else {
		err = unmarshalLegacyTask(b, m)
	}
	if err != nil {
		return Task{}, err
	}
	if m.GetExit() == nil {
		return Task{}, fmt.Errorf("%w: a task without an exit", errMalformed)
	}
	return taskFromProto(m)
}
