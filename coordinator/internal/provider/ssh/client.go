// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"context"
	"crypto/rand"
	_ "embed" // for the script
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/cpu"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

//go:embed remote.sh
var remoteFunctions string

// client runs ssh for one host.
type client struct {
	destination string
	options     []string
	// userSettings returns the result of readUserSettings. The first call runs ssh.
	userSettings func() map[string]string
	// prefix and the id of a launch make its directory on the host.
	prefix string
	// tunnelTo is this coordinator. Empty: workers connect directly.
	tunnelTo string
	// runWithoutSSH is nil unless there is a provider.Config.RunOnHost.
	runWithoutSSH func(ctx context.Context, stdin io.Reader, line string) (string, error)
}

// hostSyntax is [USER@]HOST[:PORT], where HOST may be an IPv6 address, in brackets if a port follows.
var hostSyntax = lazyregexp.New(`^(\w\S*@)?(?:(\w[\w.+-]*|\[[\w:.%]+\])(?::(\d+))?|(\w*:\w*:[\w:.%]*))$`)

func newClient(cfg provider.Config, name string) (*client, error) {
	m := hostSyntax.FindStringSubmatch(name)
	if m == nil {
		return nil, fmt.Errorf("host %q: want [USER@]HOST[:PORT]", name)
	}
	c := &client{destination: m[1] + strings.Trim(m[2], "[]") + m[4], prefix: "/tmp/volley-" + shell.Mark(cfg.Cluster, cfg.Pool, name) + "-"}
	// The first value of an option counts. Nothing works without these: a LocalForward of the user's fails in
	// every session but one.
	c.options = strings.Fields("-T -x -oRemoteCommand=none -oExitOnForwardFailure=no")
	if m[3] != "" {
		c.options = append(c.options, "-p", m[3])
	}
	c.options = append(c.options, cfg.Settings.GetSsh().GetOptions()...)
	c.userSettings = sync.OnceValue(func() map[string]string { return readUserSettings(c.options, c.destination) })
	if cfg.RunOnHost != nil {
		c.runWithoutSSH = func(ctx context.Context, stdin io.Reader, line string) (string, error) {
			return cfg.RunOnHost(ctx, name, stdin, line)
		}
	} else if len(cfg.Settings.GetJoinAddrs()) == 0 {
		c.tunnelTo = cfg.Addr
	}
	return c, nil
}

func (c *client) runCommand(ctx context.Context, stdin io.Reader, line string, options ...string) (string, error) {
	if c.runWithoutSSH != nil {
		return c.runWithoutSSH(ctx, stdin, line)
	}
	env := append([]string{"SSH_ASKPASS_REQUIRE=never"}, os.Environ()...) // BatchMode does not reach the ssh of a ProxyJump
	return shell.Run(ctx, env, stdin, c.sshArgs(line, options)...)
}

func (c *client) sshArgs(line string, options []string) []string {
	ciphers := cipherOptions(c.userSettings(), cpu.X86.HasAES || cpu.ARM64.HasAES)
	return slices.Concat([]string{"ssh"}, options, defaultOptions(c.userSettings()), ciphers, c.options, []string{"-oBatchMode=yes", "--", c.destination, line})
}

// userConnectTimeout is how long the user lets ssh try to connect; 0: they have not said.
func (c *client) userConnectTimeout() (timeout time.Duration) {
	if c.runWithoutSSH == nil {
		timeout, _ = time.ParseDuration(c.userSettings()["connecttimeout"] + "s")
	}
	return timeout
}

// answers are the values that remote.sh has printed, by key.
type answers map[string][]string

func (a answers) line(key string) string { return shell.LastLines(strings.Join(a[key], "\n")) }

// runFunction runs a function of remote.sh. All goes by standard input, past the login shell and the
// process list; the braces keep a part of it from running.
func (c *client) runFunction(ctx context.Context, launchID, call string, options ...string) (answers, error) {
	script := fmt.Sprintf("{\n%s\nprefix=%s launch=%s socket=\ndir=$prefix$launch\n%s\n} </dev/null\n", remoteFunctions, c.prefix, shell.Join(launchID), call)
	out, err := c.runCommand(ctx, strings.NewReader(script), "/bin/sh", options...)
	found := answers{}
	for line := range strings.Lines(out) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "volley-answer "); ok {
			key, value, _ := strings.Cut(rest, " ")
			found[key] = append(found[key], value)
		}
	}
	return found, err
}

// runWithTunnel is runFunction with a $socket that leads to the coordinator.
func (c *client) runWithTunnel(ctx context.Context, launchID, call string) (answers, error) {
	if c.tunnelTo == "" {
		return c.runFunction(ctx, launchID, call)
	}
	socket := c.prefix + launchID + "." + rand.Text()
	forward := "-R" + socket + ":" + c.tunnelTo
	defer c.cancelForward(forward)
	return c.runFunction(ctx, launchID, "socket="+socket+"\n"+call, "-oClearAllForwardings=no", forward)
}

var controlPath = lazyregexp.New(`(?m)^controlpath (.+)`)

// cancelForward takes a tunnel from the user's ControlMaster, which would keep it. With the user's
// configuration, ssh would cancel their own forwardings too.
func (c *client) cancelForward(forward string) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	config, _ := c.runCommand(ctx, nil, "true", "-G")
	if m := controlPath.FindStringSubmatch(config); m != nil {
		_, _ = shell.Run(ctx, nil, nil, "ssh", "-F", os.DevNull, "-S", m[1], "-O", "cancel", forward, c.destination) // no master may be open
	}
}
