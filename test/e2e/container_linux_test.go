// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// shellImage has a few programs, and a file and a variable that no node has.
func shellImage(t *testing.T) imagetest.Image {
	t.Helper()
	return imagetest.Image{
		Layers: []imagetest.Layer{
			imagetest.Programs(t, "sh", "cat", "id", "sleep", "env", "rm"),
			imagetest.Tar(imagetest.File("etc/greeting", "hello\n"), imagetest.File("app/model", "weights\n")).Gzip(),
		},
		Env:        []string{"PATH=/usr/bin", "FLAVOUR=image", "BOTH=image"},
		Entrypoint: []string{"cat"}, Cmd: []string{"model"}, Directory: "/app",
	}
}

// skipWithoutImages skips the test if volley has said that this machine cannot run images.
func skipWithoutImages(t *testing.T, output string) {
	t.Helper()
	if strings.Contains(output, "cannot run images") {
		envtest.Missing(t, output)
	}
}

// TestRunInImage runs each kind of job with `volley run`, as this user and as an ordinary one.
func TestRunInImage(t *testing.T) {
	t.Parallel()
	name := imagetest.NewRegistry(t).Push("team/shell:1", shellImage(t))
	withoutShell := imagetest.NewRegistry(t).Push("bare:1", imagetest.Image{Layers: []imagetest.Layer{imagetest.Programs(t, "cat")}})
	files := map[string]string{
		"note.txt": "note\n",
		// Each task finds the image as it was made, although the one before has changed it.
		"array.yaml": `array: 3
concurrency: 1
env: {BOTH: job}
inputs: [note.txt]
run: |
  echo "{\"saw\": \"$(cat /etc/greeting) $(cat note.txt) $FLAVOUR $BOTH ${ONLY_HERE-unset}\"}" > results.json
  echo changed > /etc/greeting
  echo $VOLLEY_INDEX >> "$VOLLEY_SUBMIT_DIR/out.txt"
  volley version > "$HOME/version"
`,
		"root.yaml":    "run: id -u; id -un; echo mine > \"$VOLLEY_SUBMIT_DIR/by-root\"\nimage: {name: NAME, user: root}\n",
		"own.yaml":     "name: own\n",
		"missing.yaml": "command: [ls]\n",
		"map.yaml":     "run: |\n  echo \"{\\\"text\\\": \\\"$(cat {path})\\\"}\" > results.json\nmap: {over: ../data/*.txt}\n",
		"warm.yaml":    "run: |\n  while read record; do echo \"{\\\"greeting\\\": \\\"$(cat /etc/greeting)\\\"}\"; done\nmap: {over: ../data/*.txt, serve: lines}\n",
		"bare.yaml":    "image: " + withoutShell + "\ncommand: [cat]\nmap: {over: ../data/*.txt, serve: lines}\n",
		"resume.yaml":  "run: |\n  cat $VOLLEY_CHECKPOINT_DIR/step && test -s log && echo 5 >> log && exit\n  echo 4 > log; echo 4 > $VOLLEY_CHECKPOINT_DIR/step; exit 1\noutputs: [log]\nretry: {attempts: 2}\ncheckpoint: {every: 5m}\n",
	}
	for user, uid := range map[string]int{"this user": os.Geteuid(), "ordinary user": 65534} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			if uid != os.Geteuid() && os.Geteuid() != 0 {
				t.Skip("only root can change its user")
			}
			top, err := os.MkdirTemp("", "volley-image-")
			must(t, err)
			t.Cleanup(func() { _ = os.RemoveAll(top) })
			dir := filepath.Join(top, "project")
			imagetest.WriteDir(t, top, imagetest.Dir("project"), imagetest.Symlink("data", "set/in"), imagetest.File("set/in/a.txt", "first"),
				imagetest.File("set/blobs/b", "second"), imagetest.Symlink("set/in/b.txt", "../blobs/b"))
			for file, text := range files {
				if strings.HasSuffix(file, ".yaml") && !strings.Contains(text, "image:") {
					text += "image: NAME\n"
				}
				must(t, os.WriteFile(filepath.Join(dir, file), []byte(strings.Replace(text, "NAME", name, 1)), 0o644))
			}
			must(t, os.Chmod(top, 0o755))
			must(t, os.Chmod(filepath.Dir(volley), 0o755))
			must(t, os.Chown(dir, uid, -1))
			run := func(wantCode int, args ...string) string {
				t.Helper()
				cmd := waittest.Command(t, volley, args...)
				cmd.Dir, cmd.Env = dir, []string{systemPath, "HOME=" + dir, "ONLY_HERE=1"}
				if uid != os.Geteuid() {
					cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
				}
				out, _ := cmd.CombinedOutput()
				if code := cmd.ProcessState.ExitCode(); code != wantCode {
					skipWithoutImages(t, string(out))
					t.Fatalf("volley %v: exit %d, want %d\n%s", args, code, wantCode, out)
				}
				return string(out)
			}
			expect := func(out, want string, times int) {
				t.Helper()
				if strings.Count(out, want) != times {
					t.Errorf("want %q %d times in:\n%s", want, times, out)
				}
			}

			run(0, "run", "array.yaml")
			expect(run(0, "results", "array", "-o", "csv"), "hello note image job unset", 3)
			out, err := os.ReadFile(filepath.Join(dir, "out.txt"))
			must(t, err)
			expect(string(out), "0\n1\n2\n", 1)

			run(0, "run", "root.yaml")
			expect(run(0, "logs", "root"), "0\nroot\n", 1)
			info, err := os.Stat(filepath.Join(dir, "by-root"))
			must(t, err)
			if owner := int(info.Sys().(*syscall.Stat_t).Uid); owner != uid {
				t.Errorf("a file of the image's root belongs to user %d, want %d", owner, uid)
			}

			run(0, "run", "own.yaml")
			expect(run(0, "logs", "own"), "weights\n", 1)
			if out := run(1, "run", "missing.yaml"); !strings.Contains(out, "in the image") {
				t.Errorf("a program that only the node has:\n%s", out)
			}

			run(0, "run", "bare.yaml")
			expect(run(0, "results", "bare", "--records", "-o", "csv"), "SUCCEEDED", 2)
			if uid != 0 { // root's files count as the system's
				must(t, os.Chown(top+"/set/blobs", uid, -1))
				expect(run(0, "run", "--image", name, "--", "sh", "-c", "cd "+top+"/set/blobs && cat * && ! rm b"), "Read-only file system", 1)
			}

			run(0, "run", "map.yaml")
			rows := run(0, "results", "map", "-o", "csv")
			expect(rows, ",first,", 1)
			expect(rows, ",second,", 1)
			run(0, "run", "warm.yaml")
			expect(run(0, "results", "warm", "-o", "csv"), ",hello,", 2)
			run(0, "run", "resume.yaml")
			expect(run(0, "logs", "resume"), "4\n", 1)

			expect(run(0, "run", "--image", name, "--", "cat", "/etc/greeting", "note.txt"), "hello\nnote\n", 1)
		})
	}
}

