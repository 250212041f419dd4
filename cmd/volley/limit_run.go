// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/taskclient"
	"github.com/volley-batch/volley/worker/limit"
)

// permitFlags are the key of a permit and its costs beyond one request.
type permitFlags struct {
	key    string
	tokens uint64
	costs  []string
}

func (o *permitFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&o.key, "key", "", "`key` of a --per-key limit, such as example.com")
	c.Flags().Uint64Var(&o.tokens, "tokens", 0, "`number` of tokens that the permit costs, for limits that count them")
	c.Flags().StringArrayVar(&o.costs, "cost", nil, "cost of the permit in a dimension, as `dimension=number` (repeatable)")
}

// requestLine is the request for a permit.
func (o *permitFlags) requestLine(name string) ([]byte, error) {
	use := map[string]any{}
	if o.tokens > 0 {
		use["tokens"] = o.tokens
	}
	for _, text := range o.costs {
		dimension, amount, _ := strings.Cut(text, "=")
		c, err := limit.NewCost(dimension, amount)
		if err != nil || slices.Contains([]string{"limit", "limits", "key"}, dimension) {
			return nil, usagef("--cost %s: want a dimension and a whole number, as in bytes=5000", text)
		}
		use[dimension] = c.GetAmount()
	}
	use["limit"] = name
	if o.key != "" {
		use["key"] = o.key
	}
	b, err := json.Marshal(map[string]any{"acquire": use})
	return append(b, '\n'), err
}

func newLimitAcquireCommand(a *app) *cobra.Command {
	var o permitFlags
	c := &cobra.Command{
		Use:   "acquire NAME",
		Short: "Wait for one permit",
		Long: `Wait for one permit, then exit. Use the permit immediately.

Inside a task it asks the worker, elsewhere the coordinator. A concurrency slot is
released when this command exits, so use volley limit run for such limits.

With -o json it prints the worker's reply.`,
		Example: "  volley limit acquire hub-api && curl https://hub.example.com/a\n  volley limit acquire llm --tokens 1800\n  volley limit acquire web --key example.com",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			asked := cmd.Flags().Changed("output") // a.output is shared, and holds another command's default
			if asked && a.output != "json" {
				return usagef("-o %s: want json", a.output)
			}
			p, release, err := acquirePermit(cmd.Context(), a, args[0], &o)
			if err != nil {
				return err
			}
			release()
			if asked {
				return json.NewEncoder(a.out).Encode(p.Answer)
			}
			return nil
		},
	}
	o.register(c)
	a.outputFlag(c, "", "json")
	return c
}

func newLimitRunCommand(a *app) *cobra.Command {
	var o permitFlags
	c := &cobra.Command{
		Use:   "run NAME -- COMMAND...",
		Short: "Run a command when a limit permits it",
		Long: `Wait for one permit, then run the command. If the limit has a concurrency, the slot
is held until the command ends. VOLLEY_LIMIT_TOKEN is a fencing token: it only grows,
so a service can refuse an earlier holder.

Inside a task it asks the worker, elsewhere the coordinator. Signals are forwarded, and
the exit status is the command's. If the slot is lost, because the worker could not
renew it or was restarted, the command and its descendants are killed (exit status 137).`,
		Example: "  volley limit run licences -- ./simulate --fast\n  volley limit run llm --tokens 1800 -- ./ask 'why?'",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return usagef("limit run wants NAME -- COMMAND...")
			}
			p, release, err := acquirePermit(cmd.Context(), a, args[0], &o)
			if err != nil {
				return err
			}
			defer release()
			return runPermitted(a, args[0], args[1:], p)
		},
	}
	o.register(c)
	return c
}

// acquirePermit waits for a permit. It is held until release is called.
func acquirePermit(ctx context.Context, a *app, name string, o *permitFlags) (_ *taskclient.Permit, release func(), err error) {
	line, err := o.requestLine(name)
	if err != nil {
		return nil, nil, err
	}
	dial, end, err := permitDialer(ctx, a)
	if err != nil {
		return nil, nil, err
	}
	p, err := taskclient.AcquirePermit(ctx, dial, line)
	if err != nil {
		end()
		return nil, nil, err
	}
	return p, func() { p.Close(); end() }, nil
}

