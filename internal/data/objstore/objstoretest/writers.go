// SPDX-License-Identifier: Apache-2.0

package objstoretest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
)

func testAbsent(t *testing.T, s objstore.Store) {
	absent := objstore.Condition{Absent: true}
	if _, err := s.Put(t.Context(), "a", strings.NewReader("one"), absent); err != nil {
		t.Fatal(err)
	}
	// The same bytes, too: two writers who write alike are two.
	for _, text := range []string{"two", "one"} {
		if _, err := s.Put(t.Context(), "a", strings.NewReader(text), absent); !errors.Is(err, objstore.ErrCondition) {
			t.Errorf("put over another: %v", err)
		}
	}
	if data, _ := get(t, s, "a"); string(data) != "one" {
		t.Errorf("the object is %q now", data)
	}
}

func testTag(t *testing.T, s objstore.Store) {
	swap := func(key, text, tag string) (objstore.Object, error) {
		return s.Put(t.Context(), key, strings.NewReader(text), objstore.Condition{Tag: tag})
	}
	first := put(t, s, "a", []byte("one"))
	second, err := swap("a", "two", first.Tag)
	if err != nil {
		t.Fatalf("swap: %v", err)
	}
	if _, err := swap("a", "three", first.Tag); !errors.Is(err, objstore.ErrCondition) {
		t.Errorf("swap with an old tag: %v", err)
	}
	if data, obj := get(t, s, "a"); string(data) != "two" || obj.Tag != second.Tag {
		t.Errorf("the object is %q, %+v", data, obj)
	}
	if _, err := swap("b", "three", first.Tag); !errors.Is(err, objstore.ErrCondition) {
		t.Errorf("swap where there is nothing: %v", err)
	}
	if _, err := s.Put(t.Context(), "a", strings.NewReader("x"), objstore.Condition{Absent: true, Tag: second.Tag}); err == nil || errors.Is(err, objstore.ErrCondition) {
		t.Errorf("both conditions at once: %v", err)
	}
}

const writers = 20

func testOneWins(t *testing.T, s objstore.Store) {
	for round := range 5 {
		key := fmt.Sprintf("round/%d", round)
		var won atomic.Int64
		var winner atomic.Value
		var wg sync.WaitGroup
		for i := range writers {
			wg.Go(func() {
				mine := fmt.Sprintf("writer %d", i)
				_, err := s.Put(t.Context(), key, strings.NewReader(mine), objstore.Condition{Absent: true})
				switch {
				case err == nil:
					won.Add(1)
					winner.Store(mine)
				case !errors.Is(err, objstore.ErrCondition):
					t.Errorf("put: %v", err)
				}
			})
		}
		wg.Wait()
		if data, _ := get(t, s, key); won.Load() != 1 || string(data) != winner.Load() {
			t.Fatalf("%d writers won, the last of them %v; the object is of %s", won.Load(), winner.Load(), data)
		}
	}
}

func testCounter(t *testing.T, s objstore.Store) {
	each := sized(2, 5)
	put(t, s, "counter", []byte("100")) // keeps its length
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for done := 0; done < each && !t.Failed(); {
				data, obj, err := read(t, s, "counter", 0, -1)
				if err != nil {
					t.Errorf("get: %v", err)
					return
				}
				n, err := strconv.Atoi(string(data))
				if err != nil {
					t.Errorf("the counter: %v", err)
					return
				}
				next := strings.NewReader(strconv.Itoa(n + 1))
				_, err = s.Put(t.Context(), "counter", next, objstore.Condition{Tag: obj.Tag})
				switch {
				case err == nil:
					done++
				case !errors.Is(err, objstore.ErrCondition):
					t.Errorf("put: %v", err)
				}
			}
		})
	}
	wg.Wait()
	if data, _ := get(t, s, "counter"); string(data) != strconv.Itoa(100+writers*each) {
		t.Errorf("the counter is %s, want %d", data, 100+writers*each)
	}
}

func testTorn(t *testing.T, s objstore.Store) {
	// Each version is one byte over and over, of a length of its own.
	version := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 300_000+i) }
	put(t, s, "a", version(0))
	stop := make(chan struct{})
	var readers, puts sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for {
				body, obj, err := s.Get(t.Context(), "a", 0, -1)
				if err != nil {
					t.Errorf("get: %v", err)
					return
				}
				data, err := io.ReadAll(body)
				body.Close()
				if err != nil || len(data) == 0 || !bytes.Equal(data, version(int(data[0]))) || obj.Size != int64(len(data)) {
					t.Errorf("got %d bytes of an object of %d, or from several; %v", len(data), obj.Size, err)
					return
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}
	for w := range 2 {
		puts.Go(func() {
			for i := range sized(10, 25) {
				put(t, s, "a", version(1+2*i+w))
			}
		})
	}
	puts.Wait()
	close(stop)
	readers.Wait()
}
