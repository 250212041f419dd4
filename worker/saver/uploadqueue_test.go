// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/longtest"
)

// slowUplink is a store that takes so many bytes each second, whoever sends them.
type slowUplink struct {
	objstore.Store
	rate float64
	line chan struct{}
}

func (n *slowUplink) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	if strings.HasPrefix(key, "blocks/") {
		size, err := body.Seek(0, io.SeekEnd)
		if err == nil {
			_, err = body.Seek(0, io.SeekStart)
		}
		if err != nil {
			return objstore.Object{}, err
		}
		select {
		case n.line <- struct{}{}:
			err = clock.Sleep(ctx, time.Duration(float64(size)/n.rate*float64(time.Second)))
			<-n.line
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return objstore.Object{}, err
		}
	}
	return n.Store.Put(ctx, key, body, cond)
}

// TestMostWorkFirst: a machine goes in 20 s, and what its tasks have would take 40 s to send. In
// the order of work for each byte more of it survives than when all send at once; small ones
// are stored whatever they are worth.
func TestMostWorkFirst(t *testing.T) {
	const left = 20 * time.Second
	block := longtest.Size[int64](smallUpload, 16<<20)
	rate := float64(block) // bytes a second
	tasks := []struct {
		blocks int64 // 0: a small one
		work   time.Duration
	}{{10, time.Hour}, {4, 50 * time.Minute}, {10, 10 * time.Minute}, {4, 5 * time.Minute}, {3, time.Hour}, {9, 2 * time.Hour}, {0, time.Minute}, {0, time.Second}}
	survive := func(t *testing.T, ordered bool) (saved time.Duration, small int) {
		synctest.Test(t, func(t *testing.T) {
			dir, err := objstore.OpenDir(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			m := openManager(t, t.TempDir(), &slowUplink{dir, rate, make(chan struct{}, 1)})
			end := time.Now().Add(left)
			m.uploads.forecast = func() storeForecast {
				o := storeForecast{left: time.Until(end), unsent: map[*Saver]int64{}}
				if ordered {
					o.rate = rate
				}
				return o
			}
			ctx, cancel := context.WithDeadline(t.Context(), end)
			defer cancel()
			var mu sync.Mutex
			var all sync.WaitGroup
			for i, x := range tasks {
				s := newTestSaver(t, m, uint64(i))
				s.startedAt = time.Now().Add(-x.work)
				f, err := os.Create(filepath.Join(s.dir, "state"))
				if err != nil {
					t.Fatal(err)
				}
				for b := range x.blocks { // each block is another one
					if _, err := f.WriteAt([]byte{byte(i + 1), byte(b)}, b*block); err != nil {
						t.Fatal(err)
					}
				}
				if err := f.Truncate(max(x.blocks*block, 1000)); err != nil {
					t.Fatal(err)
				}
				if err := f.Close(); err != nil {
					t.Fatal(err)
				}
				all.Go(func() {
					// They end one after the other, the worst first.
					_ = clock.Sleep(ctx, time.Duration(len(tasks)-i)*10*time.Millisecond)
					if _, err := s.commit(ctx, nil); err == nil {
						mu.Lock()
						defer mu.Unlock()
						if saved += x.work; x.blocks == 0 {
							small++
						}
					}
				})
			}
			all.Wait()
		})
		return saved, small
	}
	without, _ := survive(t, false)
	with, small := survive(t, true)
	t.Logf("%v of work survive in order, %v without", with, without)
	// The best that fits into 20 s: 4, 3 and 9 blocks.
	if want := 3*time.Hour + 50*time.Minute; with < want || with <= without || small != 2 {
		t.Errorf("%v of work survive in order, want %v; %v without; %d small ones", with, want, without, small)
	}
}
