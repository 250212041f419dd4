// SPDX-License-Identifier: Apache-2.0

package histories

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

const (
	// maxJobs bounds the jobs of the model, so that with steps and companions they are less than half of keepJobs.
	maxJobs  = 8
	keepJobs = 60

	// fileMark begins the content of input files and outputs, and is in no command or log.
	fileMark = "FILE:"

	// printOwn prints the words of a task's command, secret and input file.
	printOwn = `echo WORD $API_KEY $(cut -d: -f2 input.txt)`

	// A training writes one output before its checkpoint, and one after it.
	trainFile = `
run: |
  if [ ! -f $VOLLEY_CHECKPOINT_DIR/state ]; then
    mkdir out; cat input.txt input.txt > out/sample
    echo WORD > $VOLLEY_CHECKPOINT_DIR/state
    PAUSE
  fi
  mkdir -p out; echo $(cat input.txt):$(cat $VOLLEY_CHECKPOINT_DIR/state) > out/model
  ` + printOwn + `
checkpoint: {every: 1s}
inputs: [input.txt]
outputs: [out]
secrets: [API_KEY]
share: all
`
	takeModel = `run: '` + printOwn + ` $(cut -d: -f2 out/model)', secrets: [API_KEY], inputs: [input.txt, {job: train, files: [out/model]}]`
	scoreFile = `{schedule: {at: "03:00", from: "2099-01-01"}, ` + takeModel + `}`
	flowFile  = `steps: {WORD: {after: event.approved, ` + takeModel + `}}`
	tableFile = `
array: 1
run: |
  echo '{"word": "WORD"}' > results.json
  ` + printOwn + `
inputs: [input.txt]
secrets: [API_KEY]
results: {to: TABLE, format: jsonl}
`
)

var projects = []project{{"ann", "ann-vision"}, {"ann", "ann-speech"}, {"bob", "bob-vision"}}

// history acts on a cluster and on its model alike. An action returns false if it is not possible now.
type history struct {
	*cluster
	*model
	random *rand.Rand

	backup *model
	// No restore takes back what follows.
	words       int
	usedIDs     map[string]bool
	deletedIDs  map[string]bool
	tableWriter job
}

func pickOne[T any](h *history, list []T) (one T, ok bool) {
	if len(list) == 0 {
		return one, false
	}
	return list[h.random.IntN(len(list))], true
}

// writeJob writes the files of a job with a new word.
func (h *history) writeJob(p project, name, file string) job {
	h.words++
	word := fmt.Sprintf("%s%03d", p.user, h.words)
	h.writeFile(p, name+".yaml", strings.NewReplacer("WORD", word, "TABLE", h.path("table")).Replace(file))
	h.writeFile(p, "input.txt", fileMark+word)
	h.writeFile(p, ".secret", word)
	return job{project: p, name: name, word: word}
}

func (h *history) submitJob(j job) job {
	j.id = h.mustRun(j.project, "submit", j.name+".yaml", "-o", "name")
	h.addJob(j)
	return j
}

func (h *history) addJob(j job) {
	h.t.Logf("  job %s: %s in %s, %s", j.id, j.name, j.folder, j.word)
	if h.usedIDs[j.id] {
		h.t.Errorf("the number %s was given out before", j.id)
	}
	h.usedIDs[j.id], h.jobs = true, append(h.jobs, j)
}

func (h *history) forgetJob(id string) {
	h.deletedIDs[id], h.jobs = true, h.jobsWhere(func(j job) bool { return j.id != id })
}

// deleteJob removes a job, whatever keeps it.
func (h *history) deleteJob(j job) {
	if h.findJob(j.id) == nil { // a flow that went with its training
		return
	}
	if j.isPinned {
		h.wantRefusal(j.project, "unpin", "rm", j.id)
		h.mustRun(j.project, "unpin", j.id)
	}
	for _, flow := range h.jobsWhere(func(flow job) bool { return flow.isWaiting && flow.takes == j.id }) {
		h.wantRefusal(j.project, "needs job "+j.id, "rm", j.id)
		h.deleteJob(flow)
	}
	if j.isWaiting {
		h.mustRun(j.project, "cancel", j.id)
		_, _ = h.tryRun(j.project, "wait", j.id) // it has failed
	}
	h.mustRun(j.project, "rm", j.id)
	h.forgetJob(j.id)
}

