// SPDX-License-Identifier: Apache-2.0

package points

import (
	"container/list"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Points computes what the indexes of a job stand for. It is not safe for
// concurrent use, but a closed one may be shared and copied by fork.
type Points struct {
	Spec     *volleyv1.JobSpec
	space    *sharding.Space
	drawn    []string // of an adaptive sweep, see SetAdded
	Manifest *sharding.Manifest
	shards   *sharding.Shards
	reader   *sharding.Reader
	digests  []byte
	outputs  *outputpaths.Templates // nil: the job has none
	// whole is the digest of the data set and its sharding, used when there are
	// no digests per shard.
	whole [sha256.Size]byte

	// For a map with Map.data. OpenData sets Set and Records, and Identities is
	// set for a comparison.
	shared     *sharedSet
	Set        *dataset.Set
	Records    *dataset.Reader
	Identities *IdentityReader
}

// sharedSet is the data set of a job, which the forks of its points open once.
type sharedSet struct {
	mu  sync.Mutex
	set *dataset.Set
	s3  *remote.Client // see submittersClient
}

// OpenData opens the data set, if the job has one. The points may then be used
// until ctx ends.
func (p *Points) OpenData(ctx context.Context, blobs dataset.Blobs) (err error) {
	if p.shared == nil {
		return nil
	}
	p.shared.mu.Lock()
	defer p.shared.mu.Unlock()
	if p.shared.set == nil {
		if p.shared.set, err = dataset.Open(ctx, p.Spec, blobs); err != nil {
			return err
		}
	}
	p.Set, p.Records = p.shared.set, p.shared.set.NewReader(remote.WithClient(ctx, p.shared.s3))
	p.Records.SkipFileChecks()
	if p.Spec.GetResults().GetWrittenByTasks() || p.Set.HasSamples() {
		p.Records.SkipBulk()
	}
	return nil
}

// SetGainedUnits is dataset.Set.WithGainedUnits for the open data set.
func (p *Points) SetGainedUnits(gained []*volleyv1.Unit, tasks uint64) {
	if p.Records != nil && DataOf(p.Spec).GetUnits() != nil {
		p.Set = p.Set.WithGainedUnits(gained, tasks)
		p.Records.SetGainedUnits(p.Set)
	}
}

// SetAdded extends the open data set by all records that rows have added to the map so far, or gives an adaptive sweep
// the points that were drawn. It takes constant time.
func (p *Points) SetAdded(records []string) {
	if sharding.IsAdaptive(p.Spec) {
		p.drawn = records
	}
	if p.Records == nil || len(records) == 0 {
		return
	}
	seeds := DataOf(p.Spec).GetRecords()
	p.Set = p.Set.GrownTo(seeds + uint64(len(records)))
	p.Records.SetAdded(seeds, records...)
}

// digestSize is the length of one element of Map.shard_digests.
const digestSize = 8

// New returns the points of a spec, which the caller must close.
func New(spec *volleyv1.JobSpec) (*Points, error) {
	outputs, err := outputpaths.Parse(spec)
	if err != nil {
		return nil, err
	}
	p := &Points{Spec: spec, outputs: outputs}
	switch kind := spec.GetSpace().GetKind().(type) {
	case *volleyv1.Space_Sweep:
		space, err := sharding.NewSpace(kind.Sweep)
		if err != nil {
			return nil, err
		}
		p.space = space
	case *volleyv1.Space_Map:
		if err := p.readMap(kind.Map); err != nil {
			return nil, err
		}
	}
	return p.fork(), nil
}

func (p *Points) readMap(m *volleyv1.Map) error {
	if m.GetData() != nil {
		p.shared = &sharedSet{s3: submittersClient(p.Spec, nil, nil)}
		return nil
	}
	if LacksRecords(p.Spec) {
		return nil
	}
	var err error
	if p.Manifest, err = sharding.ParseManifest(m.GetManifest()); err != nil {
		return err
	}
	if p.shards, err = sharding.Split(p.Manifest, m.GetShard()); err != nil {
		return err
	}
	if uint64(len(m.GetShardDigests())) == digestSize*p.shards.Len() {
		p.digests = m.GetShardDigests()
		return nil
	}
	// The sharding is part of the digest: shard 3 of ten rows each is not shard 3
	// of a hundred.
	shard, err := proto.MarshalOptions{Deterministic: true}.Marshal(m.GetShard())
	if err != nil {
		return err
	}
	h := sha256.New()
	h.Write(binary.LittleEndian.AppendUint64(nil, uint64(len(shard))))
	h.Write(shard)
	h.Write(m.GetManifest())
	h.Sum(p.whole[:0])
	return nil
}

// fork returns a copy that shares everything but the open file.
func (p *Points) fork() *Points {
	n := *p
	n.reader, n.Records, n.Identities = nil, nil, nil
	if p.Manifest != nil {
		// If the coordinator cannot read the data set, rows name their records by
		// number only.
		if r, err := p.Manifest.Open(p.Spec.GetSubmitDir()); err == nil {
			n.reader = r
		}
	}
	return &n
}

// Close closes the files that the points have open.
func (p *Points) Close() {
	if p.reader != nil {
		_ = p.reader.Close()
		p.reader = nil
	}
	if p.Records != nil {
		_ = p.Records.Close()
		p.Records = nil
	}
}

// Size is the number of indexes.
func (p *Points) Size() uint64 {
	switch kind := p.Spec.GetSpace().GetKind().(type) {
	case nil:
		if m := p.Spec.GetMultiNode(); m != nil {
			return sharding.Ranks(m)
		}
		return uint64(max(1, len(p.Spec.GetFlow().GetSteps())))
	case *volleyv1.Space_Sweep:
		return p.space.Len()
	case *volleyv1.Space_Map:
		if p.Set != nil && kind.Map.GetGrow() != nil {
			return p.Set.Records()
		}
		if d := kind.Map.GetData(); d != nil {
			return d.GetTasks() + d.GetUnits().GetUnread()
		}
		if p.shards == nil { // see LacksRecords
			return 1
		}
		return p.shards.Len()
	case *volleyv1.Space_Array:
		return kind.Array
	default:
		return 0
	}
}

// Known is the number of the first indexes that have their points: Size, except in an adaptive sweep.
func (p *Points) Known() uint64 {
	if sharding.IsAdaptive(p.Spec) {
		return uint64(len(p.drawn))
	}
	return p.Size()
}

// Space is nil unless the job is a sweep.
func (p *Points) Space() *sharding.Space { return p.space }

// SetSweep replaces the sweep of the job, also in its spec, by one of the same size.
func (p *Points) SetSweep(sweep *volleyv1.Sweep, space *sharding.Space) {
	p.Spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sweep}}
	p.space = space
}

