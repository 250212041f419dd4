// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/worker/limit"
)

// workerDialTimeout bounds how long a task looks for its worker, which may be restarting.
const workerDialTimeout = 20 * time.Second

// permitFlags are the key of a permit and its costs beyond one request.
type permitFlags struct {
	key    string
	tokens uint64
	costs  []string
}

func (o *permitFlags) flags(c *cobra.Command) {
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

func (a *app) newLimitAcquireCmd() *cobra.Command {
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
			asked := cmd.Flags().Changed("output") // the default is that of all commands
			if asked && a.output != "json" {
				return usagef("-o %s: want json", a.output)
			}
			p, err := a.acquirePermit(cmd.Context(), args[0], &o)
			if err != nil {
				return err
			}
			p.close()
			if asked {
				return json.NewEncoder(a.out).Encode(p.answer)
			}
			return nil
		},
	}
	o.flags(c)
	a.outputFlag(c, "", "json")
	return c
}

func (a *app) newLimitRunCmd() *cobra.Command {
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
			p, err := a.acquirePermit(cmd.Context(), args[0], &o)
			if err != nil {
				return err
			}
			defer p.close()
			return a.runPermitted(args[0], args[1:], p)
		},
	}
	o.flags(c)
	return c
}

// heldPermit is held for as long as its connection.
type heldPermit struct {
	conn   net.Conn
	in     *bufio.Reader
	answer limit.LineResponse
	end    func() // nil: it has none
}

func (p *heldPermit) close() {
	_ = p.conn.Close() // all was said
	if p.end != nil {
		p.end()
	}
}

// acquirePermit asks the worker of this task for a permit, and waits for it.
func (a *app) acquirePermit(ctx context.Context, name string, o *permitFlags) (*heldPermit, error) {
	line, err := o.requestLine(name)
	if err != nil {
		return nil, err
	}
	dial, end, err := a.permitDialer(ctx)
	if err != nil {
		return nil, err
	}
	p, err := a.askPermitWithRetry(ctx, dial, line)
	if err != nil {
		end()
		return nil, err
	}
	p.end = end
	return p, nil
}

// askPermitWithRetry retries until the worker replies.
func (a *app) askPermitWithRetry(ctx context.Context, dial func() (net.Conn, error), line []byte) (*heldPermit, error) {
	last := time.Now()
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		start := time.Now()
		p, err := askPermit(ctx, dial, line)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil && p.answer.Error != "":
			return nil, &client.Error{Kind: client.Refused, Msg: p.answer.Error}
		case err == nil:
			return p, nil
		}
		// The worker is restarting, or is at its connection limit.
		if time.Since(start) > time.Second {
			last, pause = time.Now(), 10*time.Millisecond // it had been let in
		}
		if time.Since(last) > workerDialTimeout {
			return nil, fmt.Errorf("the worker of this task: %w", err)
		}
		select {
		case <-time.After(pause + rand.N(pause)):
		case <-ctx.Done():
		}
	}
}

func askPermit(ctx context.Context, dial func() (net.Conn, error), line []byte) (*heldPermit, error) {
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // wakes the reader
	p := &heldPermit{conn: conn, in: bufio.NewReader(conn)}
	if _, err = conn.Write(line); err == nil {
		err = p.read()
	}
	if err != nil || p.answer.Error != "" {
		p.close()
	}
	return p, err
}

// read waits for the worker's next line.
func (p *heldPermit) read() error {
	line, err := p.in.ReadBytes('\n')
	if err != nil {
		return err
	}
	p.answer = limit.LineResponse{}
	return json.Unmarshal(line, &p.answer)
}

// commandExit is the exit status of a command that was run for the user.
type commandExit struct{ status int }

func (e *commandExit) Error() string { return fmt.Sprintf("exit status %d", e.status) }

// runPermitted runs a command for as long as the permit is held.
func (a *app) runPermitted(name string, args []string, p *heldPermit) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.in, a.out, a.err
	token, slot := p.answer.Tokens[name]
	if slot {
		cmd.Env = append(os.Environ(), "VOLLEY_LIMIT_TOKEN="+strconv.FormatUint(token, 10))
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
	var lost chan error // nil: there is no slot to lose
	if slot {
		lost = make(chan error, 1)
		go func() { lost <- p.read() }()
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			// A terminal has sent these to the command as well.
			if !a.terminal(os.Stdin) || s != syscall.SIGINT && s != syscall.SIGQUIT {
				_ = cmd.Process.Signal(s) // or it has ended
			}
		case <-lost: //nolint:errcheck // why does not matter
			lost = nil
			fmt.Fprintf(a.err, "volley: the slot of limit %s is lost: the command is killed\n", name)
			if cmd.Process.Signal(syscall.SIGSTOP) == nil { // else it has ended
				killTree(cmd.Process.Pid)
			}
		case err := <-ended:
			if cmd.ProcessState == nil || err != nil && cmd.ProcessState.Success() {
				return err // its streams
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

// killTree kills a process and, where /proc names them, all that it has started. Each is
// stopped first, so that it starts no more meanwhile.
func killTree(pid int) {
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is a good one
	for _, path := range threads {
		tasks, _ := os.ReadFile(path) // or the thread has ended
		for task := range strings.FieldsSeq(string(tasks)) {
			if n, err := strconv.Atoi(task); err == nil {
				killTree(n)
			}
		}
	}
	_ = syscall.Kill(pid, syscall.SIGKILL)
}