func (h *history) wantRefusal(p project, cause string, args ...string) {
	h.t.Helper()
	out, err := h.tryRun(p, args...)
	if err == nil || !strings.Contains(err.Error(), cause) {
		h.t.Fatalf("%s: volley %s: %q, %v; want a failure that says %q", p.user, strings.Join(args, " "), out, err, cause)
	}
}

// checkJob waits for a job, and reads all that it shows.
func (h *history) checkJob(j job) {
	h.t.Helper()
	h.mustRun(j.project, "wait", j.id)
	logOf := cmp.Or(map[string]string{"release": "release." + j.word, "eval": j.id + ":0"}[j.name], j.id)
	if !h.deletedIDs[j.id] { // logs are in no backup
		got, want := h.mustRun(j.project, "logs", logOf), strings.TrimSpace(strings.Repeat(j.word+" ", 3)+j.model)
		if got != want {
			h.t.Fatalf("job %s had the command, secret, input and model of %q, want %q", j.id, got, want)
		}
	}
	if j.name != "train" {
		return
	}
	dir, input := h.t.TempDir(), fileMark+j.word
	h.mustRun(j.project, "get", j.id, "--to", dir)
	for name, want := range map[string]string{"sample": input + input, "model": input + ":" + j.word + "\n"} {
		got, err := os.ReadFile(filepath.Join(dir, "out", name))
		if string(got) != want {
			h.t.Fatalf("job %s has %q as its %s (%v), want %q", j.id, got, name, err, want)
		}
	}
}

// checkAfterAction checks that all jobs of the model exist, and reads one of them.
func (h *history) checkAfterAction() {
	listed := h.listJobs()
	for _, j := range h.jobs {
		if !slices.Contains(listed, j.id) {
			h.t.Fatalf("job %s (%s in %s) is gone", j.id, j.name, j.folder)
		}
	}
	if j, ok := pickOne(h, h.jobsWhere(func(j job) bool { return !j.isWaiting })); ok {
		h.checkJob(j)
	}
}

func (h *history) trainModel() bool {
	p, _ := pickOne(h, projects)
	h.trainInProject(p)
	return true
}

func (h *history) trainInProject(p project) {
	h.checkJob(h.submitJob(h.writeJob(p, "train", strings.Replace(trainFile, "PAUSE", "", 1))))
}

func (h *history) trainWithInterruption() bool {
	p, _ := pickOne(h, projects)
	j := h.submitJob(h.writeJob(p, "train", strings.Replace(trainFile, "PAUSE", "exec sleep 600", 1)))
	waittest.Until(h.t, "a checkpoint", func() bool {
		out, _ := h.tryRun(p, "checkpoint", "ls", j.id, "--store", h.checkpointDir(), "-o", "name")
		return out != ""
	})
	h.restartWorker()
	h.checkJob(j)
	return true
}

// writeTable lets all projects write to one folder, which belongs to the first.
func (h *history) writeTable() bool {
	p, _ := pickOne(h, projects)
	j := h.submitJob(h.writeJob(p, "eval", tableFile))
	if h.tableWriter.id == "" || h.tableWriter.project == p {
		h.checkJob(j)
		h.tableWriter = j
	} else {
		h.wantRefusal(p, h.tableWriter.user, "wait", j.id)
		h.deleteJob(j)
	}
	parts, _ := filepath.Glob(h.path("table", "*.jsonl"))
	if len(parts) != 1 {
		h.t.Fatalf("the table has the parts %q, want one", parts)
	}
	rows, err := os.ReadFile(parts[0])
	if !bytes.Contains(rows, []byte(h.tableWriter.word)) {
		h.t.Fatalf("the table has %s (%v), want the row of %s", rows, err, h.tableWriter.word)
	}
	return true
}