// SweepPoint returns the point of a task of a sweep. That of a job without a space has no parameters.
func (p *Points) SweepPoint(i uint64) (sharding.Point, error) {
	switch {
	case p.space == nil:
		return sharding.Point{}, nil
	case !sharding.IsAdaptive(p.Spec):
		return p.space.At(i)
	case i >= p.Known():
		return sharding.Point{}, errNoPoint
	}
	return sharding.SearchSpace{Space: p.space}.ParsePoint(p.drawn[i])
}

// Params renders the point of an index as a JSON object; "" for plain arrays.
func (p *Points) Params(i uint64) string {
	switch {
	case p.space != nil:
		if pt, err := p.SweepPoint(i); err == nil {
			return string(pt.AppendWritten(nil))
		}
	case p.shards != nil && i < p.shards.Len():
		run := p.shards.At(i)
		// All rows of a job have the same columns, even if the last shard has one
		// record.
		if !hasManyRecords(p.Spec.GetSpace().GetMap().GetShard()) && p.reader != nil {
			if rec, err := p.reader.Record(run.First); err == nil {
				return string(rec.Point.AppendWritten(nil))
			}
		}
		return shardParams(run)
	case p.Records != nil && i < p.Size():
		run := p.recordsOf(i)
		if !dataset.HasShards(p.Spec.GetSpace().GetMap()) {
			if pt, err := p.Records.Point(run.First); err == nil {
				return string(pt.AppendWritten(nil))
			}
		}
		return shardParams(run)
	}
	return ""
}

