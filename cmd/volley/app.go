// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// app is what all commands share: the streams, the global flags, and the connection to a
// coordinator.
type app struct {
	in       io.Reader
	out, err io.Writer
	getenv   func(string) string
	// proxiedEnv is the environment of the task that runs this command, if its job has `proxy`; otherwise nil.
	proxiedEnv []string

	coordinator string
	context     string
	dir         string
	retryFor    string
	output      string
	noColor     bool
	verbose     bool

	// script is nil unless the Python package has started the command.
	script *scriptLink

	signals signalHandler
	// warnings knows which findings this command has shown.
	warnings terminal.Printer
	// shownErrors has the errors of tasks that a summary need not repeat.
	shownErrors progress.ShownErrors
}

// newApp returns an app with the streams and the environment of this process.
func newApp() *app {
	return &app{in: os.Stdin, out: os.Stdout, err: os.Stderr, getenv: os.Getenv}
}

// printf writes to stdout.
func (a *app) printf(format string, args ...any) { fmt.Fprintf(a.out, format, args...) }

// printError prints an error for the user.
func (a *app) printError(w io.Writer, status int, err error) {
	if errors.Is(err, errTaskFailed) || status == exitInterrupted {
		return // already reported, or caused by the user
	}
	if refusal, ok := errors.AsType[*submit.WarningsError](err); ok {
		err = reportRefusal(a, refusal)
	}
	if a.script != nil {
		a.script.Send("error", a.script.formatError(err))
		return
	}
	s := a.errStyle()
	if e, ok := errors.AsType[*jobfile.Error](err); ok {
		fmt.Fprintln(w, e.Format(s.Color))
		return
	}
	fmt.Fprintf(w, "%s %s\n", s.Red("volley:"), strings.TrimRight(plainerror.Describe(err), "\n"))
	if e, ok := errors.AsType[*usageError](err); ok && e.command != "" {
		fmt.Fprintf(w, "`%s -h` shows the usage\n", e.command)
	}
	if status == exitUnreachable && a.addr() != "" && client.Kind(err) == client.Unreachable {
		fmt.Fprintln(w, "start one with `volley dev` or `volley coordinator`, or leave out --coordinator and VOLLEY_ADDR to use ./.volley")
	}
}

// logger returns the logger for embedded instances, which is silent without --verbose.
func (a *app) logger() *slog.Logger {
	if !a.verbose {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(a.err, nil))
}

// serverLogger logs text to stderr.
func (a *app) serverLogger() *slog.Logger {
	level := slog.LevelInfo
	if a.verbose {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: level}))
}

// outputFlag adds -o with a default and the formats that the command supports.
func (a *app) outputFlag(cmd *cobra.Command, standard, formats string) {
	cmd.Flags().StringVarP(&a.output, "output", "o", standard, "output `format`: "+formats)
	completeWords(cmd, "output", formats)
}

// format parses -o.
func (a *app) format() (render.Format, error) {
	f, err := render.ParseFormat(a.output)
	if err != nil {
		return "", usagef("%w", err)
	}
	return f, nil
}

// terminal reports whether w is a terminal that supports cursor movement.
func (a *app) terminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd()) && a.getenv("TERM") != "dumb"
}

func (a *app) style(w io.Writer) render.Style {
	return render.Style{Color: !a.noColor && a.getenv("NO_COLOR") == "" && a.terminal(w)}
}

func (a *app) outStyle() render.Style { return a.style(a.out) }

func (a *app) errStyle() render.Style { return a.style(a.err) }

// width returns the terminal's width in columns, or 0 if w is not a terminal, so that nothing is
// cut in a pipe.
func (a *app) width(w io.Writer) int {
	if f, ok := w.(*os.File); ok && a.terminal(w) {
		if n, _, err := term.GetSize(int(f.Fd())); err == nil {
			return n
		}
	}
	return 0
}

// ascii reports whether the terminal may be limited to ASCII.
func (a *app) ascii() bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if v := strings.ToUpper(a.getenv(name)); v != "" {
			return !strings.Contains(v, "UTF-8") && !strings.Contains(v, "UTF8")
		}
	}
	return true
}

// addr returns the address from --coordinator or VOLLEY_ADDR, or is empty.
func (a *app) addr() string {
	if a.coordinator != "" || a.dir != "" {
		return a.coordinator
	}
	return a.getenv("VOLLEY_ADDR")
}