// TestImageOutlivesAgent: a task in an image goes on while its worker is killed and started again. Then a mount
// that leads out of the allowed directory is refused.
func TestImageOutlivesAgent(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("a worker with a sandbox needs root")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	name := imagetest.NewRegistry(t).Push("team/shell:1", shellImage(t))
	c := newCluster(t, awaitsRestart)
	shared := filepath.Join(c.dir, "shared")
	imagetest.WriteDir(t, shared, imagetest.Symlink("way-out", "/etc"))
	must(t, os.Chmod(shared, 0o777))
	flags := []string{"--task-user", "auto", "--allow-mount", shared}
	c.startCoordinator()
	c.startWorker("w", flags...)
	c.client(ctx)
	id := c.submit(c.write("wait.yaml", fmt.Sprintf(`image: {name: %s, mounts: ["%s:/data"]}
run: |
  echo before > /etc/mine; echo started >> /data/starts
  until [ -e /data/go ]; do sleep 0.2; done
  cat /etc/mine /etc/greeting
`, name, shared)))
	waittest.UntilContext(ctx, t, "the start of the task", func() bool {
		_, err := os.Stat(filepath.Join(shared, "starts"))
		return err == nil
	})
	c.killWorker("w")
	c.startWorker("w", flags...)
	waittest.UntilContext(ctx, t, "the worker that takes over", func() bool { return strings.Contains(c.workers["w"].log.String(), "running=1") })
	c.write("shared/go", "")
	job := c.waitFor(ctx, id, terminal)
	out, _, _ := c.run(nil, "logs", id)
	if starts := c.lines("shared/starts"); job.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED || out != "before\nhello\n" || len(starts) != 1 {
		t.Errorf("output %q after %d starts of %v", out, len(starts), job)
	}

	id = c.submit(c.write("out.yaml", fmt.Sprintf("image: {name: %s, mounts: [\"%s/way-out:/data\"]}\nrun: cat /data/passwd\n", name, shared)))
	c.waitFor(ctx, id, terminal)
	if out, _, _ := c.run(nil, "why", id); !strings.Contains(out, "it leads to /etc") {
		t.Errorf("a link out of the allowed directory:\n%s", out)
	}
}

// TestRanksInImage: ranks of a node share /dev/shm, and `volley rsh` starts a program in the image on another
// machine. The image comes from a file that only the submitter has.
func TestRanksInImage(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("a worker with a sandbox needs root")
	}
	g := newRankNodes(t, 2)
	g.file("shell.tar", string(imagetest.Tar(imagetest.DockerSave(imagetest.Tag("shell:1", shellImage(t)))...)))
	job := g.file("ranks.yaml", `image: ./shell.tar
multiNode: {nodes: 2, ranksPerNode: 2}
resources: {cpu: 1}
run: |
  echo rank $RANK > /dev/shm/$LOCAL_RANK
  until [ -s /dev/shm/0 ] && [ -s /dev/shm/1 ]; do sleep 0.2; done
  if [ $RANK = 0 ]; then
    cat /dev/shm/1
    volley rsh job$VOLLEY_JOB_ID-node1 'until [ -s /dev/shm/1 ]; do sleep 0.2; done; cat /etc/greeting /dev/shm/1'
    volley rsh job$VOLLEY_JOB_ID-node1 'echo > /dev/shm/done' || true # the node may end first
  elif [ $RANK != 1 ]; then
    until [ -e /dev/shm/done ]; do sleep 0.2; done
  fi
`)
	out, code := g.run("c", "run", job)
	if logs, _ := g.run("c", "logs", "1#0"); code != 0 || logs != "rank 1\nhello\nrank 3\n" {
		t.Errorf("exit %d\n%s\noutput of rank 0:\n%s", code, out, logs)
	}
}