// ParamsOf is Params for a task as the API has it.
func (p *Points) ParamsOf(task *volleyv1.Child) string {
	return p.Params(p.PositionFrom(task.GetIndex()))
}

// IndexAt returns the own index of the task at a position.
func (p *Points) IndexAt(position uint64) uint64 {
	return sharding.IndexAt(sharding.IndexesOf(p.Spec), position)
}

// PositionFrom returns the position of the first task whose own index is not below index.
func (p *Points) PositionFrom(index uint64) uint64 {
	return sharding.PositionFrom(sharding.IndexesOf(p.Spec), index)
}

// RankingValue returns the value of Metric.per among which a task ranks; empty: the job has one ranking.
func (p *Points) RankingValue(i uint64) string {
	if !score.IsPerValue(p.Spec.GetMetric()) {
		return ""
	}
	return score.ValueOf(p.Spec.GetMetric(), p.Params(i))
}

// SetDestinations says where the outputs of a task or record belong under Outputs.to, as far as that can be computed.
func (p *Points) SetDestinations(job string, c *volleyv1.Child) {
	if len(c.GetFiles()) == 0 || p.Spec.GetOutputs().GetTo() == "" {
		return
	}
	// Without its point, Expand fails if it needs one.
	v := outputpaths.Values{Job: job, Index: c.GetIndex()}
	switch {
	case p.space != nil:
		v.Point, _ = p.SweepPoint(p.PositionFrom(v.Index))
	case p.outputs.OfRecords && p.Records != nil:
		v.Point, _ = p.Records.Point(v.Index)
	default:
		v.First = p.Place(v.Index).First
		if p.Spec.GetKeepsWritten() && p.Records != nil {
			v.Point, _ = p.Records.Point(v.First)
		}
	}
	if paths, err := p.outputs.Expand(v); err == nil {
		for _, f := range c.GetFiles() {
			f.Destination = text.Valid(paths.Destination(f.GetName()))
		}
	}
}

// OutputPaths returns those of a task, in a job that has outputs and is no map. It may be called concurrently.
func (p *Points) OutputPaths(i uint64) (_ outputpaths.Paths, err error) {
	v := outputpaths.Values{Job: "0", Index: p.IndexAt(i)} // only `to` can name the job
	if p.space != nil {
		v.Point, err = p.SweepPoint(i)
		if err != nil {
			return outputpaths.Paths{}, err
		}
	}
	return p.outputs.Expand(v)
}

func shardParams(records sharding.Run) string {
	return fmt.Sprintf(`{"first":%d,"count":%d}`, records.First, records.Count)
}

// FirstRecordOf returns the first record of a task. The data set must be open.
func (p *Points) FirstRecordOf(task uint64) uint64 { return p.recordsOf(task).First }

// recordsOf returns the first record of a task and the number of its records,
// which are successive if the layout is in order. The data set must be open.
func (p *Points) recordsOf(i uint64) sharding.Run {
	run := p.Set.Layout().Positions(i, 1)
	for r := range p.Set.Layout().RecordsAt(run) {
		return sharding.Run{First: r.First, Count: run.Count}
	}
	return run
}

// hasManyRecords reports whether a task may get several records.
func hasManyRecords(s *volleyv1.Shard) bool { return s.GetRows() > 1 || s.GetBytes() > 0 }

