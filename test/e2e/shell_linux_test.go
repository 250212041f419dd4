// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// failingTraining saves a model, echoes on a port, and fails when it finds the file "stop".
const failingTraining = `import os, socket, threading, time
server = socket.create_server(("127.0.0.1", 6006))
def echo():
    conn = server.accept()[0]
    while data := conn.recv(4096):
        conn.sendall(data)
threading.Thread(target=echo, daemon=True).start()
open("model.pt", "w").write("weights")
print("saved", flush=True)
while not os.path.exists("stop"):
    time.sleep(0.2)
raise SystemExit(1)
`

// startTraining returns when the task has saved its model.
func startTraining(t *testing.T, lab *hoststest.Lab, on string) (u hostsUser, awaitEnd func() error) {
	u = newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	u.write("train.py", failingTraining)
	job := u.write("job.yaml", "command: [python3, train.py]\nenv: {RATE: fast}\noutputs: [model.pt]\n")
	run := waittest.Command(t, volley, "run", job, "--logs", "--on", on+u.workerFlags)
	log := new(logBuffer)
	run.Dir, run.Env, run.Stdout, run.Stderr = u.dir, u.env(), log, log
	must(t, run.Start())
	t.Cleanup(func() { t.Log(log) })
	waittest.Until(t, "the model", func() bool { return strings.Contains(log.String(), "saved") })
	return u, run.Wait
}

func TestShellOnHosts(t *testing.T) {
	t.Parallel()
	for on, node := range map[string]string{"ssh:box": "box", "slurm:box": "n[12]"} {
		t.Run(on[:3], func(t *testing.T) {
			t.Parallel()
			lab := hoststest.New(t)
			if on == "ssh:box" {
				lab.AddHost("box").WriteFile(hoststest.Home+"/.bashrc", "printf Welcome")
			} else {
				lab.AddSlurm("box")
			}
			u, awaitEnd := startTraining(t, lab, on)
			shell := waittest.Command(t, volley, "shell", "1", "-L", "0:6006")
			shell.Dir, shell.Env = u.dir, u.env()
			terminal, err := pty.Start(shell)
			must(t, err)
			defer terminal.Close()
			screen := new(logBuffer)
			t.Cleanup(func() { t.Log(screen) })
			go func() { _, _ = io.Copy(screen, terminal) }()
			await := func(pattern string) string {
				re := regexp.MustCompile(pattern)
				waittest.Until(t, pattern, func() bool { return re.MatchString(screen.String()) })
				return re.FindString(screen.String())
			}
			await(`\[1\]\$ `)
			fmt.Fprintln(terminal, `sh -c 'echo $RATE $(cat model.pt) $(hostname); exec sleep 900'`)
			await("fast weights " + node)
			fmt.Fprint(terminal, "\x03") // it ends neither the shell nor the forwarding
			await(`(?s)fast weights.*\[1\]\$ `)
			checkEcho(t, await(`127\.0\.0\.1:\d+`))
			fmt.Fprintln(terminal, "exit 7")
			if err := shell.Wait(); shell.ProcessState.ExitCode() != 7 {
				t.Errorf("the shell ends with %v", err)
			}
			u.wantOutput("1 file", "get", "1", "model.pt", "--left", "--to", "early")

			u.run(nil, "shell", "1", "--", "touch", "stop") // the allocation may end first
			_ = awaitEnd()
			waittest.Until(t, "the end of the worker", func() bool { return strings.Contains(u.mustRun("show", "1"), "any that it left are on") })
			u.wantOutput("2 files", "get", "1", "--left")
			if model, err := os.ReadFile(u.dir + "/model.pt"); string(model) != "weights" {
				t.Errorf("the model is %q, %v", model, err)
			}
			u.wantOutput("fast model.pt stop train.py", "shell", "1", "--", "sh", "-c", "cd $VOLLEY_WORKDIR && echo $RATE *")
		})
	}
}

func checkEcho(t *testing.T, addr string) {
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(5*time.Minute)))
	sent, got := make([]byte, 20_000), make([]byte, 20_000)
	_, _ = rand.Read(sent)
	_, err = conn.Write(sent)
	must(t, err)
	if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the port gives other bytes back: %v", err)
	}
}

func TestFilesOfTasksAfterReboot(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("box")
	u, awaitEnd := startTraining(t, lab, "ssh:box")
	host.Cut()
	host.Reboot()
	u.mustRun("cancel", "1", "--terminate")
	host.Restore()
	_ = awaitEnd()
	u.wantOutput("1 file", "get", "1", "model.pt", "--left")
	u.runEmbedded("run: 'true'", "ssh:box") // its worker clears the directory of the killed one
	u.wantOutput("1 file", "get", "1", "model.pt", "--left", "--to", "later")
}

func TestFilesOfTasksThatDoNotFitTheHome(t *testing.T) {
	t.Parallel()
	login := newLoginNode(t)
	login.WriteFile(hoststest.Home+"/p/job.yaml", "run: truncate -s 11G huge; echo weights > model.pt; false")
	login.wantOutput("cd p; volley run job.yaml --on 'slurm"+withoutNotices+"' || volley get 1 2>&1; cat model.pt", "huge is too large", "1 file", "weights\n")
}

func TestRanksOnHostsWhoseNamesAreLoopback(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	first, second := lab.AddHost("gpu1"), lab.AddHost("gpu2")
	u := newHostsUser(t, "ssh", lab.Env)
	u.runEmbedded(`multiNode: {nodes: 2}
env: {TP_SOCKET_IFNAME: mine}
run: ip -o addr show dev $GLOO_SOCKET_IFNAME | grep -F $PET_LOCAL_ADDR/ && echo $TP_SOCKET_IFNAME $PET_LOCAL_ADDR
`, "ssh:gpu1,gpu2")
	u.wantOutput("mine "+first.Addr(), "logs", "1")
	u.wantOutput("mine "+second.Addr(), "logs", "1")
}
