// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

// model is a job with bad records, an executor and a program that act in a random order. An offset is in one queue only.
type model struct {
	fakeParts
	t               *testing.T
	rng             *rand.Rand
	hasParts, draws bool
	ask             string
	faults          map[uint64]string // by offset: what the record does, which is also its error
	outcomes        map[uint64]string
	parts           [][]uint64 // the offset of each row

	waiting, open []*Queue
	kills         int // that are still to come
	modelProcess
}

type modelProcess struct {
	session   *Session
	program   *scriptedProgram
	asks      int
	held      []modelBatch
	computed  []modelBatch
	mustFlush bool
}

type modelBatch struct {
	first   uint64
	offsets []uint64
}

func rowsOfRecord(offset uint64) uint64 { return offset / 5 % 3 }

func (m *model) note(offset uint64, outcome string) {
	if before, ok := m.outcomes[offset]; ok || outcome != m.faults[offset] {
		m.t.Errorf("record %d ends with %q, want %q; answered before: %v %s", offset, outcome, m.faults[offset], ok, before)
	}
	m.outcomes[offset] = outcome
}

func (m *model) Fail(offset uint64, message string) { m.note(offset, message) }

func (m *model) Done(offset uint64, row []byte) {
	m.note(offset, strings.TrimPrefix(string(row), fmt.Sprintf(`{"n":%d}`, offset)))
}

func (m *model) DoneInPart(offsets sharding.Run, first rows.Receipt) {
	for i := range offsets.Count {
		offset := offsets.First + i
		got := m.parts[first.Part][first.FirstRow+i*first.Rows:][:first.Rows]
		if !slices.Equal(got, slices.Repeat([]uint64{offset}, int(rowsOfRecord(offset)))) {
			m.t.Errorf("record %d has the rows of %v", offset, got)
		}
		m.note(offset, "")
	}
}

// fetchedModel has records that take a while.
type fetchedModel struct{ *model }

func (m fetchedModel) AppendRecord(dst []byte, offset uint64) ([]byte, error) {
	time.Sleep(137 * time.Microsecond)
	return m.model.AppendRecord(dst, offset)
}

func newModel(t *testing.T, seed uint64) (_ *model, records uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	m := &model{
		t: t, rng: rng, hasParts: rng.IntN(3) > 0, draws: rng.IntN(3) > 0, kills: rng.IntN(3),
		faults: map[uint64]string{}, outcomes: map[uint64]string{},
	}
	references, values, fetches := rng.IntN(2) == 0, rng.IntN(2) == 0, rng.IntN(2) == 0
	m.ask = fmt.Sprintf(`{"next": %d, "references": %v, "values": %v}`, 1+rng.IntN(40), references, values)
	for range 1 + rng.IntN(8) {
		q := NewQueue(m, []sharding.Run{{First: records, Count: 1 + rng.Uint64N(80)}}, 0, true)
		q.Pieces, q.Fetches = m, fetches
		if fetches {
			q.records = fetchedModel{m}
		}
		if m.hasParts {
			q.Parts = m
		}
		m.waiting, records = append(m.waiting, q), records+q.left
	}
	m.unreadable = map[uint64]error{}
	for offset := range records {
		switch rng.IntN(100) {
		case 0:
			m.faults[offset] = "crashes"
		case 1, 2:
			m.faults[offset] = "raises"
		case 3:
			if values || !references {
				m.faults[offset], m.unreadable[offset] = "is gone", &RecordError{errors.New("is gone")}
			}
		}
	}
	return m, records
}

func (m *model) startProcess() {
	s := NewSession()
	s.Draws = m.draws
	if m.hasParts {
		s.StagePart = func(_ context.Context, path string, n uint64) (rows.Receipt, error) {
			part, err := strconv.ParseUint(path, 10, 64)
			time.Sleep(time.Duration(n%20)*time.Millisecond + time.Duration(part+1)) // never at the moment of another step
			return rows.Receipt{Part: part}, err
		}
	}
	m.modelProcess = modelProcess{session: s, program: newScriptedProgram(m.t, s, m.open...)}
}

func (m *model) crash(blame bool) {
	m.session.Halt()
	m.session.Finish()
	for _, q := range m.open {
		if q.TakeBack("crashes", blame) {
			m.t.Errorf("the program counts as broken: %v", q.Err())
		}
	}
	m.startProcess()
}

