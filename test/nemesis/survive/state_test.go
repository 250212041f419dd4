// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// state is what a task has come to after a step: files that belong together. Those of
// another step or task, and half of one, do not have the digest.
type state struct{ index, step uint64 }

const (
	stepFile   = "step"
	digestFile = "digest"
	// latest is the link to the state of tasks that write each into a folder of its own.
	latest = "latest"
	// small files share blocks in the store; each eighth task has a large one, too.
	smallFile, largeFile = 24 << 10, 1<<20 + 12345
)

var dataFiles = []string{"weights", "moments"}

// lone says that the task has one large file and nothing else, which is replaced again and again: no
// other file changes with it.
func (s state) lone() bool { return s.index%8 == 7 }

const loneFile = "model"

// model is all of a state in one file: digest, step, data.
func (s state) model() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, sha256.Size), s.step)
	b = append(b, state{3, s.step}.data(dataFiles[0])...) // a large one
	sum := sha256.New()
	_ = binary.Write(sum, binary.BigEndian, s.index)
	_, _ = sum.Write(b[sha256.Size:])
	copy(b, sum.Sum(nil))
	return b
}

func readModel(dir string, index uint64) (step uint64, err error) {
	b, err := os.ReadFile(filepath.Join(dir, loneFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	if len(b) > sha256.Size+8 {
		step = binary.BigEndian.Uint64(b[sha256.Size:])
	}
	if !bytes.Equal(b, state{index, step}.model()) {
		return 0, fmt.Errorf("%w: %d bytes of step %d", errTorn, len(b), step)
	}
	return step, nil
}

func (s state) data(name string) []byte {
	size := smallFile
	if s.index%8 == 3 && name == dataFiles[0] {
		size = largeFile
	}
	b := make([]byte, size)
	seed := sha256.Sum256(fmt.Appendf(nil, "%s %d %d", name, s.index, s.step))
	_, _ = rand.NewChaCha8(seed).Read(b) // it never fails
	return b
}

// write puts the files into a folder, one after the other, over those that are there.
func (s state) write(dir string) error {
	sum := sha256.New()
	_ = binary.Write(sum, binary.BigEndian, []uint64{s.index, s.step}) // a hash takes all
	for _, name := range dataFiles {
		b := s.data(name)
		_, _ = sum.Write(b)
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(dir, stepFile), []byte(strconv.FormatUint(s.step, 10)), 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, digestFile), []byte(hex.EncodeToString(sum.Sum(nil))), 0o600)
}

// swap puts the files into a folder of their own, and then has the link lead there: whoever
// dies meanwhile leaves the state before.
func (s state) swap(dir string) error {
	if s.lone() {
		next := filepath.Join(dir, loneFile+".next")
		return errors.Join(os.WriteFile(next, s.model(), 0o600), os.Rename(next, filepath.Join(dir, loneFile)))
	}
	name := fmt.Sprintf("at-%d", s.step)
	folder, next := filepath.Join(dir, name), filepath.Join(dir, ".next")
	if err := errors.Join(os.RemoveAll(folder), os.RemoveAll(next), os.Mkdir(folder, 0o700)); err != nil {
		return err
	}
	if err := s.write(folder); err != nil {
		return err
	}
	before, _ := os.Readlink(filepath.Join(dir, latest)) // none at the first step
	if err := errors.Join(os.Symlink(name, next), os.Rename(next, filepath.Join(dir, latest))); err != nil || before == "" {
		return err
	}
	return os.RemoveAll(filepath.Join(dir, before))
}

var errTorn = errors.New("torn")

// readState is the step of what lies in a directory; 0: nothing was saved. errTorn: it is
// nothing that the task has ever had.
func readState(dir string, index uint64) (step uint64, err error) {
	if (state{index: index}).lone() {
		return readModel(dir, index)
	}
	if name, err := os.Readlink(filepath.Join(dir, latest)); err == nil {
		dir = filepath.Join(dir, name)
	} else if index%2 == 1 {
		return 0, nil // no state was whole yet
	}
	files := map[string][]byte{}
	for _, name := range append([]string{stepFile, digestFile}, dataFiles...) {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		files[name] = b
	}
	if len(files) == 0 && index%2 == 0 {
		return 0, nil
	}
	if step, err = strconv.ParseUint(string(files[stepFile]), 10, 64); err != nil {
		return 0, fmt.Errorf("%w: %d files, and the step is %q", errTorn, len(files), files[stepFile])
	}
	sum := sha256.New()
	_ = binary.Write(sum, binary.BigEndian, []uint64{index, step})
	for _, name := range dataFiles {
		_, _ = sum.Write(files[name])
	}
	if got, want := string(files[digestFile]), hex.EncodeToString(sum.Sum(nil)); got != want {
		var of []string
		for _, name := range dataFiles {
			for n := max(step, 3) - 3; n < step+4; n++ {
				if bytes.Equal(files[name], (state{index, n}).data(name)) {
					of = append(of, fmt.Sprintf("%s of step %d", name, n))
				}
			}
		}
		return 0, fmt.Errorf("%w: step %d, digest %.8s, want %.8s; there are %s", errTorn, step, got, want, strings.Join(of, ", "))
	}
	return step, nil
}

// TestState: a state is read as it was written, and a mix of two is found out.
func TestState(t *testing.T) {
	t.Parallel()
	for _, index := range []uint64{0, 1, 3, 7, 8} {
		dir := t.TempDir()
		put := func(s state, dir string) error {
			if index%2 == 1 {
				return s.swap(dir)
			}
			return s.write(dir)
		}
		want := func(step uint64, torn bool) {
			t.Helper()
			got, err := readState(dir, index)
			if got != step || errors.Is(err, errTorn) != torn || err != nil && !torn {
				t.Errorf("task %d: step %d, %v; want %d", index, got, err, step)
			}
		}
		want(0, false)
		for step := uint64(1); step < 4; step++ {
			if err := put(state{index, step}, dir); err != nil {
				t.Fatal(err)
			}
			want(step, false)
		}
		if (state{index: index}).lone() {
			if err := os.Truncate(filepath.Join(dir, loneFile), largeFile/2); err != nil {
				t.Fatal(err)
			}
			want(0, true)
			continue
		}
		old := filepath.Join(dir, dataFiles[1])
		if index%2 == 1 {
			old = filepath.Join(dir, latest, dataFiles[1])
		}
		if err := os.WriteFile(old, state{index, 2}.data(dataFiles[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		want(0, true)
	}
}
