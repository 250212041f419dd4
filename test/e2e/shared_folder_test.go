// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

var (
	folderCalls   = flag.Int("folder-calls", 0, "calls of TestCommandsShareAFolder (default: 200, and 1,000 with -full)")
	folderSeed    = flag.Uint64("folder-seed", 1, "seed of TestCommandsShareAFolder")
	folderProgram = flag.String("folder-program", "", "the volley that TestCommandsShareAFolder runs, in place of today's")
)

// A story is what one user does with the names of its own. Each line is the exit status, the command, and after => a
// text that its output must have. NAME stands for the story's name, and JOB for the id that `-o name` has last printed.
type story struct {
	lines string
	// jobs is how many of that name are left in the end.
	jobs int
}

var stories = []story{
	{jobs: 1, lines: `
		0 submit quick.yaml --set name=NAME => submitted: NAME
		0 ls => NAME
		0 wait NAME`},
	{jobs: 0, lines: `
		0 submit endless.yaml --set name=NAME -o name
		0 show JOB => NAME
		0 why JOB
		0 hold JOB => held
		0 update JOB --timeout 2h --priority 1 => timeout 2h
		0 release JOB
		0 cancel JOB --terminate
		1 wait JOB
		0 rm JOB
		4 show JOB`},
	{jobs: 2, lines: `
		0 run quick.yaml --set name=NAME -o name
		0 logs NAME:1 => said 1
		0 logs NAME --all => said 2
		0 results NAME -o csv => SUCCEEDED
		0 get NAME --to out-NAME
		0 run quick.yaml --set name=NAME => 3 done before
		0 compare JOB NAME`},
	{jobs: 1, lines: `0 run quick.yaml --set name=NAME --logs => said 2`},
	{jobs: 1, lines: `
		1 run failing.yaml --set name=NAME -o name
		0 rerun JOB => 1 task queued again
		1 wait JOB
		0 pin JOB
		5 rm JOB
		0 unpin JOB
		0 events JOB => FAILED
		0 logs JOB => no luck`},
	// All of these have one name, and must not take each other's jobs for those of a killed run.
	{lines: `0 run quick.yaml --fresh`},
	{jobs: 1, lines: `
		0 definition register quick.yaml --set name=NAME => NAME:1
		0 run --definition NAME
		0 definition deregister NAME:1
		4 definition show NAME:2`},
	{jobs: 1, lines: `
		0 schedule create yearly.yaml --set name=NAME => schedule NAME created
		0 schedule run NAME -o name
		0 wait JOB
		0 schedule pause NAME
		0 schedule show NAME
		0 schedule rm NAME`},
	{jobs: 1, lines: `
		0 submit flow.yaml --set name=NAME -o name
		0 event send JOB go
		1 wait JOB
		0 mark JOB check --reason fine => is marked as succeeded
		0 wait JOB
		0 logs JOB => shipped`},
	{jobs: 1, lines: `
		0 run map.yaml --set name=NAME --set results.to=table-NAME
		0 results NAME -o csv => cherry`},
	{jobs: 1, lines: `
		0 run parts.yaml --set name=NAME --set results.to=parts-NAME
		0 table compact parts-NAME => now has 1
		0 table show parts-NAME
		0 results NAME -o csv => hen`},
	{jobs: 1, lines: `
		0 run saving.yaml --set name=NAME
		0 checkpoint ls NAME
		0 checkpoint get NAME saved-NAME`},
	{lines: `
		0 limit create NAME --rate 100/1s
		0 limit set NAME --rate 200/1s
		0 limit acquire NAME
		0 limit show NAME => 200
		0 limit delete NAME
		0 notify create NAME --on node --command true
		0 notify rm NAME`},
	{lines: `
		0 queue set NAME --tier 1
		0 queue rm NAME
		0 quota set NAME --jobs 5
		0 quota rm NAME
		0 share set NAME --weight 2
		0 share rm NAME
		0 pool create NAME command --start true --list true --end true
		0 pool rm NAME
		0 aws key create --user NAME --role viewer --url http://127.0.0.1:1 => AWS_SECRET_ACCESS_KEY`},
	{lines: `
		0 du
		0 usage
		0 nodes
		0 top --once
		0 gpu ls
		0 image ls
		0 cluster show
		0 doctor
		2 attach ssh:
		0 recall`},
}

var sharedFolderFiles = map[string]string{
	"quick.yaml":   "array: 3\noutputs: [out.txt]\nrun: echo said {index} | tee out.txt\n",
	"failing.yaml": "run: echo no luck; exit 7\n",
	"endless.yaml": "run: exec sleep 3600\n",
	"yearly.yaml":  "schedule: {every: 300d}\nrun: 'true'\n",
	"map.yaml":     "map: {over: fruit.csv}\nresults: {format: jsonl}\nrun: echo '{\"ok\":1}' > results.json\n",
	"parts.yaml":   "map: {over: 'in/*.bin'}\nresults: {writer: tasks}\nrun: cat {path} > $VOLLEY_PART\n",
	"saving.yaml":  "checkpoint: {}\nrun: date > $VOLLEY_CHECKPOINT_DIR/state\n",
	"flow.yaml":    "steps:\n  check: {after: event.go, run: exit 1}\n  ship: {after: check, run: echo shipped}\n",
}

// sharedFolder is a folder in which several users tell stories at once.
type sharedFolder struct {
	folder
	program string
	calls   atomic.Int64
	// wantJobs has the number of jobs for each story that was told to its end.
	wantJobs sync.Map
}

func (f *sharedFolder) command(args ...string) *exec.Cmd {
	cmd := waittest.Command(f.t, f.program, args...)
	cmd.Dir = f.dir
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(f.dir, "config"))
	return cmd
}