// stepExecutor acts only when the session says so.
func (m *model) stepExecutor() {
	select {
	case <-m.session.Changed():
	default:
		return
	}
	ended := m.session.TakeEnded()
	m.open = slices.DeleteFunc(m.open, func(q *Queue) bool { return slices.Contains(ended, q) })
	switch st := m.session.Status(); {
	case st.Wrong != nil:
		m.t.Error(st.Wrong)
	case !st.WantsMore:
	case len(m.waiting) > 0 && len(m.open) < 4:
		m.session.Begin(m.waiting[0])
		m.open, m.waiting = append(m.open, m.waiting[0]), m.waiting[1:]
	default:
		m.session.NoMore()
		if m.session.Status().Holds == 0 {
			m.session.Flush()
		}
	}
}

func (m *model) receive() {
	for line := range strings.Lines(m.program.hear()) {
		var reply struct {
			First   uint64
			Records []struct{ N uint64 }
			Pieces  [][2]uint64
			Flush   bool
		}
		if err := json.Unmarshal([]byte(line), &reply); err != nil {
			m.t.Errorf("%s: %v", line, err)
		}
		var offsets, referenced []uint64
		for _, r := range reply.Records {
			offsets = append(offsets, r.N)
		}
		for _, piece := range reply.Pieces {
			for i := range piece[1] {
				referenced = append(referenced, piece[0]+i)
			}
		}
		switch {
		case reply.Flush:
			m.mustFlush = true
			continue
		case offsets == nil:
			offsets = referenced
		case referenced != nil && !slices.Equal(offsets, referenced):
			m.t.Errorf("pieces and records differ: %s", line)
		}
		m.held, m.asks = append(m.held, modelBatch{reply.First, offsets}), m.asks-1
	}
}

func (m *model) computeBatch() {
	i := m.rng.IntN(len(m.held))
	b := m.held[i]
	m.held = slices.Delete(m.held, i, i+1)
	var faults, answers []string
	for _, offset := range b.offsets {
		faults, answers = append(faults, m.faults[offset]), append(answers, fmt.Sprintf(`{"n":%d}`, offset))
	}
	switch {
	case slices.Contains(faults, "raises"):
		m.program.say(fmt.Sprintf(`{"split": {"first": %d, "error": "raises"}}`, b.first))
	case slices.Contains(faults, "crashes"):
		m.crash(true)
	case m.hasParts:
		m.computed = append(m.computed, b)
		m.program.say(fmt.Sprintf(`{"computed": [%d, %d]}`, b.first, len(b.offsets)))
	default:
		m.program.say(fmt.Sprintf(`{"first": %d, "rows": [%s]}`, b.first, strings.Join(answers, ",")))
	}
}

func (m *model) closePart() {
	var ids, counts, content []uint64
	for _, b := range m.computed {
		ids = append(ids, b.first, uint64(len(b.offsets)))
		for _, offset := range b.offsets {
			counts, content = append(counts, rowsOfRecord(offset)), append(content, slices.Repeat([]uint64{offset}, int(rowsOfRecord(offset)))...)
		}
	}
	m.session.mu.Lock() // under which DoneInPart reads them
	m.parts = append(m.parts, content)
	m.session.mu.Unlock()
	m.computed, m.mustFlush = nil, false
	m.program.say(strings.ReplaceAll(fmt.Sprintf(`{"part":{"path":"%d","records":%v,"rows":%v}}`, len(m.parts)-1, ids, counts), " ", ","))
}

// TestEachRecordIsAnsweredOnce: through crashes, kills, splits and slow storage, only bad records fail, and each other
// gets its own rows.
func TestEachRecordIsAnsweredOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(150) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, records := newModel(t, seed)
				m.startProcess()
				for step := 0; step < 50_000 && len(m.waiting)+len(m.open) > 0 && !t.Failed(); step++ {
					m.receive()
					switch n := m.rng.IntN(100); {
					case n == 0 && m.kills > 0:
						m.kills--
						m.crash(false)
					case n < 20 && len(m.computed) > 0 && (m.mustFlush || seed%4 == 0):
						m.closePart()
					case n < 40 && m.asks+len(m.held) < 3:
						m.asks++
						m.program.say(m.ask)
					case n < 70 && len(m.held) > 0:
						m.computeBatch()
					default:
						m.stepExecutor()
						time.Sleep(time.Millisecond)
					}
				}
				st := m.session.Status()
				m.session.Finish()
				if uint64(len(m.outcomes)) != records || len(m.open) > 0 {
					t.Errorf("%d of %d records are answered, and %d tasks open: %+v", len(m.outcomes), records, len(m.open), st)
				}
			})
		})
	}
}
