// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/inputtree"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// From FormatTrees on, a snapshot has each node of a tree of inputs once, and a job leaves out the other large parts that
// it has in common with the last job of its name. So one more run of a project costs the same whatever the project's size.

// repeatedPart is a part of a spec that grows with the project and its environment, and seldom changes.
type repeatedPart struct {
	// isEqual is false if a lacks the part.
	isEqual func(a, b *volleyv1.JobSpec) bool
	// assign needs the messages of to that lie around the part. from may be nil.
	assign func(to, from *volleyv1.JobSpec)
}

// repeatedParts are in the order of the flags in SnapshotJob.repeated_parts.
var repeatedParts = []repeatedPart{
	{
		func(a, b *volleyv1.JobSpec) bool {
			return len(a.GetBaseEnv()) > 0 && slices.Equal(a.GetBaseEnv(), b.GetBaseEnv())
		},
		func(to, from *volleyv1.JobSpec) { to.BaseEnv = from.GetBaseEnv() },
	},
	{
		func(a, b *volleyv1.JobSpec) bool { return isSetAndEqual(a.GetEnvironment(), b.GetEnvironment()) },
		func(to, from *volleyv1.JobSpec) { to.Environment = from.GetEnvironment() },
	},
	{
		func(a, b *volleyv1.JobSpec) bool {
			return areSetAndEqual(a.GetProvenance().GetWatched(), b.GetProvenance().GetWatched())
		},
		func(to, from *volleyv1.JobSpec) { to.Provenance.Watched = from.GetProvenance().GetWatched() },
	},
	{
		func(a, b *volleyv1.JobSpec) bool {
			return areSetAndEqual(trackingOf(a).GetPackages(), trackingOf(b).GetPackages())
		},
		func(to, from *volleyv1.JobSpec) { trackingOf(to).Packages = trackingOf(from).GetPackages() },
	},
	{
		func(a, b *volleyv1.JobSpec) bool {
			return areSetAndEqual(trackingOf(a).GetStates(), trackingOf(b).GetStates())
		},
		func(to, from *volleyv1.JobSpec) { trackingOf(to).States = trackingOf(from).GetStates() },
	},
	{
		func(a, b *volleyv1.JobSpec) bool {
			return isSetAndEqual(trackingOf(a).GetInherited(), trackingOf(b).GetInherited())
		},
		func(to, from *volleyv1.JobSpec) { trackingOf(to).Inherited = trackingOf(from).GetInherited() },
	},
	{
		func(a, b *volleyv1.JobSpec) bool { return isSetAndEqual(a.GetSourceRecord(), b.GetSourceRecord()) },
		func(to, from *volleyv1.JobSpec) { to.SourceRecord = from.GetSourceRecord() },
	},
}

func trackingOf(spec *volleyv1.JobSpec) *volleyv1.ReadTracking {
	return spec.GetProvenance().GetTracking()
}

func isSetAndEqual[M interface {
	comparable
	proto.Message
}](a, b M) bool {
	var unset M
	return a != unset && (a == b || proto.Equal(a, b))
}

func areSetAndEqual[M interface {
	comparable
	proto.Message
}](a, b []M) bool {
	return len(a) > 0 && slices.EqualFunc(a, b, isSetAndEqual)
}

// specWriter shortens the specs of one snapshot, in the order of its frames.
type specWriter struct {
	// encoder is nil for a snapshot of an older format.
	encoder    *inputtree.Encoder
	keptTrees  map[uint64][]*inputtree.Tree
	lastOfName map[string]*Job
}

func newSpecWriter(format uint32, keptTrees map[uint64][]*inputtree.Tree) *specWriter {
	w := &specWriter{keptTrees: keptTrees, lastOfName: map[string]*Job{}}
	if format >= FormatTrees {
		w.encoder = inputtree.NewEncoder(nil)
	}
	return w
}

// shortenJob changes m, which is the snapshot of j, but not its spec.
func (w *specWriter) shortenJob(m *journalv1.SnapshotJob, j *Job) *journalv1.SnapshotJob {
	if w.encoder == nil || j.IsPointJob() {
		return m
	}
	for _, tree := range w.keptTrees[j.ID] {
		m.KeptTrees = append(m.KeptTrees, tree.Root())
		m.InputNodes = append(m.InputNodes, w.encoder.Send(tree)...)
	}
	m.Spec = w.encoder.Fold(m.GetSpec())
	if j.Spec.GetProvenance().GetTracking() == nil { // it has no project
		return m
	}
	if last := w.lastOfName[j.Name()]; last != nil {
		leaveOutRepeatedParts(m, last)
	}
	w.lastOfName[j.Name()] = j
	return m
}

// leaveOutRepeatedParts needs a spec with ReadTracking.
func leaveOutRepeatedParts(m *journalv1.SnapshotJob, like *Job) {
	spec := inputtree.ShallowCopy(m.GetSpec())
	spec.Provenance = inputtree.ShallowCopy(spec.GetProvenance())
	spec.Provenance.Tracking = inputtree.ShallowCopy(trackingOf(spec))
	for i, part := range repeatedParts {
		if part.isEqual(spec, like.Spec) {
			part.assign(spec, nil)
			m.RepeatedParts |= 1 << i
			m.LikeJob = like.ID
		}
	}
	m.Spec = spec
}

func (w *specWriter) shortenSchedule(s *volleyv1.ScheduleStatus) *volleyv1.ScheduleStatus {
	if w.encoder == nil || s.GetSchedule().GetSpec() == nil {
		return s
	}
	return statusWithSpec(s, w.encoder.Fold(s.GetSchedule().GetSpec()))
}

// specReader undoes a specWriter, in place.
type specReader struct {
	jobs    *jobTable
	decoder *inputtree.Decoder
}

func newSpecReader(jobs *jobTable) specReader {
	return specReader{jobs: jobs, decoder: inputtree.NewDecoder(&jobs.trees.Table)}
}

// completeJob also gives the job its trees.
func (r specReader) completeJob(m *journalv1.SnapshotJob) error {
	if err := r.decoder.Receive(m.GetInputNodes()); err != nil {
		return err
	}
	var kept []*inputtree.Tree
	for _, root := range m.GetKeptTrees() {
		tree, err := r.decoder.Tree(root)
		if err != nil {
			return err
		}
		kept = append(kept, tree)
	}
	r.jobs.trees.keep(kept)
	r.jobs.trees.assign(m.GetId(), kept)
	if _, err := r.decoder.UnfoldInPlace(m.GetSpec()); err != nil {
		return err
	}
	return r.addRepeatedParts(m)
}

func (r specReader) addRepeatedParts(m *journalv1.SnapshotJob) error {
	if m.GetRepeatedParts() == 0 {
		return nil
	}
	like := r.jobs.byID[m.GetLikeJob()]
	if like == nil || trackingOf(m.GetSpec()) == nil {
		return fmt.Errorf("job %d cannot have parts of job %d", m.GetId(), m.GetLikeJob())
	}
	for i, part := range repeatedParts {
		if m.GetRepeatedParts()&(1<<i) != 0 {
			part.assign(m.GetSpec(), like.Spec)
		}
	}
	return nil
}

func (r specReader) completeSchedule(s *volleyv1.ScheduleStatus) error {
	_, err := r.decoder.UnfoldInPlace(s.GetSchedule().GetSpec())
	return err
}
