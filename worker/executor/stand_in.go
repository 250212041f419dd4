// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/internal/taskdir"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/uvproject"
)

// The scheduler has given a stand-in no room, so it gets little, and not for ever.
const (
	standInCPUMilli = 1000
	standInSeconds  = 12 * 60 * 60
)

// notedSandbox is taskdir.Note.Sandbox.
type notedSandbox struct {
	User, Account string
	// Given has the job's part of runner.Owner.Given. The slot's part serves other users by now.
	Given       []string
	Shown       []string
	MemoryBytes int64
	Container   *runner.Container
	Image       *volleyv1.Image
}

// noteSandbox describes that of the slot's last process. It returns nil if that has not got as far as its image.
func noteSandbox(s *Slot, c *execution, job *Job) json.RawMessage {
	if s.prep.inImage && s.spec.Container == nil {
		return nil
	}
	noted := notedSandbox{
		User: s.prep.owner.name, Account: job.accountName, Given: slices.Concat(s.prep.given, c.project.LinkedContent()), Shown: s.spec.Shown,
		MemoryBytes: s.prep.limits.MemoryBytes, Container: s.spec.Container, Image: job.Spec.GetContainer().GetImage(),
	}
	text, _ := json.Marshal(noted) // its types cannot fail
	return text
}

// standIn is a process that sleeps in the place of a failed task, so that shells can run beside it as beside a running one.
// Shells.mu guards it.
type standIn struct {
	p      *Processes
	slot   int
	dir    string // see taskdir.KeptDir
	note   *taskdir.Note
	shells int // how many use it

	process  process
	warnings []*volleyv1.Finding
	cleanups []func() // in the order of their causes
}

// start restores the task's directory and starts the process. stop must follow, also after an error.
func (s *standIn) start(attempt visit.Attempt) error {
	var noted notedSandbox
	if err := json.Unmarshal(s.note.Sandbox, &noted); err != nil {
		return errors.New("the task has failed before it had a sandbox")
	}
	owner := s.p.cfg.owners.ownerOf(&Job{user: &noted.User, accountName: noted.Account}) // its groups may have changed
	if owner.err != nil {
		return owner.err
	}
	if noted.Container != nil {
		if err := s.holdImage(&noted); err != nil {
			return err
		}
	}
	if s.note.Top != "" {
		s.note.Originals = os.DevNull // the worker must not read the submitter's paths with its own rights
		undo, warnings, err := taskdir.RestoreDir(s.p.work, attempt, s.note)
		if err != nil {
			return err
		}
		s.cleanups = append(s.cleanups, func() { undo(s.dir) })
		s.warnings = warnings
	}
	for _, name := range s.note.Secrets {
		s.warnings = append(s.warnings, taskdir.WarnOfUnsetSecret(name))
	}
	s.warnings = finding.Append(s.warnings, s.note.AddLoginValues(readOwnLogin(s.p.cfg, os.Environ())))
	return s.startProcess(s.buildSpec(&noted, owner))
}

func (s *standIn) holdImage(noted *notedSandbox) error {
	ended, cancel := context.WithCancel(s.p.ctx) // so the store gives only what it has
	cancel()
	held, err := s.p.images.store.Acquire(ended, noted.Image, "")
	if err != nil {
		return fmt.Errorf("node %s no longer has the image %s: `volley image pull` brings it back", s.p.cfg.Name, noted.Image.GetName())
	}
	s.cleanups = append(s.cleanups, held.Release)
	noted.Container.Root = held.Root
	noted.Container.GPUs = nil
	noted.Container.Key += " shell"
	return nil
}

func (s *standIn) buildSpec(noted *notedSandbox, owner *jobOwner) *runner.Spec {
	env := runner.NewEnvBuilder(slices.DeleteFunc(s.note.Env, func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == "VOLLEY_SOCKET" || name == uvproject.Variable // both are a slot's, which runs other tasks now
	}))
	env.Set(devices.CUDAVariable, "")
	hidden := runner.HideNodes(s.p.cfg.Devices.HiddenNodes(devices.Assignment{}))
	return &runner.Spec{
		Path: "/bin/sh", Args: []string{"sh", "-c", fmt.Sprint("PATH=$PATH:/bin:/usr/bin; exec sleep ", standInSeconds)},
		Env: env.Env(), Dir: s.note.Dir, Shown: noted.Shown, Container: noted.Container,
		Limits:  runner.Limits{CPUMilli: standInCPUMilli, MemoryBytes: noted.MemoryBytes, SampleMemory: true, Hidden: hidden},
		Owner:   runner.Owner{Name: owner.name, Account: owner.account, Dir: s.note.Top, Given: noted.Given},
		Timeout: standInSeconds * time.Second, Host: true,
	}
}

// startProcess returns when the process runs.
func (s *standIn) startProcess(spec *runner.Spec) error {
	started := make(chan struct{})
	ended := make(chan error, 1)
	runner.Go(func() { ended <- s.runProcess(spec, sync.OnceFunc(func() { close(started) })) })
	select {
	case err := <-ended:
		return fmt.Errorf("cannot open the task's sandbox again: %w", err)
	case <-started:
	}
	s.cleanups = append(s.cleanups, func() {
		s.process.kill("its last shell has ended")
		<-ended //nolint:errcheck // it only tells of the kill
	})
	return nil
}

// runProcess may pin its goroutine. It returns why the process has ended.
func (s *standIn) runProcess(spec *runner.Spec, onStart func()) (err error) {
	p := s.p
	if p.runner != nil {
		local := &localLauncher{runner: p.runner, slot: p.runner.NewSlot(), sandbox: newSlotSandbox(p.localSandbox, s.slot, p.log), besides: &p.wg, spec: spec}
		defer local.close(p.log)
		if local.sandbox.err != nil {
			return local.sandbox.err
		}
		spec.Confine = local.sandbox.confine
		s.process, err = local.start()
	} else {
		spawn := supervisor.Spawn{Seq: p.Supervisor.NextSeq(), Spec: *spec, Stdout: os.DevNull, WantPID: true}
		supervised := &supervisedLauncher{sup: p.Supervisor, slot: s.slot, spawn: spawn}
		defer supervised.close()
		defer p.Supervisor.Ack([]supervisor.ExitAck{{Slot: s.slot, Seq: spawn.Seq}})
		s.process, err = supervised.start()
	}
	if err != nil {
		return err
	}
	if s.process.pid() != 0 {
		onStart()
	}
	exit, err := s.process.wait(func(int) { onStart() })
	return cmp.Or(err, errors.New(exit.Reason))
}

func (s *standIn) stop() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}
