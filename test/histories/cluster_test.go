// SPDX-License-Identifier: Apache-2.0

package histories

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// project is a user's folder.
type project struct{ user, folder string }

var admin = project{user: "admin"}

// cluster is a coordinator, a worker and a store below one directory.
type cluster struct {
	t                  *testing.T
	program, dir, addr string
	// storesOutputs: the coordinator keeps outputs in the store, and so not in backups.
	storesOutputs bool
	servers       map[string]*exec.Cmd
}

func startCluster(t *testing.T, program string, storesOutputs bool) *cluster {
	c := &cluster{t: t, program: program, dir: t.TempDir(), addr: porttest.Addr(t), storesOutputs: storesOutputs, servers: map[string]*exec.Cmd{}}
	t.Cleanup(func() {
		for _, name := range []string{"worker", "coordinator"} {
			c.stopServer(name, syscall.SIGTERM)
			if t.Failed() {
				log, _ := os.ReadFile(c.path(name + ".log"))
				t.Logf("the end of the %s's log:\n%s", name, log[max(0, len(log)-3000):])
			}
		}
	})
	c.must(os.Mkdir(c.path("store"), 0o700))
	c.mustRun(admin, "coordinator", "init", "--data", c.path("coordinator"), "--name", "c", "--advertise", c.addr)
	c.startCoordinator()
	c.startWorker("--token", c.mustRun(admin, "token", "create", "--role", "worker", "-o", "name"))
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) path(names ...string) string { return filepath.Join(c.dir, filepath.Join(names...)) }

func (c *cluster) writeFile(p project, name, content string) {
	c.must(os.MkdirAll(c.path(p.folder), 0o700))
	c.must(os.WriteFile(c.path(p.folder, name), []byte(content), 0o600))
}

// command runs volley in a project, with the content of its file .secret as API_KEY.
func (c *cluster) command(ctx context.Context, p project, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.program, args...)
	secret, _ := os.ReadFile(c.path(p.folder, ".secret"))
	home := c.path("home", p.user)
	cmd.Dir, cmd.Env = c.path(p.folder), append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME="+home, "API_KEY="+string(secret))
	return cmd
}

// tryRun returns the standard output. The error has the rest.
func (c *cluster) tryRun(p project, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), *patience)
	defer cancel()
	var stderr bytes.Buffer
	cmd := c.command(ctx, p, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: volley %s: %w\n%s%s", p.user, strings.Join(args, " "), err, out, &stderr)
	}
	if ctx.Err() != nil {
		c.t.Fatalf("no end within %v: %v", *patience, err)
	}
	return strings.TrimSpace(string(out)), err
}

func (c *cluster) mustRun(p project, args ...string) string {
	c.t.Helper()
	out, err := c.tryRun(p, args...)
	c.must(err)
	return out
}

// awaitNone waits until find returns nothing, and else reports what it found last.
func (c *cluster) awaitNone(what string, find func() []string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), *patience)
	defer cancel()
	var found []string
	defer func() {
		if len(found) > 0 {
			c.t.Logf("%s: %q", what, found)
		}
	}()
	waittest.UntilContext(ctx, c.t, "no "+what, func() bool { found = find(); return len(found) == 0 })
}

func (c *cluster) startServer(name string, flags ...string) {
	log, err := os.OpenFile(c.path(name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	c.must(err)
	defer log.Close()
	cmd := c.command(context.Background(), admin, append([]string{name, "--data", c.path(name), "--gossip", "off", "--http", "off"}, flags...)...)
	cmd.Stdout, cmd.Stderr = log, log
	c.must(cmd.Start())
	c.servers[name] = cmd
}

func (c *cluster) stopServer(name string, signal os.Signal) {
	cmd := c.servers[name]
	if cmd == nil {
		return
	}
	delete(c.servers, name)
	c.must(cmd.Process.Signal(signal))
	deadline := time.AfterFunc(*patience, func() { _ = cmd.Process.Kill() })
	_ = cmd.Wait() // it may have been killed
	if !deadline.Stop() {
		c.t.Errorf("the %s did not end within %v", name, *patience)
	}
}

func (c *cluster) startCoordinator(flags ...string) {
	if c.storesOutputs {
		flags = append(flags, "--store", c.path("store"))
	}
	c.startServer("coordinator", append(flags, "--listen", c.addr, "--keep-jobs", strconv.Itoa(keepJobs))...)
	waittest.Until(c.t, "the coordinator", func() bool { _, err := c.tryRun(admin, "nodes"); return err == nil })
}

// checkpointDir is the store that has logs and checkpoints.
func (c *cluster) checkpointDir() string {
	if c.storesOutputs {
		return c.path("store")
	}
	return c.path("coordinator", "objects")
}

func (c *cluster) startWorker(flags ...string) {
	store := "coordinator://"
	if c.storesOutputs {
		store = c.path("store")
	}
	c.startServer("worker", append(flags, "--join", c.addr, "--name", "w", "--store", store, "--cpus", "4",
		"--notices", "none", "--peer", "off", "--task-user", "none")...)
}

// awaitWorker returns when the worker has run a job.
func (c *cluster) awaitWorker() {
	id := c.mustRun(admin, "submit", "-o", "name", "--", "true")
	c.mustRun(admin, "wait", id)
	c.mustRun(admin, "rm", id)
}

func (c *cluster) logIn(user, group string) {
	token := c.mustRun(admin, "token", "create", "--role", "submitter", "--name", user, "--group", group, "-o", "name")
	c.mustRun(project{user: user}, "login", c.addr, "--token", token)
}

func (c *cluster) listJobs() []string {
	return strings.Fields(c.mustRun(admin, "ls", "--limit", "0", "-o", "name"))
}

// listFiles returns the files of the servers and the store, without the worker's copy of the program.
func (c *cluster) listFiles() (paths []string) {
	for _, top := range []string{"coordinator", "worker", "store"} {
		c.must(filepath.WalkDir(c.path(top), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() && entry.Name() != "volley" { // folders are being removed
				paths = append(paths, path)
			}
			return nil
		}))
	}
	return paths
}

func (c *cluster) awaitNoFileWith(text string) {
	c.t.Helper()
	c.awaitNone("files with "+text, func() []string {
		return slices.DeleteFunc(c.listFiles(), func(path string) bool {
			content, _ := os.ReadFile(path)
			return !bytes.Contains(content, []byte(text))
		})
	})
}

var (
	uploadTime    = regexp.MustCompile(`/\d{13}-`)
	forgottenTime = regexp.MustCompile(`"at":"\d{4}`)
)

// outlastGracePeriods restarts the servers with all files made years old: by their times, by the names of uploads,
// and in the worker's list of forgotten jobs.
func (c *cluster) outlastGracePeriods() {
	c.stopServer("worker", syscall.SIGTERM)
	c.stopServer("coordinator", syscall.SIGTERM)
	longAgo := time.Now().AddDate(-2, 0, 0)
	for _, path := range c.listFiles() {
		if os.Chtimes(path, longAgo, longAgo) == nil && uploadTime.MatchString(path) {
			c.must(os.Rename(path, uploadTime.ReplaceAllString(path, fmt.Sprintf("/%d-", longAgo.UnixMilli()))))
		}
	}
	if list, err := os.ReadFile(c.path("worker", "forgotten.json")); err == nil {
		c.writeFile(project{folder: "worker"}, "forgotten.json", forgottenTime.ReplaceAllString(string(list), `"at":"2020`))
	}
	c.startCoordinator()
	c.startWorker()
}