func (h *history) pickTraining() (job, bool) {
	return pickOne(h, h.jobsWhere(func(j job) bool { return j.id == h.newestTraining(j.project).id }))
}

func (h *history) createSchedule() bool {
	training, ok := h.pickTraining()
	if ok {
		j := h.writeJob(training.project, "score", scoreFile)
		h.mustRun(j.project, "schedule", "create", "score.yaml")
		h.schedules[j.user] = schedule{j.project, j.word, h.schedules[j.user].newestRun}
	}
	return ok
}

func (h *history) fireSchedules() bool {
	for _, user := range slices.Sorted(maps.Keys(h.schedules)) {
		s := h.schedules[user]
		training := h.newestTraining(s.project)
		if training.id == "" {
			h.wantRefusal(s.project, `no job "train"`, "schedule", "run", "score")
			continue
		}
		s.newestRun = h.mustRun(s.project, "schedule", "run", "score", "-o", "name")
		j := job{project: s.project, id: s.newestRun, name: "score", word: s.word, model: training.word}
		h.schedules[user] = s
		h.addJob(j)
		h.checkJob(j)
	}
	return len(h.schedules) > 0
}

func (h *history) submitFlow() bool {
	training, ok := h.pickTraining()
	if ok {
		j := h.writeJob(training.project, "release", flowFile)
		j.isWaiting, j.model, j.takes = true, training.word, training.id
		h.submitJob(j)
	}
	return ok
}

func (h *history) approveFlow() bool {
	j, ok := pickOne(h, h.jobsWhere(func(j job) bool { return j.isWaiting }))
	if !ok {
		return false
	}
	h.mustRun(j.project, "event", "send", j.id, "approved")
	j.isWaiting, h.findJob(j.id).isWaiting = false, false
	h.checkJob(j)
	return true
}

// removeJob also checks that all copies of its files go at once, unless a job or schedule still has them.
func (h *history) removeJob() bool {
	j, ok := pickOne(h, h.jobs)
	if !ok {
		return false
	}
	h.t.Logf("  job %s is deleted", j.id)
	wasDeleted := h.deletedIDs[j.id]
	h.deleteJob(j)
	isShared := j.name == "score" || slices.ContainsFunc(h.jobs, func(other job) bool { return other.model == j.word })
	if !isShared && !wasDeleted && !isLeftOut("free") {
		h.awaitNoFileWith(fileMark + j.word)
	}
	return true
}

func (h *history) pinJob() bool {
	j, ok := pickOne(h, h.jobs)
	if ok {
		h.mustRun(j.project, "pin", j.id)
		h.findJob(j.id).isPinned = true
	}
	return ok
}

// floodWithJobs ends more jobs of one name than the coordinator keeps. That must cost no other job.
func (h *history) floodWithJobs() bool {
	p, _ := pickOne(h, projects)
	h.writeFile(p, "tick.yaml", "command: ['true']")
	ticks := strings.Fields(h.mustRun(p, append([]string{"submit", "-o", "name"}, slices.Repeat([]string{"tick.yaml"}, keepJobs+1)...)...))
	waittest.Until(h.t, "the end and ageing of the jobs", func() bool {
		ticks = h.stillListed(ticks)
		return len(ticks) <= keepJobs && h.mustRun(p, "ls", "--name", "tick", "--state", "runnable,starting,running", "-o", "name") == ""
	})
	h.awaitNone("undeleted jobs", func() []string {
		_, _ = h.tryRun(p, append([]string{"rm"}, ticks...)...) // ageing may be quicker
		ticks = h.stillListed(ticks)
		return ticks
	})
	return true
}

