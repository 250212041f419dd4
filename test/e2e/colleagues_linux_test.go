// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/image/imagetest"
)

// colleagues is a cluster with the users ann and bob, and one worker that is root.
type colleagues struct {
	*gossips
	image string // the line of a job file
}

func newColleagues(t *testing.T) *colleagues {
	t.Helper()
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil || os.Geteuid() != 0 {
		t.Skip("a full sandbox needs root and mount namespaces")
	}
	c := &colleagues{gossips: newGossips(t, 1)}
	image := imagetest.Image{Layers: []imagetest.Layer{imagetest.Programs(t, "sh", "cat", "id", "sleep", "chmod")}, Env: []string{"PATH=/usr/bin"}}
	c.image = "image: " + imagetest.NewRegistry(t).Push("shell:1", image) + "\n"
	for _, user := range []string{"ann", "bob"} {
		token := strings.TrimSpace(c.must("token", "create", "-o", "name", "--role", "submitter", "--name", user))
		c.as(user, 0, "login", c.addr, "--token", token)
	}
	return c
}

// startNode starts the worker in a mount namespace of its own, after a script that runs in the test's directory.
func (c *colleagues) startNode(script string, attr *syscall.SysProcAttr) {
	c.t.Helper()
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", script+`; exec "$@"`, "-", volley, "worker", "--notices", "none", "--allow-metadata",
		"--task-user", "1930000000-1930065535", "--cpus", "8", "--data", c.data("w"), "--store", c.t.TempDir(), "--name", "w", "--join", c.addr, "--token", c.token("worker"))
	p := &process{cmd: cmd, log: new(logBuffer), done: make(chan struct{})}
	cmd.Dir = c.dir
	cmd.Env = c.env()
	cmd.Stderr = p.log
	cmd.SysProcAttr = attr
	must(c.t, cmd.Start())
	go func() {
		_ = cmd.Wait()
		close(p.done)
	}()
	c.mu.Lock()
	c.workers["w"] = p
	c.mu.Unlock()
	c.t.Cleanup(func() { p.stop(c.t) })
	c.until("the worker", func() bool {
		select {
		case <-p.done:
			c.t.Fatal("the worker has ended")
		default:
		}
		return isWell(c.nodes()["w"])
	})
}

// as runs a command of a user, and returns its standard output.
func (c *colleagues) as(user string, wantCode int, args ...string) string {
	c.t.Helper()
	out, errs, code := c.runAs(nil, user, append([]string{"--context", "lab"}, args...)...)
	if code != wantCode {
		skipWithoutImages(c.t, errs)
		c.t.Fatalf("%s: volley %v: exit %d, want %d\n%s%s", user, args, code, wantCode, out, errs)
	}
	return out
}

// tryFiles prints each file of a list that it may read or change, and each command line of Ann that it finds.
const tryFiles = `while read -r file; do
  if [ -S "$file" ] && [ -O "$file" ] && [ "$file" = "$VOLLEY_SOCKET" -o -n "$RANK" ]; then continue; fi
  if [ -p "$file" ] || [ -S "$file" ]; then [ -r "$file" -o -w "$file" ] && echo "OPEN: $file"; continue; fi
  true <"$file" && echo "OPEN to read: $file"
  true >>"$file" && echo "OPEN to change: $file"
done <files.txt 2>/dev/null
case $(cat /proc/[0-9]*/cmdline 2>/dev/null) in *sleep76543*) echo "OPEN: a command line"; esac
echo tried all
`