// resolveTarget picks the coordinator from flags, then the environment, then the current context.
// No address means the embedded coordinator.
func (a *app) resolveTarget() (client.Options, error) {
	contexts := credential.Contexts{}
	name, addr := a.context, a.coordinator
	if name != "" && a.dir != "" {
		return client.Options{}, usagef("--context %s, --dir %s: give one of them", name, a.dir)
	}
	if name == "" && addr == "" && a.dir == "" {
		if addr = a.getenv("VOLLEY_ADDR"); addr == "" {
			name = a.getenv("VOLLEY_CONTEXT")
		}
		if name == "" && addr == "" {
			// A missing configuration directory is fine for users who never logged in.
			name, _ = contexts.Current()
		}
	}
	if name != "" {
		x, err := contexts.Get(name)
		if err != nil {
			return client.Options{}, contextError(name, err)
		}
		if addr == "" {
			addr = x.Addrs()
		}
		return client.Options{Addr: addr, Identity: x.Dir}, nil
	}
	o := client.Options{Addr: addr}
	if addr == "" || strings.HasPrefix(addr, "unix:") || hasToken(addr) {
		return o, nil
	}
	x, err := contexts.ForAddr(addr)
	if x != nil {
		o.Identity = x.Dir
	}
	return o, err
}

// hasToken reports whether the user has a loopback coordinator at the address. It takes precedence
// over a context with the same address.
func hasToken(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return false
	}
	_, err = credential.Load(addr)
	return err == nil
}

// dial connects to a coordinator by address. It saves the addresses of the other coordinators in
// the context, for when this one is down.
func (a *app) dial(ctx context.Context, to client.Options) (*client.Client, error) {
	a.renewCertificate(ctx, to)
	if err := a.configureRetry(&to); err != nil {
		return nil, err
	}
	c, err := client.Dial(ctx, to)
	if err != nil || to.Identity == "" {
		return c, err
	}
	if err := (credential.Contexts{}).Learn(filepath.Base(to.Identity), c.Known()); err != nil {
		a.logger().Warn("cannot save the coordinators' addresses", "error", err)
	}
	return c, nil
}

// renewCertificate renews the user's certificate when it is due, so that one login is enough. A
// failure is only logged: a third of the lifetime is left.
func (a *app) renewCertificate(ctx context.Context, to client.Options) {
	if to.Identity == "" {
		return
	}
	if err := client.RenewIfDue(ctx, to); err != nil {
		a.logger().Warn("cannot renew the certificate", "error", err)
	}
}

const (
	// retryVariable is the default of --retry-for.
	retryVariable = "VOLLEY_RETRY_FOR"
	// defaultRetry is longer than a coordinator restart or a leader election.
	defaultRetry = 30 * time.Second
)

// configureRetry makes calls wait for an unreachable coordinator, and print that they do.
func (a *app) configureRetry(o *client.Options) error {
	by, text := "--retry-for", a.retryFor
	if text == "" {
		by, text = retryVariable, a.getenv(retryVariable)
	}
	wait := defaultRetry
	if text = strings.TrimSpace(text); text == "0" {
		wait = 0
	} else if text != "" {
		var err error
		if wait, err = jobfile.ParseDuration(text); err != nil {
			return usagef("%s %s: want how long to wait for the coordinator, such as 30s, or 0 not to wait: %w", by, text, err)
		}
	}
	o.DialFor, o.RetryFor = wait, wait
	if wait == 0 {
		o.RetryFor = -1
	}
	var toldAt atomic.Int64 // Unix milliseconds; parallel uploads fail together
	o.Waiting = func(why error, left time.Duration) {
		now := time.Now().UnixMilli()
		before := toldAt.Swap(now)
		if now-before > 1000 {
			fmt.Fprintf(a.err, "volley: %s; retrying for %s (--retry-for)\n", why, render.Duration(left.Round(time.Second)))
		}
	}
	return nil
}

// withCluster calls f with a client of the cluster.
func (a *app) withCluster(ctx context.Context, f func(*client.Client) error) error {
	to, err := a.resolveTarget()
	if err != nil {
		return err
	}
	if to.Addr == "" {
		if a.dir != "" {
			return usagef("--dir %s: it is the state of `volley run`, which has one coordinator; --coordinator and --context name others", a.dir)
		}
		to.Addr = defaultListen
	}
	c, err := a.dial(ctx, to)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return f(c)
}

// withSession opens a session for a command that runs no tasks.
func (a *app) withSession(ctx context.Context, do func(*session) error) error {
	return opener(a).With(ctx, folder.Needs{}, do)
}

// note writes a line to stderr.
func (a *app) note(line string) { fmt.Fprintln(a.err, line) }

// takeWarnings is the way out of all findings. It returns those that the caller has to print, which are new to this
// command. job is empty unless the command tells of several jobs, which may have equal findings.
func (a *app) takeWarnings(job string, list []*volleyv1.Finding) []*volleyv1.Finding {
	unseen := a.warnings.TakeNew(job, list)
	if a.script != nil { // the package shows them
		a.script.sendWarnings(unseen)
		return nil
	}
	return unseen
}

// showWarnings prints those of the findings that are new to stderr.
func (a *app) showWarnings(list ...*volleyv1.Finding) {
	if unseen := a.takeWarnings("", list); len(unseen) > 0 {
		fmt.Fprint(a.err, terminal.Layout{Style: a.errStyle()}.Lines(unseen))
	}
}
