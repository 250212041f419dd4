// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	chunkBits = 10
	chunkLen  = 1 << chunkBits
)

// chunk holds the records of up to 1024 neighbouring tasks.
type chunk struct {
	// epoch in which the chunk may be written to, see jobTable.epoch. Its low half keeps a chunk at 128 bytes.
	epoch uint32
	// succeeded and failed are cached by TaskCounter once all tasks have ended, and are 0 after a write.
	// Frozen copies must not read them.
	succeeded, failed uint16
	recs              []record
	// history has the earlier attempts, oldest first, of tasks that had
	// more than one.
	history map[uint16][]record
	// uncharged counts, by task, the attempts that do not use up retries: those lost with a node,
	// or made before a rerun.
	uncharged map[uint16]uint16
	// output and metric are nil until a task of the chunk reports one.
	output [][]byte
	metric []float64
	// stored has the outputs that have moved to a blob.
	stored map[uint16]StoredOutput
	// use has the GPU use of each attempt, oldest first, for tasks with GPUs.
	use map[uint16][]deviceUse
	// checkpoints has the newest checkpoint of each task that has one.
	checkpoints map[uint16]checkpoint
	// taskMetrics has the tasks with a history of metrics, or that are stopped early.
	taskMetrics map[uint16]taskMetrics
}

func newChunk(epoch, size, first uint64) *chunk {
	c := &chunk{epoch: uint32(epoch), recs: make([]record, min(chunkLen, size-first))}
	// A record is read before it is written. On fresh memory that would take two page faults, and the second
	// interrupts all CPUs.
	clear(c.recs)
	return c
}

// clone copies everything that a mutation may write to.
func (c *chunk) clone(epoch uint64) *chunk {
	n := &chunk{epoch: uint32(epoch), recs: slices.Clone(c.recs), output: slices.Clone(c.output), metric: slices.Clone(c.metric)}
	if c.history != nil {
		n.history = make(map[uint16][]record, len(c.history))
		for k, v := range c.history {
			// Only ever appended to: without spare capacity the append must
			// copy instead of writing behind the frozen one.
			n.history[k] = slices.Clip(v)
		}
	}
	if c.uncharged != nil {
		n.uncharged = maps.Clone(c.uncharged)
	}
	n.taskMetrics = maps.Clone(c.taskMetrics)
	n.use, n.checkpoints, n.stored = maps.Clone(c.use), maps.Clone(c.checkpoints), maps.Clone(c.stored)
	return n
}

func (c *chunk) addUncharged(k uint16, n uint16) {
	if c.uncharged == nil {
		c.uncharged = make(map[uint16]uint16)
	}
	c.uncharged[k] += n
}

func (c *chunk) setOutput(k uint16, b []byte) {
	delete(c.stored, k)
	if c.output == nil {
		if len(b) == 0 {
			return
		}
		c.output = make([][]byte, len(c.recs))
	}
	c.output[k] = b
}

// copyOutput gives the task at position k the output of the one at position at of src, which may be nil.
func (c *chunk) copyOutput(k uint16, src *chunk, at uint16) {
	c.setOutput(k, nil)
	if src == nil {
		return
	}
	if src.output != nil {
		c.setOutput(k, src.output[at])
	}
	if stored, ok := src.stored[at]; ok {
		c.setStored(k, stored)
	}
}

func (c *chunk) setCheckpoint(k uint16, v checkpoint) {
	if c.checkpoints == nil {
		c.checkpoints = map[uint16]checkpoint{}
	}
	c.checkpoints[k] = v
}

func (c *chunk) setMetric(k uint16, v float64) {
	if c.metric == nil {
		if math.IsNaN(v) {
			return
		}
		c.metric = make([]float64, len(c.recs))
		for i := range c.metric {
			c.metric[i] = math.NaN()
		}
	}
	c.metric[k] = v
}

func (c *chunk) setStored(k uint16, at StoredOutput) {
	if c.output != nil {
		c.output[k] = nil
		if !slices.ContainsFunc(c.output, func(b []byte) bool { return b != nil }) {
			c.output = nil
		}
	}
	if c.stored == nil {
		c.stored = map[uint16]StoredOutput{}
	}
	c.stored[k] = at
}

