// SPDX-License-Identifier: Apache-2.0

package output

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// ArchivePrefix is the key prefix of all archives in an object store.
	ArchivePrefix = "output/"
	// listingValidFor is how long the list of a node's packs is cached: reading the output of ten
	// thousand tasks would list them ten thousand times.
	listingValidFor = 10 * time.Second
	// firstReadBytes is how much of a pack is read first, which mostly covers its index.
	firstReadBytes = 64 << 10
	// maxCachedRecords bounds the records of indexes that are kept in memory.
	maxCachedRecords = 1 << 20
)

// packKeyRE matches the keys of packs: CLUSTER/NODE/EPOCH.SEQUENCE.FIRST-LAST.
var packKeyRE = lazyregexp.New(`^` + ArchivePrefix + `[^/]+/[^/]+/\d{20}\.\d{8,}\.\d+-\d+$`)

// Archive is the output of the workers of one cluster in an object store. It may be used from
// several goroutines.
type Archive struct {
	store   objstore.Store
	cluster string

	mu    sync.Mutex // never held during a call of the store
	nodes map[string]listing
	// packs caches indexes by the key of their pack, which never changes.
	packs  map[string]*packIndex
	cached int // number of records in packs
}

type listing struct {
	packs []Pack // newest first
	at    time.Time
}

// Pack is one object of an archive, with the output of many attempts.
type Pack struct {
	Key string
	// First and Last are the smallest and largest number of its jobs.
	First, Last uint64
	Bytes       int64
}

// MayContainAny reports whether the pack's range of jobs includes one of jobs, which must be ascending.
func (p *Pack) MayContainAny(jobs []uint64) bool {
	at, _ := slices.BinarySearch(jobs, p.First)
	return at < len(jobs) && jobs[at] <= p.Last
}

// packIndex is the index of one object.
type packIndex struct {
	data    int64 // where the output begins
	jobs    map[uint64]*jobIndex
	fused   map[uint64][]Run
	records int
}

// NewArchive returns the archive of a cluster, without accessing the store.
func NewArchive(store objstore.Store, cluster string) *Archive {
	return &Archive{store: store, cluster: cluster, nodes: map[string]listing{}, packs: map[string]*packIndex{}}
}

func (a *Archive) nodePrefix(node string) string {
	return ArchivePrefix + a.cluster + "/" + node + "/"
}

// Packs lists the packs of a node, newest first, or those of all nodes if node is empty.
func (a *Archive) Packs(ctx context.Context, node string) ([]Pack, error) {
	prefix := a.nodePrefix(node)
	if node == "" {
		prefix = ArchivePrefix + a.cluster + "/"
	}
	var list []Pack
	for o, err := range a.store.List(ctx, prefix) {
		if err != nil {
			return nil, fmt.Errorf("list output of earlier tasks: %w", err)
		}
		p := Pack{Key: o.Key, Bytes: o.Size}
		name := o.Key[strings.LastIndexByte(o.Key, '/')+1:]
		var epoch, seq uint64
		if n, err := fmt.Sscanf(name, "%d.%d.%d-%d", &epoch, &seq, &p.First, &p.Last); err == nil && n == 4 && packKeyRE.MatchString(o.Key) {
			list = append(list, p)
		}
	}
	slices.Reverse(list)
	return list, nil
}

// Delete removes packs.
func (a *Archive) Delete(ctx context.Context, packs []Pack) error {
	keys := make([]string, 0, len(packs))
	for _, p := range packs {
		keys = append(keys, p.Key)
	}
	return a.store.Delete(ctx, keys...)
}

// packRange is where one stream of an attempt is in a pack.
type packRange struct {
	key         string
	off, length int64
}

// Read writes the output of an attempt that ended on a node to w, as Store.Read does. It
// blocks for the store. ErrNotFound: the node has not sent it.
func (a *Archive) Read(ctx context.Context, node string, ref Ref, stream Stream, from int64, w io.Writer) error {
	var err error
	for fresh := range 3 {
		var at packRange
		if at, err = a.findAttempt(ctx, node, ref, stream, fresh > 0); err != nil {
			if errors.Is(err, ErrNotFound) && fresh == 0 {
				continue // it may have been uploaded since the listing was cached
			}
			return err
		}
		sp := span{off: at.off, end: at.off + at.length}
		sp.skip(from)
		if sp.length() == 0 {
			return nil
		}
		var body io.ReadCloser
		if body, _, err = a.store.Get(ctx, at.key, sp.off, sp.length()); err == nil {
			n, err := io.Copy(w, body)
			if err == nil && n < sp.length() {
				err = io.ErrUnexpectedEOF
			}
			if err = errors.Join(err, body.Close()); err != nil {
				return fmt.Errorf("%s: %d of %d bytes: %w", ref, n, sp.length(), err)
			}
			return nil
		}
		if !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		// The pack was replaced by a larger one.
	}
	return fmt.Errorf("%s: %w", ref, err)
}

// Sizes returns the bytes, by Stream, that Read would write.
func (a *Archive) Sizes(ctx context.Context, node string, ref Ref) (sizes [2]int64, err error) {
	for i := range sizes {
		at, err := a.findAttempt(ctx, node, ref, Stream(i), false)
		if errors.Is(err, ErrNotFound) { // it may have been uploaded since the listing was cached
			at, err = a.findAttempt(ctx, node, ref, Stream(i), true)
		}
		if err != nil {
			return sizes, err
		}
		sizes[i] = at.length
	}
	return sizes, nil
}

