// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// twoNodes is an attempt whose clock and listings the test drives.
type twoNodes struct {
	*testing.T
	nodes [2]*Node
	now   time.Time
}

func startTwoNodes(t *testing.T, repo *Repo, lease uint64) *twoNodes {
	t.Helper()
	a := &twoNodes{T: t, now: time.Now().Add(time.Duration(lease) * time.Hour)}
	for i := range a.nodes {
		h := open(t, repo, lease)
		dir := filepath.Join(t.TempDir(), "out")
		_, err := h.Restore(t.Context(), dir)
		counter := a.newCounter(dir)
		a.checkNoError(errors.Join(err, counter.Begin()))
		a.nodes[i] = NewNode(h, NodePlace{Number: uint32(i), Nodes: 2, Ranks: 2}, counter)
	}
	return a
}

func (a *twoNodes) checkNoError(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a *twoNodes) newCounter(dir string) *WriteCounter {
	counter := NewWriteCounter(dir, Attempt{LastQuietFile: dir + ".counts"}, func(*os.Root, string) (bool, bool) { return false, false })
	counter.now = func() time.Time { return a.now }
	a.Cleanup(counter.stopWatching)
	return counter
}

func (a *twoNodes) pathOn(node int, name string) string {
	return filepath.Join(a.nodes[node].counter.dir, name)
}

// writeAndRest writes a file in place.
func (a *twoNodes) writeAndRest(node int, name, content string) {
	a.checkNoError(os.WriteFile(a.pathOn(node, name), []byte(content), 0o644))
	a.checkNoError(os.Chtimes(a.pathOn(node, name), a.now, a.now))
	a.nodes[node].counter.countOnce()
	a.now = a.now.Add(2 * quietTime)
}

func (a *twoNodes) saveParts(content string) {
	a.writeAndRest(0, "rank0.pt", content)
	a.writeAndRest(1, "rank1.pt", content)
}

func (a *twoNodes) runRound(note *checkpointv1.Note) (*checkpointv1.Commit, error) {
	ctx, cancel := context.WithCancel(a.Context())
	var other sync.WaitGroup
	defer other.Wait()
	defer cancel()
	other.Go(func() {
		for ctx.Err() == nil {
			_ = a.nodes[1].AnswerRound(a.Context())
		}
	})
	return a.nodes[0].RunRound(ctx, note)
}

func (a *twoNodes) wantCheckpoint(number uint64) {
	a.Helper()
	if c, err := a.runRound(nil); err != nil || c.GetNumber() != number {
		a.Fatalf("got checkpoint %d, %v; want %d", c.GetNumber(), err, number)
	}
}

func (a *twoNodes) wantFlaw(flaw string) {
	a.Helper()
	if _, err := a.runRound(nil); !errors.Is(err, ErrNoWholeSave) || !strings.Contains(err.Error(), flaw) {
		a.Fatalf("got %v, want %q", err, flaw)
	}
}

func (a *twoNodes) wantOnBothNodes(content string, names ...string) {
	a.Helper()
	for node := range a.nodes {
		for _, name := range names {
			if got, err := os.ReadFile(a.pathOn(node, name)); string(got) != content {
				a.Errorf("%s on node %d is %.20q, %v; want %.20q", name, node, got, err, content)
			}
		}
	}
}

func (a *twoNodes) endAttempt(hasSucceeded bool) error {
	_, first := a.nodes[0].CommitAtEnd(a.Context(), hasSucceeded)
	_, second := a.nodes[1].CommitAtEnd(a.Context(), hasSucceeded)
	return errors.Join(first, second)
}

func TestNodesNeverMixTwoSaves(t *testing.T) {
	repo := NewRepo(openDir(t))
	a := startTwoNodes(t, repo, 1)
	a.wantCheckpoint(0)
	a.saveParts("one")
	a.wantCheckpoint(1)
	a.wantCheckpoint(1)
	a.writeAndRest(0, "rank0.pt", "two")
	a.wantFlaw("rank 1 has written")
	if err := a.endAttempt(false); !errors.Is(err, ErrNoWholeSave) {
		t.Fatalf("got %v at the end", err)
	}

	a = startTwoNodes(t, repo, 2)
	a.wantOnBothNodes("one", "rank0.pt", "rank1.pt")
	if got := findingtest.WantKind(t, finding.CheckpointMaybeIncomplete, a.nodes[0].Warning()).GetText(); !strings.Contains(got, "rank 1 has written") {
		t.Errorf("the next attempt says %q", got)
	}
	a.wantCheckpoint(1)
	a.writeAndRest(1, "rank1.pt", "two")
	a.wantFlaw("rank 0 has written")
	a.writeAndRest(0, "rank0.pt", "two")
	a.checkNoError(a.endAttempt(false))
	startTwoNodes(t, repo, 3).wantOnBothNodes("two", "rank0.pt", "rank1.pt")
}