func (c *chunk) setTaskMetrics(k uint16, m taskMetrics) {
	if len(m.parts) == 0 && m.stop == nil {
		delete(c.taskMetrics, k)
		return
	}
	if c.taskMetrics == nil {
		c.taskMetrics = map[uint16]taskMetrics{}
	}
	c.taskMetrics[k] = m
}

func (c *chunk) dropEarlyStop(k uint16) {
	c.setTaskMetrics(k, taskMetrics{parts: c.taskMetrics[k].parts})
}

// addDeviceUse stores the GPU use of the attempt that has just ended.
func (c *chunk) addDeviceUse(k uint16, u deviceUse) {
	if c.use == nil {
		c.use = map[uint16][]deviceUse{}
	}
	// Frozen copies share the list: an append must not write behind theirs.
	c.use[k] = append(slices.Clip(c.use[k]), u)
}

// dropDetails undoes copyDetails for the task at position k.
func (c *chunk) dropDetails(k uint16) {
	delete(c.history, k)
	delete(c.use, k)
	delete(c.checkpoints, k)
	delete(c.taskMetrics, k)
}

// deviceUseOf returns the GPU use of an attempt of the task at position k; nil: it had no GPUs.
func (c *chunk) deviceUseOf(k, attempt uint16) *deviceUse {
	for i := range c.use[k] {
		if c.use[k][i].attempt == attempt {
			return &c.use[k][i]
		}
	}
	return nil
}

func (c *chunk) snapshot(base uint64) *journalv1.SnapshotChunk {
	m := &journalv1.SnapshotChunk{Base: base, Output: c.output, Metric: c.metric, Records: make([]byte, 0, len(c.recs)*recordSize)}
	for i := range c.recs {
		m.Records = c.recs[i].appendTo(m.Records)
	}
	for _, k := range slices.Sorted(maps.Keys(c.history)) {
		h := &journalv1.SnapshotHistory{Position: uint32(k)}
		for i := range c.history[k] {
			h.Records = c.history[k][i].appendTo(h.Records)
		}
		m.History = append(m.History, h)
	}
	for _, k := range slices.Sorted(maps.Keys(c.uncharged)) {
		m.Uncharged = append(m.Uncharged, uint32(k), uint32(c.uncharged[k]))
	}
	m.GpuPositions, m.GpuRecords = c.snapshotUse()
	m.Saved, m.TaskMetrics = c.snapshotCheckpoints(), snapshotTaskMetrics(c)
	m.UnsavedAttempts = c.snapshotUnsavedAttempts()
	m.Stored, m.StoredIn = c.snapshotStored()
	return m
}

