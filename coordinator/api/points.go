// SPDX-License-Identifier: Apache-2.0

package api

import (
	"container/list"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/dataset"
	"github.com/volley-batch/volley/internal/dataset/remote"
	"github.com/volley-batch/volley/internal/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// points computes what the indexes of a job stand for. It is not safe for
// concurrent use, but a closed one may be shared and copied by fork.
type points struct {
	spec     *volleyv1.JobSpec
	space    *sharding.Space
	manifest *sharding.Manifest
	shards   *sharding.Shards
	reader   *sharding.Reader
	digests  []byte
	// whole is the digest of the data set and its sharding, used when there are
	// no digests per shard.
	whole [sha256.Size]byte

	// For a map with Map.data. openData sets set and records, and identities is
	// set for a comparison.
	shared     *sharedSet
	set        *dataset.Set
	records    *dataset.Reader
	identities *identityReader
}

// sharedSet is the data set of a job, which the forks of its points open once.
type sharedSet struct {
	mu  sync.Mutex
	set *dataset.Set
	s3  *remote.Client // see submittersClient
}

// openData opens the data set, if the job has one. The points may then be used
// until ctx ends.
func (p *points) openData(ctx context.Context, blobs dataset.Blobs) (err error) {
	if p.shared == nil {
		return nil
	}
	p.shared.mu.Lock()
	defer p.shared.mu.Unlock()
	if p.shared.set == nil {
		if p.shared.set, err = dataset.Open(ctx, p.spec, blobs); err != nil {
			return err
		}
	}
	p.set, p.records = p.shared.set, p.shared.set.NewReader(remote.WithClient(ctx, p.shared.s3))
	p.records.SkipFileChecks()
	return nil
}

// digestSize is the length of one element of Map.shard_digests.
const digestSize = 8

func newPoints(spec *volleyv1.JobSpec) (*points, error) {
	p := &points{spec: spec}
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

func (p *points) readMap(m *volleyv1.Map) error {
	if m.GetData() != nil {
		p.shared = &sharedSet{s3: submittersClient(p.spec, nil)}
		return nil
	}
	var err error
	if p.manifest, err = sharding.ParseManifest(m.GetManifest()); err != nil {
		return err
	}
	if p.shards, err = sharding.Split(p.manifest, m.GetShard()); err != nil {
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
func (p *points) fork() *points {
	n := *p
	n.reader, n.records, n.identities = nil, nil, nil
	if p.manifest != nil {
		// If the coordinator cannot read the data set, rows name their records by
		// number only.
		if r, err := p.manifest.Open(p.spec.GetSubmitDir()); err == nil {
			n.reader = r
		}
	}
	return &n
}

func (p *points) close() {
	if p.reader != nil {
		_ = p.reader.Close()
		p.reader = nil
	}
	if p.records != nil {
		_ = p.records.Close()
		p.records = nil
	}
}

// size is the number of indexes.
func (p *points) size() uint64 {
	switch kind := p.spec.GetSpace().GetKind().(type) {
	case nil:
		if m := p.spec.GetMultiNode(); m != nil {
			return sharding.Ranks(m)
		}
		return 1
	case *volleyv1.Space_Sweep:
		return p.space.Len()
	case *volleyv1.Space_Map:
		if d := kind.Map.GetData(); d != nil {
			return d.GetTasks()
		}
		return p.shards.Len()
	case *volleyv1.Space_Array:
		return kind.Array
	default:
		return 0
	}
}

// params renders the point of an index as a JSON object; "" for plain arrays.
func (p *points) params(i uint64) string {
	switch {
	case p.space != nil:
		if pt, err := p.space.At(i); err == nil {
			return string(pt.AppendWritten(nil))
		}
	case p.shards != nil && i < p.shards.Len():
		run := p.shards.At(i)
		// All rows of a job have the same columns, even if the last shard has one
		// record.
		if !hasManyRecords(p.spec.GetSpace().GetMap().GetShard()) && p.reader != nil {
			if rec, err := p.reader.Record(run.First); err == nil {
				return string(rec.Point.AppendWritten(nil))
			}
		}
		return shardParams(run)
	case p.records != nil && i < p.size():
		run := p.recordsOf(i)
		if !dataset.HasShards(p.spec.GetSpace().GetMap()) {
			if pt, err := p.records.Point(run.First); err == nil {
				return string(pt.AppendWritten(nil))
			}
		}
		return shardParams(run)
	}
	return ""
}

func shardParams(records sharding.Run) string {
	return fmt.Sprintf(`{"first":%d,"count":%d}`, records.First, records.Count)
}

// recordsOf returns the first record of a task and the number of its records,
// which are successive if the layout is in order. The data set must be open.
func (p *points) recordsOf(i uint64) sharding.Run {
	run := p.set.Layout().Positions(i, 1)
	for r := range p.set.Layout().RecordsAt(run) {
		return sharding.Run{First: r.First, Count: run.Count}
	}
	return run
}

// hasManyRecords reports whether a task may get several records.
func hasManyRecords(s *volleyv1.Shard) bool { return s.GetRows() > 1 || s.GetBytes() > 0 }

// identity identifies the parameters or records of an index. In two jobs with
// the same sharding.JobIdentity, equal identities mean the same work.
func (p *points) identity(i uint64) (id sharding.ID, err error) {
	switch {
	case p.space != nil:
		pt, err := p.space.At(i)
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
		if p.identities == nil || i >= p.size() {
			return id, errNoPoint
		}
		return p.identities.ofShard(p.recordsOf(i))
	case p.spec.GetSpace() != nil:
		binary.LittleEndian.PutUint64(id[:], i)
		return id, nil
	default:
		return sharding.ParamsIdentity(sharding.Point{}), nil
	}
}

// place returns the position of a task in the job.
func (p *points) place(i uint64) sharding.Place {
	at := sharding.Place{Index: i, Size: p.size()}
	if p.shards != nil && i < p.shards.Len() {
		at.First = p.shards.At(i).First
	} else if p.set != nil && i < at.Size {
		at.First = p.recordsOf(i).First
	}
	return at
}

// cachedPoints is how many jobs' points are kept.
const cachedPoints = 8

// pointCache is an LRU cache of the points of jobs. A space with conditions
// takes up to seconds to enumerate, and every page of a task listing needs it.
type pointCache struct {
	secrets *secret.Keeper // may be nil

	mu    sync.Mutex
	jobs  map[uint64]*list.Element
	order *list.List // of *pointEntry, most recently used first
}

type pointEntry struct {
	job  uint64
	once sync.Once
	p    *points
	err  error
}

func newPointCache(secrets *secret.Keeper) *pointCache {
	return &pointCache{secrets: secrets, jobs: map[uint64]*list.Element{}, order: list.New()}
}

// clear forgets all jobs.
func (c *pointCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.jobs)
	c.order.Init()
}

// get returns the points of a job, whose spec never changes. The caller must
// close them.
func (c *pointCache) get(job uint64, spec *volleyv1.JobSpec) (*points, error) {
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
		return newPoints(spec)
	}
	// Outside the lock, and only once for concurrent callers.
	e.once.Do(func() {
		if e.p, e.err = newPoints(spec); e.err == nil {
			e.p.close()
			if e.p.shared != nil {
				e.p.shared.s3 = submittersClient(spec, c.secrets)
			}
		}
	})
	if e.err != nil {
		return nil, e.err
	}
	return e.p.fork(), nil
}
