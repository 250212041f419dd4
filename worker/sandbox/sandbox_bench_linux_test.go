// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/worker/runner"
)

// BenchmarkTrue is what a task costs without the sandbox, with it, and in an image, in turn: on a
// machine that is used by others, only what is measured at the same time can be
// compared.
func BenchmarkTrue(b *testing.B) {
	user := User{}
	if os.Geteuid() == 0 {
		user.First, user.Last = 1_920_000_000, 1_920_000_000+64*blockSize-1
	}
	home := b.TempDir()
	work := filepath.Join(home, "work")
	dir := filepath.Join(work, "1")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		b.Fatal(err)
	}
	s, err := Open(Options{Home: home, Work: work, Visible: []string{work}, User: user, AllowMetadata: true})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	r, err := runner.New(runner.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer r.Close()
	out, err := os.OpenFile(filepath.Join(home, "out"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		b.Fatal(err)
	}
	defer out.Close()
	container := &runner.Container{Key: "1", Root: makeImage(b, home)}
	done := make(chan struct{})
	runner.Go(func() {
		defer close(done)
		plain, confined := r.NewSlot(), r.NewSlot()
		defer plain.Close()
		defer confined.Close()
		in, err := s.Slot(0)
		if err != nil {
			b.Error(err)
			return
		}
		spec := runner.Spec{Path: "/bin/true", Args: []string{"true"}, Env: os.Environ(), Dir: dir, Stdout: int(out.Fd()), Stderr: int(out.Fd())}
		var without, with, inImage []time.Duration
		run := func(slot *runner.Slot, in runner.Confinement) time.Duration {
			spec.Confine = in
			began := time.Now()
			if res := slot.Run(&spec, nil); res.ExitCode != 0 || res.Reason != "" {
				b.Errorf("%+v", res)
			}
			return time.Since(began)
		}
		for b.Loop() && !b.Failed() {
			without = append(without, run(plain, nil))
			with = append(with, run(confined, in))
			spec.Container = container
			inImage = append(inImage, run(confined, in))
			spec.Container = nil
		}
		slices.Sort(without)
		slices.Sort(with)
		slices.Sort(inImage)
		a, z := without[len(without)/2], with[len(with)/2]
		b.ReportMetric(float64(a.Microseconds()), "µs-without")
		b.ReportMetric(float64(z.Microseconds()), "µs-with")
		b.ReportMetric(float64(z)/float64(a), "ratio")
		b.ReportMetric(float64(inImage[len(inImage)/2])/float64(z), "image-ratio")
		if err := in.Close(); err != nil {
			b.Error(err)
		}
	})
	<-done
}