func readChunk(j *Job, m *journalv1.SnapshotChunk) error {
	if j == nil {
		return errors.New("a chunk comes before any job")
	}
	if m.GetBase() > j.Size>>chunkBits {
		return fmt.Errorf("job %d: chunk %d lies behind its size %d", j.ID, m.GetBase(), j.Size)
	}
	c := newChunk(j.epoch, j.MaxSize(), m.GetBase()<<chunkBits)
	n := len(c.recs)
	if len(m.GetRecords()) != n*recordSize || len(m.GetOutput())%max(n, 1) != 0 || len(m.GetMetric())%max(n, 1) != 0 {
		return fmt.Errorf("job %d: chunk %d has columns of %d bytes, %d outputs, %d metrics for %d records",
			j.ID, m.GetBase(), len(m.GetRecords()), len(m.GetOutput()), len(m.GetMetric()), n)
	}
	decode := func(b []byte) (record, error) {
		r := decodeRecord(b)
		if int(r.reason) >= len(j.reasons) || r.phase() > phaseReused {
			return r, fmt.Errorf("job %d: chunk %d: bad record", j.ID, m.GetBase())
		}
		return r, nil
	}
	var err error
	for i := range c.recs {
		if c.recs[i], err = decode(m.GetRecords()[i*recordSize:]); err != nil {
			return err
		}
		switch c.recs[i].phase() {
		case phaseReused:
			j.skipped++
			j.succeeded++
		case phaseSucceeded:
			j.succeeded++
		case phaseFailed:
			j.failed++
		default:
		}
	}
	if len(m.GetOutput()) == n {
		c.output = m.GetOutput()
	}
	if len(m.GetMetric()) == n {
		c.metric = m.GetMetric()
	}
	for _, h := range m.GetHistory() {
		if int(h.GetPosition()) >= n || len(h.GetRecords())%recordSize != 0 {
			return fmt.Errorf("job %d: chunk %d: bad history", j.ID, m.GetBase())
		}
		for b := h.GetRecords(); len(b) > 0; b = b[recordSize:] {
			r, err := decode(b)
			if err != nil {
				return err
			}
			if c.history == nil {
				c.history = map[uint16][]record{}
			}
			c.history[uint16(h.GetPosition())] = append(c.history[uint16(h.GetPosition())], r)
		}
	}
	for i := 0; i+1 < len(m.GetUncharged()); i += 2 {
		if int(m.GetUncharged()[i]) >= n || m.GetUncharged()[i+1] > math.MaxUint16 {
			return fmt.Errorf("job %d: chunk %d: bad uncharged", j.ID, m.GetBase())
		}
		c.addUncharged(uint16(m.GetUncharged()[i]), uint16(m.GetUncharged()[i+1]))
	}
	if err := cmp.Or(c.readUse(m.GetGpuPositions(), m.GetGpuRecords()), c.readCheckpoints(m.GetSaved()), c.readUnsavedAttempts(m.GetUnsavedAttempts()), c.readStored(m.GetStored(), m.GetStoredIn()), readTaskMetrics(j, c, m.GetTaskMetrics())); err != nil {
		return fmt.Errorf("job %d: chunk %d: %w", j.ID, m.GetBase(), err)
	}
	j.chunks[m.GetBase()] = c
	return nil
}

// snapshotUse writes pairs of position and number of records, and the records.
func (c *chunk) snapshotUse() (positions []uint32, records []byte) {
	for _, k := range slices.Sorted(maps.Keys(c.use)) {
		positions = append(positions, uint32(k), uint32(len(c.use[k])))
		for i := range c.use[k] {
			u := &c.use[k][i]
			for _, v := range []uint64{
				uint64(u.attempt), u.peakMiB, uint64(u.utilization), uint64(u.sm), u.ms, u.mj,
				uint64(u.dram), uint64(u.tensor), uint64(u.flags), uint64(len(u.devices)),
			} {
				records = binary.AppendUvarint(records, v)
			}
			for _, d := range u.devices {
				records = binary.AppendUvarint(records, uint64(d))
			}
		}
	}
	return positions, records
}

var errUse = errors.New("bad record of devices")

func (c *chunk) readUse(positions []uint32, records []byte) error {
	next := func(limit uint64) uint64 {
		v, n := binary.Uvarint(records)
		if n <= 0 || v > limit {
			records = nil
			return math.MaxUint64
		}
		records = records[n:]
		return v
	}
	if len(positions)%2 != 0 {
		return fmt.Errorf("%w: %d positions", errUse, len(positions))
	}
	for p := 0; p < len(positions); p += 2 {
		k, n := positions[p], positions[p+1]
		if int(k) >= len(c.recs) || n == 0 || int(n) > len(records) || c.use[uint16(k)] != nil {
			return fmt.Errorf("%w: at %d", errUse, k)
		}
		for range n {
			u := deviceUse{
				attempt: uint16(next(math.MaxUint16)), peakMiB: next(math.MaxUint64 - 1), utilization: uint16(next(math.MaxUint16)), sm: uint16(next(math.MaxUint16)),
				ms: next(math.MaxUint64 - 1), mj: next(math.MaxUint64 - 1), dram: uint16(next(math.MaxUint16)), tensor: uint16(next(math.MaxUint16)),
				flags: uint8(next(useFlags)),
			}
			devices := next(math.MaxUint32)
			if records == nil || devices == math.MaxUint64 || devices > uint64(len(records)) {
				return fmt.Errorf("%w: at %d", errUse, k)
			}
			for range devices {
				d := next(math.MaxUint32)
				if d == math.MaxUint64 {
					return fmt.Errorf("%w: at %d", errUse, k)
				}
				u.devices = append(u.devices, uint32(d))
			}
			c.addDeviceUse(uint16(k), u)
		}
	}
	if len(records) != 0 {
		return fmt.Errorf("%w: %d bytes too many", errUse, len(records))
	}
	return nil
}