func TestPartOfKilledRankIsNoSave(t *testing.T) {
	a := startTwoNodes(t, NewRepo(openDir(t)), 1)
	a.saveParts(noise(1, 2<<20))
	a.wantCheckpoint(1)
	a.writeAndRest(0, "rank0.pt", noise(2, 2<<20))
	part, err := os.Create(a.pathOn(1, "rank1.pt"))
	a.checkNoError(err)
	_, err = part.WriteString(noise(2, 1<<20))
	a.checkNoError(err)
	a.wantFlaw("on node 1, rank1.pt is still open")
	a.now = a.now.Add(time.Hour)
	a.wantFlaw("on node 1, rank1.pt is still open")
	a.checkNoError(part.Close())
	a.wantFlaw("a save is under way")
	a.now = a.now.Add(2 * quietTime)
	a.wantFlaw("rank1.pt was cut short")
}

func TestCountsSurviveRestartOfWorker(t *testing.T) {
	a := startTwoNodes(t, NewRepo(openDir(t)), 1)
	a.saveParts("one")
	a.saveParts("two")
	a.nodes[1].counter.storeCounts()
	a.nodes[1].counter = a.newCounter(a.pathOn(1, "."))
	a.nodes[1].counter.Load()
	a.saveParts("six")
	a.wantCheckpoint(1)
}

func TestLogsOfRanksNeedNotBeEven(t *testing.T) {
	a := startTwoNodes(t, NewRepo(openDir(t)), 1)
	a.saveParts("one")
	a.writeAndRest(0, "loss-rank0.csv", "1\n")
	a.writeAndRest(1, "loss-rank1.csv", "1\n")
	a.writeAndRest(1, "loss-rank1.csv", "1\n2\n")
	a.wantCheckpoint(1)
}

func TestFirstNodeWinsConflict(t *testing.T) {
	repo := NewRepo(openDir(t))
	a := startTwoNodes(t, repo, 1)
	for node, content := range []string{"one", "two"} {
		a.writeAndRest(node, "equal.pt", "same")
		a.writeAndRest(node, "model.pt", content)
	}
	a.checkNoError(a.endAttempt(true))
	if got := findingtest.WantKind(t, finding.NodeCheckpointsDiffer, a.nodes[1].Findings()...).GetText(); !strings.Contains(got, "nodes 0 and 1 wrote different bytes to model.pt") {
		t.Errorf("got %q", got)
	}
	startTwoNodes(t, repo, 2).wantOnBothNodes("one", "model.pt")
}

func TestProgramVouchesForUnevenParts(t *testing.T) {
	repo := NewRepo(openDir(t))
	a := startTwoNodes(t, repo, 1)
	a.writeAndRest(0, "rank0.pt", "one")
	a.saveParts("two")
	_, err := a.runRound(&checkpointv1.Note{})
	a.checkNoError(err)
	a.writeAndRest(1, "rank1.pt", "six")
	a.checkNoError(a.endAttempt(false))
	startTwoNodes(t, repo, 2).wantOnBothNodes("two", "rank0.pt", "rank1.pt")
}

func TestUnfinishedStepIsLeftOutAtTheEnd(t *testing.T) {
	repo := NewRepo(openDir(t))
	a := startTwoNodes(t, repo, 1)
	a.writeAndRest(0, "step9-rank0.pt", "one")
	a.writeAndRest(1, "step9-rank1.pt", "one")
	a.writeAndRest(0, "step10-rank0.pt", "two")
	a.checkNoError(a.endAttempt(false))
	a = startTwoNodes(t, repo, 2)
	a.wantOnBothNodes("one", "step9-rank0.pt", "step9-rank1.pt")
	a.wantOnBothNodes("", "step10-rank0.pt")
}
