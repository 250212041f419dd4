// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/projecttest"
	"github.com/volley-batch/volley/test/turntest"
)

var (
	s3Objects = flag.Int("s3-objects", 1000, "`number` of images in BenchmarkMapOverS3")
	s3Images  = flag.String("s3-images", "", "`glob` of the images of which BenchmarkMapOverS3 makes copies (default: those that examples/images generates)")
	s3Load    = flag.Duration("s3-load", 2*time.Second, "how long the model of BenchmarkMapOverS3 takes to load")
	s3Turn    = flag.Duration("s3-turn", 0, "let the two runs of BenchmarkMapOverS3 take turns of this length, on a machine whose speed drifts (Linux)")
)

// BenchmarkMapOverS3 labels the same images from the local disk and from an S3 server on loopback, with the warm
// program of examples/images. Each run is the whole command in a git project, listing included. The server shares the
// machine's CPUs, so the ratio depends on how much work an image is.
func BenchmarkMapOverS3(b *testing.B) {
	n, load := benchtest.Size(*s3Objects), *s3Load
	if testing.Short() {
		load = 0
	}
	b.Run(fmt.Sprintf("objects=%d", n), func(b *testing.B) {
		bin, server, data := volley(b), s3test.Start(b), b.TempDir()
		classify := filepath.Join(b.TempDir(), "classify")
		model, err := filepath.Abs("../examples/images/model.json")
		if err == nil {
			err = buildtest.Build(b.Context(), classify, "examples/images")
		}
		if err != nil {
			b.Fatal(err)
		}
		samples := *s3Images
		if samples == "" {
			dir := b.TempDir()
			timed(b, dir, "", classify, "-model", model, "-generate", strconv.Itoa(min(n, 100)), filepath.Join(filepath.Dir(model), "train"), dir)
			samples = dir + "/*.jpg"
		}
		putImages(b, server, data, samples, n)
		server.Kill() // its CPU time is known when it ends
		label := func(over string) *exec.Cmd {
			project := projecttest.Usual(b)
			job := writeJob(b, project.Dir, fmt.Sprintf("name: label\ncommand: [%q, -model, %q, -serve, -load, %v]\nmap: {over: %q, serve: true}\n", classify, model, load, over))
			run := exec.Command(bin, "run", "-o", "json", job)
			run.Dir = project.Dir
			run.Env = append(project.Env, server.Env()...)
			return run
		}
		checkRows := func(run *exec.Cmd) (cpu time.Duration) {
			var table bytes.Buffer
			results := exec.Command(bin, "results", "label", "-o", "csv")
			results.Env, results.Stdout = run.Env, &table
			timedCommand(b, run.Dir, results)
			if rows := bytes.Count(table.Bytes(), []byte("\n")) - 1; rows != n {
				b.Fatalf("%d rows for %d images", rows, n)
			}
			return run.ProcessState.UserTime() + run.ProcessState.SystemTime()
		}
		var disk, remote, diskCPU, remoteCPU, serverCPU []time.Duration
		for b.Loop() {
			server.Restart()
			fromDisk, fromS3 := label(data+"/**"), label("s3://images/**")
			// The model loads by the clock, so it must have loaded within the first turn.
			took := turntest.TimeCommands(b, load+1500*time.Millisecond, *s3Turn, fromDisk, fromS3)
			server.Kill()
			disk, diskCPU = append(disk, took[0]), append(diskCPU, checkRows(fromDisk))
			remote, remoteCPU, serverCPU = append(remote, took[1]), append(remoteCPU, checkRows(fromS3)), append(serverCPU, server.CPUTime())
			b.Logf("from disk %v, from S3 %v", took[0], took[1])
		}
		b.ReportMetric(medianRatio(disk, remote), "s3/disk")
		b.ReportMetric(float64(n)/median(disk).Seconds(), "disk-images/s")
		b.ReportMetric(float64(n)/median(remote).Seconds(), "s3-images/s")
		// Of volley and the program, without the server.
		b.ReportMetric(ms(median(diskCPU))/float64(n), "disk-cpu-ms/image")
		b.ReportMetric(ms(median(remoteCPU))/float64(n), "s3-cpu-ms/image")
		b.ReportMetric(ms(median(serverCPU))/float64(n), "server-cpu-ms/image")
	})
}

// putImages writes n copies of the images of a glob, all different, below dir and into the bucket "images".
func putImages(b *testing.B, server *s3test.Server, dir, glob string, n int) {
	b.Helper()
	samples, err := filepath.Glob(glob)
	if err != nil || len(samples) == 0 {
		b.Fatalf("no images in %s: %v", glob, err)
	}
	server.Bucket("images")
	api := server.Client()
	var g errgroup.Group
	g.SetLimit(8)
	for i := range n {
		g.Go(func() error {
			sample := samples[i%len(samples)]
			image, err := os.ReadFile(sample)
			if err != nil {
				return err
			}
			image = fmt.Append(image, i) // decoders stop before it
			key := fmt.Sprintf("%03d/%06d%s", i/1000, i, filepath.Ext(sample))
			if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(key)), 0o755); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, key), image, 0o600); err != nil {
				return err
			}
			_, err = api.PutObject(b.Context(), &s3.PutObjectInput{Bucket: aws.String("images"), Key: &key, Body: bytes.NewReader(image)})
			return err
		})
	}
	if err := g.Wait(); err != nil {
		b.Fatal(err)
	}
}