// checkpointFields is how many numbers a snapshot has for each checkpoint: position, attempt,
// number, time, optional.
const checkpointFields = 5

func (c *chunk) snapshotCheckpoints() (list []uint64) {
	for _, k := range slices.Sorted(maps.Keys(c.checkpoints)) {
		v := c.checkpoints[k]
		list = append(list, uint64(k), uint64(v.attempt), v.number, uint64(v.at), uint64(b2i(v.optional)))
	}
	return list
}

func (c *chunk) readCheckpoints(list []uint64) error {
	if len(list)%checkpointFields != 0 {
		return fmt.Errorf("checkpoints have %d numbers", len(list))
	}
	for v := range slices.Chunk(list, checkpointFields) {
		k := uint16(min(v[0], math.MaxUint16))
		if _, twice := c.checkpoints[k]; twice || v[0] >= uint64(len(c.recs)) || v[1] > math.MaxUint16 || v[2] == 0 || v[3] > math.MaxInt64 || v[4] > 1 {
			return fmt.Errorf("bad checkpoint %v", v)
		}
		if c.checkpoints == nil {
			c.checkpoints = map[uint16]checkpoint{}
		}
		c.checkpoints[k] = checkpoint{attempt: uint16(v[1]), number: v[2], at: int64(v[3]), optional: v[4] == 1}
	}
	return nil
}

func (c *chunk) snapshotUnsavedAttempts() (pairs []uint32) {
	for _, k := range slices.Sorted(maps.Keys(c.checkpoints)) {
		if n := c.checkpoints[k].unsavedAttempts; n > 0 {
			pairs = append(pairs, uint32(k), uint32(n))
		}
	}
	return pairs
}

// readUnsavedAttempts is called after readCheckpoints.
func (c *chunk) readUnsavedAttempts(pairs []uint32) error {
	for pair := range slices.Chunk(pairs, 2) {
		k := uint16(min(pair[0], math.MaxUint16))
		v := c.checkpoints[k]
		if len(pair) != 2 || pair[1] >= uint32(v.attempt) {
			return fmt.Errorf("bad count of unsaved attempts %v", pair)
		}
		v.unsavedAttempts = uint16(pair[1])
		c.checkpoints[k] = v
	}
	return nil
}

func (c *chunk) snapshotStored() (stored []uint64, in [][]byte) {
	files := map[string]uint64{}
	for _, k := range slices.Sorted(maps.Keys(c.stored)) {
		at := c.stored[k]
		n, ok := files[at.Digest]
		if !ok {
			n = uint64(len(in))
			files[at.Digest] = n
			in = append(in, []byte(at.Digest))
		}
		stored = append(stored, uint64(k), n, at.Offset, at.Length)
	}
	return stored, in
}

func (c *chunk) readStored(stored []uint64, in [][]byte) error {
	if len(stored)%4 != 0 {
		return errors.New("stored outputs do not come in fours")
	}
	digests := make([]string, len(in))
	for i := range in {
		digests[i] = string(in[i])
	}
	for ; len(stored) > 0; stored = stored[4:] {
		if stored[0] >= uint64(len(c.recs)) || stored[1] >= uint64(len(in)) {
			return errors.New("bad stored output")
		}
		if c.stored == nil {
			c.stored = map[uint16]StoredOutput{}
		}
		c.stored[uint16(stored[0])] = StoredOutput{Digest: digests[stored[1]], Offset: stored[2], Length: stored[3]}
	}
	return nil
}
