// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bufio"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

// trainerScript has a loader that ends only by a signal. Its handler of SIGTERM needs an answer from that loader.
const trainerScript = `
import os, signal, socket, sys, time
ours, theirs = socket.socketpair()
if os.fork() == 0:
    while theirs.recv(1):
        theirs.send(b"b")
    time.sleep(1000)
theirs.close()
signal.signal(signal.SIGCHLD, lambda *_: os._exit(1))
if sys.argv[1] == "saves":
    signal.signal(signal.SIGTERM, lambda *_: None)
    signal.set_wakeup_fd((wake := os.pipe2(os.O_NONBLOCK))[1])
    os.set_blocking(wake[0], True)
print("ready", flush=True)
os.read(wake[0], 1) if sys.argv[1] == "saves" else time.sleep(1000)
ours.send(b"?")
if ours.recv(1):
    print("saved", flush=True)
os._exit(0)
`

// launcherScript passes SIGTERM to the whole group of its rank, as torchrun does.
const launcherScript = `
import os, signal, subprocess, sys
signal.signal(signal.SIGTERM, lambda *_: (os.killpg(int(open(f"/proc/self/task/{os.getpid()}/children").read()), 15), os._exit(1)))
subprocess.run(sys.argv[1:], start_new_session=True)
`

func TestStopSparesLoaders(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		`exec python3 -c "$TRAINER" saves`:                              "saved",
		`python3 -c "$TRAINER" saves; echo next`:                        "saved",
		`python3 -c "$LAUNCHER" python3 -c "$TRAINER" saves; echo next`: "saved",
		`python3 -c "$TRAINER" dies; echo next`:                         "",
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			read, write, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer read.Close()
			spec := shell(script)
			spec.Env = append(spec.Env, "TRAINER="+trainerScript, "LAUNCHER="+launcherScript)
			spec.Stdout = int(write.Fd())
			spec.Grace = time.Hour // so a process that never gets the signal hangs the test
			spec.SpareLoaders = true
			output := make(chan string, 1)
			newRunner(t, Options{NoCgroups: true}).Run(spec, func(task *Task) {
				go func() {
					lines := bufio.NewReader(read)
					_, _ = lines.ReadString('\n')
					task.Stop("test")
					rest, _ := io.ReadAll(lines)
					output <- strings.TrimSpace(string(rest))
				}()
			})
			_ = write.Close()
			if got := <-output; got != want {
				t.Errorf("printed %q, want %q", got, want)
			}
		})
	}
}
