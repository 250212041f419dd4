// SPDX-License-Identifier: Apache-2.0

package channel

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pipeGrace is how long a command's background processes may keep its pipes open after it has ended.
const pipeGrace = 250 * time.Millisecond

// inheritedVariables let a command find programs, the desktop and the network. The coordinator's other
// variables may hold credentials.
var inheritedVariables = []string{
	"PATH", "HOME", "USER", "LOGNAME", "TMPDIR", "TZ", "LANG", "LC_ALL", "LC_CTYPE",
	"DISPLAY", "WAYLAND_DISPLAY", "XAUTHORITY", "XDG_RUNTIME_DIR", "DBUS_SESSION_BUS_ADDRESS", "WSL_INTEROP",
	"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR",
}

type commandSender struct{ shellLine, dir string }

func newCommandSender(c *volleyv1.CommandChannel) (sender, error) {
	if strings.TrimSpace(c.GetRun()) == "" || strings.ContainsRune(c.GetRun(), 0) {
		return nil, errors.New("command: want a shell line")
	}
	return &commandSender{shellLine: c.GetRun()}, nil
}

func (s commandSender) send(ctx context.Context, m *message) error {
	stderr := text.TailBuffer{MaxBytes: maxQuotedBytes}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", shellscript.Strict(s.shellLine))
	cmd.Env, cmd.Stdin, cmd.Stderr = commandEnvironment(m), strings.NewReader(m.body), &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Dir, cmd.WaitDelay = s.dir, pipeGrace
	err := cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return errors.New(appendDetail("the command has failed: "+err.Error(), lastLineOf(stderr.Tail)))
}

func commandEnvironment(m *message) []string {
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !slices.Contains(inheritedVariables, strings.ToUpper(name)) // curl reads http_proxy
	})
	return append(env, "VOLLEY_MESSAGE_ID="+m.id, "VOLLEY_MESSAGE_TYPE="+m.eventType, "VOLLEY_SUBJECT="+m.subject, "VOLLEY_TEXT="+m.text)
}

func lastLineOf(output []byte) string {
	tail := bytes.TrimSpace(output)
	return string(tail[bytes.LastIndexByte(tail, '\n')+1:])
}