// runPermitted runs a command for as long as the permit is held.
func runPermitted(a *app, name string, args []string, p *taskclient.Permit) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.in, unwrapStream(a.out), unwrapStream(a.err)
	cmd.Env = a.proxiedEnv
	token, slot := p.Answer.Tokens[name]
	if slot {
		cmd.Env = append(cmd.Environ(), "VOLLEY_LIMIT_TOKEN="+strconv.FormatUint(token, 10))
	}
	// Forward signals to the command from here on; otherwise a second one would end this process.
	passed := []os.Signal{syscall.SIGTERM, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}
	signals := make(chan os.Signal, 8)
	signal.Reset(passed...)
	signal.Notify(signals, passed...)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return err
	}
	var lost chan struct{} // nil without a concurrency slot
	if slot {
		lost = make(chan struct{}, 1)
		go func() { p.WaitLost(); lost <- struct{}{} }()
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			// A terminal sends SIGINT and SIGQUIT to the command itself.
			if !a.terminal(os.Stdin) || s != syscall.SIGINT && s != syscall.SIGQUIT {
				_ = cmd.Process.Signal(s) // fails only if it has exited
			}
		case <-lost:
			lost = nil
			fmt.Fprintf(a.err, "volley: the slot of limit %s was lost: killing the command\n", name)
			if cmd.Process.Signal(syscall.SIGSTOP) == nil { // fails only if it has exited
				killTree(cmd.Process.Pid)
			}
		case err := <-ended:
			if cmd.ProcessState == nil || err != nil && cmd.ProcessState.Success() {
				return err // an error of copying its streams
			}
			status := cmd.ProcessState.ExitCode()
			if w, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && w.Signaled() {
				status = 128 + int(w.Signal())
			}
			if status == 0 {
				return nil
			}
			return &reportedError{&commandExit{status}}
		}
	}
}

// killTree kills a process and, where /proc lists them, its descendants. Each is stopped first, so
// that it cannot fork meanwhile.
func killTree(pid int) {
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, path := range threads {
		children, _ := os.ReadFile(path) // empty if the thread has exited
		for child := range strings.FieldsSeq(string(children)) {
			if n, err := strconv.Atoi(child); err == nil {
				killTree(n)
			}
		}
	}
	_ = syscall.Kill(pid, syscall.SIGKILL)
}

// permitDialer connects to the source of permits: the task's worker or, outside tasks, the
// coordinator, through an in-process client with the same line protocol. Those permits are charged
// to the user and to no job.
func permitDialer(ctx context.Context, a *app) (func() (net.Conn, error), func(), error) {
	if path := a.getenv("VOLLEY_SOCKET"); path != "" {
		return func() (net.Conn, error) { return net.Dial("unix", path) }, func() {}, nil
	}
	s, err := opener(a).Open(ctx, folder.Needs{})
	if err != nil {
		return nil, nil, err
	}
	taker, close := limit.Connect(func(ctx context.Context) (limit.Stream, error) { return s.Permits(ctx) }, func(err error) {
		a.logger().Error("cannot get permits", "error", err)
	})
	var doors sync.WaitGroup
	dial := func() (net.Conn, error) {
		ours, theirs := net.Pipe()
		lines := limit.NewLineServer(limit.Requester{Taker: taker}, func(line []byte) bool {
			_, err := theirs.Write(line)
			return err == nil
		})
		doors.Go(func() {
			defer lines.Close()
			for in, more := bufio.NewScanner(theirs), true; more; {
				more = in.Scan() && lines.Serve(in.Bytes())
			}
		})
		return ours, nil
	}
	end := func() {
		doors.Wait() // until the permit is released
		close()
		if err := s.Close(); err != nil {
			a.logger().Debug("cannot close the session", "error", err)
		}
	}
	return dial, end, nil
}
