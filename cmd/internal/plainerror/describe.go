// SPDX-License-Identifier: Apache-2.0

package plainerror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/status"
)

// Describe returns the text of err, with plain words for each error of a library that it wraps.
func Describe(err error) string {
	if text := rewordError(err); text != "" {
		return text
	}
	causes := []error{errors.Unwrap(err)}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		causes = joined.Unwrap()
	}
	text := err.Error()
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		plain := Describe(cause)
		if isReworded := strings.Contains(plain, cause.Error()) && strings.Contains(text, plain); !isReworded {
			text = strings.Replace(text, cause.Error(), plain, 1)
		}
	}
	return text
}

// verbsByCall has the system calls whose names are no English verbs.
var verbsByCall = map[string]string{
	"stat": "read", "lstat": "read", "statat": "read", "statfs": "read", "readdirent": "read", "readlink": "read", "openat": "open",
	"mkdir": "create the folder", "mkdirat": "create the folder", "chdir": "enter", "unlinkat": "remove", "fork/exec": "start",
	"chmod": "set the permissions of", "chown": "set the owner of", "symlink": "link", "dial": "connect to", "listen": "listen on",
}

func verbOf(call string) string { return cmp.Or(verbsByCall[call], call) }

// rewordError returns "" unless err itself is of a library.
//
//nolint:errorlint // Describe unwraps, and must know which link of the chain has the text
func rewordError(err error) string {
	switch e := err.(type) {
	case *pflag.InvalidValueError:
		return fmt.Sprintf("--%s %q: %s", e.GetFlag().Name, e.GetValue(), explainFlagValue(e))
	case *pflag.ValueRequiredError:
		_, usage := pflag.UnquoteUsage(e.GetFlag())
		return fmt.Sprintf("--%s needs a value: %s", e.GetFlag().Name, usage)
	case *pflag.InvalidSyntaxError:
		return e.GetSpecifiedFlag() + " is no flag: write --NAME or --NAME=VALUE"
	case *pflag.NotExistError:
		if letters := e.GetSpecifiedShortnames(); letters != "" {
			return "unknown flag: -" + letters
		}
	case *fs.PathError:
		return fmt.Sprintf("cannot %s %s: %s", verbOf(e.Op), e.Path, Describe(e.Err))
	case *os.LinkError:
		return fmt.Sprintf("cannot %s %s to %s: %s", verbOf(e.Op), e.Old, e.New, Describe(e.Err))
	case *exec.Error:
		return fmt.Sprintf("cannot start %s: %s", e.Name, Describe(e.Err))
	case *net.OpError:
		return describeNetworkError(e)
	case *net.DNSError:
		return fmt.Sprintf("cannot find the address of %s: %s", e.Name, e.Err)
	case interface{ GRPCStatus() *status.Status }:
		if s := e.GRPCStatus(); s.String() == err.Error() { // otherwise it has words of its own
			return strings.Replace(s.Message(), context.DeadlineExceeded.Error(), Describe(context.DeadlineExceeded), 1)
		}
	}
	switch err {
	case context.DeadlineExceeded, os.ErrDeadlineExceeded:
		return "no answer came in time"
	case context.Canceled:
		return "it was interrupted"
	case io.ErrUnexpectedEOF:
		return "the data end too early"
	case exec.ErrNotFound:
		return "it is not installed, or not in $PATH"
	}
	return ""
}

func describeNetworkError(e *net.OpError) string {
	cause := e.Err
	if call, ok := errors.AsType[*os.SyscallError](cause); ok {
		cause = call.Err
	}
	if e.Addr == nil {
		return Describe(cause)
	}
	return fmt.Sprintf("cannot %s %s: %s", verbOf(e.Op), e.Addr, Describe(cause))
}