func (h *history) stillListed(ids []string) []string {
	return slices.DeleteFunc(h.listJobs(), func(id string) bool { return !slices.Contains(ids, id) })
}

// ageAllJobs runs the coordinator for a while with an age that all jobs have.
func (h *history) ageAllJobs() bool {
	var old []string
	for _, j := range h.jobsWhere(func(j job) bool { return !h.isSpared(j) }) {
		old = append(old, j.id)
		h.forgetJob(j.id)
	}
	h.stopServer("coordinator", syscall.SIGTERM)
	h.startCoordinator("--keep-age", "1ms")
	h.awaitNone("old jobs", func() []string { return h.stillListed(old) })
	return h.killCoordinator()
}

func (h *history) killCoordinator() bool {
	h.stopServer("coordinator", syscall.SIGKILL)
	h.startCoordinator()
	h.awaitWorker()
	return true
}

func (h *history) restartWorker() bool {
	h.stopServer("worker", syscall.SIGTERM)
	h.startWorker()
	h.awaitWorker()
	return true
}

func (h *history) changeGroups() bool {
	p, _ := pickOne(h, projects)
	said := h.mustRun(admin, "identity", "revoke", "submitter/"+p.user)
	_, hasSchedule := h.schedules[p.user]
	flows := h.jobsWhere(func(j job) bool { return j.isWaiting && j.user == p.user })
	if strings.Contains(said, "/score") != hasSchedule || strings.Count(said, "(release)") != len(flows) {
		h.t.Errorf("revoke says %q; there are %d flows, and a schedule: %v", said, len(flows), hasSchedule)
	}
	if hasSchedule && !strings.Contains(h.mustRun(admin, "schedule", "ls"), "revoked") {
		h.t.Error("the list of schedules does not tell of the revocation")
	}
	for _, flow := range flows { // their steps wait for the new token
		h.mustRun(admin, "event", "send", flow.id, "approved")
		h.findJob(flow.id).isWaiting = false
	}
	h.logIn(p.user, fmt.Sprint("group-", h.random.IntN(100)))
	for _, flow := range flows {
		h.checkJob(flow)
	}
	h.fireSchedules()
	return true
}

func (h *history) takeBackup() bool {
	h.must(os.RemoveAll(h.path("backup")))
	h.mustRun(admin, "coordinator", "snapshot", h.path("backup"))
	h.backup = h.clone()
	return true
}

// restoreBackup restores on the old disk or a new one, while the worker stays up.
func (h *history) restoreBackup() bool {
	if h.backup == nil {
		return false
	}
	h.stopServer("coordinator", syscall.SIGKILL)
	for _, lost := range []string{"journal", "blobs"}[:1+h.random.IntN(2)] {
		h.must(os.RemoveAll(h.path("coordinator", lost)))
	}
	h.mustRun(admin, "coordinator", "restore", h.path("backup"), "--data", h.path("coordinator"), "--advertise", h.addr)
	h.startCoordinator()
	h.model = h.backup.clone()
	h.trainModel() // before any other job, since the worker knows the backup's next number
	if h.storesOutputs {
		for _, j := range h.jobsWhere(func(j job) bool { return h.deletedIDs[j.id] }) {
			h.deleteJob(j) // its outputs were deleted with it
		}
	}
	return true
}

// deleteEverything checks that the space is free afterwards.
func (h *history) deleteEverything() {
	for _, j := range h.jobs {
		if !j.isWaiting {
			h.checkJob(j)
		}
		h.deleteJob(j)
	}
	for _, s := range h.schedules {
		h.mustRun(s.project, "schedule", "rm", "score")
	}
	h.awaitNone("jobs", h.listJobs)
	// What has aged, or was lost in a restore, stays for hours or days. Unused blocks go with the next rm.
	h.restartWorker()
	h.outlastGracePeriods()
	h.mustRun(admin, "checkpoint", "gc", "--store", h.checkpointDir())
	h.trainModel()
	h.removeJob()
	h.awaitNoFileWith(fileMark)
}
