// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package sandbox

import (
	"fmt"
	"os"
	"runtime"
	"syscall"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// Sandbox does nothing on this system.
type Sandbox struct{ states States }

// Open logs that no layer is in effect. It fails if a task user was requested explicitly.
func Open(opts Options) (*Sandbox, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	if opts.User.First != 0 {
		return nil, fmt.Errorf("sandbox: tasks cannot run as another user on %s; leave the task user out", runtime.GOOS)
	}
	s := &Sandbox{states: make(states).list()}
	if !opts.User.None {
		s.states.log(loggerOrDiscard(opts.Logger))
	}
	return s, nil
}

// Inspect returns the layers, of which none is in effect.
func Inspect(opts Options) (States, error) {
	s, err := Open(opts)
	if err != nil {
		return nil, err
	}
	return s.states, nil
}

// Unconfined returns a sandbox without layers.
func Unconfined(Options) *Sandbox { return &Sandbox{states: make(states).list()} }

// Images says that images need Linux.
func (s *Sandbox) Images() *volleyv1.ImageSupport { return ProbeImages("") }

// ProbeImages says that images need Linux.
func ProbeImages(string) *volleyv1.ImageSupport {
	return &volleyv1.ImageSupport{Refusal: "images need Linux, and this is " + runtime.GOOS + ": run volley in a Linux virtual machine, or submit the job to a cluster with Linux workers"}
}

// GPURefusal is empty: there are no images at all.
func GPURefusal() string { return "" }

// States says which layers are in effect.
func (s *Sandbox) States() States { return s.states }

// Close does nothing.
func (s *Sandbox) Close() error { return nil }

// Slot is where the tasks of one slot run.
type Slot struct{}

// Slot makes one.
func (s *Sandbox) Slot(int) (*Slot, error) { return &Slot{}, nil }

// BeginTask implements runner.OwnerConfinement.
func (t *Slot) BeginTask(o runner.Owner) error {
	if o.Account != nil {
		return fmt.Errorf("tasks cannot run as the account %s on %s", o.Account.Name, runtime.GOOS)
	}
	return nil
}

// EndTask implements runner.OwnerConfinement.
func (t *Slot) EndTask() {}

// Enter implements runner.Confinement.
func (t *Slot) Enter(*syscall.ProcAttr, []string) error { return nil }

// Leave implements runner.Confinement.
func (t *Slot) Leave(*syscall.ProcAttr) {}

// Clean does nothing.
func (t *Slot) Clean() error { return nil }

// Close does nothing.
func (t *Slot) Close() error { return nil }

// Protect does nothing.
func Protect() error { return nil }

// Beside is where programs run beside the task of a slot.
type Beside struct{}

// Beside makes one.
func (t *Slot) Beside() (*Beside, error) { return &Beside{}, nil }

// Enter implements runner.Confinement.
func (b *Beside) Enter(*syscall.ProcAttr, []string) error { return nil }

// Leave implements runner.Confinement.
func (b *Beside) Leave(*syscall.ProcAttr) {}

// PathToShow is empty: tasks see the files of the machine.
func PathToShow(_, _ string) string { return "" }

// Unreadable is empty: tasks have the worker's user.
func (o *Options) Unreadable(string, os.FileInfo) string { return "" }