// findAttempt looks for an attempt in the packs of a node.
func (a *Archive) findAttempt(ctx context.Context, node string, ref Ref, stream Stream, fresh bool) (packRange, error) {
	packs, err := a.cachedPacks(ctx, node, fresh)
	if err != nil {
		return packRange{}, err
	}
	at, ok, err := a.searchPacks(ctx, packs, ref, stream)
	if ok || err != nil || ref.Attempt != 1 {
		return at, orNotFound(ref, ok, err)
	}
	// The output of a fused process is stored under its first index.
	for _, p := range packs {
		if ref.Job < p.First || ref.Job > p.Last {
			continue
		}
		x, err := a.cachedIndex(ctx, p)
		if err != nil {
			return packRange{}, err
		}
		if x == nil {
			continue
		}
		for _, run := range x.fused[ref.Job] {
			if ref.Index >= run.First && ref.Index-run.First < run.Count {
				at, ok, err := a.searchPacks(ctx, packs, Ref{Job: ref.Job, Index: run.First, Attempt: 1}, stream)
				return at, orNotFound(ref, ok, err)
			}
		}
	}
	return packRange{}, orNotFound(ref, false, nil)
}

func orNotFound(ref Ref, ok bool, err error) error {
	if err == nil && !ok {
		err = fmt.Errorf("%s: %w", ref, ErrNotFound)
	}
	return err
}

// searchPacks finds the last execution of an attempt that wrote something, or else one that wrote
// nothing.
func (a *Archive) searchPacks(ctx context.Context, packs []Pack, ref Ref, stream Stream) (at packRange, ok bool, err error) {
	for _, p := range packs {
		if ref.Job < p.First || ref.Job > p.Last {
			continue
		}
		x, err := a.cachedIndex(ctx, p)
		if err != nil {
			return packRange{}, false, err
		}
		if x == nil || x.jobs[ref.Job] == nil {
			continue
		}
		a.mu.Lock() // find may sort
		e, silent, found := x.jobs[ref.Job].find(ref.Index, ref.Attempt)
		a.mu.Unlock()
		if found && !silent {
			return packRange{p.Key, x.data + int64(e.off[stream]), int64(e.length[stream])}, true, nil
		}
		ok = ok || found
	}
	return packRange{}, ok, nil
}

// cachedPacks is Packs, cached for listingValidFor unless fresh is set.
func (a *Archive) cachedPacks(ctx context.Context, node string, fresh bool) ([]Pack, error) {
	a.mu.Lock()
	known, ok := a.nodes[node]
	a.mu.Unlock()
	if ok && !fresh && time.Since(known.at) < listingValidFor {
		return known.packs, nil
	}
	at := time.Now()
	packs, err := a.Packs(ctx, node)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, l := range a.nodes {
		if time.Since(l.at) > listingValidFor {
			delete(a.nodes, name)
		}
	}
	a.nodes[node] = listing{packs, at}
	return packs, nil
}

// cachedIndex returns the index of a pack; nil: the pack is gone, merged into a larger one.
func (a *Archive) cachedIndex(ctx context.Context, p Pack) (*packIndex, error) {
	a.mu.Lock()
	x := a.packs[p.Key]
	a.mu.Unlock()
	if x != nil {
		return x, nil
	}
	x, err := a.readIndex(ctx, p)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil //nolint:nilnil // its content is in another pack, which the next listing has
	}
	if err != nil {
		return nil, fmt.Errorf("output in %s: %w", p.Key, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cached += x.records; a.cached > maxCachedRecords {
		clear(a.packs)
		a.cached = x.records
	}
	a.packs[p.Key] = x
	return x, nil
}

func (a *Archive) readIndex(ctx context.Context, p Pack) (*packIndex, error) {
	b, err := a.getRange(ctx, p.Key, 0, min(firstReadBytes, p.Bytes))
	if err != nil {
		return nil, err
	}
	if len(b) < packHeader || string(b[:len(packMagic)]) != packMagic {
		return nil, fmt.Errorf("%w: not a pack of a supported version", ErrIndex)
	}
	x := &packIndex{data: int64(packHeader) + int64(binary.LittleEndian.Uint32(b[len(packMagic):])), jobs: map[uint64]*jobIndex{}, fused: map[uint64][]Run{}}
	if x.data > p.Bytes {
		return nil, fmt.Errorf("%w: an index of %d bytes in an object of %d", ErrIndex, x.data, p.Bytes)
	}
	if more := x.data - int64(len(b)); more > 0 {
		rest, err := a.getRange(ctx, p.Key, int64(len(b)), more)
		if err != nil {
			return nil, err
		}
		b = append(b, rest...)
	}
	b = b[packHeader:x.data]
	if good := decodeFrames(b, x.add); good != len(b) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrIndex)
	}
	return x, nil
}

func (x *packIndex) add(r *record) {
	x.records++
	if r.kind == kindFused {
		x.fused[r.job] = append(x.fused[r.job], Run{r.first, r.count})
		return
	}
	j := x.jobs[r.job]
	if j == nil {
		j = &jobIndex{}
		x.jobs[r.job] = j
	}
	switch r.kind {
	case kindOutput:
		j.add(r.entry)
	case kindSilent:
		j.addSilent(r.attempt, r.first, r.count)
	}
}

func (a *Archive) getRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	body, _, err := a.store.Get(ctx, key, off, n)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(body)
	return b, errors.Join(err, body.Close())
}