// Identity identifies the parameters or records of an index. In two jobs with
// the same sharding.JobIdentity, equal identities mean the same work.
func (p *Points) Identity(i uint64) (id sharding.ID, err error) {
	switch {
	case p.space != nil:
		pt, err := p.SweepPoint(i)
		return sharding.ParamsIdentity(pt), err
	case p.shards != nil:
		switch {
		case i >= p.shards.Len():
			return id, errNoPoint
		case p.digests != nil:
			copy(id[:], p.digests[i*digestSize:(i+1)*digestSize])
		default:
			sum := sha256.Sum256(binary.LittleEndian.AppendUint64(p.whole[:sha256.Size:sha256.Size], i))
			copy(id[:], sum[:])
		}
		return id, nil
	case p.shared != nil:
		if p.Identities == nil || i >= p.Size() {
			return id, errNoPoint
		}
		return p.Identities.ofShard(p.recordsOf(i))
	case p.Spec.GetSpace() != nil:
		binary.LittleEndian.PutUint64(id[:], p.IndexAt(i))
		return id, nil
	default:
		return sharding.ParamsIdentity(sharding.Point{}), nil
	}
}

// Place returns the position of a task in the job.
func (p *Points) Place(i uint64) sharding.Place {
	at := sharding.Place{Index: p.IndexAt(i), Size: p.Size()}
	if p.shards != nil && i < p.shards.Len() {
		at.First = p.shards.At(i).First
	} else if p.Set != nil && i < at.Size {
		at.First = p.recordsOf(i).First
	}
	return at
}

// cachedPoints is how many jobs' points are kept.
const cachedPoints = 8

// deferredBit keeps the points that a job has until its completion apart from the later ones.
const deferredBit = 1 << 63

// Cache is an LRU cache of the points of jobs. A space with conditions
// takes up to seconds to enumerate, and every page of a task listing needs it.
type Cache struct {
	// FindRenewed is remote.FindRenewed for each job. It may be nil, and must be set before the first Get.
	FindRenewed func(ctx context.Context, job uint64) (secret string, mayCome bool)

	secrets *secret.Keeper // may be nil

	mu    sync.Mutex
	jobs  map[uint64]*list.Element
	order *list.List // of *pointEntry, most recently used first
}

type pointEntry struct {
	job  uint64
	once sync.Once
	p    *Points
	err  error
}

// NewCache returns an empty cache. secrets may be nil.
func NewCache(secrets *secret.Keeper) *Cache {
	return &Cache{secrets: secrets, jobs: map[uint64]*list.Element{}, order: list.New()}
}

// Clear forgets all jobs.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.jobs)
	c.order.Init()
}

// Get returns the points of a job. The caller must close them.
func (c *Cache) Get(job uint64, spec *volleyv1.JobSpec) (*Points, error) {
	if spec.GetDeferred() != nil { // the only spec that changes
		job |= deferredBit
	}
	c.mu.Lock()
	at := c.jobs[job]
	if at == nil {
		at = c.order.PushFront(&pointEntry{job: job})
		c.jobs[job] = at
		if c.order.Len() > cachedPoints {
			old := c.order.Remove(c.order.Back())
			if e, ok := old.(*pointEntry); ok {
				delete(c.jobs, e.job)
			}
		}
	} else {
		c.order.MoveToFront(at)
	}
	e, ok := at.Value.(*pointEntry)
	c.mu.Unlock()
	if !ok {
		return New(spec)
	}
	// Outside the lock, and only once for concurrent callers.
	e.once.Do(func() {
		if e.p, e.err = New(spec); e.err == nil {
			e.p.Close()
			if e.p.shared != nil {
				e.p.shared.s3 = submittersClient(spec, c.secrets, c.renewalsOf(job&^deferredBit))
			}
		}
	})
	if e.err != nil {
		return nil, e.err
	}
	return e.p.fork(), nil
}

func (c *Cache) renewalsOf(job uint64) remote.FindRenewed {
	if c.FindRenewed == nil {
		return nil
	}
	return func(ctx context.Context) (string, bool) { return c.FindRenewed(ctx, job) }
}

// DataOf returns the data set of a map that knows its records, or nil.
func DataOf(spec *volleyv1.JobSpec) *volleyv1.DataSet { return spec.GetSpace().GetMap().GetData() }

// LacksRecords reports whether a job is a deferred map of which no record is known yet.
func LacksRecords(spec *volleyv1.JobSpec) bool {
	return spec.GetDeferred().GetRecords() != nil && DataOf(spec) == nil
}

// errNoPoint is returned for an index outside the job.
var errNoPoint = errors.New("there is no point")