// TestFilesOfAColleagueAreClosed has a node hold every kind of file for Ann. Bob's tasks get the paths of all of them.
func TestFilesOfAColleagueAreClosed(t *testing.T) {
	t.Parallel()
	c := newColleagues(t)
	imagetest.WriteDir(t, c.dir, imagetest.File("p/scans/1.dat", "scan\n"), imagetest.File("p/node_modules/m/index.js", "module\n"),
		imagetest.File("p/rows.csv", "n\n1\n2\n"), imagetest.File("p/note.txt", "note\n"), imagetest.File("p/try.sh", tryFiles),
		imagetest.File("p/env.yml", "dependencies: [python]"), imagetest.File("p/large/set.bin", ""), imagetest.File("w/work/old/of-an-older-worker", "old"))
	must(t, os.Truncate(c.data("p/large/set.bin"), 80<<20))
	c.write("conda", "#!/bin/sh\npython3 -m venv --without-pip $4; echo built >$4/built\n")
	c.startNode("mount -t tmpfs none p; mount -t tmpfs none /opt; install conda /opt; PATH=/opt:/usr/bin:/bin", nil)
	job := func(name, text string) string { return c.write("p/"+name+".yaml", text) }

	// Her tasks read what they are given, and leave their directories open to all.
	const hold = " || exit; chmod 777 .; echo holds >&2; sleep 76543\n"
	const content = "inputs: [note.txt, large]\nsendData: true\n"
	const readContent = "cat note.txt node_modules/m/index.js large/set.bin >/dev/null"
	c.as("ann", 0, "run", job("earlier", "run: echo model >model.pt\noutputs: [model.pt]\n"))
	for name, text := range map[string]string{
		"sent":     "map: {over: scans/*.dat}\nsendData: true\nrun: cat {path}" + hold,
		"table":    "map: {over: rows.csv, shard: {rows: 2}}\nrun: |\n  #!/usr/bin/nice sh\n  cat $VOLLEY_RECORDS" + hold,
		"warm":     "map: {over: rows.csv, serve: lines}\nconcurrency: 1\nrun: echo x >of-warm" + hold,
		"training": "checkpoint: {}\nenvironment: env.yml\ninputs: [{job: earlier, files: [model.pt]}]\nrun: cat $CONDA_PREFIX/built >checkpoint/step && echo x >/tmp/scratch" + hold,
		"boxed":    c.image + content + "run: " + readContent + " && echo x >/in-image" + hold,
	} {
		c.as("ann", 0, "submit", job(name, text))
		c.until("Ann's job "+name, func() bool {
			if why := c.as("ann", 0, "why", name); strings.Contains(why, "FAILED") {
				t.Fatal(why)
			}
			out, errs, _ := c.runAs(nil, "ann", "--context", "lab", "logs", name+":0")
			return strings.Contains(out+errs, "holds")
		})
	}
	c.as("ann", 1, "run", job("failed", "run: umask 0; chmod 777 .; echo x >kept; exit 1\n"))

	files := listFilesOfJobs(t, c.data("w"))
	for kind, pattern := range map[string]string{
		"records": `/records\.csv`, "sent data": `/\.fetched/.*/1\.dat`, "large data": `/cache/.*/set\.bin`,
		"blob": `/blobs/\w{64}-\d+`, "archive": `/blobs/.*/index\.js`, "project": `/note\.txt`, "environment": `/envs/.*/built`,
		"checkpoint": `/checkpoint/step`, "output of an earlier job": `\.stable/.*/model\.pt`, "log": `/output/.+`, "failed task": `/kept`,
		"rows": `/records/.+`, "pipe": `/pipe-.+`, "script": `/\.volley-.+`, "socket": `\.sock`, "warm program": `/of-warm`, "temporary file": `/tmp/\d+/scratch`,
		"image": `/images/.+`, "overlay": `/upper/in-image`, "older worker": `/of-an-older-worker`,
	} {
		if !regexp.MustCompile(pattern + "\n").MatchString(files) {
			t.Errorf("the node has no file of the kind %q", kind)
		}
	}
	if t.Failed() {
		t.Log(files)
	}
	c.write("p/files.txt", files)
	const try = "inputs: [try.sh, files.txt]\nrun: sh try.sh >&2"
	for name, text := range map[string]string{
		"task":  try + "\n",
		"ranks": try + "\nmultiNode: {nodes: 1, ranksPerNode: 2}\n",
		"lines": try + "; cat\nmap: {over: rows.csv, serve: lines}\nconcurrency: 1\n",
	} {
		for i, image := range []string{"", c.image} {
			out, errs, code := c.runAs(nil, "bob", "--context", "lab", "run", "--logs", job(name+strconv.Itoa(i), text+image))
			if code != 0 || !strings.Contains(out+errs, "tried all") || strings.Contains(out+errs, "OPEN") {
				t.Errorf("Bob's %s %s: exit %d\n%s%s", name, image, code, out, errs)
			}
		}
	}

	// The worker reads nothing of hers for him.
	kept := filepath.Dir(regexp.MustCompile(`(?m)^.*/kept$`).FindString(files))
	must(t, os.Symlink(kept, c.data("link")))
	c.as("bob", 1, "run", job("visit", "run: 'true'\nworkdir: "+c.data("link")+"\n"))
	if why := c.as("bob", 0, "why", "visit"); !strings.Contains(why, "closed to tasks") {
		t.Errorf("a workdir in Ann's directory: %s", why)
	}
	// What he brings himself works, and he gets a build of his own.
	c.as("bob", 0, "run", job("same", content+"environment: env.yml\nrun: "+readContent+" $CONDA_PREFIX/built\n"))
	if built, _ := filepath.Glob(c.data("w/blobs/cache/envs/*/env/built")); len(built) != 2 {
		t.Errorf("want an environment for each user, got %q", built)
	}
}