func (f *sharedFolder) tell(s story, name string) {
	job := ""
	for line := range strings.Lines(strings.TrimSpace(s.lines)) {
		line = strings.NewReplacer("NAME", name, "JOB", job).Replace(strings.TrimSpace(line))
		call, wantText, _ := strings.Cut(line, " => ")
		words := strings.Fields(call)
		var stdout, stderr bytes.Buffer
		cmd := f.command(words[1:]...)
		cmd.Stdout = &stdout
		cmd.Stderr = &stderr
		_ = cmd.Run() // the status tells
		f.calls.Add(1)
		output := stdout.String() + stderr.String()
		if status := fmt.Sprint(cmd.ProcessState.ExitCode()); status != words[0] || !strings.Contains(output, wantText) {
			f.t.Errorf("want %s, got status %s and:\n%s", line, status, output)
			return
		}
		if strings.HasSuffix(call, "-o name") {
			job = strings.TrimSpace(stdout.String())
		}
	}
	f.wantJobs.Store(name, s.jobs)
}

// disturb starts a command that stays, and ends it with a signal. It may own the folder by then; a background
// process that does gets the signal too.
func (f *sharedFolder) disturb(random *rand.Rand) (wasOwner bool) {
	run := []string{"run", "--set", "resources.cpu=0.1", "--", "sleep", "2"}
	commands := [][]string{run, run, {"events", "--follow"}, {"dev", "--listen", "127.0.0.1:0", "--console", "off"}}
	signals := []syscall.Signal{syscall.SIGKILL, syscall.SIGKILL, syscall.SIGINT}
	cmd := f.command(commands[random.IntN(len(commands))]...)
	signal := signals[random.IntN(len(signals))]
	lifetime := time.Duration(100+random.IntN(1900)) * time.Millisecond
	if err := cmd.Start(); err != nil {
		f.t.Error(err)
		return false
	}
	time.Sleep(lifetime) // the moment is what is drawn
	var endpoint struct{ PID int }
	text, _ := os.ReadFile(filepath.Join(f.dir, ".volley", "endpoint.json")) // it is missing between two owners
	_ = json.Unmarshal(text, &endpoint)
	_ = cmd.Process.Signal(signal)                                             // it may have been refused
	ownerArgs, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", endpoint.PID)) // without /proc it is spared
	isBackground := bytes.Contains(ownerArgs, []byte("\x00background\x00--dir\x00"+f.dir))
	if isBackground {
		_ = syscall.Kill(endpoint.PID, signal) // it may have ended
	}
	_ = cmd.Wait()
	return isBackground || endpoint.PID == cmd.Process.Pid
}

// checkJobs finds submits that have acted twice.
func (f *sharedFolder) checkJobs() {
	listing, err := f.command("ls", "-o", "json", "--limit", "10000").Output()
	var jobs []struct{ Name, FlowID string }
	if err := cmp.Or(err, json.Unmarshal(listing, &jobs)); err != nil {
		f.t.Fatalf("%v in:\n%s", err, listing)
	}
	got := map[string]int{}
	for _, job := range jobs {
		got[job.Name]++
	}
	for name, want := range f.wantJobs.Range {
		if got[name.(string)] != want {
			f.t.Errorf("there are %d jobs named %s, want %d", got[name.(string)], name, want)
		}
	}
}

// TestCommandsShareAFolder: whoever has .volley, and however it ends, no other command fails for that or acts twice.
func TestCommandsShareAFolder(t *testing.T) {
	t.Parallel()
	const users = 5
	const disturbers = 2
	f := &sharedFolder{folder: newFolder(t), program: cmp.Or(*folderProgram, volley)}
	for name, text := range sharedFolderFiles {
		f.write(name, text+"resources: {cpu: 0.1}\n")
	}
	f.write("fruit.csv", "fruit\napple\nbanana\ncherry\n")
	writeWordFiles(t, f.dir, "fox", "hen")
	f.tell(story{lines: "0 run quick.yaml"}, "first") // most commands need a .volley
	defer endBackgroundProcess(t, f)

	wantCalls := int64(cmp.Or(*folderCalls, sized(200, 1000)))
	var telling sync.WaitGroup
	for user := range users {
		telling.Go(func() {
			random := rand.New(rand.NewPCG(*folderSeed, uint64(user)))
			var order []int // each user tells every story before any again
			for n := 0; f.calls.Load() < wantCalls; n++ {
				if len(order) == 0 {
					order = random.Perm(len(stories))
				}
				f.tell(stories[order[0]], fmt.Sprintf("u%ds%dx", user, n))
				order = order[1:]
			}
		})
	}
	var isTold atomic.Bool
	var ownersEnded atomic.Int64
	var disturbing sync.WaitGroup
	for disturber := range disturbers {
		disturbing.Go(func() {
			for random := rand.New(rand.NewPCG(*folderSeed, uint64(users+disturber))); !isTold.Load(); {
				if f.disturb(random) {
					ownersEnded.Add(1)
				}
			}
		})
	}
	telling.Wait()
	isTold.Store(true)
	disturbing.Wait()
	f.checkJobs()
	t.Logf("seed %d: %d calls, beside %d owners that got a signal", *folderSeed, f.calls.Load(), ownersEnded.Load())
}

// endBackgroundProcess ends what is left to run, and waits until no process has the folder.
func endBackgroundProcess(t *testing.T, f *sharedFolder) {
	unfinished, _ := f.command("ls", "-o", "name", "--state", "pending,runnable,starting,running").Output()
	for id := range strings.FieldsSeq(string(unfinished)) {
		_ = f.command("cancel", "--terminate", id).Run() // it may have ended
		_ = f.command("wait", id).Run()
	}
	f.tell(story{lines: "0 run quick.yaml"}, "last") // its worker cleans up after a killed one
	f.left(t)
}
