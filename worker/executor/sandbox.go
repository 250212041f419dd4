// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/tasksocket"
)

const (
	// sandboxFlag precedes the sandbox options on the command line of a supervisor.
	sandboxFlag = "--sandbox"
	// unconfinedFlag takes its place where tasks have no sandbox. Those in images need the directories.
	unconfinedFlag = "--unconfined"
	// sandboxName is the file with the sandbox options of the running supervisor.
	sandboxName = "sandbox"
	// sandboxLabel is the key of the node label that names the layers in effect.
	sandboxLabel = "sandbox"
	// socketsRoot holds the sockets of sandboxed tasks if the path of the data directory is too long.
	// Unlike a temporary directory, it is the same for the next agent, and no task has a private directory
	// of that name.
	socketsRoot = "/run/volley"
)

// taskSandbox is the sandbox of the tasks, in this process or in the supervisor. A nil taskSandbox is
// valid and means none.
type taskSandbox struct {
	opts  sandbox.Options
	box   *sandbox.Sandbox // nil: the supervisor has it
	label *volleyv1.Label
	// uidsTaken says that no user ids were free. That is an error unless an earlier agent's supervisor runs.
	uidsTaken error
}

// openTaskSandbox returns nil if no sandbox is configured. It sets cfg.SocketDir if tasks would not see
// the default one.
func openTaskSandbox(cfg *Config) (*taskSandbox, error) {
	if cfg.Sandbox == nil {
		return nil, nil //nolint:nilnil // nothing is wrong
	}
	sockets := cfg.SocketDir
	if sockets == "" {
		if sockets = cfg.path(socketsDir); !tasksocket.Fits(sockets) && os.Geteuid() == 0 {
			sockets = filepath.Join(socketsRoot, cfg.NodeID)
			cfg.SocketDir = sockets
		}
	}
	c := &taskSandbox{opts: withDirectories(*cfg.Sandbox, cfg)}
	if tasksocket.Fits(sockets) {
		c.opts.Visible = append(c.opts.Visible, sockets)
	}
	box, err := sandbox.Open(c.opts)
	if errors.Is(err, sandbox.ErrUIDsTaken) && len(cfg.Supervisor) > 0 {
		c.uidsTaken = fmt.Errorf("worker: %w", err)
		states, err := sandbox.Inspect(c.opts)
		if err != nil {
			return nil, fmt.Errorf("worker: %w", err)
		}
		c.label = labelOfLayers(states)
		return c, nil
	}
	if err != nil {
		return nil, fmt.Errorf("worker: %w", err)
	}
	c.label = labelOfLayers(box.States())
	if len(cfg.Supervisor) > 0 {
		// The supervisor opens its own. This one was opened to show errors to the user.
		return c, box.Close()
	}
	c.box = box
	return c, nil
}

// withDirectories adds the worker's directories to opts, except that of the sockets.
func withDirectories(opts sandbox.Options, cfg *Config) sandbox.Options {
	opts.Home, opts.Work, opts.Logger = cfg.DataDir, cfg.path(workDir), cfg.Logger
	opts.Visible, opts.ReadOnly = []string{opts.Work}, []string{cfg.path(blobsDir)}
	if cfg.hasHostCache() {
		opts.ReadOnly = append(opts.ReadOnly, cfg.cache.Dir())
	}
	opts.Private = slices.Concat(opts.Visible, opts.ReadOnly)
	if cfg.RemoteShell != "" {
		opts.ReadOnly = append(opts.ReadOnly, cfg.path(binDir))
	}
	return opts
}

// supervisorCommand returns the command line of a supervisor, with the sandbox options.
func (c *taskSandbox) supervisorCommand(cfg *Config) []string {
	if c == nil {
		return append(slices.Clip(cfg.Supervisor), unconfinedFlag, withDirectories(sandbox.Options{}, cfg).String())
	}
	return append(slices.Clip(cfg.Supervisor), sandboxFlag, c.opts.String())
}

// saveOptions records the options with which a supervisor is started.
func (c *taskSandbox) saveOptions(dir string) error {
	want := ""
	if c != nil {
		want = c.opts.String()
	}
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = atomicfile.WriteNoSync(filepath.Join(dir, sandboxName), []byte(want), 0o600) // useful only while the supervisor runs
	}
	if err != nil {
		return fmt.Errorf("worker: save the options of the sandbox: %w", err)
	}
	return nil
}

// optionsDiffer reports whether the running supervisor was started with other options.
func (c *taskSandbox) optionsDiffer(dir string) bool {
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

func (c *taskSandbox) close() error {
	if c == nil || c.box == nil {
		return nil
	}
	return c.box.Close()
}

// FindStoreDir returns the store of the last worker of a data directory, or "" if that is unknown or no directory.
func FindStoreDir(dataDir string) string {
	text, _ := os.ReadFile(filepath.Join(dataDir, supervisorDir, sandboxName))
	opts, _ := sandbox.ParseOptions(string(text))
	return opts.Store
}

// labelOfLayers returns a label with the value "full", "none", or the layers that are in effect.
func labelOfLayers(states sandbox.States) *volleyv1.Label {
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

// slotSandbox is the sandbox of one slot whose tasks are children of this process.
type slotSandbox struct {
	slot    *sandbox.Slot // nil after err
	confine runner.Confinement
	err     error // if set, the slot's tasks do not start
}

// newSlotSandbox is called in the goroutine of the slot.
func newSlotSandbox(box *sandbox.Sandbox, n int, log *slog.Logger) slotSandbox {
	s, err := box.Slot(n)
	if err != nil {
		log.Error("no sandbox for a slot; its tasks do not start", "slot", n, "error", err)
		return slotSandbox{err: err}
	}
	return slotSandbox{slot: s, confine: s}
}

// clean removes what the last task left in its private directories.
func (c *slotSandbox) clean() {
	if c.slot != nil {
		_ = c.slot.Clean() // the next task gets the same error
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