// listFilesOfJobs returns a line for each file of a data directory, except for Volley's own programs.
func listFilesOfJobs(t *testing.T, data string) string {
	t.Helper()
	var list strings.Builder
	id, err := os.ReadFile(data + "/node-id")
	must(t, err)
	for _, top := range []string{data, "/run/volley/" + strings.TrimSpace(string(id))} { // the latter has the sockets of a long path
		must(t, filepath.WalkDir(top, func(path string, e fs.DirEntry, err error) error {
			switch strings.TrimPrefix(path, top) {
			case "/bin", "/sock/python", "/python":
				return fs.SkipDir
			case "/lock.owner", "/supervisor/lock.owner": // their names change, which would fail the submit that lists them
				return fs.SkipDir
			}
			if err == nil && !e.IsDir() { // else it has gone meanwhile
				fmt.Fprintln(&list, path)
			}
			return nil
		}))
	}
	return list.String()
}

// TestJobsOfAnAccountUseItsHome has a home that is closed to the worker's root, as under root_squash: the group of
// that folder does not exist in the worker's user namespace.
func TestJobsOfAnAccountUseItsHome(t *testing.T) {
	t.Parallel()
	const (
		uid         = 41001
		labGID      = 41002
		unmappedGID = 2_000_000_000
	)
	c := newColleagues(t)
	home, err := os.MkdirTemp("/var/lib", "volley-e2e-") // tasks have a /tmp of their own
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	dir := home + "/p"
	must(t, os.Mkdir(dir, 0o700))
	write := func(name, text string) string {
		must(t, os.WriteFile(dir+"/"+name, []byte(text), 0o700))
		must(t, os.Chown(dir+"/"+name, uid, uid))
		return dir + "/" + name
	}
	write("rows.csv", "n\n1\n2\n")
	write("a.dat", "private\n")
	write("job.sbatch", "#!/bin/sh\n#SBATCH --time=1\necho $(id -un) $(id -G) $USER $LOGNAME $(cat ~/p/a.dat) >$1\necho '{\"loss\": 4711}' >$VOLLEY_RESULTS_JSON\n")
	must(t, os.Chown(dir, uid, uid))
	must(t, os.Chown(home, uid, unmappedGID))
	c.write("passwd", fmt.Sprintf("root:x:0:0::/root:/bin/sh\nasmith:x:%d:%[1]d::%s:/bin/sh\n", uid, home))
	c.write("group", fmt.Sprintf("root:x:0:\nasmith:x:%d:\nlab:x:%d:asmith\n", uid, labGID))
	ids := []syscall.SysProcIDMap{{Size: unmappedGID}}
	c.must("identity", "bind", "ann", "asmith")
	c.startNode("chmod 644 passwd group; mount --bind passwd /etc/passwd; mount --bind group /etc/group; test ! -e "+dir,
		&syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true})

	for i, image := range []string{"", c.image} {
		for kind, tt := range map[string]struct{ job, wantResult string }{
			"sbatch": {"workdir: .\ncommand: [./job.sbatch, NAME.out]\noutputs: [NAME.out]\n", "4711"},
			"copy":   {"run: sh job.sbatch $VOLLEY_SUBMIT_DIR/NAME.out\n", "4711"},
			"ranks":  {"workdir: .\nmultiNode: {nodes: 1, ranksPerNode: 2}\nrun: ./job.sbatch NAME.out\n", "4711"},
			"files":  {"map: {over: '*.dat'}\nrun: cat {path} && sh job.sbatch ~/p/NAME.out\n", "4711"},
			"table": {"workdir: .\nmap: {over: rows.csv, shard: {rows: 2}}\nrun: |\n  #!/bin/sh -e\n  cat $VOLLEY_RECORDS; VOLLEY_RESULTS_JSON=/dev/null ./job.sbatch NAME.out\n" +
				"  for n in 1 2; do echo '{\"row\": 815}'; done >$VOLLEY_RESULTS\n", "815"},
		} {
			name := kind + strconv.Itoa(i)
			c.as("ann", 0, "run", write(name+".yaml", image+strings.ReplaceAll(tt.job, "NAME", name)))
			if got, err := os.ReadFile(dir + "/" + name + ".out"); string(got) != "asmith 41001 41002 asmith asmith private\n" {
				t.Errorf("%s has written %q: %v", name, got, err)
			}
			if got := c.as("ann", 0, "results", name, "-o", "json"); !strings.Contains(got, tt.wantResult) {
				t.Errorf("%s has the results %s", name, got)
			}
		}
	}
	if left, _ := filepath.Glob(dir + "/.volley-*"); len(left) > 0 {
		t.Errorf("the worker has left %q", left)
	}
	c.as("bob", 0, "run", c.write("bob.yaml", "run: test $USER = volley-task -a ! -e ~asmith/p/a.dat\n"))
}
