// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"fmt"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/secretvar"
)

const (
	// maxErrorBytes of output fit into the reason of a task, beside our own words.
	maxErrorBytes = 750
	maxLineBytes  = 400
)

// installerOutput passes on the lines of a command, without passwords, and keeps the last ones.
type installerOutput struct {
	settings pyenv.Settings
	progress func(line string) // may be nil

	line       []byte
	last       []string
	isDiskFull bool
}

func (o *installerOutput) Write(data []byte) (int, error) {
	for _, c := range data {
		if c == '\n' || c == '\r' {
			o.endLine()
		} else if len(o.line) < 64<<10 {
			o.line = append(o.line, c)
		}
	}
	return len(data), nil
}

func (o *installerOutput) endLine() {
	line := pyenv.HideLogins(strings.Trim(strings.ToValidUTF8(string(o.line), "?"), " \t×│├╰─▶"))
	o.line = o.line[:0]
	if line == "" || strings.HasPrefix(line, "note: ") || strings.HasPrefix(line, "hint: ") {
		return
	}
	for name, value := range o.settings {
		if secretvar.IsSecretName(name) && value != "" {
			line = strings.ReplaceAll(line, value, "***")
		}
	}
	o.isDiskFull = o.isDiskFull || strings.Contains(line, "No space left on device") || strings.Contains(line, "uota exceeded")
	line = text.Clip(line, maxLineBytes)
	if o.progress != nil {
		o.progress(line)
	}
	for _, prefix := range []string{"Using ", "Looking in ", "Downloading ", "Processing ", "Creating "} {
		if strings.HasPrefix(line, prefix) { // their paths differ between nodes, whose failures should be told as one
			return
		}
	}
	o.last = append(o.last, line)
	for len(strings.Join(o.last, " ")) > maxErrorBytes {
		o.last = o.last[1:]
	}
}

// explain returns the error of a command that has ended with err.
func (o *installerOutput) explain(err error) error {
	o.endLine()
	if o.isDiskFull {
		err = syscall.ENOSPC
	}
	return fmt.Errorf("%s (%w)", strings.Join(o.last, " "), err)
}
