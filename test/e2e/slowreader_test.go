// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// A slow reader of an ended job gets all of it, although the command that it reads through exits meanwhile.
func TestReaderOutlivesTheOwner(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.write("big.yaml", "array: 8\nrun: seq 1 900000; echo end >&2\n")
	f.write("long.yaml", "run: seq 1 4000000\n")
	f.write("other.yaml", "workdir: .\nrun: touch started; until [ -e stop ]; do sleep 0.2; done\n")
	for _, file := range []string{"big.yaml", "long.yaml"} {
		if p := f.start("run", file, "-o", "name"); p.wait(t) != 0 {
			t.Fatal(p.log)
		}
	}
	read := func(args []string, afterFirstByte func()) string {
		cmd := waittest.Command(t, volley, args...)
		var errs strings.Builder
		cmd.Dir, cmd.Stderr = f.dir, &errs
		cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(f.dir, "config"))
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		var all strings.Builder
		_, _ = io.CopyN(&all, out, 1)
		afterFirstByte()
		_, _ = io.Copy(&all, out)
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v: %v\n%s", args, err, &errs)
		}
		return all.String() + errs.String()
	}
	for _, args := range [][]string{{"logs", "big", "--all"}, {"logs", "long"}, {"logs", "big", "--all", "--tail", "500000"}} {
		want := read(args, func() {})
		for _, name := range []string{"started", "stop"} {
			_ = os.Remove(filepath.Join(f.dir, name))
		}
		owner := f.start("run", "other.yaml", "--fresh")
		waittest.Until(t, "the other job", func() bool { return f.exists("started") })
		got := read(args, func() {
			f.write("stop", "")
			owner.wait(t)
		})
		if got != want {
			t.Errorf("%v: %d bytes, which differ from the %d without another command", args, len(got), len(want))
		}
	}
}
