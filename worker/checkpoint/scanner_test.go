// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestStaysOpen: files that stay open do not keep others out of a checkpoint. One that is being
// saved does.
//
//test:system
func TestStaysOpen(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		open time.Duration // since it was first seen so
		// write is done to it before each look.
		write func(f *os.File, n int) error
		want  error
	}{
		"events, written once":     {time.Minute, func(*os.File, int) error { return nil }, nil},
		"a log":                    {time.Minute, func(f *os.File, n int) error { _, err := fmt.Fprintln(f, "step", n); return err }, nil},
		"a model that is saved":    {10 * time.Second, func(f *os.File, n int) error { _, err := f.WriteString(noise(uint64(n), 4<<20)); return err }, ErrNeverQuiet},
		"a model, for a minute":    {time.Minute, func(f *os.File, n int) error { return f.Truncate(int64(n+1) << 30) }, ErrNeverQuiet},
		"a database, just written": {time.Minute, func(f *os.File, n int) error { _, err := f.WriteAt([]byte{byte(n)}, 24); return err }, ErrNeverQuiet},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			tree(t, dir, map[string]string{"checkpoint-1/model": "1"})
			f, err := os.Create(filepath.Join(dir, "open"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if _, err := f.WriteString(strings.Repeat("begin ", 10)); err != nil {
				t.Fatal(err)
			}
			rest(t, dir)
			repo := NewRepo(openDir(t))
			l := open(t, repo, 1)
			if err := l.MeasureUnsent(dir); err != nil {
				t.Fatal(err)
			}
			size := int64(0)
			for n := range 3 {
				o := l.openFiles["open"]
				o.since, o.paused = time.Now().Add(-tt.open), false
				if err := tt.write(f, n); err != nil {
					t.Fatal(err)
				}
				if tt.want != nil { // it has just been written, however slow this machine is
					if err := os.Chtimes(f.Name(), time.Time{}, time.Now().Add(time.Hour)); err != nil {
						t.Fatal(err)
					}
				}
				if err := l.MeasureUnsent(dir); err != nil {
					t.Fatal(err)
				}
			}
			if info, err := f.Stat(); err == nil {
				size = info.Size()
			}
			c, err := l.CommitQuiet(t.Context(), dir)
			if !errors.Is(err, tt.want) || err == nil && c.GetBytes() != uint64(size+1) {
				t.Errorf("%v, %v; want %v", c, err, tt.want)
			}
		})
	}
}
