// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"bytes"
	"crypto/sha256"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/job/trialfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// The bounds for one job on one node.
const (
	// maxTrialProcesses are looked at. The trials of a job behave alike, and a million short ones must not pay for it.
	maxTrialProcesses = 64
	// maxSingleNotes are sent although only one trial here has made them. Most are about a path of that trial's own,
	// but a trial on another node may have it too.
	maxSingleNotes = 16
	maxSentNotes   = 48
	// maxKnownFiles bounds the notes, and the contents, that are remembered.
	maxKnownFiles = 1024
	// sampleBytes at each end of a file stand for its content.
	sampleBytes = 32 << 10
)

// trialNotes is what the trials of a job have done with files on this node. The zero value is ready, and it is safe for
// concurrent use. Its lock is taken under that of the Recorder, so it calls nothing that takes that.
type trialNotes struct {
	processes atomic.Int64

	mu       sync.Mutex
	inputs   map[string]*volleyv1.Input   // the files among them; nil: not yet needed
	sums     map[string]*volleyv1.PathUse // of the notes, by their names
	sent     map[string]*volleyv1.PathUse
	contents map[string]leftContent // by path without links
}

// leftContent is a file as it was at the end of a process.
type leftContent struct {
	trial  uint64
	seenAt time.Time
	// version is as PathUse.stamp.
	version      uint64
	size         int64
	digest       [sha256.Size]byte
	endsWithLine bool
}

// admitProcess reports whether one more process is looked at.
func (n *trialNotes) admitProcess() bool { return n.processes.Add(1) <= maxTrialProcesses }

// inputNamed returns nil for anything but a file of the project.
func (n *trialNotes) inputNamed(spec *volleyv1.JobSpec, name string) *volleyv1.Input {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.inputs == nil {
		n.inputs = map[string]*volleyv1.Input{}
		for _, in := range spec.GetInputs() {
			if !in.GetDirectory() && !in.GetArchive() {
				n.inputs[sharding.InputName(in)] = in
			}
		}
	}
	return n.inputs[name]
}

// add takes the notes of one process, and returns the sums that are new and worth sending.
func (n *trialNotes) add(notes []*volleyv1.PathUse) (news []*volleyv1.PathUse) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sums == nil {
		n.sums = map[string]*volleyv1.PathUse{}
		n.sent = map[string]*volleyv1.PathUse{}
	}
	for _, note := range notes {
		name := note.GetPath()
		if n.sums[name] == nil && len(n.sums) >= maxKnownFiles {
			continue
		}
		sum := reads.CombineUses(n.sums[name], note)
		n.sums[name] = sum
		room := maxSingleNotes
		if sum.GetEntriesStamp() == reads.Varies {
			room = maxSentNotes
		}
		hasRoom := n.sent[name] != nil || len(n.sent) < room
		if hasRoom && sum != n.sent[name] {
			n.sent[name] = sum
			news = append(news, sum)
		}
	}
	return news
}

// contentBefore returns what a process has left that had ended when that of w began.
func (n *trialNotes) contentBefore(w *trialWatch, real string) (_ leftContent, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	left, ok := n.contents[real]
	return left, ok && left.seenAt.Before(w.beganAt)
}

func (n *trialNotes) hasContents() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.contents) > 0
}

// wasLeftBefore reports whether a file is as an earlier process has left it, which its time is too coarse to tell.
func (n *trialNotes) wasLeftBefore(w *trialWatch, real string, info fs.FileInfo) bool {
	left, ok := n.contentBefore(w, real)
	return ok && left.version == versionOf(info)
}

// compareContent remembers a file that has changed while the process of w ran, and compares it with what an earlier trial
// has left. Trials that overlap tell nothing, since both find the bytes of the last writer.
func (n *trialNotes) compareContent(w *trialWatch, real string, info fs.FileInfo, mayBeAppended bool) trialfiles.Rewrite {
	f, err := openWithoutWaiting(w.job.Rights, real)
	if err != nil {
		return trialfiles.NotCompared
	}
	defer f.Close() // only read
	before, isKnown := n.contentBefore(w, real)
	now := sampleContent(f, info.Size())
	now.trial = w.stamp
	now.version = versionOf(info)
	n.rememberContent(real, now)
	mayHaveMoreLines := mayBeAppended && before.endsWithLine && now.size > before.size
	switch {
	case !isKnown || before.trial == w.stamp:
		return trialfiles.NotCompared
	case now.size == before.size && now.digest == before.digest:
		return trialfiles.KeptBytes
	case mayHaveMoreLines && sampleContent(f, before.size).digest == before.digest:
		return trialfiles.KeptBytes
	}
	return trialfiles.ChangedBytes
}

// rememberContent keeps the first content, which the most later processes can be compared with.
func (n *trialNotes) rememberContent(real string, content leftContent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.contents == nil {
		n.contents = map[string]leftContent{}
	}
	if _, isKnown := n.contents[real]; !isKnown && len(n.contents) < maxKnownFiles {
		n.contents[real] = content
	}
}

// sampleContent describes the first size bytes of a file. After an error it describes fewer, which counts as a change.
func sampleContent(f *os.File, size int64) leftContent {
	length := min(size, sampleBytes)
	sample, _ := io.ReadAll(io.MultiReader(io.NewSectionReader(f, 0, length), io.NewSectionReader(f, size-length, length)))
	return leftContent{seenAt: time.Now(), size: size, digest: sha256.Sum256(sample), endsWithLine: bytes.HasSuffix(sample, []byte("\n"))}
}

func versionOf(info fs.FileInfo) uint64 {
	return reads.StampOf(info.Size(), changeTime(info).UnixNano())
}
