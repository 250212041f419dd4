// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// slotModel is a coordinator of one limit with a concurrency, over a bad network.
type slotModel struct {
	*site
	r     *rand.Rand
	free  int
	ttl   time.Duration
	token uint64
	wants map[uint64]bool
	given map[uint64]*modelSlot // by token
	fresh bool
}

type modelSlot struct {
	want   uint64
	listed bool
	until  time.Time
}

func (s *slotModel) release(token uint64) {
	delete(s.given, token)
	s.free++
}

// take is a message that has arrived.
func (s *slotModel) take(m *volleyv1.PermitRequest) *volleyv1.PermitResponse {
	if s.fresh {
		clear(s.wants)
	}
	for _, w := range m.GetWants() {
		s.wants[w.GetId()] = true
	}
	for _, id := range m.GetCancelled() {
		delete(s.wants, id)
	}
	r := &volleyv1.PermitResponse{Sent: m.GetSent(), Now: s.there(), Epoch: s.epoch}
	held := map[uint64]bool{}
	for _, h := range m.GetHeld() {
		held[h.GetToken()] = true
		if g := s.given[h.GetToken()]; g != nil {
			g.listed, g.until = true, time.Now().Add(s.ttl)
		} else {
			r.Lost = append(r.Lost, h.GetToken())
		}
	}
	for _, token := range slices.Sorted(maps.Keys(s.given)) {
		g := s.given[token]
		if !held[token] && (g.listed || s.fresh || slices.Contains(m.GetCancelled(), g.want)) {
			s.release(token)
		}
	}
	s.fresh = false
	return r
}

// give adds what can be given now.
func (s *slotModel) give(r *volleyv1.PermitResponse) {
	for _, token := range slices.Sorted(maps.Keys(s.given)) {
		if time.Now().After(s.given[token].until) {
			s.release(token)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.wants)) {
		if s.free == 0 {
			return
		}
		s.free--
		s.token++
		delete(s.wants, id)
		s.given[s.token] = &modelSlot{want: id, until: time.Now().Add(s.ttl)}
		b := s.block(id, 0, 1)
		b.Tokens, b.SlotTtl = []uint64{s.token}, int64(s.ttl)
		r.Blocks = append(r.Blocks, b)
	}
}

func (s *slotModel) run(ctx context.Context) {
	plan := time.NewTicker(20 * time.Millisecond)
	defer plan.Stop()
	for ctx.Err() == nil {
		r := &volleyv1.PermitResponse{Epoch: s.epoch}
		select {
		case <-plan.C:
		case <-s.nudges:
			m := s.client.NextRequest()
			if m == nil {
				continue
			}
			time.Sleep(upTo(s.r, time.Millisecond))
			if s.r.IntN(20) == 0 { // lost, and the stream with it
				s.cut()
				continue
			}
			r = s.take(m)
		case <-ctx.Done():
			return
		}
		r.Now = s.there()
		if s.give(r); r.GetSent() == 0 && len(r.GetBlocks()) == 0 {
			continue
		}
		time.Sleep(upTo(s.r, time.Millisecond))
		if s.r.IntN(20) == 0 {
			s.cut()
			continue
		}
		s.client.Handle(r)
	}
}

// cut ends the stream; there is another one after a while, perhaps of another
// coordinator.
func (s *slotModel) cut() {
	if s.r.IntN(2) == 0 {
		time.Sleep(upTo(s.r, 2*s.ttl))
	}
	if s.r.IntN(3) == 0 {
		s.epoch++
		s.offset = upTo(s.r, time.Hour)
	}
	s.client.Reset()
	s.fresh = true
}

// TestSlotsOverBadNetwork: never are more slots in use than there are, and everybody has
// one in the end.
func TestSlotsOverBadNetwork(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(7, 20)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				s := &slotModel{
					site: newSite(t), r: r, free: 1 + r.IntN(4), ttl: time.Second + upTo(r, 4*time.Second), fresh: true,
					wants: map[uint64]bool{}, given: map[uint64]*modelSlot{},
				}
				s.good, s.bound = 30*time.Millisecond, 10*time.Millisecond
				most := s.free
				ctx, cancel := context.WithCancel(context.Background())
				var model, users sync.WaitGroup
				model.Go(func() { s.run(ctx) })
				var mu sync.Mutex
				busy := 0
				use := func(n int) {
					mu.Lock()
					defer mu.Unlock()
					if busy += n; busy > most {
						t.Errorf("%d use what is for %d", busy, most)
					}
				}
				for i := range uint64(8) {
					mine := rand.New(rand.NewPCG(seed, i+1))
					users.Go(func() {
						for done := 0; done < 20; {
							patience := time.Hour
							if mine.IntN(5) == 0 {
								patience = upTo(mine, 50*time.Millisecond)
							}
							ctx, cancel := context.WithTimeout(t.Context(), patience)
							began := time.Now()
							p, err := s.client.Take(ctx, of("licence"))
							cancel()
							if err != nil {
								if time.Since(began) > time.Minute {
									t.Errorf("no permit: %v", err)
									return
								}
								continue
							}
							if p.Use() == nil {
								use(1)
								select {
								case <-p.Lost():
								case <-time.After(upTo(mine, time.Duration(1+mine.IntN(3000))*time.Millisecond)):
								}
								use(-1)
								done++
							}
							p.Release()
						}
					})
				}
				users.Wait()
				cancel()
				model.Wait()
			})
		})
	}
}
