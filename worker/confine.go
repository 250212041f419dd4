// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/supervisor"
)

const (
	// sandboxFlag goes to the command line of a supervisor, with the options.
	sandboxFlag = "--sandbox"
	// sandboxName is the file that says what the running supervisor was told.
	sandboxName = "sandbox"
	// sandboxLabel is the label of the node that names the layers in effect.
	sandboxLabel = "sandbox"
	// socketsRoot is where the sockets of sandboxed tasks lie when the path of
	// the data directory is too long for them: it is the same for the next
	// process, and no task has a place of that name for itself.
	socketsRoot = "/run/volley"
)

// confinement is the sandbox of the tasks, in this process or in the
// supervisor.
type confinement struct {
	opts sandbox.Options
	// box is nil where the supervisor has it.
	box *sandbox.Sandbox
}

// openConfinement opens the sandbox; nil: none is wanted. It changes cfg: it adds the label
// "sandbox", and sets SocketDir where tasks would not see the default one.
func openConfinement(cfg *Config, h *home, log *slog.Logger) (*confinement, error) {
	if cfg.Sandbox == nil {
		return nil, nil //nolint:nilnil // nothing is wrong
	}
	sockets := cfg.SocketDir
	if sockets == "" {
		if sockets = h.path("sock"); len(sockets)+len("/0000.sock") > maxSocketPath && os.Geteuid() == 0 {
			sockets = filepath.Join(socketsRoot, h.nodeID)
			cfg.SocketDir = sockets
		}
	}
	c := &confinement{opts: *cfg.Sandbox}
	c.opts.Home, c.opts.Work, c.opts.Logger = h.dir, h.path(workName), log
	c.opts.Visible, c.opts.ReadOnly = []string{c.opts.Work}, []string{h.path("blobs")}
	if cfg.RemoteShell != "" {
		c.opts.ReadOnly = append(c.opts.ReadOnly, h.path(binDir))
	}
	if len(sockets)+len("/0000.sock") <= maxSocketPath {
		c.opts.Visible = append(c.opts.Visible, sockets)
	}
	box, err := sandbox.Open(c.opts)
	if err != nil {
		return nil, fmt.Errorf("worker: %w", err)
	}
	state := sandboxState(box.States())
	cfg.Labels = append(slices.DeleteFunc(slices.Clone(cfg.Labels), func(l *volleyv1.Label) bool {
		return l.GetKey() == state.GetKey() // a flag must not claim a sandbox
	}), state)
	if len(cfg.Supervisor) > 0 {
		// The supervisor opens its own. This one was opened to show errors to the user.
		return c, box.Close()
	}
	c.box = box
	return c, nil
}

// sandboxState is "full", "none", or the layers that are in effect.
func sandboxState(states sandbox.States) *volleyv1.Label {
	var on []string
	for _, s := range states {
		if s.On {
			on = append(on, string(s.Layer))
		}
	}
	value := strings.Join(on, "+")
	switch len(on) {
	case 0:
		value = "none"
	case len(states):
		value = "full"
	}
	return &volleyv1.Label{Key: sandboxLabel, Value: value}
}

// supervisorCommand is the command line of a supervisor that confines its tasks.
func (c *confinement) supervisorCommand(command []string) []string {
	if c == nil || len(command) == 0 {
		return command
	}
	return append(slices.Clip(command), sandboxFlag, c.opts.String())
}

// Supervise is the process that Config.Supervisor starts: args are what was
// added to that command line. It returns when the supervisor has ended.
func Supervise(args []string, program string) error {
	var confine func(int) (runner.Confinement, error)
	var beside func(runner.Confinement) (runner.Confinement, error)
	if len(args) > 1 && args[0] == sandboxFlag {
		opts, err := sandbox.ParseOptions(args[1])
		if err != nil {
			return err
		}
		opts.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
		box, err := sandbox.Open(opts)
		if err != nil {
			return err
		}
		defer box.Close() //nolint:errcheck // it gives back what goes with the process
		confine = func(n int) (runner.Confinement, error) { return box.Slot(n) }
		beside = besideSlot
		args = args[2:]
	}
	return supervisor.Main(args, func(c *supervisor.Config) { c.Program, c.Confine, c.ConfineBeside = program, confine, beside })
}

// besideSlot is the sandbox of what runs beside the task of a slot.
func besideSlot(of runner.Confinement) (runner.Confinement, error) {
	s, ok := of.(*sandbox.Slot)
	if !ok {
		return nil, nil //nolint:nilnil // it has none, and nor has its task
	}
	return s.Beside()
}

// saveOptions writes down the options that a supervisor is started with.
func (c *confinement) saveOptions(dir string) error {
	want := ""
	if c != nil {
		want = c.opts.String()
	}
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = atomicfile.WriteNoSync(filepath.Join(dir, sandboxName), []byte(want), 0o600) // of use only while the supervisor runs
	}
	if err != nil {
		return fmt.Errorf("worker: save the options of the sandbox: %w", err)
	}
	return nil
}

// optionsDiffer says whether the running supervisor was started with other options.
func (c *confinement) optionsDiffer(dir string) bool {
	want := ""
	if c != nil {
		want = c.opts.String()
	}
	b, err := os.ReadFile(filepath.Join(dir, sandboxName))
	if errors.Is(err, os.ErrNotExist) {
		return want != ""
	}
	return err != nil || string(b) != want
}

// slotSandbox is the sandbox of one slot, where this process runs the tasks.
type slotSandbox struct {
	slot    *sandbox.Slot // nil: none
	confine runner.Confinement
	err     error // its tasks do not start
}

// newSlotSandbox is called in the goroutine of the slot.
func (c *confinement) newSlotSandbox(n int, log *slog.Logger) slotSandbox {
	if c == nil || c.box == nil {
		return slotSandbox{}
	}
	s, err := c.box.Slot(n)
	if err != nil {
		log.Error("no sandbox for a slot; its tasks do not start", "slot", n, "error", err)
		return slotSandbox{err: err}
	}
	return slotSandbox{slot: s, confine: s}
}

// clean removes what the last task has left in its private places.
func (c *slotSandbox) clean() {
	if c.slot != nil {
		_ = c.slot.Clean() // an error is seen again, by the next task
	}
}

func (c *slotSandbox) close(log *slog.Logger) {
	if c.slot == nil {
		return
	}
	if err := c.slot.Close(); err != nil {
		log.Warn("cannot clean up the sandbox of a slot", "error", err)
	}
}

func (c *confinement) close() error {
	if c == nil || c.box == nil {
		return nil
	}
	return c.box.Close()
}
